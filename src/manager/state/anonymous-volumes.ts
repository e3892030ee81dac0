/** Finds the anonymous volumes of a project's task. Images declare some, so only the nodes can tell of them. */
import type { ClusterNode, Task } from '../../model/objects.ts';
import { isPod } from '../../model/pod.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { anonymousPrefix, parseAnonymous } from '../../model/stack/project.ts';
import { holdsPlace, mayHaveStarted } from '../../model/task-state.ts';
import { classifyMount, isAnonymousVolume } from '../../model/volumes/mounts.ts';
import type { ManagedVolume } from '../../model/volumes/objects.ts';
import { traitsOf } from '../../model/workload/traits.ts';
import { reverseIndex } from './reverse-index.ts';
import type { StateView } from './view.ts';
import { currentHolder, volumeIndex } from './volume-index.ts';
import { lastMovedFirst, liveVolumes } from './managed-volumes.ts';

/** The nodes that have anonymous volumes of the task's slot. */
export function anonymousHolders(view: StateView, task: Task): readonly ClusterNode[] {
  if (!traitsOf(task.serviceAnnotations).keepsAnonymousVolumes) return [];
  const prefix = anonymousPrefix(task);
  const reporters = view.derived(volumeIndex).reporters.get(prefix);
  // A node's report takes seconds, but the volumes exist as soon as their container does.
  const last = hadContainer(task) ? task : (lastUser(view, task) ?? possibleUser(view, task));
  const hasAny =
    last !== undefined &&
    (last.status.container?.hasLastingVolumes ??
      (reporters.length === 0 && declaresLasting(task) && declaresLasting(last)));
  const moved = lastMovedFirst(liveVolumes(view, prefix)).find(
    ({ left, formerNodes }) => left ?? formerNodes.length > 0,
  );
  const owner = view.get('node', moved?.nodeId ?? '');
  // Reports and earlier tasks still name the node that they came from.
  const isCurrent =
    last === undefined || last.nodeId === owner?.id || last.meta.createdAt <= (moved?.left?.lastTaskAt ?? 0);
  if (owner !== undefined && isCurrent) return [currentHolder(view, owner, prefix)];
  const node = hasAny ? view.get('node', last.nodeId) : undefined;
  return [...new Set([...reporters, ...(node ? [node] : [])].map((one) => currentHolder(view, one, prefix)))];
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
    !hadContainer(task) ||
    task.spec.container.mounts.some(isAnonymousVolume) ||
    anonymousHolders(view, task).length > 0
  );
}

const slotIndex = reverseIndex('task', (task) => [anonymousPrefix(task)], ['serviceId', 'slot']);

/** Another task of the slot that its node may have started without a report so far. */
function possibleUser(view: StateView, task: Task): Task | undefined {
  for (const id of view.derived(slotIndex).ids.get(anonymousPrefix(task))) {
    const other = view.get('task', id) ?? null;
    if (id !== task.id && holdsPlace(other) && mayHaveStarted(other)) return other;
  }
  return undefined;
}

/** Whether the slot's tasks reach back to its last container, or to the last move of its volumes. */
export function hasKnownPast(view: StateView, task: Task): boolean {
  const prefix = anonymousPrefix(task);
  const movedAt = Math.max(0, ...liveVolumes(view, prefix).map(({ left }) => left?.lastTaskAt ?? 0));
  return [...view.derived(slotIndex).ids.get(prefix)]
    .flatMap((id) => view.get('task', id) ?? [])
    .some((one) => hadContainer(one) || one.meta.createdAt <= movedAt);
}

/** The newest other task of the slot that has had a container. */
export function lastUser(view: StateView, task: Task): Task | undefined {
  return lastUserOf(view, anonymousPrefix(task), task.id);
}

export function lastUserOf(view: StateView, prefix: string, exceptId?: string): Task | undefined {
  let last: Task | undefined;
  for (const id of view.derived(slotIndex).ids.get(prefix)) {
    const other = view.get('task', id);
    if (other === undefined || id === exceptId || !hadContainer(other)) continue;
    if (last === undefined || other.meta.createdAt > last.meta.createdAt) last = other;
  }
  return last;
}

/**
 * Whether the task is the last of its slot that has had anonymous volumes. While its node has no engine, the
 * node reports no volumes, and only this task tells where they are.
 */
export function locatesAnonymous(view: StateView, task: Task): boolean {
  if (!traitsOf(task.serviceAnnotations).keepsAnonymousVolumes) return false;
  const hasAny = task.status.container?.hasLastingVolumes ?? declaresLasting(task);
  return hasAny && lastUserOf(view, anonymousPrefix(task))?.id === task.id;
}

/** Whether it is an anonymous volume whose slot has since run on another machine, with other data. */
export function hasSlotLeft(view: StateView, { name, nodeId, left }: ManagedVolume): boolean {
  const last = lastUserOf(view, parseAnonymous(name)?.prefix ?? '');
  if (last === undefined || last.meta.createdAt <= (left?.lastTaskAt ?? 0)) return false;
  const node = view.get('node', last.nodeId);
  return node !== undefined && currentHolder(view, node, name).id !== nodeId;
}
