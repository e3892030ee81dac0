/**
 * Claims: a task that is fenced or has a stable identity is exclusive. It claims its slot and the volumes that it writes,
 * from its release until it has certainly stopped (ADR 89).
 * Invariant: the task's record is the claim. The reaper keeps it for as long as the claim lasts, also without its
 * service and its node.
 */
import type { ClusterNode, Service, Task } from '../../../model/objects.ts';
import { writtenSources, writtenVolumes } from '../../../model/placement/local-volumes.ts';
import { anonymousPrefix } from '../../../model/stack/project.ts';
import { withoutOutdatedCodes } from '../../../model/status/codes.ts';
import { nodeRemovedAt } from '../../../model/status/task-codes.ts';
import { isGlobal, isJob } from '../../../model/workload/service-mode.ts';
import type { TaskSpec } from '../../../model/spec.ts';
import {
  awaitsNode,
  foundNoNode,
  hasLeftSlot,
  holdsPlace,
  isDesired,
  isRecallable,
  isStopped,
  mayHaveStarted,
} from '../../../model/task-state.ts';
import { isFenced } from '../../../model/workload/exclusivity.ts';
import { turnOffAdvice } from '../../../model/status/texts.ts';
import { nameDependency } from '../../../model/volumes/mounts.ts';
import { surelyDueAt } from '../../state/deadline.ts';
import { liveVolumes } from '../../state/managed-volumes.ts';
import { enforcesFence, fenceEndsAt, fenceMs } from '../orchestrator/fencing.ts';
import { isLost } from '../orchestrator/node-fit.ts';
import { slotKey } from '../../../model/slots/slot.ts';
import type { Action } from '../../state/actions.ts';
import {
  claimIndex,
  type ClaimIndex,
  claimKeys,
  mayBeExclusive,
  slotVolumes,
} from '../../state/claim-index.ts';
import { newMemo } from '../../state/memo.ts';
import type { PlanContext, PlanTime } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';

export function isExclusive(view: StateView, task: Task): boolean {
  if (!mayBeExclusive(task)) return false;
  const service = view.get('service', task.serviceId);
  return isFenced(task.spec) || service === undefined || !isJob(service.spec);
}

/** Whether a new task of the service may have to wait for a claim, or take one. */
export function mayMeetClaim(view: StateView, { spec }: Service, task: TaskSpec): boolean {
  if (spec.identity !== undefined || isFenced(task)) return true;
  const index = view.derived(claimIndex);
  if (index.isEmpty) return false;
  return writtenSources(task).length > 0 || index.holdersOf(claimKeys.service(spec.name)).size > 0;
}

/** The task's own volume, if every node can reach it, so that no affinity keeps a second writer away. */
export function reachableVolume(task: Task): string | undefined {
  const isRequired = task.spec.placement.volumeAffinity === 'required';
  return writtenVolumes(task).find(({ isLocal, isPerSlot }) => !isLocal && (isPerSlot || isRequired))?.name;
}

/** Whether the loss of a node is not enough to end a claim of this task, or one that it waits for. */
function needsProof(view: StateView, task: Task): boolean {
  return isFenced(task.spec) || (isExclusive(view, task) && reachableVolume(task) !== undefined);
}

/**
 * From when the task counts as stopped. Infinity if only its node or a person can tell.
 * @param successor the task that waits for it.
 */
export function goneAt(view: StateView, task: Task, time: PlanTime, successor: Task = task): number {
  if (isStopped(task)) return -Infinity;
  const node = view.get('node', task.nodeId);
  if (task.nodeId === '' || !isLost(node) || awaitsNode(task)) return Infinity;
  if (!isFenced(task.spec)) {
    const isAwaited = needsProof(view, successor) && !wasFailedOver(view, task, node);
    return needsProof(view, task) || isAwaited ? Infinity : -Infinity;
  }
  if (node !== undefined)
    return Math.max(
      fenceEndsAt(view, node, task, time) ?? Infinity,
      mayStartAgain(task, time) ? time.nowMs + RECHECK_MS : -Infinity,
    );
  // The reaper notes when it finds the node removed. The node has had no contact since.
  const at = nodeRemovedAt(task.status);
  return at === null ? Infinity : surelyDueAt(at, fenceMs(view, task, at), time);
}

