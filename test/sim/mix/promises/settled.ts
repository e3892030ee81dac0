/** In the healed cluster, the engines run what each service asks for, or its conditions give a reason that can last. */
import type { ReadContext } from '../../../../src/manager/calls/context.ts';
import { listTasks } from '../../../../src/manager/api/services.ts';
import type { Store } from '../../../../src/manager/state/store.ts';
import type { ServiceView } from '../../../../src/model/api.ts';
import { localVolumes } from '../../../../src/model/placement/local-volumes.ts';
import type { Task } from '../../../../src/model/objects.ts';
import type { ServiceSpec } from '../../../../src/model/spec.ts';
import type { TaskView } from '../../../../src/model/status/conditions.ts';
import { TASK_DEADLINE_ERROR } from '../../../../src/model/status/texts.ts';
import { isUnpullable } from '../../world/runtime.ts';
import { isWanted, type Ledger, type Run, slotOf, type TaskRecord } from '../ledger.ts';
import { healthViewOf } from '../../../../src/manager/calls/views/services.ts';

/** Waits that end only when the operator, or another service, does something. */
const lastingForTasks = [
  'Unschedulable',
  'AllocationFailed',
  'AwaitingDependency',
  'DependencyFailing',
  'DependencyFailed',
  'AwaitingProvider',
  'DisruptionBudget',
  'Claimed',
];
const lastingForServices = [
  'TaskFailed',
  'LastRunFailed',
  'UpdatePaused',
  'RollbackPaused',
  'AwaitingPromotion',
  'AnalyzingCanaries',
  'AwaitingDependency',
  'DependencyFailing',
  'DependencyFailed',
  'Complete',
  'Completing',
  'Suspended',
  'AwaitingSchedule',
];

/** The main containers that serve on the cluster's machines. */
export function readyRuns(ledger: Ledger, store: Store): Run[] {
  return ledger
    .runs()
    .filter(
      ({ machine, container, record }) =>
        container === record.main &&
        container.isHealthy &&
        container.stopped === undefined &&
        store.get('node', machine.nodeId) !== undefined,
    );
}

/** What the engines lack; null if nothing. */
function shortfall(service: ServiceView, wanted: readonly TaskView[], runs: readonly Run[]): string | null {
  const { spec, updateStatus, taskCounts } = service;
  if (service.pendingDelete) return 'is not removed';
  const waiting = wanted.find(({ id }) => !runs.some(({ container }) => container.taskId === id));
  if (waiting !== undefined) {
    const { id, slot, status, desiredState, conditions = [] } = waiting;
    return `has a task that is ${status.state}, wanted ${desiredState} [${conditions.map(({ reason }) => reason).join()}]: ${id.slice(0, 5)} of slot ${slot} (${status.error || status.message})`;
  }
  if (spec.mode.kind.endsWith('job')) {
    const total = spec.mode.kind === 'replicated-job' ? spec.mode.totalCompletions : taskCounts.desired;
    return runs.length === 0 && taskCounts.completed < total ? 'runs nothing' : null;
  }
  const count = spec.mode.kind === 'replicated' ? spec.mode.replicas : taskCounts.desired;
  const slots = new Set(runs.map(({ record }) => slotOf(record))).size;
  if (slots !== count || runs.length !== count)
    return `runs ${runs.length} tasks in ${slots} of ${count} slots`;
  if (updateStatus?.state.endsWith('completed') === false)
    return `is ${updateStatus.state} (${updateStatus.message})`;
  const isOutdated = ({ record }: Run): boolean => !mayRun(spec, record.task) && !isHeld(spec, record);
  return runs.some(isOutdated) ? 'runs an old version' : null;
}

function mayRun({ identity, task: latest }: ServiceSpec, { slot, spec }: Task): boolean {
  return slot <= (identity?.partition ?? -1) || spec.container.env[0] === latest.container.env[0];
}

/** Under `on-delete` a task stays as it was created: with the version of that time, unless it restarted an older one. */
function isHeld({ rollout }: ServiceSpec, { task, specs: [then] }: TaskRecord): boolean {
  if (rollout?.strategy !== 'on-delete') return rollout?.paused === true;
  const wasHeld = then.rollout?.paused === true || then.dependsOn !== undefined || then.canary !== undefined;
  return mayRun(then, task) || wasHeld || task.origin?.kind === 'ended';
}

/** Whether the task's program exits at once or cannot be pulled, or that of a task that it shares with. */
export function crashes(store: Store, { spec }: Pick<TaskView, 'spec'>): boolean {
  const providers = (spec.shares ?? []).flatMap(({ service }) => store.byName('service', service) ?? []);
  return (
    spec.container.command?.[0] === 'exit' ||
    isUnpullable(spec) ||
    providers.some(({ id }) =>
      [...store.tasksOfService(id)].some((task) => isWanted(task) && crashes(store, task)),
    )
  );
}

