/**
 * The scheduler: a deterministic planner that assigns pending tasks to nodes.
 *
 * - A task is assigned only to a node that passes every filter, counting the plan's earlier assignments.
 * - Higher priorities go first, and within one the preassigned tasks. A task that fits nowhere may preempt.
 * - A plan assigns all tasks of a gang or none.
 * - An unschedulable task's status is rewritten only when the reason changes; a change of node counts alone is
 *   rate-limited by {@link REASON_REFRESH_MS}.
 */
import { tally } from '../../../base/tally.ts';
import type { NodeId, ServiceId } from '../../../model/ids.ts';
import { localVolumes } from '../../../model/placement/local-volumes.ts';
import type { Task, TaskStatus } from '../../../model/objects.ts';
import type { CodedError, CodedMessage } from '../../../model/status/codes.ts';
import { differsOnlyInCounts } from '../../../model/status/task-codes.ts';
import { codedMessage, gangText } from '../../../model/status/texts.ts';
import { holdsPlace, isDesired, pendingDelay } from '../../../model/task-state.ts';
import type { Action } from '../../state/actions.ts';
import {
  type Arrivals,
  earlier,
  emptyPlan,
  type Plan,
  type PlanContext,
  type PlanNote,
  strategyOf,
} from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { waitingTasks } from '../../state/waiting-tasks.ts';
import { preparePipeline, type Pipeline } from './pipeline.ts';
import { chooseNames, versionKey, type NodeInfo } from './node-info.ts';
import { rankAll, type Ranking } from './ranking.ts';
import { type Clause, unschedulable } from './refusal.ts';
import { isBeingReplaced, replacedTasks } from './replaced.ts';
import { rankFor } from './shortlist.ts';
import { clusterUsage, type ClusterUsage, type UnschedulableResult } from './usage.ts';
import { stoppingUser, type VolumeBinding, volumeBinding, waitClause } from '../volumes/binding.ts';
import { firstReplicaId } from '../../state/volume-locations.ts';
import { recordPlacement } from '../volumes/records.ts';
import { sharerIndex } from '../../state/sharer-index.ts';
import { isCanary } from '../../../model/canary/status.ts';
import { spreadKeysOf } from '../../../model/placement/requirements.ts';
import { gangKey, gangWait, isGangKey, needsFreedCapacity } from './gangs.ts';
import {
  holdForRetries,
  holdRoom,
  nomination,
  obstacleOf,
  pendingStatus,
  type Preempt,
  type PreemptionPlanner,
  type Room,
  type RoomRequest,
} from './nominations.ts';
import { byPriority, gangParts, groupTasks, withoutHeld } from './queue.ts';
import { volumeHold } from '../../state/volume-holds.ts';
import { JOINT_RETURN_MS, jointReturnAt, meetsLostTask } from '../../state/outage-index.ts';
import { isDue } from '../../state/deadline.ts';
import { homeOfFiles } from '../../../model/stack/file-copies.ts';

/** Status text of a task that was just assigned. */
export const ASSIGNED_MESSAGE = 'scheduler assigned task to node';

/** Minimum interval between updates of the node counts in an unschedulable task's status. */
export const REASON_REFRESH_MS = 30_000;

const AWAITS_GANG = codedMessage({ code: 'AwaitsGang' });
const AWAITS_PLACE = codedMessage({ code: 'AwaitsPlace' });
const NO_TASKS: ReadonlySet<Task> = new Set();

/** A plan under construction. */
interface Draft {
  readonly view: StateView;
  readonly usage: ClusterUsage;
  readonly context: PlanContext;
  readonly nowMs: number;
  /** The status shared by all tasks that this plan assigns. */
  readonly status: TaskStatus;
  readonly actions: Action[];
  readonly arrivals: Map<string, Set<string>>;
  /** By volume name, the service for which this plan writes that volume's records. */
  readonly volumes: Map<string, ServiceId>;
  /** Ids of the volume records that this plan writes. */
  readonly records: Set<string>;
  /** {@link replacedTasks} by service, with those that this plan assigns. */
  readonly replaced: Map<ServiceId, Map<string, number>>;
  /** Tasks that found no node. They are explained after all others are placed, so that the reason is final. */
  readonly unplaced: Unplaced[];
  /** Tasks that fit on a node but wait for a volume. They would preempt a lower task that took their room. */
  readonly delayed: [NodeInfo, Task][];
  /** The groups that earlier plans found unschedulable. */
  readonly cached: ReadonlyMap<string, UnschedulableResult>;
  readonly preempt: Preempt | undefined;
  /** Whether an earlier plan has nominated a node for any pending task. */
  readonly hasNominations: boolean;
  assigned: number;
  /** How often this plan has kept room for a nominated task. */
  held: number;
  wakeAt: number | null;
}

