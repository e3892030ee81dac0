/** All planners in their phases, as the control loop and forecasts run them. */
import { planVolumeOrigins } from '../admission/volume-origins.ts';
import { emptyPlan, type Planner } from '../state/planner.ts';
import { waitingTasks } from '../state/waiting-tasks.ts';
import { planAllocation, planAttachments } from './allocator/allocator.ts';
import { planFormerAddresses } from './allocator/former-addresses.ts';
import { planIngressGrowth } from './allocator/ingress-renewal.ts';
import { planLastingAddresses } from './allocator/lasting-addresses.ts';
import { planNetworkRemoval } from './dependencies/networks.ts';
import { planDependencies } from './dependencies/planner.ts';
import { planEnforcement } from './orchestrator/constraint-enforcer.ts';
import { planGlobal } from './orchestrator/global.ts';
import { planJobs } from './orchestrator/jobs.ts';
import { planKeptContainers } from './orchestrator/kept-containers.ts';
import { planLaunches } from './orchestrator/launches.ts';
import { planReaping } from './orchestrator/reaper.ts';
import { planRebalancing } from './orchestrator/rebalance.ts';
import { planRecalls } from './orchestrator/recall.ts';
import { planRejoined } from './orchestrator/rejoined.ts';
import { planReplicated } from './orchestrator/replicated.ts';
import { planSchedules } from './orchestrator/schedules.ts';
import { planStuckTasks } from './orchestrator/stuck-tasks.ts';
import { planTaskDeadlines } from './orchestrator/task-deadlines.ts';
import { planUnreachable } from './orchestrator/unreachable.ts';
import { inOrder, type NamedPlanner, type Phase } from './phases.ts';
import { preemptor } from './preemption/preempt.ts';
import { planFormerHostnames } from '../../compat/planning/former-hostnames.ts';
import { planRecovery } from './replacement/recovery.ts';
import { planStarts } from './replacement/starts.ts';
import { planScheduling } from './scheduler/scheduler.ts';
import { planFollowing } from './sharing/follow.ts';
import { placeGroups } from './sharing/place-groups.ts';
import { planAdoptedKeys } from '../../compat/planning/adopted-keys.ts';
import { planCanaries, planCanaryEnds } from './update/canaries.ts';
import { planEntrances } from './update/entrances.ts';
import { planLiveFiles } from './update/live-files.ts';
import { planPodUpdates } from './update/pod-updates.ts';
import { planRolloutProgress } from './update/progress-deadline.ts';
import { planUpdates } from './update/updates.ts';
import { planAnonymousRecords } from './volumes/anonymous-records.ts';
import { planDirectories } from './volumes/directories.ts';
import { planVolumeHolds } from './volumes/hold.ts';
import { planVolumeRecords } from './volumes/records.ts';

/** The allocator plans all networks, ports and addresses at once, so it runs only when one of its inputs changed. */
const allocate: Planner = (view, context) => {
  const isNeeded = context.scope?.allocation !== false || view.derived(waitingTasks).new.size > 0;
  return isNeeded ? planAllocation(view, context) : emptyPlan;
};

/** Schedules tasks, then attaches their nodes to their networks: a task cannot be dispatched before that. */
const schedule: Planner = (view, context) => {
  const { arrivals, ...plan } = planScheduling(view, context, placeGroups, preemptor);
  if (arrivals.size === 0 && context.scope?.attachments === false) return plan;
  const { actions, notes } = planAttachments(view, arrivals);
  return { ...plan, actions: plan.actions.concat(actions), notes: [...plan.notes, ...notes] };
};

