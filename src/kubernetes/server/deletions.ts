/** The verbs delete and deletecollection. */
import { utcText } from '../../model/cron.ts';
import { valueAt } from '../../model/kubernetes/document.ts';
import { workloadKinds } from '../../stacks/formats/kubernetes/kinds.ts';
import { decodeBody } from '../../manager/controllers/kubernetes/schema/decode.ts';
import {
  badRequest,
  conflict,
  forbidden,
  invalid,
} from '../../manager/controllers/kubernetes/schema/status.ts';
import {
  type Call,
  contentTypeOf,
  findObject,
  type Found,
  objectQueryOf,
  QUESTION_BYTES_MAX,
  readBody,
  requireObject,
} from './call.ts';
import { hasReason, writeStatusOf } from './failures.ts';
import { formOf } from './forms.ts';
import { jsonReply, listReply, type Reply } from './replies.ts';
import { isSet } from './target.ts';
import { commit, isDryRun, isImpliedAccount, requireStored, requireUid, versionOf } from './writes.ts';

interface DeleteOptions {
  readonly dryRun: boolean;
  readonly isForeground?: boolean;
  readonly uid: unknown;
  readonly resourceVersion: number | undefined;
}

async function readOptions(call: Call): Promise<DeleteOptions> {
  const bytes = await readBody(call, QUESTION_BYTES_MAX);
  return deleteOptionsOf(call, bytes.length === 0 ? {} : decodeBody(contentTypeOf(call), bytes));
}

export function deleteOptionsOf({ query, resource, target }: Call, body: unknown): DeleteOptions {
  const policy = valueAt(body, 'propagationPolicy') ?? query.get('propagationPolicy') ?? 'Background';
  if (policy !== 'Background' && policy !== 'Foreground' && policy !== 'Orphan') {
    const message = 'Unsupported value: supported values: "Foreground", "Background", "Orphan"';
    const options = { kind: 'DeleteOptions', group: 'meta.k8s.io', plural: '' };
    throw invalid(options, '', [{ reason: 'FieldValueNotSupported', field: 'propagationPolicy', message }]);
  }
  const orphans =
    policy === 'Orphan' || valueAt(body, 'orphanDependents') === true || isSet(query, 'orphanDependents');
  if (orphans && workloadKinds.has(resource.kind) && resource.kind !== 'Pod') {
    const why =
      'swarmd cannot keep pods without their workload; delete it without --cascade=orphan, which stops them';
    throw forbidden(resource, target.name, why);
  }
  const dryRun = valueAt(body, 'dryRun') ?? [];
  if (!Array.isArray(dryRun)) throw badRequest('invalid dryRun: must be a list');
  return {
    dryRun: isDryRun([...(dryRun as unknown[]), ...query.getAll('dryRun')]),
    isForeground: policy === 'Foreground' && workloadKinds.has(resource.kind) && resource.kind !== 'Pod',
    uid: valueAt(body, 'preconditions', 'uid'),
    resourceVersion: versionOf(valueAt(body, 'preconditions', 'resourceVersion')),
  };
}

/** Kubernetes creates these again too. A refusal would make `kubectl delete all --all` fail. */
function returnsAtOnce({ object, given }: Found): boolean {
  return given === undefined && ['Service', 'Endpoints', 'EndpointSlice'].includes(object.kind);
}

export async function remove(call: Call): Promise<Reply> {
  const { resource } = call;
  const options = await readOptions(call);
  const found = await requireObject(call);
  const { object } = found;
  const warnings = await removeObject(call, found, options);
  const { name, uid } = object.metadata;
  if (resource.kind === 'Pod' || options.isForeground) {
    const metadata = { deletionTimestamp: utcText(Date.now()), ...object.metadata };
    return jsonReply({ ...object, metadata }, 200, warnings);
  }
  const details = {
    name,
    ...(resource.group !== '' && { group: resource.group }),
    kind: resource.plural,
    // kubectl waits for as long as an object has the uid that is named here.
    ...(!returnsAtOnce(found) && { uid }),
  };
  return jsonReply(
    { kind: 'Status', apiVersion: 'v1', metadata: {}, status: 'Success', details },
    200,
    warnings,
  );
}

/** As in Kubernetes, it deletes one object at a time, and stops at the first failure. */
export async function removeAll(call: Call): Promise<Reply> {
  const form = formOf(call);
  const options = await readOptions(call);
  const { items, resourceVersion } = await call.reader.list(objectQueryOf(call), call.signal, call.caller);
  const warnings: string[] = [];
  for (const { metadata } of items) {
    const found = await findObject(call, metadata.name);
    if (found === null || found.object.metadata.uid !== metadata.uid) continue;
    try {
      warnings.push(...(await removeObject(call, found, options)));
    } catch (error) {
      if (!hasReason(error, 'NotFound')) throw error;
    }
  }
  return listReply(form.list(items, resourceVersion), warnings);
}

/** Resolves with the warnings. */
async function removeObject(
  call: Call,
  found: Found,
  { dryRun, isForeground, resourceVersion, uid: expected }: DeleteOptions,
): Promise<readonly string[]> {
  const { resource, endpoint, signal, caller } = call;
  const { object, given } = found;
  const { name, uid = '' } = object.metadata;
  requireUid(call, object, expected);

  // A workload's pod is nothing but its task, whose id is its uid.
  if (resource.kind === 'Pod' && given === undefined) {
    if (resourceVersion !== undefined && String(resourceVersion) !== object.metadata.resourceVersion)
      throw conflict(resource, name);
    try {
      if (!dryRun) await endpoint.call('task.remove', { ref: uid }, signal, caller);
    } catch (error) {
      throw writeStatusOf(error, resource, name);
    }
    return [];
  }
  if (returnsAtOnce(found))
    return [`${resource.kind} ${name} follows from swarmd's state, and is back at once`];
  // As in Kubernetes, the account is replaced at once. Clients wait for another uid.
  if (isImpliedAccount(found))
    return (await commit(call, { verb: 'create', name, document: object, dryRun })).warnings;
  // The leader also deletes the Jobs of a CronJob.
  if (resource.kind !== 'Job') requireStored(call, found);
  const current = { uid, ...(resourceVersion !== undefined && { resourceVersion }) };
  // Only its pods are left.
  if (workloadKinds.has(resource.kind) && object.metadata['deletionTimestamp'] !== undefined) return [];
  const write = { verb: 'delete', name, document: null, ...current, dryRun } as const;
  try {
    return (await commit(call, { ...write, ...(isForeground && { foreground: true }) })).warnings;
  } catch (error) {
    // A leader of 0.3.0 does not know the parameter.
    if (!isForeground || !hasReason(error, 'Invalid')) throw error;
    return (await commit(call, write)).warnings;
  }
}
