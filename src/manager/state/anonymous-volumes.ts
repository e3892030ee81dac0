/**
 * Finds the anonymous volumes of a project's task. Images declare some, so only the nodes can tell of them.
 * Where no record applies, the slot's tasks and the nodes' reports tell which copy is current.
 */
import { type ClusterNode, type Service, type Task, type VolumeLocation } from '../../model/objects.ts';
import { isPod } from '../../model/pod.ts';
import { byCreation } from '../../model/slots/slot.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { anonymousPrefix, isOfOtherGeneration, parseAnonymous } from '../../model/stack/project.ts';
import { isPaused, isUpdating } from '../../model/status/service-status.ts';
import { taskSpecsInUse } from '../../model/status/dependency-status.ts';
import { hasRun, holdsPlace, isDesired, isLive, isServing, mayHaveStarted } from '../../model/task-state.ts';
import { classifyMount, isAnonymousVolume } from '../../model/volumes/mounts.ts';
import type { ManagedVolume } from '../../model/volumes/objects.ts';
import { traitsOf } from '../../model/workload/traits.ts';
import { anonymousRecord, isMoveUndone } from './anonymous-records.ts';
import { reverseIndex } from './reverse-index.ts';
import type { StateView } from './view.ts';
import { currentHolder, volumeIndex } from './volume-index.ts';
import { holderOf, placedAt } from './volume-locations.ts';
import { lastMovedFirst, liveVolumes } from './managed-volumes.ts';
import { updatesSafely } from '../../model/workload/safe-update.ts';

/** The nodes that have anonymous volumes of the task's slot. */
export function anonymousHolders(view: StateView, task: Task): readonly ClusterNode[] {
  if (!traitsOf(task.serviceAnnotations).keepsAnonymousVolumes) return [];
  const prefix = anonymousPrefix(task);
  const reporters = view.derived(volumeIndex).reporters.get(prefix);
  // A node's report takes seconds, but the volumes exist as soon as their container does.
  const users = hadContainer(task) ? [task] : possibleUsers(view, task);
  const [last] = users;
  const hasAny = (user: Task): boolean =>
    user.status.container?.hasLastingVolumes ??
    (reporters.length === 0 && declaresLasting(task) && declaresLasting(user));
  const moved = lastMovedFirst(liveVolumes(view, prefix)).find(
    ({ left, formerNodes }) => left ?? formerNodes.length > 0,
  );
  const owner = view.get('node', moved?.nodeId ?? '');
  // Reports and earlier tasks still name the node that they came from.
  const isCurrent =
    last === undefined || last.nodeId === owner?.id || last.meta.createdAt <= (moved?.left?.lastTaskAt ?? 0);
  if (owner !== undefined && isCurrent) return [currentHolder(view, owner, prefix)];
  const nodes = users.filter(hasAny).flatMap(({ nodeId }) => view.get('node', nodeId) ?? []);
  return [...new Set([...reporters, ...nodes].map((one) => currentHolder(view, one, prefix)))];
}

/**
 * A container that was only prepared, or could not start, leaves empty volumes. Those are not the slot's
 * data. A container that is starting, or was given up with its node, may have run without a report, and so
 * counts.
 */
function hasUsedVolumes(task: Task): boolean {
  // A restore records a completed migration as a task without a node.
  if (task.nodeId === '') return false;
  return hasRun(task) || (['starting', 'orphaned'].includes(task.status.state) && hadContainer(task));
}

/** Leaves out a task that is starting, and so may yet end without having run. */
export function hasSurelyUsedVolumes(task: Task): boolean {
  return task.status.state === 'starting' ? hasRun(task) : hasUsedVolumes(task);
}

export function hasLastingVolumes(task: Task): boolean {
  const { container } = task.status;
  return container === undefined ? declaresLasting(task) : container.hasLastingVolumes === true;
}

function hadContainer({ status }: Task): boolean {
  return status.state === 'running' || status.container !== undefined;
}

