/** A pod's subresource `eviction`: a deletion that its disruption budget must allow (ADR 151). */
import { toSwarmdError } from '../../base/errors.ts';
import { membersAt } from '../../model/kubernetes/document.ts';
import { decodeBody } from '../../manager/controllers/kubernetes/schema/decode.ts';
import {
  badRequest,
  conflict,
  notFound,
  StatusError,
} from '../../manager/controllers/kubernetes/schema/status.ts';
import { textAt } from '../../manager/controllers/kubernetes/views/fields.ts';
import { type Call, callMethod, contentTypeOf, QUESTION_BYTES_MAX, readBody } from './call.ts';
import { deleteOptionsOf } from './deletions.ts';
import { writeStatusOf } from './failures.ts';
import { jsonReply, type Reply } from './replies.ts';
import { commit, requireUid } from './writes.ts';

const SUCCESS = { kind: 'Status', apiVersion: 'v1', metadata: {}, status: 'Success', code: 201 };

export async function evict(call: Call): Promise<Reply> {
  const { resource, target, reader, signal, caller } = call;
  const { namespace, name } = target;
  const body = decodeBody(contentTypeOf(call), await readBody(call, QUESTION_BYTES_MAX));
  if (
    textAt(body, 'metadata', 'name') !== name ||
    (textAt(body, 'metadata', 'namespace') || namespace) !== namespace
  )
    throw badRequest('the name and namespace of the Eviction must be those in the URL');
  const options = deleteOptionsOf(call, membersAt(body, 'deleteOptions'));
  const { dryRun, resourceVersion } = options;
  const pod = await reader.findPod(namespace, name, signal, caller);
  if (pod === undefined) throw notFound(resource, name);
  const { document, task } = pod;
  requireUid(call, document, options.uid);
  if (resourceVersion !== undefined && String(resourceVersion) !== document.metadata.resourceVersion)
    throw conflict(resource, name);
  try {
    const { warnings } =
      task === undefined
        ? await commit(call, {
            verb: 'delete',
            name,
            uid: document.metadata.uid ?? '',
            document: null,
            dryRun,
          })
        : await callMethod(call, 'kubernetes.evict', { ref: task.id, dryRun });
    return jsonReply(SUCCESS, 201, warnings);
  } catch (error) {
    const { message, details } = toSwarmdError(error);
    if (details['reason'] !== 'budget') throw writeStatusOf(error, resource, name);
    // Scripts match this text. With a Retry-After, kubectl would repeat the request without printing it.
    const text = "Cannot evict pod as it would violate the pod's disruption budget.";
    throw new StatusError(429, 'TooManyRequests', text, {
      causes: [{ reason: 'DisruptionBudget', message }],
    });
  }
}