/** What a person decides about the local data of such a task does not say that it has stopped writing the rest. */
function writesSharedVolume(task: Task): boolean {
  return writtenVolumes(task).some(({ isLocal }) => !isLocal);
}

/**
 * Whether a person's failover or restore has taken the data of this unfenced task from its lost node. Whatever the task
 * still writes stays on that machine. A recovered cluster restores volumes by itself, which is nobody's word.
 */
function wasFailedOver(view: StateView, task: Task, node: ClusterNode | undefined): boolean {
  if (node?.status.reason === 'Restored' || writesSharedVolume(task)) return false;
  return [...writtenVolumes(task).map(({ name }) => name), anonymousPrefix(task)].some((key) => {
    const volumes = liveVolumes(view, key);
    return (
      volumes.every(({ nodeId }) => nodeId !== task.nodeId) &&
      volumes.some(
        ({ left }) =>
          left?.nodeIds.some((id) => id === task.nodeId) && task.meta.createdAt <= left.lastTaskAt,
      )
    );
  });
}

const RECHECK_MS = 50;

/** Until the task is given up in the log, a node that returns receives it as an assignment, with a lease. */
function mayStartAgain(
  task: Task,
  { committedIndex = Infinity }: PlanTime & Pick<PlanContext, 'committedIndex'>,
): boolean {
  return task.outage !== undefined && (isRecallable(task) || task.meta.version > committedIndex);
}

/** Whether both go by nodes, or both by stable identities. The task's own service may be gone. */
function hasSlotsLike(service: Service, { slot, firstOrdinal, jobIteration }: Task): boolean {
  if (firstOrdinal === undefined) return slot === 0 && isGlobal(service);
  return slot > 0 && jobIteration === undefined && service.spec.identity !== undefined;
}

/** Whether a rival is in the way of one slot, or of all slots of a service. */
type Reach = 'slot' | 'service';
const REACHES: readonly Reach[] = ['slot', 'service'];

/**
 * The tasks in `index` whose claims are in the way of `task`:
 * - those of its slot, or of any slot if it is its service's only replica, whose number may change;
 * - all those of a former service of its name, unless their slots mean the same;
 * - the writers of its volumes whose slot or service was removed, since it may be their heir under another name or number;
 * - if it is exclusive itself, any other service's writer of a volume that belongs to a slot.
 */
export function rivalsOf(
  view: StateView,
  index: ClaimIndex,
  service: Service,
  task: Task,
  reaches = REACHES,
): IteratorObject<Task> {
  return reaches
    .values()
    .flatMap((reach) => holdersInWay(view, index, service, task, reach))
    .filter((one) => one.id !== task.id && isExclusive(view, one));
}

/** Lazy, because the first one is usually reason enough to wait. */
function* holdersInWay(
  view: StateView,
  index: ClaimIndex,
  service: Service,
  task: Task,
  reach: Reach,
): Generator<Task> {
  const { mode, identity, name } = service.spec;
  const isSingle = mode.kind === 'replicated' && mode.replicas === 1 && identity === undefined;
  if (reach === 'slot') {
    const inSlot = index.holdersOf(isSingle ? claimKeys.service(name) : claimKeys.slot(task));
    for (const tasks of inSlot.values()) yield* tasks.values();
  } else if (!isSingle) {
    for (const [id, former] of index.holdersOf(claimKeys.service(name)))
      if (id !== service.id) yield* former.values().filter((one) => !hasSlotsLike(service, one));
  }
  yield* writersInWay(view, index, service, task, reach);
}

