/**
 * Decides which tasks stay on a node whose engine hangs or has died. Their containers may still serve, and the node
 * reports those that exit.
 * Invariants:
 * - A task that is up leaves only if another node can start its successor now. Unless it shares or is a canary, that
 *   node prepares the successor first.
 * - A pod that can restart in place stays, up or not, for as long as its node awaits the engine. So does a task that waits for its node.
 * - So does a project's task, unless it has no data there and another node can start its successor.
 */
import { isCanary } from '../../../model/canary/status.ts';
import type { ClusterNode, Service, Task } from '../../../model/objects.ts';
import { localVolumes } from '../../../model/placement/local-volumes.ts';
import { outlastsEngine } from '../../../model/pod.ts';
import { isGlobal } from '../../../model/workload/service-mode.ts';
import { handover, lacksRuntime, servesWithoutRuntime } from '../../../model/slots/slot-state.ts';
import { awaitsNode, isDesired, isStartingOrRunning, isUp } from '../../../model/task-state.ts';
import { isAnonymousVolume } from '../../../model/volumes/mounts.ts';
import { overlapObstacle } from '../../../model/workload/exclusivity.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { isExclusive } from '../replacement/claims.ts';
import { withCompanions } from '../replacement/companions.ts';
import { restartsInPlace } from '../../state/in-place.ts';
import { advanceHandover } from './handover.ts';
import { mayRestart } from '../replacement/restart-policy.ts';
import { reserveRoom } from '../scheduler/successor-fit.ts';
import { clusterUsage } from '../scheduler/usage.ts';
import { hasHome } from '../volumes/binding.ts';
import { newMemo } from '../../state/memo.ts';
import type { StateView } from '../../state/view.ts';
import { type PlanBuilder, wakeBy } from './plan-builder.ts';
import { finalTask, type Slot } from '../../../model/slots/slot.ts';
import { slotsOf } from './slots.ts';

/** Neither room elsewhere nor a task's exit marks the node as dirty, so it is examined again at this interval. */
const RECHECK_MS = 3_000;

function hasLostEngine({ description }: ClusterNode, task: Task): boolean {
  if (description.isEngineAwaited !== true || task.spec.runtime !== 'docker') return false;
  return isStartingOrRunning(task) && isDesired(task);
}

function awaitsEngine(node: ClusterNode, task: Task): boolean {
  return hasLostEngine(node, task) && outlastsEngine(task.spec.pod?.restart);
}

/** With `place-first`, the task gets a successor meanwhile. */
type Stay = 'wait' | 'place-first';

/** The node's tasks that have lost their runtime, and must not stop yet. */
export function stayingTasks(builder: PlanBuilder, view: StateView, node: ClusterNode): Map<Task, Stay> {
  const kept = new Map<Task, Stay>();
  const undecided = new Set<Task>();
  for (const task of view.tasksOfNode(node.id)) {
    const isUnknown = awaitsNode(task) && lacksRuntime(node, task);
    if (isUnknown || awaitsEngine(node, task)) kept.set(task, 'wait');
    else if (servesWithoutRuntime(node, task)) undecided.add(task);
    else if (hasLostEngine(node, task) && restartsInPlace(view, node, task)) undecided.add(task);
  }
  if (undecided.size + kept.size === 0) return kept;
  const usage = view.derived(clusterUsage);
  usage.attempt(() => {
    for (const task of undecided) {
      const group = withCompanions(view, task);
      const stay = group.some((one) => awaitsEngine(node, one) || isBound(view, one))
        ? 'wait'
        : nextStep(builder, view, task, group);
      for (const one of group) {
        undecided.delete(one);
        if (stay !== null) kept.set(one, stay);
      }
    }
  });
  if (kept.size > 0) wakeBy(builder, builder.context.nowMs + RECHECK_MS);
  return kept;
}

const slotsByNumber = newMemo<ReadonlyMap<number, Slot>>();

function slotOf(view: StateView, service: Service, task: Task): Slot | undefined {
  if (isCanary(service, task)) return undefined;
  return slotsByNumber(
    view,
    service.id,
    () => new Map(slotsOf(view, service).map((slot) => [slot.number, slot])),
  ).get(task.slot);
}

/** Null if the group leaves now. */
function nextStep(builder: PlanBuilder, view: StateView, task: Task, group: readonly Task[]): Stay | null {
  const service = view.get('service', task.serviceId);
  const slot = service && slotOf(view, service, task);
  if (service === undefined || slot === undefined || group.length > 1 || !isUp(task))
    return reserveRoom(view, builder.context, group) ? null : 'wait';
  // Any other task of the slot can take over, also one that an update or a move created.
  const next = slot.active.findLast((one) => one !== task);
  if (next !== undefined) {
    const outcome = advanceHandover(builder, view, service, handover('engine-lost', task, next));
    return outcome === 'completed' ? null : 'wait';
  }
  const isGivenUp = finalTask(slot) !== null;
  return !isGivenUp && reserveRoom(view, builder.context, group) ? 'place-first' : 'wait';
}

/** Whether the task would get no successor, or one that waits for this node: for its data, or for the task to stop. */
function isBound(view: StateView, task: Task): boolean {
  const service = view.get('service', task.serviceId);
  if (service === undefined) return false;
  const shared = view.get('node', task.nodeId)?.description.volumes?.other ?? [];
  return (
    isGlobal(service) ||
    !mayRestart(task, 'eviction') ||
    isExclusive(view, task) ||
    overlapObstacle(service.spec) !== null ||
    hasHome(view, task) ||
    // A canary may have taken the slot's records to another node.
    localVolumes(task).some(({ name }) => !shared.includes(name)) ||
    // A pod's anonymous volumes end with its task, and under Compose they outlast an outage of the engine.
    (traitsOf(service.spec).keepsAnonymousVolumes && task.spec.container.mounts.some(isAnonymousVolume))
  );
}
