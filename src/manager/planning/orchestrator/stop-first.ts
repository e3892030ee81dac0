/**
 * Tells when a ready task may stop for a successor that starts after it.
 * Invariant: a task is never kept for a successor that cannot get any further until that task has stopped.
 */
import { nodeSupports } from '../../../base/feature-level.ts';
import type { Service, Task } from '../../../model/objects.ts';
import { attachesAtCreate, writtenVolumes } from '../../../model/placement/local-volumes.ts';
import { isPaused } from '../../../model/status/service-status.ts';
import { hasError, messageOf } from '../../../model/status/task-codes.ts';
import {
  foundNoAddress,
  foundNoNode,
  hasEnded,
  holdsPlace,
  isDesired,
  isPastPreparation,
  isPastScheduling,
  isPending,
  isPreparing,
  isReleased,
  isUnallocated,
  isUp,
} from '../../../model/task-state.ts';
import { isDue } from '../../state/deadline.ts';
import { patchTask, type PlanBuilder, wakeBy } from './plan-builder.ts';
import { isAvailable } from './slots.ts';
import { blocksReplacement, fitsNow } from '../scheduler/replaced.ts';
import {
  addressHolders,
  couldPlace,
  couldPlaceGroup,
  draftSuccessor,
  portHolders,
  possibleNode,
} from '../scheduler/successor-fit.ts';
import { claimIndex } from '../../state/claim-index.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import { sharerIndex } from '../../state/sharer-index.ts';
import type { StateView } from '../../state/view.ts';
import { goneAt, lostRivals, rivalsOf } from '../replacement/claims.ts';
import { isWorthKeeping } from '../replacement/held-rollouts.ts';
import { awaitsRecovery } from '../replacement/recovery.ts';
import { withCompanions } from '../replacement/companions.ts';
import { clusterUsage } from '../scheduler/usage.ts';
import { Groups } from '../replacement/groups.ts';
import { providerNames } from '../../../model/placement/sharing.ts';
import { isGlobal } from '../../../model/workload/service-mode.ts';
import { containersOf } from '../../../model/pod.ts';
import type { NodeId } from '../../../model/ids.ts';
import { terminatingClaimOf } from '../../state/volume-claims.ts';

/** Whether the task's node has prepared it, and its restart delay is over. */
export function isPrepared(builder: PlanBuilder, task: Task): boolean {
  if (hasEnded(task) || !isPastPreparation(task)) return false;
  const { createdAt } = task.meta;
  const notBefore = task.delayedStart?.notBefore ?? createdAt;
  if (notBefore <= createdAt || isDue(createdAt, notBefore - createdAt, builder.context.nowMs)) return true;
  wakeBy(builder, notBefore);
  return false;
}

/**
 * Why `old` keeps running; null if it may stop. `blocked`: no node could take the successor, or another task
 * is in its way.
 * @param successor absent if it has not been created yet.
 */
export function reasonToKeep(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  old: Task,
  successor?: Task,
): 'blocked' | 'unprepared' | null {
  if (!isWorthKeeping(view, service, old)) return null;
  const draft = draftSuccessor(service, old, builder.context.nowMs);
  const hasNode =
    holdsPlace(successor ?? null) ||
    (couldPlace(builder, view, service, draft) && couldGroupFollow(builder, view, old, draft));
  if (!hasNode || meetsClaim(builder, view, service, old, successor ?? draft)) {
    builder.blocked.add(service.id);
    return 'blocked';
  }
  if (successor === undefined) return 'unprepared';
  // The update was start-first until now. Nothing holds this task back, so waiting would make the two
  // overlap.
  if (isReleased(successor)) return null;
  if (foundNoNode(successor)) builder.blocked.add(service.id);
  if (!isPrepared(builder, successor) && !mayTakePlace(builder, view, old, successor)) return 'unprepared';
  const holders = [
    ...addressHolders(view, draft),
    ...portHolders(view, draft, successor.nodeId || (successor.prepull?.nodeId ?? old.nodeId)),
    ...volumeHolders(view, service, old, successor),
  ];
  if (holders.every((holder) => canLeave(builder, view, holder))) return null;
  builder.blocked.add(service.id);
  return 'blocked';
}

/** Whether `task` cannot be scheduled without the place of `old`, and has its images. */
export function mayDisplace(builder: PlanBuilder, view: StateView, old: Task, task: Task): boolean {
  return (
    blocksReplacement(view, old, task, builder.context) &&
    awaitedPuller(builder, view, old, task) === undefined
  );
}

function mayTakePlace(builder: PlanBuilder, view: StateView, old: Task, successor: Task): boolean {
  // One that has no node yet holds only its address.
  if (!holdsPlace(old) && !isUnallocated(successor)) return false;
  if (isPending(successor) && terminatingClaimOf(view, successor) !== undefined) return true;
  return needsPlace(builder, view, successor) && awaitedPuller(builder, view, old, successor) === undefined;
}

/**
 * Whether the update of another service's task has its images. Any slot counts, so that a swap cannot
 * deadlock.
 */
function canLeave(builder: PlanBuilder, view: StateView, holder: Task): boolean {
  const service = view.get('service', holder.serviceId);
  if (service === undefined || !isDesired(holder) || !isAvailable(view, holder)) return true;
  const draft = draftSuccessor(service, holder, builder.context.nowMs);
  const imagesOf = ({ spec }: Task): string => String(containersOf(spec).map(({ image }) => image));
  return [...view.tasksOfService(service.id)].some(
    (next) =>
      next.specVersion !== holder.specVersion &&
      imagesOf(next) === imagesOf(draft) &&
      isDesired(next) &&
      (isPrepared(builder, next) ||
        (mayTakePlace(builder, view, holder, next) && couldPlace(builder, view, service, draft))),
  );
}

