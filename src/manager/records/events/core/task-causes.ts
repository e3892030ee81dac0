/** Why a task was created, and why it is stopped. */
import { counted } from '../../../../base/counted.ts';
import type { EventCause } from '../../../../model/history/event.ts';
import { isRollback, type Service, type Task, type TaskStatus } from '../../../../model/objects.ts';
import { constraintsHold } from '../../../../model/placement/constraint.ts';
import type { CodedError } from '../../../../model/status/codes.ts';
import {
  errorDetail,
  evictionError,
  exitOf,
  hasError,
  isStoppedByFence,
  isStoppedBySwarmd,
} from '../../../../model/status/task-codes.ts';
import { isGlobal, isJob } from '../../../../model/workload/service-mode.ts';
import type { TaskOrigin } from '../../../../model/status/task-origin.ts';
import { isUpToDate } from '../../../../model/task-currency.ts';
import { isDesired, isRecallable } from '../../../../model/task-state.ts';
import { clusterSupports } from '../../../state/feature-levels.ts';
import type { StateView } from '../../../state/view.ts';
import { brief } from './entry.ts';
import { downText, hostnameOf } from './nodes.ts';
import { isCanary } from '../../../../model/canary/status.ts';
import { requiredConstraints } from '../../../../model/placement/requirements.ts';
import { evictingTaint, taintText } from '../../../../model/placement/taints.ts';
import { preemptedText } from '../../../../model/placement/priority.ts';

/** The host name of a node, or the start of its id if it was removed. */
export function nodeNameOf(view: StateView, id: string): string {
  const node = view.get('node', id);
  return node === undefined ? `node ${id.slice(0, 12)}` : hostnameOf(node);
}

/** `web.2`, or `agent.node-1` for a task of a global service. */
export function slotNameOf(view: StateView, { serviceAnnotations, serviceId, slot, nodeId }: Task): string {
  const service = slot === 0 ? view.get('service', serviceId) : undefined;
  if (service === undefined || !isGlobal(service)) return `${serviceAnnotations.name}.${slot}`;
  return `${serviceAnnotations.name}.${view.get('node', nodeId)?.description.hostname || nodeId.slice(0, 12)}`;
}

/** Characters kept of an error, which is one link of a chain. The task has the rest. */
const ERROR_MAX = 120;

/** The error of a failed task: `exit code 137, out of memory`. */
export function failureText(status: CodedError): string {
  const exit = exitOf(status);
  if (exit === null) return brief(errorDetail(status, 'Exited'), ERROR_MAX);
  return exit.reason === ''
    ? `exit code ${exit.code}`
    : `exit code ${exit.code}, ${brief(exit.reason, ERROR_MAX)}`;
}

/** How the task `name` ended on the node `where`, as the cause of what followed. */
export function endCause(
  name: string,
  where: string,
  status: CodedError & Pick<TaskStatus, 'state'>,
): EventCause {
  const { state, error } = status;
  if (state === 'rejected' && hasError(status, 'NodeChanged'))
    return { kind: 'constraint', message: `${where} no longer ${errorDetail(status, 'NodeChanged')}` };
  if (state === 'failed' || state === 'rejected')
    return { kind: 'task-failed', message: `${name} failed on ${where} (${failureText(status)})` };
  if (isStoppedByFence(status))
    return { kind: 'node-down', message: `${where} lost all managers, so swarmd stopped ${name}` };
  if (isStoppedBySwarmd(status)) return { kind: 'task-ended', message: `${name} on ${where} ${error}` };
  if (state === 'orphaned') return { kind: 'node-down', message: `${where} down for too long` };
  const message =
    state === 'complete' ? `${name} exited on ${where} (exit code 0)` : `${name} stopped by ${where}`;
  return { kind: 'task-ended', message };
}

function originCause(view: StateView, name: string, origin: TaskOrigin): EventCause {
  const where = nodeNameOf(view, origin.nodeId);
  switch (origin.kind) {
    case 'ended':
      return endCause(name, where, origin);
    case 'node-down':
      return { kind: 'node-down', message: downText(where, origin) };
    case 'node-drained':
      return { kind: 'node-drained', message: `${where} drained` };
    case 'node-removed':
      return { kind: 'node-removed', message: `${where} removed` };
    case 'removed':
      return removalCause(name);
    case 'preempted':
      return { kind: 'preemption', message: preemptedText(origin.by) };
    case 'provider':
      return { kind: 'provider', message: `the task of ${origin.service} that it shares with was replaced` };
    case 'volume':
      return { kind: 'task-ended', message: `stopped for the ${origin.operation} of a volume` };
    case 'gang':
      return { kind: 'task-ended', message: `slot ${origin.slot} of its gang needed a new task` };
    case 'group':
      return { kind: 'provider', message: `the services that it shares with cannot run on ${where}` };
  }
}

const removalCause = (name: string): EventCause => ({ kind: 'task-ended', message: `${name} was removed` });