interface Unplaced {
  readonly key: string;
  readonly tasks: readonly Task[];
  readonly pipeline: Pipeline;
  /** The only node that was considered; null if all were. */
  readonly node: NodeInfo | null;
  readonly binding: VolumeBinding | null;
  readonly room?: Room | null;
}

/** The scheduler's steps, for the placement of services that run together. */
export interface Placer {
  /** Returns false if the task has to wait for its volume instead. */
  assign(task: Task, info: NodeInfo, pipeline: Pipeline, more: Pick<Task, 'providers'>): boolean;
  wait(task: Task, message: CodedMessage): void;
  /** Marks the task as unschedulable. */
  refuse(task: Task, reason: CodedError): void;
  add(actions: readonly Action[]): void;
  wakeBy(atMs: number | null): void;
}

/** Places the pending tasks of sharers and providers. */
export type SharingPlanner = (
  view: StateView,
  context: PlanContext,
  tasks: readonly Task[],
  placer: Placer,
) => void;

/** Plans the placement of every task in PENDING. Without `placeSharing`, sharers and providers stay pending. */
export function planScheduling(
  view: StateView,
  context: PlanContext,
  placeSharing?: SharingPlanner,
  preemptor?: PreemptionPlanner,
): Plan & { readonly arrivals: Arrivals } {
  const { pending, nominated } = view.derived(waitingTasks);
  if (pending.size === 0) return { ...emptyPlan, arrivals: new Map() };
  const usage = view.derived(clusterUsage);
  const draft: Draft = {
    view,
    usage,
    context,
    nowMs: context.nowMs,
    status: { state: 'assigned', at: context.nowMs, message: ASSIGNED_MESSAGE, error: '' },
    actions: [],
    arrivals: new Map(),
    volumes: new Map(),
    records: new Set(),
    replaced: new Map(),
    unplaced: [],
    delayed: [],
    cached: new Map(usage.unschedulable),
    preempt: preemptor?.(view, context),
    hasNominations: nominated.size > 0,
    assigned: 0,
    held: 0,
    wakeAt: null,
  };
  usage.unschedulable.clear();
  usage.attempt(() => {
    let previous = Infinity;
    for (const [priority, tier] of byPriority(view, withoutHeld(pending.values(), placerOf(draft).wait))) {
      holdForRetries(view, usage, priority, previous);
      draft.held += draft.delayed.length;
      for (const [info, task] of draft.delayed.splice(0)) usage.keepRoom(info, task);
      planTier(draft, tier, placeSharing);
      previous = priority;
    }
    for (const group of draft.unplaced) explainGroup(draft, group);
  });
  return { actions: draft.actions, wakeAt: draft.wakeAt, notes: notesOf(draft), arrivals: draft.arrivals };
}

function placerOf(draft: Draft): Placer {
  const wakeBy = (atMs: number | null): void => {
    draft.wakeAt = earlier(draft.wakeAt, atMs);
  };
  return {
    assign(task, info, pipeline, more) {
      if (isRecordPending(draft, task) || defer(draft, task, info)) return false;
      if (task.nodeId === '') recordVolumes(draft, task, info);
      assign(draft, task, info, pipeline, more);
      return true;
    },
    wait: (task, message) => setWaitingMessage(draft, task, message),
    refuse: (task, reason) => wakeBy(explainTask(task, reason, draft)),
    add: (actions) => draft.actions.push(...actions),
    wakeBy,
  };
}

