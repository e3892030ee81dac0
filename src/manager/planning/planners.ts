/** The ordered list of planners, shared by the control loop and forecasts. */
import { planVolumeOrigins } from '../admission/volume-origins.ts';
import { planAllocation, planAttachments } from './allocator/allocator.ts';
import { planIngressGrowth } from './allocator/ingress-renewal.ts';
import { planNetworkRemoval } from './dependencies/networks.ts';
import { planDependencies } from './dependencies/planner.ts';
import { planLaunches } from './orchestrator/launches.ts';
import { planEnforcement } from './orchestrator/constraint-enforcer.ts';
import { planGlobal } from './orchestrator/global.ts';
import { planJobs } from './orchestrator/jobs.ts';
import { planReaping } from './orchestrator/reaper.ts';
import { planRebalancing } from './orchestrator/rebalance.ts';
import { planRejoined } from './orchestrator/rejoined.ts';
import { planReplicated } from './orchestrator/replicated.ts';
import { planSchedules } from './orchestrator/schedules.ts';
import { planTaskDeadlines } from './orchestrator/task-deadlines.ts';
import { planUnreachable } from './orchestrator/unreachable.ts';
import { planRolloutProgress } from './update/progress-deadline.ts';
import { planKeptContainers } from './orchestrator/kept-containers.ts';
import { planRecovery } from './replacement/recovery.ts';
import { planStarts } from './replacement/starts.ts';
import { planScheduling } from './scheduler/scheduler.ts';
import { planVolumeRecords } from './volumes/records.ts';
import { emptyPlan, type Planner } from '../state/planner.ts';
import { waitingTasks } from '../state/waiting-tasks.ts';
import { planUpdates } from './update/updates.ts';
import { planFollowing } from './sharing/follow.ts';
import { placeGroups } from './sharing/place-groups.ts';
import { planCanaries, planCanaryEnds } from './update/canaries.ts';
import { preemptor } from './preemption/preempt.ts';
import { planVolumeHolds } from './volumes/hold.ts';
import { planLiveFiles } from './update/live-files.ts';
import { planAnonymousRecords } from './volumes/anonymous-records.ts';
import { planRecalls } from './orchestrator/recall.ts';
import { planFormerHostnames } from './replacement/former-hostnames.ts';
import { planLastingAddresses } from './allocator/lasting-addresses.ts';
import { planStuckTasks } from './orchestrator/stuck-tasks.ts';
import { planFormerAddresses } from './allocator/former-addresses.ts';
import { planAdoptedKeys } from './update/adopted-keys.ts';
import { planEntrances } from './update/entrances.ts';
import { planDirectories } from './volumes/directories.ts';
import { planPodUpdates } from './update/pod-updates.ts';

export interface NamedPlanner {
  readonly name: string;
  readonly plan: Planner;
  /** Set on the last planner, which patches each task at most once (see `Store.tentatively`). */
  readonly concludes?: true;
}

/** The allocator plans all networks, ports and addresses at once, so it runs only when one of its inputs changed. */
const allocate: Planner = (view, context) => {
  const isNeeded = context.scope?.allocation !== false || view.derived(waitingTasks).new.size > 0;
  return isNeeded ? planAllocation(view, context) : emptyPlan;
};

/** Schedules tasks, then attaches their nodes to their networks: a task cannot be dispatched before that. */
const place: Planner = (view, context) => {
  const { arrivals, ...plan } = planScheduling(view, context, placeGroups, preemptor);
  if (arrivals.size === 0 && context.scope?.attachments === false) return plan;
  const { actions, notes } = planAttachments(view, arrivals);
  return { ...plan, actions: plan.actions.concat(actions), notes: [...plan.notes, ...notes] };
};

/** The planners in the order of one iteration: clean up, orchestrate, allocate, schedule. */
export const planners: readonly NamedPlanner[] = [
  // First, so that its deletion and its creation are in one batch.
  { name: 'ingress', plan: planIngressGrowth },
  // Before all that ask whether a task is up to date.
  { name: 'adopted-keys', plan: planAdoptedKeys },
  { name: 'pod-updates', plan: planPodUpdates },
  // Before any task gets a successor.
  { name: 'former-hostnames', plan: planFormerHostnames },
  // Before all that ask whether a task is up.
  { name: 'unreachable', plan: planUnreachable },
  { name: 'recalls', plan: planRecalls },
  { name: 'directories', plan: planDirectories },
  { name: 'rejoined', plan: planRejoined },
  // Before the reaper deletes the tasks that show where volumes are.
  { name: 'volumes', plan: planVolumeRecords },
  { name: 'anonymous-volumes', plan: planAnonymousRecords },
  { name: 'origins', plan: planVolumeOrigins },
  { name: 'recovery', plan: planRecovery },
  { name: 'launches', plan: planLaunches },
  // Before the reaper deletes a removed service.
  { name: 'former-addresses', plan: planFormerAddresses },
  { name: 'reaper', plan: planReaping },
  { name: 'networks', plan: planNetworkRemoval },
  { name: 'enforcer', plan: planEnforcement },
  { name: 'volume-holds', plan: planVolumeHolds },
  { name: 'task-deadlines', plan: planTaskDeadlines },
  { name: 'dependencies', plan: planDependencies },
  // Before the orchestrators, which would replace a moved task that failed while the original still runs.
  { name: 'rebalance', plan: planRebalancing },
  { name: 'replicated', plan: planReplicated },
  { name: 'global', plan: planGlobal },
  // Before the allocator takes a node off the networks of its ended tasks.
  { name: 'kept-containers', plan: planKeptContainers },
  { name: 'jobs', plan: planJobs },
  { name: 'schedules', plan: planSchedules },
  { name: 'canaries', plan: planCanaries },
  { name: 'canary-ends', plan: planCanaryEnds },
  { name: 'updates', plan: planUpdates },
  { name: 'stuck-tasks', plan: planStuckTasks },
  // After the planners that create tasks, which may have an earlier template.
  { name: 'live-files', plan: planLiveFiles },
  { name: 'entrances', plan: planEntrances },
  { name: 'rollout-progress', plan: planRolloutProgress },
  { name: 'sharing', plan: planFollowing },
  { name: 'delayed-starts', plan: planStarts },
  { name: 'allocator', plan: allocate },
  { name: 'lasting-addresses', plan: planLastingAddresses },
  { name: 'scheduler', plan: place, concludes: true },
];

/** The planners of a forecast. Scheduled runs are excluded: they are not an effect of the change. */
export const forecastPlanners: readonly NamedPlanner[] = planners.filter(({ name }) => name !== 'schedules');
