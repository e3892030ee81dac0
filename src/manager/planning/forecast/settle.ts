/**
 * Runs the planners on tentative state until they reach a fixed point.
 *
 * - Workers are simulated: every task starts and stops at once, without failure. Nodes that are down report nothing.
 * - Time advances only when nothing else changes, to the planners' next wake-up.
 * - The work is bounded, whatever the planners do.
 */
import type { Task } from '../../../model/objects.ts';
import type { Random } from '../../../base/random.ts';
import { holdsPlace, isPastPreparation, isReleased, type TaskState } from '../../../model/task-state.ts';
import type { Action, Refusal } from '../../state/actions.ts';
import { runsOnce } from '../../state/dependency-index.ts';
import { earlier } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { isLost } from '../orchestrator/node-fit.ts';
import { forecastPlanners } from '../planners.ts';
import { prepullingNode } from '../../state/prepulls.ts';

const ITERATIONS_MAX = 2_000;
/** Limit on tasks and nodes visited over all iterations, so that a forecast cannot stall the leader. */
const VISITS_MAX = 300_000;
/** Iterations that run however large the cluster is. */
const ITERATIONS_MIN = 6;
/** How far a forecast advances time. */
const HORIZON_MS = 60 * 60_000;

export interface SettleContext {
  readonly nowMs: number;
  readonly random: Random;
  /** Whether to simulate status reports for the task. */
  isSimulated(task: Task): boolean;
}

/**
 * Alternates planning and simulated reports until nothing changes. Returns the time that it has
 * reached then, or null if it hit a limit or a rejection first.
 */
export function settle(
  view: StateView,
  apply: (actions: readonly Action[]) => Refusal | null,
  context: SettleContext,
): number | null {
  let { nowMs } = context;
  let visits = 0;
  for (let iteration = 0; iteration < ITERATIONS_MAX; iteration++) {
    if (iteration >= ITERATIONS_MIN && visits > VISITS_MAX) return null;
    visits += view.count('task') + view.count('node');
    let wakeAt: number | null = null;
    let changed = false;
    for (const planner of forecastPlanners) {
      const plan = planner.plan(view, { nowMs, random: context.random });
      wakeAt = earlier(wakeAt, plan.wakeAt);
      if (plan.actions.length === 0) continue;
      if (apply(plan.actions) !== null) return null;
      changed = true;
    }
    const reports = [...view.all('task')].flatMap((task) =>
      context.isSimulated(task) ? simulateReport(task, view, nowMs) : [],
    );
    if (reports.length > 0) {
      if (apply(reports) !== null) return null;
      changed = true;
    }
    if (changed) continue;
    if (wakeAt === null || wakeAt > context.nowMs + HORIZON_MS) return nowMs;
    nowMs = Math.max(nowMs + 1, wakeAt);
  }
  return null;
}

/** The next status report that the task's worker would send, if any. */
function simulateReport(task: Task, view: StateView, nowMs: number): Action[] {
  const puller = prepullingNode(task);
  if (puller !== undefined) {
    const status = { ...task.status, state: 'ready', isPrepull: true } as const;
    return [{ kind: 'report-task', id: task.id, nodeId: puller, status }];
  }
  if (!holdsPlace(task) || isLost(view.get('node', task.nodeId))) return [];
  const service = view.get('service', task.serviceId);
  const completes = isReleased(task) && service !== undefined && runsOnce(view, service);
  const next = completes ? 'complete' : nextState(task);
  if (next === task.status.state) return [];
  const status = { ...task.status, state: next, at: nowMs, message: '', error: '' };
  return [{ kind: 'report-task', id: task.id, nodeId: task.nodeId, status }];
}

function nextState(task: Task): TaskState {
  switch (task.desiredState) {
    case 'ready':
      return isPastPreparation(task) ? task.status.state : 'ready';
    case 'running':
      return 'running';
    case 'complete':
      return 'complete';
    case 'shutdown':
    case 'remove':
      return 'shutdown';
  }
}