const REBALANCE: EventCause = { kind: 'rebalance', message: 'rebalancing' };
const UPDATE: EventCause = { kind: 'update', message: 'update' };
const CANARY: EventCause = { kind: 'canary', message: 'canary of an update' };
const ROLLBACK: EventCause = { kind: 'rollback', message: 'rollback' };

function updateCause({ updateStatus }: Service): EventCause {
  return isRollback(updateStatus) ? ROLLBACK : UPDATE;
}

/** The cause that the task itself records, which therefore holds at any time of its life. */
export function recordedCause(view: StateView, task: Task, name: string): EventCause | undefined {
  if (task.origin !== undefined) return originCause(view, name, task.origin);
  if (task.movedFrom !== undefined) return REBALANCE;
  const service = view.get('service', task.serviceId);
  if (service !== undefined && isJob(service.spec)) return runCause(task);
  if (service !== undefined && isCanary(service, task)) return CANARY;
  return task.update !== undefined && service?.specVersion === task.specVersion
    ? updateCause(service)
    : undefined;
}

/** The cause of a task that was just created and records none: it fills a slot that was empty. */
export function newSlotCause(view: StateView, task: Task): EventCause | undefined {
  const service = view.get('service', task.serviceId);
  if (service === undefined || task.update !== undefined) return undefined;
  // Below this level, a replacement records no cause either.
  if (!clusterSupports(view, 'taskOrigins')) return undefined;
  if (service.spec.mode.kind === 'global') return { kind: 'global', message: 'one task per node' };
  return replicasCause(service);
}

function replicasCause({ spec: { mode } }: Service): EventCause | undefined {
  if (mode.kind !== 'replicated') return undefined;
  return { kind: 'replicas', message: `${counted(mode.replicas, 'replica')} desired` };
}

/** The cause of what a job does for its current run. */
function runCause({ jobIteration = 0 }: Pick<Task, 'jobIteration'>): EventCause {
  return { kind: 'run', message: jobIteration === 0 ? 'first run' : 'new run' };
}

/** Stand-ins that failed in a row, through which the original is still found. */
const STAND_INS_MAX = 8;

/** The task that this one stands in for: it may still be recalled, or it was and this one is being removed. */
export function originalOf(view: StateView, { origin, desiredState }: Task): Task | undefined {
  for (let link = origin, left = STAND_INS_MAX; link !== undefined && left > 0; left--) {
    const former = view.get('task', link.taskId);
    if (former === undefined || isRecallable(former)) return former;
    const isOfOutage = link.kind === 'node-down' || link.kind === 'provider';
    if (isOfOutage && desiredState === 'remove' && former.outage === 'over' && isDesired(former))
      return former;
    link = former.origin;
  }
  return undefined;
}

/** Why the managers stop a task that has not ended; undefined if only its replacement records that. */
export function stopCause(view: StateView, task: Task): EventCause | undefined {
  if (task.removedAt !== undefined) return removalCause(slotNameOf(view, task));
  if (task.preemptedBy !== undefined) return { kind: 'preemption', message: preemptedText(task.preemptedBy) };
  const eviction = evictionError(task);
  if (eviction !== null)
    return endCause('', nodeNameOf(view, task.nodeId), { state: 'rejected', ...eviction });
  const service = view.get('service', task.serviceId);
  if (service === undefined || service.pendingDelete)
    return { kind: 'service-removed', message: `${task.serviceAnnotations.name} removed` };
  if (task.jobIteration !== service.jobIteration) return runCause(service);
  // The event of the recalled task explains the end of its stand-in.
  if (originalOf(view, task)?.outage === 'over') return undefined;
  // A task that waits for dependencies is also removed when its spec is outdated.
  if (task.desiredState === 'remove') return task.nodeId === '' ? undefined : replicasCause(service);
  return nodeCause(view, service, task) ?? (isUpToDate(service, task) ? undefined : outdatedCause(service));
}

function outdatedCause(service: Service): EventCause | undefined {
  return service.updateStatus === undefined ? undefined : updateCause(service);
}

function nodeCause(view: StateView, service: Service, { nodeId }: Task): EventCause | undefined {
  if (nodeId === '') return undefined;
  const node = view.get('node', nodeId);
  const where = nodeNameOf(view, nodeId);
  if (node === undefined) return { kind: 'node-removed', message: `${where} removed` };
  if (node.status.state === 'down') return { kind: 'node-down', message: downText(where, node.status) };
  if (node.spec.availability === 'drain') return { kind: 'node-drained', message: `${where} drained` };
  if (!isGlobal(service)) return undefined;
  const { placement } = service.spec.task;
  const taint = evictingTaint(node.spec.taints, placement.tolerations);
  if (taint !== undefined)
    return { kind: 'constraint', message: `${where} has the taint ${taintText(taint)}` };
  const constraints = requiredConstraints(placement);
  if (!constraints.ok || constraintsHold(constraints.value, node)) return undefined;
  return { kind: 'constraint', message: `${where} no longer meets constraints` };
}
