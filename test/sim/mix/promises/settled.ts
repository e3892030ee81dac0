/**
 * In the healed cluster, the engines run what each service asks for. For every difference, the naive model
 * must find a blocker by itself, and the service's conditions must admit that something is in the way.
 */
import { listTasks } from '../../../../src/manager/api/services.ts';
import type { ReadContext } from '../../../../src/manager/calls/context.ts';
import { healthViewOf } from '../../../../src/manager/calls/views/services.ts';
import type { Store } from '../../../../src/manager/state/store.ts';
import type { ClusterNode, Task } from '../../../../src/model/objects.ts';
import type { ServiceSpec } from '../../../../src/model/spec.ts';
import type { HealthCondition, TaskView } from '../../../../src/model/status/conditions.ts';
import { mountsOf } from '../../model/homes.ts';
import { type Shortfall, shortfalls } from '../../model/services.ts';
import { type Healed, nameOf, readState } from '../../model/state.ts';
import { isHeldByBudget } from '../../model/stops.ts';
import { isClaimed } from '../../model/waits.ts';
import { isWanted, type Ledger, type Run, type TaskRecord } from '../ledger.ts';

/** The reasons of tasks that tell a user of a wait that may last. */
const lastingReasons = [
  'Unschedulable',
  'AllocationFailed',
  'AwaitingDependency',
  'DependencyFailing',
  'DependencyFailed',
  'AwaitingProvider',
  'AwaitingVolume',
  'DisruptionBudget',
  'Claimed',
  'Retrying',
];
/** The reasons of services that say that all is well, or soon will be. */
const hopefulReasons = ['Running', 'RecentFailures', 'RolledBack', 'Starting', 'Updating', 'RollingBack'];
/** The blockers that only follow from what the user asked for, so that no condition has to name them. */
const intended = ['Complete', 'Repeating', 'RestartPolicy', 'NodeNotUpdated', 'RolloutPaused'];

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

function mayRun({ identity, task: latest }: ServiceSpec, { slot, spec }: Task): boolean {
  return slot <= (identity?.partition ?? -1) || spec.container.env[0] === latest.container.env[0];
}

/**
 * Under `on-delete` a task stays as it was created: with the version of that time, unless it restarted an
 * older one.
 */
function isHeld({ rollout }: ServiceSpec, { task, specs: [then] }: TaskRecord): boolean {
  if (rollout?.strategy !== 'on-delete') return rollout?.paused === true;
  const wasHeld = then.rollout?.paused === true || then.dependsOn !== undefined || then.canary !== undefined;
  return mayRun(then, task) || wasHeld || task.origin?.kind === 'ended';
}

/** Whether the volume was deleted from the node's machine, or may have been by a reinstallation. */
function wasDeleted({ machines, records }: Ledger, { id }: ClusterNode, volume: string): boolean {
  const machine = machines.findLast((one) => one.nodeId === id);
  if (machine === undefined || machine.engine.volumes.has(volume)) return false;
  const former = machines.filter((one) => one.name === machine.name && one.nodeId !== id);
  // The managers cannot know whether a task on a lost node has started.
  const mayHaveWritten = ({ task, wasLost }: TaskRecord): boolean =>
    wasLost &&
    former.some((one) => one.nodeId === task.nodeId) &&
    mountsOf(task).some(({ name }) => name === volume);
  return machine.engine.pruned.has(volume) || records.values().some(mayHaveWritten);
}

/** The reasons that a task states although the model does not find them. It checks the others in any case. */
function falseReasons(state: Healed, { id, conditions = [] }: TaskView): Shortfall[] {
  const task = state.tasks.find((one) => one.id === id) as Task;
  return conditions
    .filter(
      ({ reason }) =>
        (reason === 'Claimed' && !isClaimed(state, task)) ||
        (reason === 'DisruptionBudget' && !isHeldByBudget(state, task)),
    )
    .map(({ reason, message }) => ({
      what: `has ${nameOf(task)}, which says ${reason}: ${message}`,
      blocker: null,
    }));
}

function admitsBlocker(health: HealthCondition | undefined, wanted: readonly TaskView[]): boolean {
  const reasons = wanted.flatMap(({ conditions = [] }) => conditions).map(({ reason }) => reason);
  return (
    !hopefulReasons.includes(health?.reason ?? '') || reasons.some((one) => lastingReasons.includes(one))
  );
}

export function unsettled(ledger: Ledger, store: Store, nowMs: number, steadySinceMs: number): string[] {
  const serving = new Set(readyRuns(ledger, store).map(({ container }) => container.taskId));
  const state: Healed = {
    ...readState(store, nowMs),
    steadySinceMs,
    serves: ({ id }) => serving.has(id),
    wasDeleted: (node, volume) => wasDeleted(ledger, node, volume),
    history: Array.from(ledger.records.values(), ({ task }) => task),
  };
  const context: Pick<ReadContext, 'view' | 'nowMs'> = { view: store, nowMs: () => nowMs };
  const views = listTasks(context, { service: null, node: null, stack: null }).filter(isWanted);
  const problems: string[] = [];
  const silent: [problem: string, blockers: ReadonlySet<string>][] = [];
  const outcomes: string[] = [];
  for (const service of state.services) {
    const isOutdated = (task: Task): boolean => {
      const record = ledger.records.get(task.id);
      return !mayRun(service.spec, task) && !(record !== undefined && isHeld(service.spec, record));
    };
    const wanted = views.filter(({ serviceId }) => serviceId === service.id);
    const found = [
      ...shortfalls(state, service, isOutdated),
      ...wanted.flatMap((task) => falseReasons(state, task)),
    ];
    const [health] = healthViewOf(context as ReadContext, service).conditions ?? [];
    const subject = `${service.spec.name} says ${health?.reason}, and`;
    for (const { what } of found.filter(({ blocker }) => blocker === null))
      problems.push(`unexplained: ${subject} ${what}`);
    const blockers = new Set(found.flatMap(({ blocker }) => blocker ?? []));
    if (blockers.size > 0 && !intended.some((one) => blockers.has(one)) && !admitsBlocker(health, wanted))
      silent.push([`unstated: ${subject} does not tell of ${[...blockers].join(', ')}`, blockers]);
    outcomes.push(...(blockers.size === 0 ? ['converged'] : blockers));
  }
  if (problems.length > 0) return problems;
  // The sharer of a task that keeps ending is always `Starting`: each of its tasks is replaced before it
  // counts as slow.
  for (const [problem, blockers] of silent)
    if (!ledger.exempt({ 'unstated.providerRestarts': blockers.has('ProviderRestarts') }))
      problems.push(problem);
  // Another check may keep the run going, so only the last outcomes count.
  for (const name of Object.keys(ledger.seen)) if (name.startsWith('end.')) delete ledger.seen[name];
  for (const outcome of outcomes) ledger.count(`end.${outcome}`);
  return problems;
}
