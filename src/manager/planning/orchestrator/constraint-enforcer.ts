/**
 * Evicts the tasks whose node no longer meets their requirements.
 * Invariants:
 * - Drained nodes are skipped, and on paused ones only taints count.
 * - If a node's resources shrank, its oldest tasks stay, deterministically.
 */
import { constraintsHold } from '../../../model/placement/constraint.ts';
import type { ClusterNode, Task } from '../../../model/objects.ts';
import { lacksRuntime } from '../../../model/slots/slot-state.ts';
import {
  claimFits,
  isEmptyClaim,
  offeredResources,
  resourceClaim,
  takeClaim,
  type AvailableResources,
} from '../../../model/placement/resource-claims.ts';
import { codedError } from '../../../model/status/texts.ts';
import { isGlobal } from '../../../model/workload/service-mode.ts';
import { holdsPlace, isActive, runsToCompletion } from '../../../model/task-state.ts';
import { displaceTasks, evictionMarks, type Replacement, stopTask } from '../replacement/replace.ts';
import { kubernetesIndex } from '../../state/kubernetes-index.ts';
import { nodesOf, type Plan, type PlanContext } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { requiredConstraints } from '../../../model/placement/requirements.ts';
import { evictingTaint, taintText } from '../../../model/placement/taints.ts';
import { stayingTasks } from './lost-runtime.ts';
import { finishPlan, newPlanBuilder } from './plan-builder.ts';

/** Plans the eviction of every task whose node no longer meets its constraints, runtime or reservations. */
export function planEnforcement(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  const evictions = new Map<Task, Replacement>();
  for (const node of nodesOf(view, context)) {
    const { availability, taints } = node.spec;
    if (availability === 'drain' || (availability === 'pause' && taints === undefined)) continue;
    builder.subject = node.id;
    const staying = stayingTasks(builder, view, node);
    for (const { task, loss } of unsuited(node, view.tasksOfNode(node.id))) {
      const order = staying.get(task) ?? 'stop-first';
      if (order === 'wait' || awaitsDeletion(view, node, task)) continue;
      const marks = evictionMarks(view, 'NodeChanged', loss);
      const service = view.get('service', task.serviceId);
      // Its orchestrator decides whether this node gets another task.
      if (service !== undefined && isGlobal(service)) stopTask(builder, view, task, 'eviction', marks);
      else
        evictions.set(task, {
          cause: 'eviction',
          reason: { kind: 'ended', state: 'rejected', ...codedError({ code: 'NodeChanged' }, loss) },
          order,
          marks,
        });
    }
  }
  displaceTasks(builder, view, evictions);
  return finishPlan(builder);
}

/** A taint deletes a stored Pod instead of moving it (controllers/kubernetes/tolerations.ts). */
function awaitsDeletion(view: StateView, node: ClusterNode, task: Task): boolean {
  return (
    node.taintedAt !== undefined &&
    evictingTaint(node.spec.taints, task.spec.placement.tolerations) !== undefined &&
    view.derived(kubernetesIndex).ownerOf(task.serviceAnnotations.name)?.kind === 'Pod'
  );
}

/** The node's tasks that must leave, each with what the node no longer does. */
function unsuited(
  node: ClusterNode,
  tasks: Iterable<Task>,
): readonly { readonly task: Task; readonly loss: string }[] {
  const reserving: Task[] = [];
  const rejected: { readonly task: Task; readonly loss: string }[] = [];
  const available = offeredResources(node);
  for (const task of tasks) {
    if (!holdsPlace(task)) continue;
    // A running job is not interrupted when its node changes, but its reservations still count.
    if (runsToCompletion(task)) takeClaim(available, resourceClaim(task));
    if (!isActive(task)) continue;
    const loss = nodeMismatch(node, task);
    if (loss !== null) rejected.push({ task, loss });
    else if (!isEmptyClaim(resourceClaim(task))) reserving.push(task);
  }
  if (node.spec.availability === 'pause') return rejected;
  for (const task of reserving.sort(byAge)) {
    if (takeIfFits(available, task)) continue;
    rejected.push({ task, loss: 'has the resources the task reserves' });
  }
  return rejected;
}

function byAge(a: Task, b: Task): number {
  return a.meta.createdAt - b.meta.createdAt || (a.id < b.id ? -1 : 1);
}

function takeIfFits(available: AvailableResources, task: Task): boolean {
  const claim = resourceClaim(task);
  if (!claimFits(available, claim)) return false;
  takeClaim(available, claim);
  return true;
}

/** What the node no longer does for the task, resources aside; null if the task can stay. */
export function nodeMismatch(node: ClusterNode, task: Task): string | null {
  const taint = evictingTaint(node.spec.taints, task.spec.placement.tolerations);
  if (taint !== undefined) return `takes it: it has the taint ${taintText(taint)}`;
  if (node.spec.availability === 'pause') return null;
  if (lacksRuntime(node, task)) {
    return `offers runtime ${task.spec.runtime}`;
  }
  const constraints = requiredConstraints(task.spec.placement);
  // Invalid constraints are rejected when a spec is written; they are no reason to kill a running task.
  if (!constraints.ok || constraintsHold(constraints.value, node)) return null;
  return 'meets constraints';
}
