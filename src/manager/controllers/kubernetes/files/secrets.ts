/**
 * Guards the secrets of workloads with volumes. A chart may draw a new password at each `helm template`, while a database
 * keeps the first in its volume.
 * Invariants: a value that such a workload has never changes without a warning. No warning quotes a value.
 */
import { Buffer } from 'node:buffer';
import { isObject } from '../../../../base/is-object.ts';
import { type KubernetesDocument, valueAt } from '../../../../model/kubernetes/document.ts';
import { documentOf, keyOf, objectId } from '../../../../model/kubernetes/objects.ts';
import { STACK_LABEL } from '../../../../model/objects.ts';
import type { SecretSpec, ServiceSpec } from '../../../../model/spec.ts';
import type { FileObject } from '../../../../stacks/formats/kubernetes/apply/file-objects.ts';
import { withoutStringData } from '../../../../stacks/formats/kubernetes/apply/merge.ts';
import { NAMESPACE_LABEL } from '../../../../stacks/formats/kubernetes/objects.ts';
import { payloadKey } from '../../../../stacks/formats/kubernetes/payloads.ts';
import { StackBuilder } from '../../../../stacks/formats/stack-builder.ts';
import { splitVersion } from '../../../../stacks/plan/file-versions.ts';
import { stackOf } from '../../../admission/patterns.ts';
import type { StateView } from '../../../state/view.ts';
import { type Holder, holdersOf, runningHolders } from '../../stacks/volume-secrets.ts';
import { placeOf } from './places.ts';

/** A shorter value may be part of another by chance. */
const COPY_LENGTH_MIN = 8;

/** A value that a workload with a volume has. Values have one character for each byte. */
interface Use {
  readonly service: string;
  readonly stack: string;
  readonly value: string;
  /** The stack of the secret. */
  readonly owner: string | undefined;
}

/** A key whose value in the files is not the one in use. */
interface Change extends Use {
  readonly secret: FileObject;
  readonly key: string;
  readonly given: string;
  /** Whether the value in use came from this stack. Any other can name a secret like a borrowed copy. */
  readonly isOwn: boolean;
}

const decode = (base64: string): string => Buffer.from(base64, 'base64').toString('latin1');

function valuesOf({ kind, document }: Pick<FileObject, 'kind' | 'document'>): [key: string, value: string][] {
  const data = kind === 'Secret' ? withoutStringData(document)['data'] : undefined;
  if (!isObject(data)) return [];
  return Object.entries(data).map(([key, value]) => [key, decode(String((value ?? '') as string))]);
}

function isRendered({ document, isFromChart }: FileObject): boolean {
  const label = (key: string): unknown => valueAt(document, 'metadata', 'labels', key);
  return (
    isFromChart === true ||
    label('helm.sh/chart') !== undefined ||
    [label('app.kubernetes.io/managed-by'), label('heritage')].some(
      (value) => value === 'Helm' || value === 'Tiller',
    )
  );
}

const namespaceOf = ({ task }: ServiceSpec): string => task.container.labels[NAMESPACE_LABEL] ?? '';

function useOf({ spec }: Holder, { data, labels }: SecretSpec): Use {
  return { service: spec.name, stack: stackOf(spec), value: decode(data), owner: labels[STACK_LABEL] };
}

/** By the namespace and the secret's name without its version. It goes by services, so a stack needs no stored objects. */
function usesOf(view: StateView, stack: string): Map<string, Use> {
  const uses = new Map<string, Use>();
  for (const holder of [...holdersOf(view, stack).reverse(), ...runningHolders(view, view.all('service'))]) {
    for (const secret of holder.secrets.values()) {
      // A key may itself end like a version.
      for (const name of [secret.name, splitVersion(secret.name).stem])
        uses.set(`${namespaceOf(holder.spec)}/${name}`, useOf(holder, secret));
    }
  }
  return uses;
}