function* writersInWay(
  view: StateView,
  index: ClaimIndex,
  service: Service,
  task: Task,
  reach: Reach,
): Generator<Task> {
  for (const { name: volume, isLocal, isPerSlot } of possibleVolumes(view, task)) {
    if (isPerSlot !== (reach === 'slot')) continue;
    for (const [id, writers] of index.holdersOf(claimKeys.volume(volume))) {
      if (id === service.id && !isPerSlot) continue;
      const isRemoved = view.get('service', id)?.pendingDelete !== false;
      for (const writer of writers.values()) {
        const isElsewhere = task.nodeId !== '' && writer.nodeId !== '' && task.nodeId !== writer.nodeId;
        const isSecond = isPerSlot && isSecondWriter(view, task, writer);
        if ((isRemoved || hasLeftSlot(writer) || isSecond) && !(isLocal && isElsewhere)) yield writer;
      }
    }
  }
}

/** Whether the two may not both write a volume that belongs to their slots. Services that share run as one. */
function isSecondWriter(view: StateView, task: Task, writer: Task): boolean {
  return (
    writer.serviceId !== task.serviceId &&
    isExclusive(view, task) &&
    !(task.spec.shares ?? writer.spec.shares)
  );
}

/**
 * The held tasks of other services that have a node and will write the volume of this task's slot, while this one has no
 * node. They go first, because they may have the room that this one needs.
 */
export function placedRivals(view: StateView, task: Task): Task[] {
  if (task.nodeId !== '') return [];
  return bySlotVolume(view, task, claimKeys.awaited).filter((one) => isSecondWriter(view, task, one));
}

/** The tasks that were released before `held` had its node, fit on none, and so have to leave it their claim. */
export function unplacedRivals(view: StateView, held: Task): Task[] {
  if (held.nodeId === '') return [];
  return bySlotVolume(view, held, claimKeys.volume).filter(
    (one) => foundNoNode(one) && placedRivals(view, one).some(({ id }) => id === held.id),
  );
}

function bySlotVolume(view: StateView, task: Task, keyOf: (volume: string) => string): Task[] {
  const index = view.derived(claimIndex);
  return (index.isEmpty ? [] : slotVolumes(task))
    .flatMap((volume) => [...index.holdersOf(keyOf(volume)).values()])
    .flatMap((tasks) => [...tasks.values()]);
}

/** In slot 0, `.Task.Slot` is the node's id, and a job's first task is released before it has a node. */
function possibleVolumes(view: StateView, task: Task): ReturnType<typeof writtenVolumes> {
  if (task.slot > 0 || !writtenSources(task.spec).some(({ name }) => nameDependency(name) === 'slot'))
    return writtenVolumes(task);
  const nodeIds = task.nodeId === '' ? Array.from(view.all('node'), ({ id }) => id) : [task.nodeId];
  const volumes = ['' as const, ...nodeIds].flatMap((nodeId) => writtenVolumes({ ...task, nodeId }));
  return [...new Map(volumes.map((one) => [one.name, one])).values()];
}

const ANY_SLOT = 'any';
const earlierBySlot = newMemo<ReadonlyMap<string, readonly Task[]>>();

/**
 * The tasks that `task` waits for even if they have no claim, because they started before its slot became exclusive:
 * those of a former service of its name, and those of its own on lost nodes.
 */
export function earlierTasks(
  view: StateView,
  service: Service,
  task: Task,
  reaches = REACHES,
): IteratorObject<Task> {
  if (!needsProof(view, task)) return [].values();
  const slots = earlierBySlot(view, service.id, () => {
    const own = [...view.tasksOfService(service.id)].filter(
      (one) => !isDesired(one) && isOnLostNode(view, one),
    );
    return Map.groupBy([...own, ...formerTasks(view, service)], (one) =>
      one.serviceId === service.id || hasSlotsLike(service, one) ? slotKey(service, one) : ANY_SLOT,
    );
  });
  return reaches
    .values()
    .flatMap((reach) => slots.get(reach === 'slot' ? slotKey(service, task) : ANY_SLOT) ?? []);
}

/** The tasks of removed services of the same name that may still run. */
export function formerTasks(view: StateView, service: Service): Task[] {
  const ids = view.derived(claimIndex).removedNamesakes(service);
  return ids.flatMap((id) => [...view.tasksOfService(id)]).filter(mayHaveStarted);
}