function notesOf(draft: Draft): readonly PlanNote[] {
  if (draft.assigned === 0) return [];
  const unplaced = draft.unplaced.reduce((sum, { tasks }) => sum + tasks.length, 0);
  return [{ message: 'tasks scheduled', fields: { assigned: draft.assigned, unplaced } }];
}

/** Places the tasks of one priority. */
function planTier(draft: Draft, pending: Iterable<Task>, placeSharing?: SharingPlanner): void {
  const { view, usage } = draft;
  const sharers = view.derived(sharerIndex);
  const isShared = (task: Task): boolean =>
    (sharers.isEmpty ? task.spec.shares !== undefined : sharers.includesTask(task)) &&
    gangKey(view, task) === null &&
    // No service shares with a canary before it is promoted.
    !isCanary(view.get('service', task.serviceId) ?? {}, task);
  const shared: Task[] = [];
  const alone: Task[] = [];
  for (const task of pending) (isShared(task) ? shared : alone).push(task);
  const { preassigned, free } = groupTasks(view, alone);
  for (const groups of draft.hasNominations ? [preassigned, free] : [])
    for (const tasks of groups.values()) draft.held += holdRoom(usage, tasks, 'keepRoom');
  for (const [key, tasks] of preassigned) placeOrPreempt(draft, key, tasks, placePreassigned);
  // These need the most room on one node, so they go before the rest.
  if (shared.length > 0) placeSharing?.(view, draft.context, shared, placerOf(draft));
  for (const [key, tasks] of free) {
    const cached = draft.cached.get(key);
    // If nothing happened that could free capacity, the cached result still holds.
    const isSame = cached?.at === usage.changes && tasks.every((task) => task.status.error !== '');
    if (cached !== undefined && isSame && (cached.refreshAt ?? Infinity) > draft.nowMs) {
      usage.unschedulable.set(key, cached);
      draft.wakeAt = earlier(draft.wakeAt, cached.refreshAt);
    } else placeOrPreempt(draft, key, tasks, isGangKey(key) ? placeGang : placeGroup);
  }
}

function placeOrPreempt(draft: Draft, key: string, tasks: readonly Task[], place: typeof placeGroup): void {
  if (draft.hasNominations) holdRoom(draft.usage, tasks, 'releaseRoom');
  const known = draft.unplaced.length;
  place(draft, key, tasks);
  if (draft.unplaced.length === known) return;
  const refused = draft.unplaced.splice(known);
  const request = { tasks: refused.flatMap((group) => group.tasks), holders: refused[0]?.binding?.nodes };
  const room = makeRoom(draft, key, [request], false);
  for (const group of refused) {
    const left = room === null ? group.tasks : group.tasks.filter((task) => !room.nodes.has(task));
    if (left.length > 0) draft.unplaced.push({ ...group, tasks: left, room });
  }
}

/** Preempts for the tasks, and keeps the room for those that will get it. */
function makeRoom(draft: Draft, key: string, requests: readonly RoomRequest[], isGang: boolean): Room | null {
  const room = draft.preempt?.(requests, isGang) ?? null;
  if (room === null) return null;
  if (room.isHeldByBudget) draft.usage.heldByBudget.add(key);
  for (const action of room.actions) draft.actions.push(action);
  for (const [task, info] of room.nodes) {
    draft.usage.keepRoom(info, task);
    draft.actions.push(...nomination(task, info, draft.nowMs));
    draft.held++;
  }
  return room;
}

/** Tasks with a preset node (global services) are only checked for fit. */
function placePreassigned(draft: Draft, key: string, tasks: readonly Task[]): void {
  const pipeline = preparePipeline(tasks[0] as Task, draft.usage);
  for (const task of tasks) {
    const info = draft.usage.get(task.nodeId as NodeId);
    // If the node is gone, the orchestrator removes the task.
    if (info === undefined) continue;
    if (!pipeline.accepts(info))
      draft.unplaced.push({ key, tasks: [task], pipeline, node: info, binding: null });
    else if (!defer(draft, task, info)) assign(draft, task, info, pipeline);
  }
}

