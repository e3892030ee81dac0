/**
 * What the audit log may state about each kind of object.
 * Invariant: a field's values are recorded only if `shown` lists it. Of any other, a record says only that it changed.
 */
import { defaultServiceSpec } from '../../../model/defaults.ts';
import { STACK_LABEL, type TableName, type Tables } from '../../../model/objects.ts';
import type { Annotations } from '../../../model/spec.ts';
import { volumeName } from '../../../model/placement/local-volumes.ts';

export interface TableRule<T> {
  /** Default: the object's id. */
  name?(object: T): string;
  stack?(object: T): string | undefined;
  /** The fields that users set. Default: all. */
  readonly compared?: readonly (keyof T & string)[];
  /** Fields of the object, or `spec.FIELD`. Within them, variables, payloads and credentials are still masked. */
  readonly shown: readonly ((keyof T & string) | `spec.${string}`)[];
  /** The record of a creation omits the settings that equal these. */
  readonly defaults?: object;
  /** Why the call that writes this object failed, if it stores that; otherwise ''. */
  failure?(object: T): string;
  /** The least role that may read its records. */
  readonly reader: 'deployer' | 'operator' | 'admin';
}

type Annotated = { readonly spec: Annotations };

const annotated = {
  name: ({ spec }: Annotated) => spec.name,
  stack: ({ spec }: Annotated) => spec.labels[STACK_LABEL],
  compared: ['spec'],
  shown: ['spec'],
  reader: 'deployer',
} as const;

const namedByStack = { stack: ({ id }: { readonly id: string }) => id, reader: 'deployer' } as const;

const identityTerms = ['kind', 'role', 'stacks', 'expiresAt'] as const;

/** A user can only remove a task, or label it. */
export const taskRule: TableRule<Tables['task']> = {
  name: ({ serviceAnnotations, slot }) => `${serviceAnnotations.name}.${slot}`,
  stack: ({ serviceAnnotations }) => serviceAnnotations.labels[STACK_LABEL],
  shown: [],
  reader: 'deployer',
};

/** Null: swarmd's bookkeeping, which only repeats other objects or follows from them. */
export const tableRules: { readonly [T in TableName]: TableRule<Tables[T]> | null } = {
  cluster: {
    compared: ['spec', 'joinSecrets', 'unlockKey', 'acmeSecrets', 'rootCertificatePem', 'rootRotation'],
    shown: ['spec'],
    reader: 'admin',
  },
  node: {
    name: ({ description }) => description.hostname,
    compared: ['spec', 'containers'],
    shown: ['spec', 'containers'],
    reader: 'operator',
  },
  // A promotion changes no spec.
  service: {
    ...annotated,
    compared: ['spec', 'canaryStatus'],
    shown: ['spec', 'canaryStatus'],
    defaults: { spec: defaultServiceSpec },
  },
  task: null,
  network: annotated,
  secret: annotated,
  config: annotated,
  credential: { shown: [], reader: 'deployer' },
  volume: {
    name: volumeName,
    compared: ['removedFrom', 'abandoned'],
    shown: ['removedFrom', 'abandoned'],
    reader: 'operator',
  },
  volumeOrigin: null,
  image: { name: ({ pushedAs }) => pushedAs, compared: ['names'], shown: ['names'], reader: 'operator' },
  stack: { ...namedByStack, compared: ['revision'], shown: ['revision'] },
  revision: null,
  part: null,
  chunk: null,
  attempt: null,
  source: { ...namedByStack, compared: ['spec', 'registryAuth', 'hookSecret'], shown: ['spec'] },
  identity: { name: ({ name }) => name, compared: identityTerms, shown: identityTerms, reader: 'admin' },
  provider: { shown: ['issuer', 'clientId', 'groupsClaim', 'groups', 'scopes'], reader: 'admin' },
  trust: { shown: ['issuer', 'audience', 'claims', 'role', 'stacks', 'ttlMs'], reader: 'admin' },
  grant: { stack: ({ id }) => id, shown: ['allows'], reader: 'admin' },
  quota: { shown: ['limits'], reader: 'admin' },
  joinToken: { shown: ['role', 'usesMax', 'labels', 'expiresAt', 'uses'], reader: 'admin' },
  audit: null,
  // Users set nothing here, but `certificate.retry` is recorded.
  certificate: { compared: [], shown: [], reader: 'deployer' },
  acmeAccount: null,
  framework: {
    name: ({ name }) => name,
    stack: ({ name }) => name,
    compared: ['roles', 'failoverTimeoutMs'],
    shown: ['roles', 'failoverTimeoutMs'],
    reader: 'deployer',
  },
  roleWeight: { shown: ['weight'], reader: 'operator' },
  backupTarget: {
    compared: ['url', 'key', 'credentials', 'cluster'],
    shown: ['cluster'],
    reader: 'admin',
  },
  managedVolume: null,
  volumeBackup: null,
  volumeOperation: {
    name: ({ volumes, stack }) => volumes.map(({ name }) => name).join(', ') || stack,
    stack: ({ stack }) => stack || undefined,
    compared: ['kind', 'fromNode', 'toNode', 'target'],
    shown: ['kind', 'fromNode', 'toNode', 'target'],
    reader: 'deployer',
  },
  kubernetesObject: {
    name: ({ kind, namespace, name }) => `${kind} ${namespace === '' ? '' : `${namespace}/`}${name}`,
    stack: ({ stack }) => stack || undefined,
    compared: ['json'],
    shown: [],
    reader: 'deployer',
  },
  problem: null,
  webhook: {
    compared: ['url', 'secret', 'alerts', 'stacks', 'format'],
    shown: ['alerts', 'stacks', 'format'],
    failure: ({ lastAttempt }) => lastAttempt?.error ?? '',
    reader: 'admin',
  },
};