function couldGroupFollow(builder: PlanBuilder, view: StateView, old: Task, draft: Task): boolean {
  const joined = newProviders(builder, view, old, draft);
  // A provider does not leave a paused node for a sharer.
  if (joined.some(({ nodeId }) => view.derived(clusterUsage).get(nodeId)?.takesTasks === false)) return false;
  const group = [...withCompanions(view, old)];
  group.push(...joined.filter(({ id }) => group.every((one) => one.id !== id)));
  return (
    group.length === 1 ||
    couldPlaceGroup(view, builder.context, group, withCompanions(view, old, 'followers'))
  );
}

const groupsOfPlan = new WeakMap<PlanBuilder, Groups>();

/** The running tasks that `draft` shares with, and `old` does not. */
function newProviders(builder: PlanBuilder, view: StateView, old: Task, draft: Task): Task[] {
  return providerNames(draft.spec)
    .filter((name) => !providerNames(old.spec).includes(name))
    .flatMap((name) => {
      const groups = groupsOfPlan.getOrInsertComputed(builder, () => new Groups(view));
      const member = groups.providerOf(old, name, old.nodeId);
      return member?.current && !isGlobal(member.service) && isUp(member.current) ? member.current : [];
    });
}

/** Whether the task gets no address, subnet, disk or node while the old tasks have theirs. */
export function needsPlace({ context }: PlanBuilder, view: StateView, task: Task): boolean {
  if (isUnallocated(task)) return foundNoAddress(task);
  const node = view.get('node', task.nodeId);
  // An older node attaches the disk while it prepares the task.
  if (node !== undefined && !nodeSupports(node, 'prepulls') && attachesAtCreate(task.spec)) return true;
  if (isPreparing(task)) return hasError(task.status, 'AwaitsSubnet');
  // The error may be older than the room that there is now. A group needs more room than its task.
  if (foundNoNode(task)) return view.derived(sharerIndex).includesTask(task) || !fitsNow(view, task, context);
  const { code } = messageOf(task.status);
  return isPending(task) && (code === 'AwaitsPlace' || code === 'AwaitsVolumeUser');
}

/**
 * Whether `task` would wait for a recovery, for a lost node, or for another service's task that is not going
 * to stop.
 */
function meetsClaim(builder: PlanBuilder, view: StateView, service: Service, old: Task, task: Task): boolean {
  const { context } = builder;
  if (awaitsRecovery(builder, view, task)) return true;
  const endMs = lostRivals(view, service, task)
    .map((rival) => goneAt(view, rival, context, task))
    .find((atMs) => atMs > context.nowMs);
  if (endMs !== undefined) {
    if (endMs < Infinity) wakeBy(builder, endMs);
    return true;
  }
  return volumeHolders(view, service, old, task).some((rival) => !leavesVolumes(view, rival, task));
}

/** The tasks of other services that claim a volume of `task`. */
function volumeHolders(view: StateView, service: Service, old: Task, task: Task): IteratorObject<Task> {
  const placed = task.nodeId === '' ? { ...task, nodeId: old.nodeId } : task;
  return rivalsOf(view, view.derived(claimIndex), service, placed).filter(
    (rival) => rival.serviceId !== service.id && isDesired(rival),
  );
}

/** Whether an update takes `rival` off the volumes of `task`, as when two services swap theirs. */
function leavesVolumes(view: StateView, rival: Task, task: Task): boolean {
  const service = view.get('service', rival.serviceId);
  if (service === undefined || isPaused(service.updateStatus)) return false;
  const wanted = new Set(writtenVolumes(task).map(({ name }) => name));
  const next = draftSuccessor(service, rival, rival.meta.createdAt);
  return !writtenVolumes(next).some(({ name }) => wanted.has(name));
}

/**
 * The node whose pull `old` has to wait for; none if the pull is done, or the node or the cluster is too old
 * for it. It is one that could run `task`, since it needs the platform and gets the credentials.
 * @param home where `task` is expected to run.
 */
export function awaitedPuller(
  builder: PlanBuilder,
  view: StateView,
  old: Task,
  task: Task,
  home: Task['nodeId'] = old.nodeId,
): NodeId | undefined {
  const { prepull, serviceId } = task;
  if (prepull?.isDone === true || isPastScheduling(task)) return undefined;
  const service = view.get('service', serviceId);
  if (service === undefined || !isWorthKeeping(view, service, old) || !clusterSupports(view, 'prepulls'))
    return undefined;
  const { context } = builder;
  const draft = draftSuccessor(service, old, context.nowMs);
  const node = possibleNode(view, context, service, draft, [prepull?.nodeId ?? '', home])?.node;
  // A change of any node may change the choice.
  builder.blocked.add(serviceId);
  return node !== undefined && nodeSupports(node, 'prepulls') ? node.id : undefined;
}

/** Asks the {@link awaitedPuller}, unless it was asked already. Returns whether there is one. */
export function requestPrepull(
  builder: PlanBuilder,
  view: StateView,
  old: Task,
  task: Task,
  home?: NodeId,
): boolean {
  const nodeId = awaitedPuller(builder, view, old, task, home);
  if (nodeId !== undefined && nodeId !== task.prepull?.nodeId)
    patchTask(builder, task, { prepull: { nodeId, at: builder.context.nowMs, isDone: false } });
  return nodeId !== undefined;
}