function placeGroup(draft: Draft, key: string, group: readonly Task[]): void {
  const first = group[0] as Task;
  const counts = replacedIn(draft, first.serviceId);
  // The ranking keeps the earlier counts, so that it spreads the group's own tasks.
  const replaced = group.some((task) => isBeingReplaced(draft.view, task)) ? new Map(counts) : counts;
  const binding = volumeBinding(draft.view, first, draft.context);
  const waiting = awaitingPlaces(draft, group, replaced, binding);
  for (const task of waiting) setWaitingMessage(draft, task, AWAITS_PLACE);
  const tasks = waiting.size === 0 ? group : group.filter((task) => !waiting.has(task));
  if (tasks.length === 0) return;
  const pipeline = preparePipeline(first, draft.usage, replaced, binding?.nodes);
  const ranking = rank(draft, tasks, pipeline, replaced, binding);
  for (const [index, task] of tasks.entries()) {
    if (isRecordPending(draft, task)) return;
    const info = ranking.best();
    if (info === null) {
      draft.unplaced.push({ key, tasks: tasks.slice(index), pipeline, node: null, binding });
      return;
    }
    if (defer(draft, task, info)) continue;
    recordVolumes(draft, task, info);
    const changesOthers = assign(draft, task, info, pipeline);
    if (index === tasks.length - 1) return;
    if (changesOthers) ranking.othersChanged();
    else ranking.placed(pipeline.acceptsAnother(info));
  }
}

function replacedIn({ view, replaced }: Draft, id: ServiceId): Map<string, number> {
  return replaced.getOrInsertComputed(id, () => new Map(replacedTasks(view, id)));
}

/** Places the gang on a copy of the draft first, and on the draft only if every task found a node. */
function placeGang(draft: Draft, key: string, tasks: readonly Task[]): void {
  const { view, usage } = draft;
  const wait = gangWait(view, draft.context, tasks);
  if (wait !== null) {
    if (wait === 'others') for (const task of tasks) setWaitingMessage(draft, task, AWAITS_GANG);
    return;
  }
  const parts = gangParts(view, draft.context, tasks);
  const written = { volumes: new Map(draft.volumes), records: new Set(draft.records) };
  const trial: Draft = {
    ...draft,
    ...written,
    actions: [],
    arrivals: new Map(),
    unplaced: [],
    delayed: [],
    assigned: 0,
  };
  const refusal = usage.attempt(() => {
    for (const [part, members] of parts) {
      const known = trial.delayed.length;
      placeGroup(trial, part, members);
      for (const [info, task] of trial.delayed.slice(known)) usage.keepRoom(info, task);
      const [group] = trial.unplaced;
      if (group !== undefined) return { reason: reasonOf(trial, group), untilMs: group.binding?.untilMs };
    }
    return null;
  });
  if (refusal !== null) {
    const requests = [...parts.values()].map((members) => ({
      tasks: members,
      holders: volumeBinding(view, members[0] as Task, draft.context)?.nodes,
    }));
    const room = makeRoom(draft, key, requests, true);
    if (room !== null && room.nodes.size > 0) return;
    const lead = {
      text: gangText(tasks.length, trial.assigned),
      filter: 'gang',
      count: trial.assigned,
    } as const;
    const reason = unschedulable([lead, ...refusal.reason, ...obstacleOf(room)]);
    explainTasks(draft, tasks, reason, refusal.untilMs, tasks.every(needsFreedCapacity) ? key : null);
  } else if (trial.assigned === tasks.length)
    for (const [part, members] of parts) placeGroup(draft, part, members);
  else {
    for (const task of tasks) setWaitingMessage(draft, task, AWAITS_GANG);
    draft.delayed.push(...trial.delayed);
    for (const action of trial.actions) {
      if (action.kind !== 'patch-task') continue;
      const info = usage.get(action.patch.nodeId ?? '');
      if (info !== undefined) draft.delayed.push([info, view.get('task', action.id) as Task]);
    }
  }
}

/**
 * Whether this plan writes a volume record that determines where the task goes. The task then waits for the next
 * iteration.
 */
function isRecordPending({ view, volumes, records }: Draft, task: Task): boolean {
  if (volumes.size === 0) return false;
  return localVolumes(task).some(
    ({ id, name }) =>
      records.has(id) ||
      records.has(firstReplicaId(view, task, name) ?? id) ||
      (volumes.get(name) ?? task.serviceId) !== task.serviceId,
  );
}