function declaresLasting({ serviceAnnotations, spec }: Task): boolean {
  return (
    traitsOf(serviceAnnotations).keepsAnonymousVolumes &&
    !isPod(spec) &&
    spec.container.mounts.some((one) => classifyMount(one).lifetime === 'slot')
  );
}

/** Whether a successor with this spec may take over anonymous volumes of the task. Only a container tells its image's. */
export function passesOnAnonymous(view: StateView, spec: ServiceSpec, task: Task): boolean {
  if (!traitsOf(spec).keepsAnonymousVolumes || isPod(spec.task)) return false;
  return (
    !(hadContainer(task) || (updatesSafely(spec) && hasWitness(view, task))) ||
    task.spec.container.mounts.some(isAnonymousVolume) ||
    anonymousHolders(view, task).length > 0
  );
}

/**
 * Whether another container tells that a task without one passes on no volumes: a container of the same
 * version, or of an earlier version that the task has yet to replace.
 */
function hasWitness(view: StateView, task: Task): boolean {
  const tells = (one: Task): boolean =>
    one.specVersion === task.specVersion || (one.specVersion < task.specVersion && isServing(one));
  return tasksOfSlot(view, anonymousPrefix(task)).some(
    (one) => tells(one) && hadContainer(one) && !hasLastingVolumes(one),
  );
}

const slotIndex = reverseIndex('task', (task) => [anonymousPrefix(task)], ['serviceId', 'slot']);

function tasksOfSlot(view: StateView, prefix: string): Task[] {
  return [...view.derived(slotIndex).ids.get(prefix)].flatMap((id) => view.get('task', id) ?? []);
}

/**
 * The slot's last user, and then the other tasks that their nodes may have started without a report so far.
 */
function possibleUsers(view: StateView, task: Task): Task[] {
  const last = lastUser(view, task);
  const unreported = tasksOfSlot(view, anonymousPrefix(task)).filter(
    (one) => one.id !== task.id && holdsPlace(one) && mayHaveStarted(one) && !hasUsedVolumes(one),
  );
  return last === undefined ? unreported : [last, ...unreported];
}

/** Whether a task of the slot may have started on the node after the record's data was abandoned. */
export function mayHaveStartedAnew(
  view: StateView,
  task: Task,
  record: VolumeLocation,
  nodeId: string,
): boolean {
  // On the record's own node, tasks from before the abandonment have used the abandoned data.
  const sinceMs = nodeId === record.nodeId ? record.meta.updatedAt : placedAt(record);
  return [task, ...possibleUsers(view, task)].some(
    (one) => one.nodeId === nodeId && one.meta.createdAt > sinceMs,
  );
}

/**
 * The creation time of the last task before the slot's volumes were moved or restored; 0 if they never were.
 */
export function lastMoveAt(view: StateView, prefix: string): number {
  return Math.max(0, ...liveVolumes(view, prefix).map(({ left }) => left?.lastTaskAt ?? 0));
}

/** Whether the slot's tasks reach back to the last use or the last move of its volumes. */
export function hasKnownPast(view: StateView, task: Task): boolean {
  const prefix = anonymousPrefix(task);
  const movedAt = lastMoveAt(view, prefix);
  return tasksOfSlot(view, prefix).some((one) => hasUsedVolumes(one) || one.meta.createdAt <= movedAt);
}

/** The newest other task of the slot that has started. */
export function lastUser(view: StateView, task: Task): Task | undefined {
  return lastUserOf(view, anonymousPrefix(task), task.id);
}

export function lastUserOf(view: StateView, prefix: string, exceptId?: string): Task | undefined {
  return lastOf(tasksOfSlot(view, prefix).filter((one) => one.id !== exceptId && hasUsedVolumes(one)));
}

