/** The verbs create, update and patch. The leader decides about rights, admission and conflicts. */
import { randomInt } from 'node:crypto';
import { isObject } from '../../base/is-object.ts';
import type { ObjectWrite, WriteResult } from '../../model/kubernetes/api.ts';
import { type KubernetesDocument, valueAt } from '../../model/kubernetes/document.ts';
import { decodeBody } from '../../manager/controllers/kubernetes/schema/decode.ts';
import {
  isApply,
  type PreparedWrite,
  prepareWrite,
  type WriteInput as Input,
} from '../../manager/controllers/kubernetes/schema/prepare.ts';
import type { Resource } from '../../manager/controllers/kubernetes/schema/resources.ts';
import {
  alreadyExists,
  badRequest,
  conflict,
  methodNotAllowed,
  notFound,
  type StatusError,
} from '../../manager/controllers/kubernetes/schema/status.ts';
import { scaleView } from '../../manager/controllers/kubernetes/views/policies.ts';
import { withFormerRevision } from '../../manager/controllers/kubernetes/views/revisions.ts';
import { untilAllocated } from './allocations.ts';
import { derivedAdvice } from './boundary.ts';
import { type Call, contentTypeOf, findObject, type Found, readBody } from './call.ts';
import { hasReason, writeStatusOf } from './failures.ts';
import { formOf } from './forms.ts';
import { podMetadataChanges, goneDependents } from './pod-metadata.ts';
import { jsonReply, type Reply } from './replies.ts';
import { isSet } from './target.ts';

/** How often a change that names no version is computed, while other changes overtake it. */
export const ATTEMPTS_MAX = 10;
/** Without vowels and their look-alikes, as in Kubernetes. */
const NAME_LETTERS = 'bcdfghjklmnpqrstvwxz2456789';
const NAME_PREFIX_MAX = 58;
const SUFFIX_LENGTH = 5;

export function isDryRun(values: readonly unknown[]): boolean {
  if (values.some((value) => value !== 'All'))
    throw badRequest('invalid dryRun: the supported value is "All"');
  return values.length > 0;
}

export function derivedError(resource: Resource, name: string): StatusError {
  const advice = derivedAdvice[resource.kind] ?? 'change the object that it follows from';
  return methodNotAllowed(
    `${resource.kind} ${JSON.stringify(name)} follows from swarmd's state and is read-only: ${advice}`,
  );
}

/** Throws a StatusError. */
export async function commit(
  call: Call,
  write: Omit<ObjectWrite, 'kind' | 'namespace'> & { readonly kind?: string },
): Promise<WriteResult> {
  const { resource, target, endpoint, signal, caller } = call;
  const params: ObjectWrite = { kind: resource.kind, namespace: target.namespace, ...write };
  try {
    return (await endpoint.call('kubernetes.write', params, signal, caller)) as WriteResult;
  } catch (error) {
    throw writeStatusOf(error, resource, write.name);
  }
}

export function prepare(call: Call, found: Found | null, input: Input): PreparedWrite {
  const { request, resource, query, target } = call;
  // What the client accepts is checked before anything changes.
  formOf(call);
  const prepared = prepareWrite({
    resource,
    before: found?.object ?? null,
    given: found?.given,
    input,
    fieldManager: query.get('fieldManager') || (request.headers['user-agent'] ?? '').replace(/\/.*/s, ''),
    force: isSet(query, 'force'),
    fieldValidation: query.get('fieldValidation'),
    subresource: target.subresource,
    nowMs: Date.now(),
  });
  const { name, namespace = target.namespace } = prepared.document.metadata;
  if (target.name !== '' && name !== target.name)
    throw badRequest(`the name of the object (${name}) does not match the name on the URL (${target.name})`);
  if (resource.isNamespaced && namespace !== target.namespace)
    throw badRequest('the namespace of the provided object does not match the namespace sent on the request');
  return prepared;
}