/** Whether the task's error names a volume that was deleted from its machine, or may have been by a reinstallation. */
function lacksVolume({ machines, records }: Ledger, { nodeId, status: { error } }: TaskView): boolean {
  const name = /swarmd volume abandon ([\w.-]+)/.exec(error)?.[1] ?? '';
  const machine = machines.findLast((one) => one.nodeId === nodeId);
  if (machine === undefined || machine.engine.volumes.has(name)) return false;
  const former = machines.filter((one) => one.name === machine.name && one.nodeId !== nodeId);
  // The managers cannot know whether a task on a lost node has started.
  const mayHaveWritten = ({ task, wasLost }: TaskRecord): boolean =>
    wasLost &&
    former.some((one) => one.nodeId === task.nodeId) &&
    localVolumes(task).some((one) => one.name === name);
  return machine.engine.pruned.has(name) || records.values().some(mayHaveWritten);
}

function explanation(
  ledger: Ledger,
  store: Store,
  service: ServiceView,
  wanted: readonly TaskView[],
): string | undefined {
  const [health] = service.conditions ?? [];
  if (lastingForServices.includes(health?.reason ?? '')) return health?.reason;
  if (health?.type !== 'Available' && wanted.some((task) => crashes(store, task))) return 'Crashing';
  // Each run is replaced before it counts as slow, so only its tasks say why they do not start.
  const isRetried = (task: TaskView): boolean =>
    isUnpullable(task.spec) && task.conditions?.some(({ reason }) => reason === 'Retrying') === true;
  if (service.spec.schedule !== undefined && wanted.some(isRetried)) return 'Retrying';
  const repeats = ({ spec, jobIteration }: TaskView): boolean =>
    jobIteration === undefined &&
    (spec.restart.condition === 'any' || spec.pod?.restart === 'always') &&
    spec.container.command?.[0] === 'work';
  if (wanted.some(repeats)) return 'Repeating';
  // A rejected task keeps its slot until its restart delay is over.
  const isRejected = ({ desiredState, spec }: TaskView): boolean =>
    desiredState === 'ready' && isUnpullable(spec);
  if (
    health?.type !== 'Available' &&
    health?.reason !== 'Starting' &&
    [...store.tasksOfService(service.id)].some(isRejected)
  )
    return 'Rejected';
  const awaitsData = wanted.some((task) => lacksVolume(ledger, task));
  if (awaitsData && health?.reason === 'SlowStart') return 'VolumeDeleted';
  const isNodeClosed = [...store.all('node')].some(
    ({ spec }) => spec.availability === 'pause' || spec.taints !== undefined,
  );
  const mayLag = health?.type === 'Recovered' || health?.message.includes('older version') === true;
  if (service.spec.mode.kind === 'global' && isNodeClosed && mayLag) return 'NodeNotUpdated';
  const isGivenUp = ({ finished, spec: { restart } }: TaskView): boolean =>
    finished === true && (restart.condition !== 'any' || restart.maxAttempts > 0);
  if ([...store.tasksOfService(service.id)].some(isGivenUp)) return 'RestartPolicy';
  const isLate = ({ eviction }: Task): boolean => eviction === TASK_DEADLINE_ERROR;
  if (health?.reason === 'CrashLoop' && [...store.tasksOfService(service.id)].some(isLate)) return 'Deadline';
  // A task that waits for an object says `Unschedulable`, which lasts only as long as its service waits too.
  return wanted
    .filter(({ spec }) => spec.waitsFor === undefined || service.spec.task.waitsFor !== undefined)
    .flatMap(({ conditions = [] }) => conditions)
    .find(({ reason }) => lastingForTasks.includes(reason))?.reason;
}

export function unsettled(ledger: Ledger, store: Store, nowMs: number): string[] {
  const ready = readyRuns(ledger, store);
  const context: Pick<ReadContext, 'view' | 'nowMs'> = { view: store, nowMs: () => nowMs };
  const all = listTasks(context, { service: null, node: null, stack: null }).filter(isWanted);
  const problems: string[] = [];
  const outcomes: string[] = [];
  for (const stored of store.all('service')) {
    const service = healthViewOf(context as ReadContext, stored);
    const wanted = all.filter(({ serviceId }) => serviceId === service.id);
    const lack = shortfall(
      service,
      wanted,
      ready.filter(({ record }) => record.task.serviceId === service.id),
    );
    const outcome = lack === null ? 'converged' : explanation(ledger, store, service, wanted);
    if (outcome !== undefined) outcomes.push(outcome);
    else
      problems.push(`unexplained: ${service.spec.name} says ${service.conditions?.[0].reason}, and ${lack}`);
  }
  if (problems.length === 0) for (const outcome of outcomes) ledger.count(`end.${outcome}`);
  return problems;
}