export function lastOf(users: readonly Task[]): Task | undefined {
  // After a leader's clock went back, a successor looks older than the task that it has waited for.
  const replaced = new Set(users.map(({ delayedStart }) => delayedStart?.afterTask));
  return users
    .filter(({ id }) => !replaced.has(id))
    .sort(byCreation)
    .at(-1);
}

/**
 * Whether the task is the last of its slot that has used anonymous volumes, and so tells which are current.
 */
export function locatesAnonymous(view: StateView, task: Task): boolean {
  if (!traitsOf(task.serviceAnnotations).keepsAnonymousVolumes) return false;
  if (!hasLastingVolumes(task)) return false;
  // A task that is starting may yet end without having run. The last task that did run then counts again.
  const tasks = tasksOfSlot(view, anonymousPrefix(task));
  return [hasUsedVolumes, hasRun].some((counts) => lastOf(tasks.filter(counts))?.id === task.id);
}

/** The anonymous volumes that the node reports, of the services that still exist. */
export function anonymousOn(view: StateView, node: ClusterNode): { name: string; service: Service }[] {
  return (node.description.volumes?.local ?? []).flatMap((name) => {
    const service = view.get('service', parseAnonymous(name)?.serviceId ?? '');
    return service === undefined ? [] : { name, service };
  });
}

/** The record of this anonymous volume's slot, unless it has yet to follow the slot to another node. */
export function settledRecord(view: StateView, name: string): VolumeLocation | undefined {
  const { prefix = '', serviceId = '' } = parseAnonymous(name) ?? {};
  const record = anonymousRecord(view, prefix);
  const service = view.get('service', serviceId);
  if (record === undefined || record.abandoned === true || service === undefined) return undefined;
  const last = lastUserOf(view, prefix);
  const hasLeft =
    last !== undefined && last.nodeId !== record.nodeId && last.meta.createdAt > placedAt(record);
  return hasLeft && !isMoveUndone(view, service, last) ? undefined : record;
}

/** The node on which the slot of this anonymous volume ran last, or as which that machine has rejoined. */
export function lastNodeOf(view: StateView, name: string): ClusterNode | undefined {
  const record = settledRecord(view, name);
  if (record !== undefined) return holderOf(view, record);
  const node = view.get('node', lastUserOf(view, parseAnonymous(name)?.prefix ?? '')?.nodeId ?? '');
  return node && currentHolder(view, node, name);
}

/** Whether the slot of this anonymous volume has a task that runs on a node, or is about to. */
export function isSlotPlaced(view: StateView, name: string): boolean {
  return tasksOfSlot(view, parseAnonymous(name)?.prefix ?? '').some(
    (one) => holdsPlace(one) && isDesired(one),
  );
}

/** Whether it is an anonymous volume whose slot has since run on another machine, with other data. */
export function hasSlotLeft(view: StateView, { name, nodeId, left }: ManagedVolume): boolean {
  const record = settledRecord(view, name);
  if (record !== undefined) return record.nodeId !== nodeId && holderOf(view, record)?.id !== nodeId;
  const last = lastUserOf(view, parseAnonymous(name)?.prefix ?? '');
  if (last === undefined || last.meta.createdAt <= (left?.lastTaskAt ?? 0)) return false;
  return (lastNodeOf(view, name)?.id ?? nodeId) !== nodeId;
}

/** Whether it is an anonymous volume that `up -V` has replaced, and to which no open update may return. */
export function isUnusedGeneration(view: StateView, name: string): boolean {
  const service = view.get('service', parseAnonymous(name)?.serviceId ?? '');
  if (service === undefined) return false;
  const running = [...view.tasksOfService(service.id)].filter(isLive).map(({ spec }) => spec);
  const { previousSpec, updateStatus } = service;
  const target =
    previousSpec && (isUpdating(updateStatus) || isPaused(updateStatus)) ? [previousSpec.task] : [];
  return [...taskSpecsInUse(service), ...target, ...running].every((one) => isOfOtherGeneration(name, one));
}
