/**
 * What a service counts against a quota.
 * Invariant: it covers the service's spec, its existing tasks, its canaries and an automatic rollback, but not the surge of
 * replacements or tasks that are stopping.
 */
import type { QuotaAmounts } from '../../../model/access/quota.ts';
import { keepScaledReplicas } from '../../../model/autoscale.ts';
import type { Service, Task } from '../../../model/objects.ts';
import { earlySidecars, podContainers } from '../../../model/pod.ts';
import type { ServiceMode, TaskSpec } from '../../../model/spec.ts';
import { taskSpecsInUse } from '../../../model/status/dependency-status.ts';
import { isUpToDate } from '../../../model/task-currency.ts';
import { isLive } from '../../../model/task-state.ts';
import type { StateView } from '../../state/view.ts';
import { canaryCount, stableService } from '../../../model/canary/status.ts';
import { placementCheck } from '../../../model/placement/requirements.ts';
import { policyFor, rollsBack } from '../../../model/workload/update-policy.ts';

/** The resources that containers have limits for. */
export const limitedResources = ['nanoCpus', 'memoryBytes'] as const;
export type LimitedResource = (typeof limitedResources)[number];

export interface Demand {
  /** What the service's spec asks for. */
  readonly requested: QuotaAmounts;
  /** At least `requested`: more while larger tasks of an earlier spec run, or may return by an automatic rollback. */
  readonly charged: QuotaAmounts;
}

const NOTHING: QuotaAmounts = { tasks: 0, nanoCpus: 0, memoryBytes: 0 };
export const NO_DEMAND: Demand = { requested: NOTHING, charged: NOTHING };

export function demandOf(view: StateView, service: Service): Demand {
  if (service.pendingDelete || service.launch?.outcome !== undefined) return NO_DEMAND;
  const { spec } = service;
  const requested = amountsOf(view, spec.mode, [spec.task]);
  const inUse = taskSpecsInUse(service);
  const planned = inUse.length === 1 ? requested : amountsOf(view, spec.mode, inUse);
  const live = [...view.tasksOfService(service.id)].filter(isLive);
  const all = [
    planned,
    runningAmounts(live, planned.tasks),
    rollbackAmounts(view, service, live),
    canaryAmounts(view, service),
  ];
  const most = (resource: keyof QuotaAmounts): number => Math.max(...all.map((one) => one[resource]));
  return {
    requested,
    charged: { tasks: most('tasks'), nanoCpus: most('nanoCpus'), memoryBytes: most('memoryBytes') },
  };
}

/** The peak of one task: its containers' limits, or its reservation if that is more. A missing limit counts as 0. */
export function taskAmount(task: TaskSpec, resource: LimitedResource): number {
  const { initContainers = [], sidecars = [], resources } = task;
  const limitOf = ({ limits }: Pick<TaskSpec['resources'], 'limits'>): number => limits?.[resource] ?? 0;
  const sum = (parts: readonly TaskSpec['resources'][]): number =>
    parts.reduce((total, one) => total + limitOf(one), 0);
  // Init containers run one at a time, beside the early sidecars only.
  const starting = initContainers.filter(({ sidecar }) => sidecar !== true).map(limitOf);
  const peak = sum(earlySidecars(task)) + Math.max(sum([resources, ...sidecars]), ...starting);
  return Math.ceil(Math.max(peak, resources.reservations?.[resource] ?? 0));
}

/** The names of the task's containers that have no limit for the resource. The main container's is ''. */
export function containersWithoutLimit(task: TaskSpec, resource: LimitedResource): string[] {
  return [{ name: '', limits: task.resources.limits }, ...podContainers(task)]
    .filter(({ limits }) => (limits?.[resource] ?? 0) <= 0)
    .map(({ name }) => name);
}

/** The amounts if every task runs the largest of `specs`. */
function amountsOf(view: StateView, mode: ServiceMode, specs: readonly TaskSpec[]): QuotaAmounts {
  const tasks = Math.max(...specs.map((task) => taskCount(view, mode, task)));
  const total = (resource: LimitedResource): number =>
    tasks * Math.max(...specs.map((task) => taskAmount(task, resource)));
  return { tasks, nanoCpus: total('nanoCpus'), memoryBytes: total('memoryBytes') };
}

function taskCount(view: StateView, mode: ServiceMode, { placement }: TaskSpec): number {
  switch (mode.kind) {
    case 'replicated':
      return mode.replicas;
    case 'replicated-job':
      return Math.min(mode.maxConcurrent || mode.totalCompletions, mode.totalCompletions);
    case 'global':
    case 'global-job':
      // Nodes that are down or drained count, because they return without a change that could be refused.
      return Math.max(1, [...view.all('node')].filter(placementCheck(placement)).length);
  }
}

/**
 * What the existing tasks take, up to `slots` of the largest. Without it, an update to small limits that never
 * finishes would free room that the old tasks still use.
 */
function runningAmounts(live: readonly Task[], slots: number): QuotaAmounts {
  const bySpec = [...Map.groupBy(live, ({ spec }) => spec)];
  const total = (resource: LimitedResource): number => {
    let [sum, largest] = [0, 0];
    for (const [spec, tasks] of bySpec) {
      const amount = taskAmount(spec, resource);
      sum += amount * tasks.length;
      largest = Math.max(largest, amount);
    }
    return Math.min(sum, largest * slots);
  };
  return { tasks: 0, nanoCpus: total('nanoCpus'), memoryBytes: total('memoryBytes') };
}

/** The previous spec keeps its room while a failure of the update would restore it, so that this is never refused. */
function rollbackAmounts(view: StateView, service: Service, live: readonly Task[]): QuotaAmounts {
  const { spec, previousSpec, updateStatus } = service;
  if (previousSpec === undefined || !rollsBack(policyFor(spec, 'update'))) return NOTHING;
  if (spec.mode.kind !== 'replicated' && spec.mode.kind !== 'global') return NOTHING;
  const isUpdating =
    updateStatus === undefined
      ? live.some((task) => !isUpToDate(service, task))
      : updateStatus.state === 'updating';
  return isUpdating
    ? amountsOf(view, keepScaledReplicas(previousSpec, spec).mode, [previousSpec.task])
    : NOTHING;
}

/** Canaries run beside all the old tasks for as long as nobody promotes them. */
function canaryAmounts(view: StateView, service: Service): QuotaAmounts {
  const { spec } = service;
  const stable = stableService(service);
  if (stable === service) return NOTHING;
  const old = amountsOf(view, spec.mode, [stable.spec.task]);
  const tasks = canaryCount(spec);
  const total = (resource: LimitedResource): number =>
    old[resource] + tasks * taskAmount(spec.task, resource);
  return { tasks: old.tasks + tasks, nanoCpus: total('nanoCpus'), memoryBytes: total('memoryBytes') };
}
