/**
 * Decides which tasks an update must replace.
 *
 * A task with the service's current spec version is up to date. So is one whose spec differs only in placement, if its
 * node still matches, and one whose service merely changed a published port, or routes to ports that the task has or can get.
 */
import { deepEqual } from '../../../base/deep-equal.ts';
import { gainsPortsInPlace } from '../../../model/network/pod-link.ts';
import type { Service, Task } from '../../../model/objects.ts';
import type { TaskSpec } from '../../../model/spec.ts';
import { hasEnded } from '../../../model/task-state.ts';
import { isPinnedTo } from '../../../model/stack/project.ts';
import { predatesRestart, taskEndpoint, needsNewCopy } from '../../../model/task-currency.ts';
import type { StateView } from '../../state/view.ts';
import { nodeVerdict, type NodeVerdict } from '../orchestrator/global.ts';
import { isOccupied, occupantsOf, type Slot } from '../../../model/slots/slot.ts';
import { slotsOf } from '../orchestrator/slots.ts';
import { reachesRoutedPorts, taskEndpointSpec } from '../../../model/routes/task-ports.ts';
import { taskSpecOf } from '../../../model/workload/identity.ts';
import { placementCheck } from '../../../model/placement/requirements.ts';
import { lastingPart } from '../../../model/workload/live-files.ts';
import { isSpared, updatePolicy } from '../../../model/workload/update-policy.ts';
import { missesNewFiles } from './live-files.ts';
import { isMoveUndone } from '../../state/anonymous-records.ts';
import { specInPlace } from './pod-updates.ts';

type SpecDifference = 'none' | 'placement' | 'more';

/** A task's node does not show whether it meets new limits, and a task is evicted by its own tolerations. */
function withoutNodeChoice(spec: TaskSpec): unknown {
  const { tolerations = [], spreadLimits = [], replicaLimits = [] } = spec.placement;
  return { ...spec, placement: [tolerations, spreadLimits, replicaLimits] };
}

function compareSpecs(a: TaskSpec, b: TaskSpec): SpecDifference {
  if (deepEqual(a, b)) return 'none';
  return deepEqual(withoutNodeChoice(a), withoutNodeChoice(b)) ? 'placement' : 'more';
}

/**
 * Memoizes the last comparison of each task spec, which is safe because specs are immutable. Without it, every plan
 * would deep-compare every task that is older than its service.
 */
const compared = new WeakMap<TaskSpec, { readonly against: TaskSpec; readonly difference: SpecDifference }>();

function specDifference(task: TaskSpec, service: TaskSpec): SpecDifference {
  const known = compared.get(task);
  if (known?.against === service) return known.difference;
  const difference = compareSpecs(lastingPart(task), lastingPart(service));
  compared.set(task, { against: service, difference });
  return difference;
}

/** Whether the task need not be replaced for ports that it lacks. */
function keepsForNewPorts(view: StateView, task: Task): boolean {
  const node = hasEnded(task) ? undefined : view.get('node', task.nodeId);
  return gainsPortsInPlace(task.spec, node?.description);
}

/** Returns a predicate for the service's outdated tasks. */
export function dirtyCheck(view: StateView, service: Service): (task: Task) => boolean {
  const fits = placementCheck(service.spec.task.placement);
  const routed = taskEndpointSpec(service.spec);
  const endpoint = taskEndpoint(service.spec.endpoint, service.spec.task);
  return (task) => {
    if (task.specVersion === service.specVersion || isSpared(service.spec, task)) return false;
    if (predatesRestart(service, task) || needsNewCopy(service, task)) return true;
    if (task.endpointSpec !== undefined && taskEndpoint(task.endpointSpec, task.spec) !== endpoint)
      return true;
    const hasPorts = reachesRoutedPorts(task.endpointSpec ?? service.spec.endpoint, routed);
    if (!hasPorts && !keepsForNewPorts(view, task)) return true;
    if (missesNewFiles(view, taskSpecOf(service.spec), task)) return true;
    const difference = specDifference(specInPlace(view, service, task), taskSpecOf(service.spec));
    if (difference !== 'placement') return difference === 'more';
    const node = task.nodeId === '' ? undefined : view.get('node', task.nodeId);
    if (node !== undefined) return !fits(node) || isMoveUndone(view, service, task);
    return task.finished !== true || !isPinnedTo(service.spec.task, task.nodeId);
  };
}

/** Whether the slot needs updating: an active task is outdated, or the task that finished the slot is. */
export function isDirtySlot(slot: Slot, isDirty: (task: Task) => boolean): boolean {
  return occupantsOf(slot).some(isDirty);
}

/** The slots that the updater may change. A global service's slots count only on nodes where it should run. */
export function updatableSlots(view: StateView, service: Service): Slot[] {
  const slots = slotsOf(view, service).filter(isOccupied);
  const { mode } = service.spec;
  if (updatePolicy(service).skipsSurplusSlots && mode.kind === 'replicated')
    return slots.filter(({ number }) => number <= mode.replicas);
  return mode.kind === 'global' ? withVerdict(view, service, slots, 'run') : slots;
}

/** A global service's slots that were changing over when their node stopped taking new tasks. */
export function interruptedSlots(view: StateView, service: Service): Slot[] {
  if (service.spec.mode.kind !== 'global') return [];
  const changing = slotsOf(view, service).filter(({ active }) => active.length > 1);
  return withVerdict(view, service, changing, 'keep');
}

function withVerdict(
  view: StateView,
  service: Service,
  slots: readonly Slot[],
  verdict: NodeVerdict,
): Slot[] {
  const verdictOf = nodeVerdict(view, service);
  return slots.filter((slot) => {
    const node = view.get('node', slot.nodeId);
    return node !== undefined && verdictOf(node) === verdict;
  });
}