function changesOf(view: StateView, stack: string, secrets: readonly FileObject[]): Change[] {
  const uses = usesOf(view, stack);
  const others = [...new Set(uses.values().map((use) => use.stack))].filter((one) => one !== stack);
  const builders = new Map<string, StackBuilder>();
  return secrets.flatMap((secret) => {
    const stored = view.get('kubernetesObject', objectId(stack, secret));
    const owners = stored === undefined ? [keyOf(secret, false), keyOf(secret, true)] : [stored.key];
    const holders = [
      ...owners.map((owner) => [stack, owner] as const),
      ...others.map((other) => [other, `${stack}.${secret.name}`] as const),
    ];
    const known = new Map(stored && valuesOf({ kind: secret.kind, document: documentOf(stored) }));
    return valuesOf(secret).flatMap(([key, given]) => {
      const names = holders.map(([holder, owner]) => {
        const builder = builders.getOrInsertComputed(holder, () => new StackBuilder(holder));
        return builder.fullName(payloadKey(owner, key, builder));
      });
      const [use] = names.flatMap((name) => uses.get(`${secret.namespace}/${name}`) ?? []);
      if (use === undefined || use.value === given) return [];
      return { ...use, secret, key, given, isOwn: use.owner === stack || use.value === known.get(key) };
    });
  });
}

/** A file of settings or a certificate is no password, and keeping it would hold back what a chart's values change. */
function isToken(value: string): boolean {
  return !/\n./.test(value);
}

/** The objects with the values that stay, and a warning for each key in use that the files would change. */
export function keepSecrets(
  view: StateView,
  stack: string,
  objects: readonly FileObject[],
  changeSecrets: readonly string[],
): { readonly objects: readonly FileObject[]; readonly warnings: readonly string[] } {
  const secrets = objects.filter(({ kind }) => kind === 'Secret');
  const changes = secrets.length === 0 ? [] : changesOf(view, stack, secrets);
  const keeps = (secret: FileObject): boolean => isRendered(secret) && !changeSecrets.includes(secret.name);
  const kept = changes.filter(
    ({ secret, given, value, isOwn }) => isOwn && keeps(secret) && isToken(given) && isToken(value),
  );
  // A chart copies a password into the Secrets of its clients, and into connection strings.
  const copies = kept.filter(({ given }) => given.length >= COPY_LENGTH_MIN);
  const valueOf = (secret: FileObject, key: string, given: string): string =>
    kept.find((one) => one.secret === secret && one.key === key)?.value ??
    copies.reduce((text, copy) => text.split(copy.given).join(copy.value), given);
  const withKept = (secret: FileObject): FileObject => {
    if (kept.length === 0 || !keeps(secret)) return secret;
    const document = valuesOf(secret).reduce((result, [key, given]) => {
      const value = valueOf(secret, key, given);
      return value === given ? result : withValue(result, key, value);
    }, secret.document);
    return { ...secret, document };
  };
  const warnings = changes.flatMap((change) => {
    const { secret, key, given, value } = change;
    const user = change.stack === stack ? change.service : `a workload of stack ${change.stack}`;
    const subject = `${placeOf(secret)}: the key "${key}"`;
    if (kept.includes(change))
      return `${subject} keeps its deployed value, because ${user} may have it in its volume and Helm may have generated the new one at random; to change it: swarmd stack deploy --change-secret ${secret.name}`;
    if (keeps(secret) && valueOf(secret, key, given) === value) return [];
    return `${subject} changes, but ${user} may have the old value in its volume; change it there too, or return to it: swarmd stack rollback ${stack}`;
  });
  return { objects: objects.map((one) => (one.kind === 'Secret' ? withKept(one) : one)), warnings };
}

/** It stays in its section if that can hold it, so that the stored document does not change. */
function withValue(document: KubernetesDocument, key: string, value: string): KubernetesDocument {
  const bytes = Buffer.from(value, 'latin1');
  const { data, stringData } = document as { readonly data?: object; readonly stringData?: object };
  const plain = Object.entries(stringData ?? {});
  if (!plain.some(([name]) => name === key))
    return { ...document, data: { ...data, [key]: bytes.toString('base64') } };
  if (bytes.equals(Buffer.from(bytes.toString())))
    return { ...document, stringData: { ...stringData, [key]: bytes.toString() } };
  const others = Object.fromEntries(plain.filter(([name]) => name !== key));
  return withValue({ ...document, stringData: others }, key, value);
}