/** Brings tasks and specs in line with what has happened to nodes and services. */
const refresh: Phase = {
  name: 'refresh',
  planners: [
    { name: 'ingress', plan: planIngressGrowth, opens: true },
    { name: 'adopted-keys', plan: planAdoptedKeys },
    { name: 'pod-updates', plan: planPodUpdates },
    { name: 'former-hostnames', plan: planFormerHostnames },
    { name: 'unreachable', plan: planUnreachable },
    {
      name: 'recalls',
      plan: planRecalls,
      follows: {
        'adopted-keys': 'it asks whether a task is up to date',
        'pod-updates': 'it asks whether a task is up to date',
        unreachable: 'it asks whether a task is up',
      },
    },
    { name: 'directories', plan: planDirectories },
    { name: 'rejoined', plan: planRejoined },
  ],
};

/** Stores what must outlast a task or a service, and what a recovered cluster knows. */
const record: Phase = {
  name: 'record',
  follows: { refresh: 'from here on, planners ask whether tasks are up and up to date, and replace them' },
  planners: [
    { name: 'volumes', plan: planVolumeRecords },
    { name: 'anonymous-volumes', plan: planAnonymousRecords },
    { name: 'origins', plan: planVolumeOrigins },
    { name: 'recovery', plan: planRecovery },
    { name: 'launches', plan: planLaunches },
    { name: 'former-addresses', plan: planFormerAddresses },
  ],
};

/** Deletes what is over, and stops the tasks that may not stay. */
const clear: Phase = {
  name: 'clear',
  follows: { record: 'it deletes the tasks and services that the records are made from' },
  planners: [
    { name: 'reaper', plan: planReaping },
    { name: 'networks', plan: planNetworkRemoval },
    { name: 'enforcer', plan: planEnforcement },
    { name: 'volume-holds', plan: planVolumeHolds },
    { name: 'task-deadlines', plan: planTaskDeadlines },
  ],
};

/** Decides which tasks each slot has. */
const orchestrate: Phase = {
  name: 'orchestrate',
  follows: { clear: 'a task that may not stay does not fill its slot' },
  planners: [
    { name: 'dependencies', plan: planDependencies },
    { name: 'rebalance', plan: planRebalancing },
    {
      name: 'replicated',
      plan: planReplicated,
      follows: { rebalance: 'it would replace a moved task that failed while the original still runs' },
    },
    { name: 'global', plan: planGlobal },
    { name: 'kept-containers', plan: planKeptContainers },
    { name: 'jobs', plan: planJobs },
    { name: 'schedules', plan: planSchedules },
    { name: 'canaries', plan: planCanaries },
    { name: 'canary-ends', plan: planCanaryEnds },
    { name: 'updates', plan: planUpdates },
    { name: 'stuck-tasks', plan: planStuckTasks },
  ],
};

/** Completes the tasks, has sharers follow their providers, and lets the held tasks start. */
const release: Phase = {
  name: 'release',
  follows: { orchestrate: 'a new task may have an earlier template, and may be free to start at once' },
  planners: [
    { name: 'live-files', plan: planLiveFiles },
    { name: 'entrances', plan: planEntrances },
    { name: 'rollout-progress', plan: planRolloutProgress },
    { name: 'sharing', plan: planFollowing },
    { name: 'delayed-starts', plan: planStarts },
  ],
};

/** Gives out subnets, ports, addresses and nodes. */
const place: Phase = {
  name: 'place',
  follows: { release: 'a task gets its addresses and its node in the iteration that creates it' },
  planners: [
    {
      name: 'allocator',
      plan: allocate,
      follows: { 'kept-containers': 'it takes a node off the networks of the ended tasks that are not kept' },
    },
    { name: 'lasting-addresses', plan: planLastingAddresses },
    {
      name: 'scheduler',
      plan: schedule,
      follows: { allocator: 'a task is pending only once it has its addresses' },
      concludes: true,
    },
  ],
};

/** One iteration. Each planner sees the effects of those before it. */
export const planners: readonly NamedPlanner[] = inOrder([
  refresh,
  record,
  clear,
  orchestrate,
  release,
  place,
]);

/** The planners of a forecast. Scheduled runs are excluded: they are not an effect of the change. */
export const forecastPlanners: readonly NamedPlanner[] = planners.filter(({ name }) => name !== 'schedules');