export async function create(call: Call): Promise<Reply> {
  const document = decodeBody(contentTypeOf(call), await readBody(call));
  const [name, prefix] = ['name', 'generateName'].map((key) => valueAt(document, 'metadata', key));
  const generated = !name && typeof prefix === 'string' && prefix !== '' ? prefix : null;
  for (let attempt = 1; ; attempt++) {
    if (generated !== null && isObject(document))
      Object.assign(document['metadata'] as object, { name: generateName(generated) });
    try {
      return await createFrom(call, { kind: 'replace', document });
    } catch (error) {
      if (generated === null || !hasReason(error, 'AlreadyExists') || attempt === ATTEMPTS_MAX) throw error;
    }
  }
}

function generateName(prefix: string): string {
  const suffix = Array.from({ length: SUFFIX_LENGTH }, () => NAME_LETTERS[randomInt(NAME_LETTERS.length)]);
  return prefix.slice(0, NAME_PREFIX_MAX) + suffix.join('');
}

async function createFrom(call: Call, input: Input): Promise<Reply> {
  const prepared = prepare(call, null, input);
  const document = prepared.stored;
  const { name } = document.metadata;
  const dryRun = isDryRun(call.query.getAll('dryRun'));
  // The name may be that of a derived object, of which the leader knows nothing. A private one reserves no name.
  const found = Object.hasOwn(derivedAdvice, call.resource.kind) ? await findObject(call, name) : null;
  if (found !== null && !found.isPrivate) throw alreadyExists(call.resource, name);
  return await written(call, await commit(call, { verb: 'create', name, document, dryRun }), prepared, null);
}

export async function update(call: Call): Promise<Reply> {
  return await change(call, {
    kind: 'replace',
    document: decodeBody(contentTypeOf(call), await readBody(call)),
  });
}

export async function patch(call: Call): Promise<Reply> {
  return await change(call, { kind: 'patch', contentType: contentTypeOf(call), body: await readBody(call) });
}

async function change(call: Call, input: Input): Promise<Reply> {
  const { resource, target, query } = call;
  const { name, subresource } = target;
  const dryRun = isDryRun(query.getAll('dryRun'));
  for (let attempt = 1; ; attempt++) {
    const found = await findObject(call);
    const before = found?.object ?? null;
    if (before === null && (!isApply({ input }) || subresource !== '')) throw notFound(resource, name);
    if (found !== null && isComputed(found) && !isImpliedAccount(found))
      return await changeComputed(call, found, input, dryRun);
    const prepared = prepare(call, found, input);
    const { document, stored } = prepared;
    const read = Number(before?.metadata.resourceVersion ?? 0);
    const named = versionOf(document.metadata.resourceVersion) ?? read;
    if (before !== null) requireUid(call, before, document.metadata.uid);
    // `service scale` and autoscaling change the view, but not the stored document, whose version the leader checks.
    const currentReplicas = valueAt(before, 'spec', 'replicas');
    if (named < read && valueAt(document, 'spec', 'replicas') !== currentReplicas)
      throw conflict(resource, name);
    // The change was computed from what was read, whatever later version the client names.
    const current = before && {
      resourceVersion: Math.min(read, named),
      uid: before.metadata.uid ?? '',
      ...(typeof currentReplicas === 'number' && { currentReplicas }),
    };
    try {
      const verb = found === null || isImpliedAccount(found) ? 'create' : 'update';
      return await written(
        call,
        await commit(call, { verb, name, document: stored, ...current, dryRun }),
        prepared,
        before,
      );
    } catch (error) {
      const isOvertaken = ['Conflict', 'AlreadyExists', 'NotFound'].some((reason) =>
        hasReason(error, reason),
      );
      if (!isOvertaken || named < read || attempt === ATTEMPTS_MAX) throw error;
    }
  }
}

