/** Checks what a manager sends on a session before the worker believes it. */
import { ok, type Result, refuse } from '../../base/result.ts';
import { readTask, type SparseTask } from '../../model/shared-parts.ts';
import type { ManagerPeer, SessionMessage } from '../../model/session/messages.ts';

type Fields = Readonly<Record<string, unknown>>;

function isFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function isPeer(value: unknown): value is ManagerPeer {
  return isFields(value) && typeof value['nodeId'] === 'string' && typeof value['address'] === 'string';
}

const assignmentKinds = ['task', 'network', 'peer', 'service', 'endpoint', 'secret', 'config', 'credential'];

function isAssignmentKey(value: unknown): value is Fields {
  return (
    isFields(value) && assignmentKinds.includes(value['kind'] as string) && typeof value['id'] === 'string'
  );
}

function isAssignmentItem(value: unknown): boolean {
  if (!isAssignmentKey(value) || !isFields(value['value'])) return false;
  if (value['kind'] === 'peer') return Array.isArray(value['value']['attachments']);
  if (value['kind'] !== 'task') return true;
  const task = value['value'];
  return task['id'] === value['id'] && isFields(task['spec']) && isFields(task['status']);
}

/** Tasks with what they have in common in place; one that names what is not there stays as it is, and is refused. */
function withParts(put: unknown, parts: readonly unknown[]): unknown {
  if (!Array.isArray(put)) return put;
  return put.map((item: unknown) => {
    if (!isFields(item) || item['kind'] !== 'task' || !isFields(item['value'])) return item;
    const task = readTask(item['value'] as SparseTask, parts);
    return task.ok ? { ...item, value: task.value } : item;
  });
}

/** Reads one message of `dispatcher.session`. */
export function parseSessionMessage(value: unknown): Result<SessionMessage> {
  if (!isFields(value)) return refuse('a session message is not an object');
  const { kind, managers } = value;
  if (kind === 'welcome' || kind === 'managers') {
    if (!Array.isArray(managers) || !managers.every(isPeer))
      return refuse(`${kind}: the managers are malformed`);
    if (kind === 'managers') return ok({ kind, managers });
    const { sessionId, heartbeatMs } = value;
    if (typeof sessionId !== 'string' || typeof heartbeatMs !== 'number' || !(heartbeatMs > 0)) {
      return refuse('welcome: session id or heartbeat is malformed');
    }
    return ok({ kind, managers, sessionId, heartbeatMs });
  }
  if (kind === 'role') {
    const { role, raftId } = value;
    if ((role !== 'manager' && role !== 'worker') || typeof raftId !== 'number') {
      return refuse('role: role or member id is malformed');
    }
    return ok({ kind, role, raftId });
  }
  if (kind === 'trust') {
    const { rootsPem, signingRootPem } = value;
    if (typeof rootsPem !== 'string' || typeof signingRootPem !== 'string') {
      return refuse('trust: the roots are malformed');
    }
    return ok({ kind, rootsPem, signingRootPem });
  }
  if (kind !== 'assignments') return refuse(`unknown session message ${JSON.stringify(kind)}`);
  const { parts, ...message } = value;
  const { type, sequence, more, remove, withdrawal, unrouted } = message;
  const put = Array.isArray(parts) ? withParts(message['put'], parts) : message['put'];
  const wellFormed =
    (type === 'complete' || type === 'incremental') &&
    typeof sequence === 'number' &&
    typeof more === 'boolean' &&
    Array.isArray(put) &&
    put.every(isAssignmentItem) &&
    Array.isArray(remove) &&
    remove.every(isAssignmentKey) &&
    (withdrawal === undefined || typeof withdrawal === 'number') &&
    (unrouted === undefined || Array.isArray(unrouted));
  if (!wellFormed) return refuse('a set of assignments is malformed');
  return ok({ ...message, put } as unknown as SessionMessage);
}