function isOnLostNode(view: StateView, task: Task): boolean {
  return holdsPlace(task) && isLost(view.get('node', task.nodeId));
}

function allRivals(view: StateView, service: Service, task: Task, reaches = REACHES): Task[] {
  return [
    ...rivalsOf(view, view.derived(claimIndex), service, task, reaches),
    ...earlierTasks(view, service, task, reaches),
  ];
}

/** The tasks on lost nodes that `task` may have to wait for. */
export function lostRivals(view: StateView, service: Service, task: Task): Task[] {
  return allRivals(view, service, task).filter((one) => isOnLostNode(view, one));
}

/**
 * Returns a function that gives the rival that holds a task back the longest, as a list of at most one task.
 * The rivals that all replicas have in common are examined once.
 */
export function lastRivalFinder(view: StateView, service: Service, time: PlanTime): (task: Task) => Task[] {
  const ofService = new Map<string, readonly Task[]>();
  return (task) => {
    const endOf = (one: Task): number => goneAt(view, one, time, task);
    const lastOf = (rivals: readonly Task[]): Task[] => {
      const endMs = rivals.reduce((latest, one) => Math.max(latest, endOf(one)), -Infinity);
      const last = rivals.filter((one) => endOf(one) === endMs);
      // A rival on a lost node may need a person.
      return [...last.filter((one) => isOnLostNode(view, one)), ...last].slice(0, 1);
    };
    const volumes = writtenVolumes(task).filter(({ isPerSlot }) => !isPerSlot);
    const place = volumes.some(({ isLocal }) => isLocal) ? task.nodeId : '';
    const key = JSON.stringify([needsProof(view, task), volumes, place]);
    const common = ofService.getOrInsertComputed(key, () =>
      lastOf(allRivals(view, service, task, ['service'])),
    );
    return lastOf([...allRivals(view, service, task, ['slot']), ...common]);
  };
}

/** The action that records a task on a lost node as given up. */
export function orphaning({ id, status }: Task, at: number, message: string): Action {
  return {
    kind: 'patch-task',
    id,
    patch: { status: withoutOutdatedCodes({ ...status, state: 'orphaned', at, message }) },
    expect: null,
  };
}

/** Ends the claims on a volume that only a person's word can end: those on lost nodes, or on the one that is named. */
export function releaseClaims(
  view: StateView,
  volume: string,
  named: string | null,
  nowMs: number,
): Action[] {
  return [...view.derived(claimIndex).holdersOf(claimKeys.volume(volume)).values()]
    .flatMap((tasks) => [...tasks.values()])
    .filter((task) => {
      const node = view.get('node', task.nodeId);
      const isMeant = [null, task.nodeId, node?.description.hostname].includes(named);
      const isLocal = writtenVolumes(task).some((one) => one.name === volume && one.isLocal);
      if (isLocal && writesSharedVolume(task)) return false;
      return isMeant && holdsPlace(task) && isLost(node) && goneAt(view, task, { nowMs }) === Infinity;
    })
    .map((task) => orphaning(task, nowMs, `its claim on volume ${volume} was abandoned`));
}

/** What the removal of a node means for the claims on it that no fence ends. */
export function removalWarnings(view: StateView, node: ClusterNode): string[] {
  const warnings = new Set<string>();
  for (const task of view.tasksOfNode(node.id)) {
    if (!mayHaveStarted(task) || !isExclusive(view, task)) continue;
    const fact = `${task.serviceAnnotations.name} may still run on ${node.description.hostname}`;
    const volume = reachableVolume(task);
    if (isFenced(task.spec)) {
      if (!enforcesFence(node, task))
        warnings.add(
          `${fact}, and now starts elsewhere, which can corrupt its data: turn that machine off at once`,
        );
    } else if (volume !== undefined)
      warnings.add(`${fact}, and keeps waiting; ${turnOffAdvice(`volume abandon ${volume}`)}`);
  }
  return [...warnings];
}