/** Only the changed keys are sent, so no other change can be overwritten. */
async function changeComputed(call: Call, found: Found, input: Input, dryRun: boolean): Promise<Reply> {
  const { object, owner } = found;
  const { name, uid = '', resourceVersion } = object.metadata;
  const prepared = prepare(call, found, input);
  const { metadata } = prepared.document;
  requireUid(call, object, metadata.uid);
  if ((versionOf(metadata.resourceVersion) ?? Infinity) < Number(resourceVersion))
    throw conflict(call.resource, name);
  const podMetadata = podMetadataChanges(object, prepared.document);
  if (podMetadata === null) throw derivedError(call.resource, name);
  // A refusal would stop `kubectl label all --all` halfway.
  if (owner === undefined)
    return jsonReply(formOf(call).one(object), 200, [
      `${object.kind} ${name} belongs to swarmd, and keeps no labels or annotations of yours`,
    ]);
  const holder =
    object.kind === 'Pod'
      ? { name, uid }
      : {
          kind: owner.kind,
          name: owner.name,
          uid: owner.uid,
          dependent: uid,
          goneDependents: await goneDependents(call, owner),
        };
  const document = { apiVersion: object.apiVersion, kind: object.kind, metadata: { name } };
  const { warnings } = await commit(call, { verb: 'update', ...holder, document, podMetadata, dryRun });
  return await written(call, { document: object, warnings }, prepared, object);
}

export function versionOf(text: unknown): number | undefined {
  if (text === undefined || text === '') return undefined;
  if (typeof text === 'string' && /^\d{1,15}$/.test(text)) return Number(text);
  throw badRequest('invalid resourceVersion: must be one that this server has returned');
}

export function requireUid({ resource }: Call, { metadata }: KubernetesDocument, uid: unknown): void {
  if (!uid || uid === metadata.uid) return;
  const why = `Precondition failed: UID in precondition: ${JSON.stringify(uid)}, UID in object meta: ${metadata.uid}`;
  throw conflict(resource, metadata.name, why);
}

/** Whether it is a namespace's account `default`, which nobody has changed. */
export function isImpliedAccount({ object, given }: Found): boolean {
  return object.kind === 'ServiceAccount' && given === undefined;
}

/** A Namespace can be changed and deleted although it exists only through its objects. */
function isComputed({ object, given }: Found): boolean {
  return given === undefined && object.kind !== 'Namespace';
}

export function requireStored({ resource }: Call, found: Found): void {
  if (isComputed(found)) throw derivedError(resource, found.object.metadata.name);
}

/** The object as a get would return it after the change. */
async function written(
  call: Call,
  result: WriteResult,
  prepared: PreparedWrite,
  before: KubernetesDocument | null,
): Promise<Reply> {
  const stored = result.document;
  const { name, uid } = stored.metadata;
  const isDry = isDryRun(call.query.getAll('dryRun'));
  if (!isDry) await untilAllocated(call, name);
  // A Secret has no status, and its read would be audited. A failed read must not make a change look failed.
  const read =
    isDry || call.resource.kind === 'Secret' ? null : await findObject(call, name).catch(() => null);
  // The prepared document has what the cluster filled in, so `kubectl diff` shows only the change.
  const { generation, creationTimestamp } = stored.metadata;
  const resourceVersion = (isDry ? before : stored)?.metadata.resourceVersion;
  const metadata = {
    ...stored.metadata,
    ...prepared.document.metadata,
    uid,
    generation,
    creationTimestamp,
    resourceVersion,
  };
  const predicted = { ...prepared.document, metadata, status: before?.['status'] } as KubernetesDocument;
  const object =
    read !== null && read.object.metadata.uid === uid ? withFormerRevision(read.object, before) : predicted;
  const shown = call.target.subresource === 'scale' ? scaleView(object) : formOf(call).one(object);
  return jsonReply(shown, before === null ? 201 : 200, [...prepared.warnings, ...result.warnings]);
}
