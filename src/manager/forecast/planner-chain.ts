/** PURE: every planner, in the order of a turn. The control loop and forecasts run this same chain. */
import { planAllocation, planAttachments } from '../allocator/allocator.ts';
import { planEnforcement } from '../orchestrator/constraint-enforcer.ts';
import { planGlobal } from '../orchestrator/global.ts';
import { planJobs } from '../orchestrator/jobs.ts';
import { planReaping } from '../orchestrator/reaper.ts';
import { planRebalancing } from '../orchestrator/rebalance.ts';
import { planReplicated } from '../orchestrator/replicated.ts';
import { planDelayedStarts } from '../orchestrator/restart.ts';
import { planSchedules } from '../orchestrator/schedules.ts';
import { planScheduling } from '../scheduler/scheduler.ts';
import { planVolumeRecords } from '../scheduler/volume-records.ts';
import { emptyPlan, type Planner } from '../state/planner.ts';
import { waitingTasks } from '../state/waiting-tasks.ts';
import { planUpdates } from '../update/updates.ts';

export interface NamedPlanner {
  readonly name: string;
  readonly plan: Planner;
  /** It is the last one, and patches a task once at most (`Store.tentatively`). */
  readonly concludes?: true;
}

/** Networks, ports and addresses are planned all together, so only when something of theirs changed. */
const allocate: Planner = (view, context) => {
  const isNeeded = context.scope?.allocation !== false || view.derived(waitingTasks).new.size > 0;
  return isNeeded ? planAllocation(view, context) : emptyPlan;
};

/** A task placed just now needs its node attached to its networks before it can be sent there. */
const place: Planner = (view, context) => {
  const { arrivals, ...plan } = planScheduling(view, context);
  if (arrivals.size === 0 && context.scope?.attachments === false) return plan;
  const { actions, notes } = planAttachments(view, arrivals);
  return { ...plan, actions: plan.actions.concat(actions), notes: [...plan.notes, ...notes] };
};

/** Every planner, in the order of a turn: what exists, what should, where it goes, what it is given there. */
export const planners: readonly NamedPlanner[] = [
  // Before the reaper deletes the tasks that show where volumes are.
  { name: 'volumes', plan: planVolumeRecords },
  { name: 'reaper', plan: planReaping },
  { name: 'enforcer', plan: planEnforcement },
  // Before those that would replace a moved task that failed beside one that still runs.
  { name: 'rebalance', plan: planRebalancing },
  { name: 'replicated', plan: planReplicated },
  { name: 'global', plan: planGlobal },
  { name: 'jobs', plan: planJobs },
  { name: 'schedules', plan: planSchedules },
  { name: 'updates', plan: planUpdates },
  { name: 'delayed-starts', plan: planDelayedStarts },
  { name: 'allocator', plan: allocate },
  { name: 'scheduler', plan: place, concludes: true },
];

/** Those of a forecast, which looks ahead: what a schedule will begin is no outcome of the change it foretells. */
export const forecastPlanners: readonly NamedPlanner[] = planners.filter(({ name }) => name !== 'schedules');