function recordVolumes(draft: Draft, task: Task, info: NodeInfo): void {
  const actions = recordPlacement(draft.view, task, info.node, draft.nowMs);
  if (actions.length === 0) return;
  draft.actions.push(...actions);
  for (const { id, name } of localVolumes(task)) {
    draft.volumes.set(name, task.serviceId);
    draft.records.add(id);
  }
}

/**
 * Holds a task back while an operation holds its volume, or its predecessor still uses that volume or may be
 * about to return. A task that starts after that predecessor anyway is assigned, so that it can pull its image.
 */
function defer(draft: Draft, task: Task, info: NodeInfo): boolean {
  const hold = volumeHold(draft.view, task, info.node.id);
  const awaited = pendingDelay(task)?.afterTask;
  const old = stoppingUser(draft.view, task, info, awaited);
  const returnedAt = jointReturnAt(draft.view, task, info.node);
  if (hold !== null) setWaitingMessage(draft, task, codedMessage({ code: 'AwaitsVolumeOperation' }, hold));
  else if (old !== undefined)
    setWaitingMessage(draft, task, codedMessage({ code: 'AwaitsVolumeUser' }, `task ${old.id}`));
  else if (meetsLostTask(draft.view, task, info.node.id)) setWaitingMessage(draft, task, AWAITS_PLACE);
  else if (!isDue(returnedAt, JOINT_RETURN_MS, draft.nowMs)) {
    setWaitingMessage(draft, task, codedMessage({ code: 'AwaitsReturn' }));
    draft.wakeAt = earlier(draft.wakeAt, returnedAt + JOINT_RETURN_MS);
  } else return false;
  draft.delayed.push([info, task]);
  return true;
}

/**
 * Finds the tasks of a stop-first update whose best node is the one that their predecessor occupies. They wait for it:
 * they cannot start earlier anyway, and any other node would spread the service less evenly.
 */
function awaitingPlaces(
  draft: Draft,
  tasks: readonly Task[],
  replaced: ReadonlyMap<string, number>,
  binding: VolumeBinding | null,
): ReadonlySet<Task> {
  const { view, usage } = draft;
  if (tasks.every(({ update }) => update === undefined)) return NO_TASKS;
  const first = tasks[0] as Task;
  const now = preparePipeline(first, usage, replaced);
  const blocked = tasks.flatMap((task) => {
    const old = view.get('task', pendingDelay(task)?.afterTask ?? '') ?? null;
    if (!holdsPlace(old)) return [];
    const home = usage.get(old.nodeId);
    return home === undefined || now.accepts(home) ? [] : [{ task, old, home }];
  });
  if (blocked.length === 0) return NO_TASKS;
  const chosen = new Set<NodeInfo>();
  usage.attempt(() => {
    // A displaced task must not be subtracted a second time.
    const others = new Map(replaced);
    for (const { old, home } of blocked) {
      usage.displace(home, old);
      if (isDesired(old) && others.has(old.nodeId)) tally(others, old.nodeId, -1);
    }
    const pipeline = preparePipeline(first, usage, others, binding?.nodes);
    const ranking = rank(draft, tasks, pipeline, others, binding);
    for (const task of tasks) {
      const info = ranking.best();
      if (info === null) return;
      chosen.add(info);
      usage.place(info, task);
      if (pipeline.placed(info)) ranking.othersChanged();
      else ranking.placed(pipeline.acceptsAnother(info));
    }
  });
  return new Set(blocked.filter(({ home }) => chosen.has(home)).map(({ task }) => task));
}

function setWaitingMessage(draft: Draft, { id, meta, status }: Task, wait: CodedMessage): void {
  if (status.message === wait.message) return;
  const patch = { status: pendingStatus(status, draft.nowMs, wait) };
  draft.actions.push({ kind: 'patch-task', id, expect: meta.version, patch });
}

function rank(
  draft: Draft,
  tasks: readonly Task[],
  pipeline: Pipeline,
  replaced: ReadonlyMap<string, number>,
  binding: VolumeBinding | null,
): Ranking {
  const { view, usage, nowMs } = draft;
  const first = tasks[0] as Task;
  const { serviceId, spec } = first;
  const group = {
    serviceId,
    version: versionKey(first),
    keys: spreadKeysOf(spec.placement),
    strategy: strategyOf(view, spec.placement),
    nowMs,
    accepts: (info: NodeInfo) => pipeline.mayAccept(info),
    admits: pipeline.isCoupled ? (info: NodeInfo) => pipeline.accepts(info) : undefined,
    unmet: pipeline.unmet,
    home: homeOfFiles(spec),
    replaced,
  };
  return binding === null ? rankFor(usage, tasks, pipeline, group) : rankAll([...binding.nodes], group);
}

/** Assigns the task. Returns true if that changes the ranking of other nodes. */
function assign(
  draft: Draft,
  task: Task,
  info: NodeInfo,
  pipeline: Pipeline,
  more?: Pick<Task, 'providers'>,
): boolean {
  const claim = claimOf(task, info);
  const place = { nodeId: info.node.id, status: draft.status };
  const patch = claim === null && more === undefined ? place : { ...place, ...claim, ...more };
  draft.actions.push({ kind: 'patch-task', id: task.id, expect: task.meta.version, patch });
  for (const { networkId } of task.networks)
    draft.arrivals.set(place.nodeId, (draft.arrivals.get(place.nodeId) ?? new Set<string>()).add(networkId));
  draft.assigned++;
  draft.usage.place(info, claim === null ? task : { ...task, ...claim });
  const isReplaced = isBeingReplaced(draft.view, task);
  if (isReplaced) tally(replacedIn(draft, task.serviceId), info.node.id, 1);
  return pipeline.placed(info, isReplaced);
}

/** The generic resources that the task claims on the node; null if it reserves none. */
function claimOf(task: Task, info: NodeInfo): Pick<Task, 'genericResources' | 'genericNames'> | null {
  const genericResources = task.spec.resources.reservations?.generic;
  if (genericResources === undefined || Object.keys(genericResources).length === 0) return null;
  const genericNames = chooseNames(info, task);
  return genericNames === undefined ? { genericResources } : { genericResources, genericNames };
}

function reasonOf(draft: Draft, { pipeline, node, binding }: Unplaced): Clause[] {
  const refusals = pipeline.explain(node === null ? draft.usage.nodes : [node]);
  // The volume comes first, so that it survives truncation.
  return binding === null ? refusals : [waitClause(binding), ...refusals];
}

function explainGroup(draft: Draft, group: Unplaced): void {
  const { key, tasks, pipeline, node, binding } = group;
  const cacheKey = node === null && !pipeline.isCoupled ? key : null;
  const reason = unschedulable([...reasonOf(draft, group), ...obstacleOf(group.room)]);
  explainTasks(draft, tasks, reason, binding?.untilMs, cacheKey);
}

function explainTasks(
  draft: Draft,
  tasks: readonly Task[],
  reason: CodedError,
  untilMs: number | null | undefined,
  cacheKey: string | null,
): void {
  let refreshAt = untilMs ?? null;
  for (const task of tasks) refreshAt = earlier(refreshAt, explainTask(task, reason, draft));
  draft.wakeAt = earlier(draft.wakeAt, refreshAt);
  // Cache only if this plan took no capacity: that is free again if the plan is lost, or a nominated task removed.
  if (cacheKey !== null && draft.assigned + draft.held === 0)
    draft.usage.unschedulable.set(cacheKey, { at: draft.usage.changes, refreshAt });
}

/** Writes the reason to the task's status. If the write is rate-limited, returns when to retry. */
function explainTask(task: Task, reason: CodedError, draft: Draft): number | null {
  const { status } = task;
  if (status.error === reason.error) return null;
  const refreshAt = status.at + REASON_REFRESH_MS;
  if (draft.nowMs < refreshAt && differsOnlyInCounts(status, reason)) return refreshAt;
  draft.actions.push({
    kind: 'patch-task',
    id: task.id,
    expect: task.meta.version,
    patch: { status: pendingStatus(status, draft.nowMs, { message: reason.error, ...reason }) },
  });
  return null;
}
