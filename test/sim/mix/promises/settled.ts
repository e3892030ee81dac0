/**
 * In the healed cluster, the engines run what each service asks for. For every difference, the naive model
 * must find a blocker by itself, and the service's conditions must admit that something is in the way.
 */
import { isOfOtherGeneration, parseAnonymous } from '../../../../src/model/stack/project.ts';
import { keptFrom } from '../../../../src/model/volumes/kept.ts';
import { listTasks } from '../../../../src/manager/api/services.ts';
import { healthViewOf, type ReadContext } from '../../../../src/manager/calls/views/services.ts';
import type { Store } from '../../../../src/manager/state/store.ts';
import type { ClusterNode, Task } from '../../../../src/model/objects.ts';
import type { ServiceSpec } from '../../../../src/model/spec.ts';
import type { HealthCondition, TaskView } from '../../../../src/model/status/conditions.ts';
import { mountsOf } from '../../model/homes.ts';
import { type Shortfall, shortfalls } from '../../model/services.ts';
import { type Healed, isWanted, nameOf, readState } from '../../model/state.ts';
import { isHeldByBudget } from '../../model/stops.ts';
import { isClaimed } from '../../model/waits.ts';
import type { Ledger, Run, TaskRecord } from '../ledger.ts';

/** The reasons of tasks and services that tell a user of a wait that may last, whatever its blocker. */
const lastingReasons = {
  ofTasks: [
    'Unschedulable',
    'AllocationFailed',
    'AwaitingDependency',
    'DependencyFailing',
    'DependencyFailed',
    'AwaitingProvider',
    'DisruptionBudget',
    'Claimed',
  ],
  ofServices: [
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
  ],
};
const failingReasons = ['CrashLoop', 'Restarting', 'SlowStart', 'Unhealthy', 'RolloutStalled', 'Retrying'];
/** By blocker, the further reasons of a service or its tasks that tell of it. */
const ownReasons: Readonly<Record<string, readonly string[]>> = {
  Crashing: failingReasons,
  Unpullable: failingReasons,
  ProviderRestarts: failingReasons,
  Deadline: ['CrashLoop'],
  VolumeDeleted: ['SlowStart', 'RolloutStalled'],
  NodeDown: ['NodeDown'],
  AwaitingVolume: ['AwaitingVolume'],
  BudgetAndMove: ['AwaitingVolume'],
  MoveFailed: ['AwaitingVolume'],
  MoveHeld: ['AwaitingVolume'],
  NoDestination: ['AwaitingVolume'],
};
/** The waits for another task. If the service has a further blocker, that cause is judged instead. */
const consequences = ['AwaitingTurn', 'AwaitingPredecessor', 'AwaitingGang', 'StartFirst', 'SharerHandover'];
/** The blockers that only follow from what the user asked for, so that no condition has to name them. */
const intended = ['Complete', 'Repeating', 'EarlierRun', 'RestartPolicy', 'NodeNotUpdated', 'RolloutPaused'];

/** The main containers that serve on the cluster's machines. A pod is not ready while a sidecar waits to restart. */
export function readyRuns(ledger: Ledger, store: Store): Run[] {
  const runs = ledger.runs();
  const hasSidecars = ({ id, spec: { pod, sidecars = [] } }: Task): boolean =>
    pod?.restart !== 'always' ||
    sidecars.every(({ name }) =>
      runs.some(({ container }) => container.taskId === id && container.pod?.name === name),
    );
  return runs.filter(
    ({ machine, container, record }) =>
      hasSidecars(record.task) &&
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
 * older one, or replaced an old replica while an update was rolling.
 */
function isHeld(
  ledger: Ledger,
  { rollout }: ServiceSpec,
  { task, specs: [then], missedUpdate }: TaskRecord,
): boolean {
  if (rollout?.strategy !== 'on-delete') return rollout?.paused === true;
  const wasHeld = then.rollout?.paused === true || then.dependsOn !== undefined || then.canary !== undefined;
  const wasRolling = (then.rollout?.strategy ?? 'rolling') === 'rolling' && then.mode.kind === 'replicated';
  const replaced = task.origin && ledger.records.get(task.origin.taskId)?.task;
  const keptVersion = wasRolling && replaced?.specVersion === task.specVersion;
  return (
    mayRun(then, task) || missedUpdate === true || wasHeld || keptVersion || task.origin?.kind === 'ended'
  );
}

/** Whether the volume was deleted from the node's machine, or may have been by a reinstallation. */
function wasDeleted(
  { machines, records, accepted }: Ledger,
  { id }: ClusterNode,
  volume: string,
  { spec }: Task,
): boolean {
  const machine = machines.findLast((one) => one.nodeId === id);
  const isIt = (name: string): boolean => (parseAnonymous(name)?.prefix ?? name) === volume;
  if (machine === undefined) return false;
  const { volumes, pruned, kept } = machine.engine;
  // A rollback may need an earlier generation of a slot's anonymous volumes.
  const isNeeded = (name: string): boolean => isIt(name) && !isOfOtherGeneration(name, spec);
  if (volumes.keys().some(isNeeded)) return false;
  if (pruned.keys().some(isNeeded)) return true;
  // After a recovery, a person may choose a node before it has reported that it has set the volume aside.
  if (accepted.has(volume) && kept.keys().some((name) => keptFrom(name) === volume)) return true;
  const former = machines.filter((one) => one.name === machine.name && one.nodeId !== id);
  // The managers cannot know whether a task on a lost node has started.
  const mayHaveWritten = ({ task, wasLost }: TaskRecord): boolean =>
    wasLost &&
    former.some((one) => one.nodeId === task.nodeId) &&
    mountsOf(task).some(({ name }) => name === volume);
  return records.values().some(mayHaveWritten);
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

/** The blockers that a condition has to tell of. */
function notable(blockers: readonly string[]): string[] {
  const causes = blockers.filter((one) => !consequences.includes(one));
  return (causes.length > 0 ? causes : blockers).filter((one) => !intended.includes(one));
}

/** A service has one reason at a time, so it is enough that it tells of one of its blockers. */
function admitsOneOf(
  blockers: readonly string[],
  health: HealthCondition | undefined,
  wanted: readonly TaskView[],
): boolean {
  const own = blockers.flatMap((one) => ownReasons[one] ?? []);
  const reasons = wanted.flatMap(({ conditions = [] }) => conditions).map(({ reason }) => reason);
  return (
    [...lastingReasons.ofServices, ...own].includes(health?.reason ?? '') ||
    [...lastingReasons.ofTasks, ...own].some((one) => reasons.some((reason) => reason === one))
  );
}

/** The stored objects, with what the ledger knows of the simulated world. */
export function healedState(ledger: Ledger, store: Store, nowMs: number, steadySinceMs: number): Healed {
  const serving = new Set(readyRuns(ledger, store).map(({ container }) => container.taskId));
  return {
    ...readState(store, nowMs),
    steadySinceMs,
    serves: ({ id }) => serving.has(id),
    wasDeleted: (node, volume, task) => wasDeleted(ledger, node, volume, task),
    couldNotMove: (volume) => ledger.failedMoves.has(volume),
    missedDeadline: ({ id }) => ledger.records.get(id)?.missedDeadline === true,
    failedInPlace: ({ id }) => {
      const { main, isStopForgotten } = ledger.records.get(id) ?? {};
      return main?.hasFailed === true || (isStopForgotten === true && main?.revivedAfter === 'stop');
    },
    specsOf: ({ id }) => ledger.records.get(id)?.specs ?? [],
    history: Array.from(ledger.records.values(), ({ task }) => task),
  };
}

export function unsettled(ledger: Ledger, store: Store, state: Healed): string[] {
  const context: Pick<ReadContext, 'view' | 'nowMs'> = { view: store, nowMs: () => state.nowMs };
  const views = listTasks(context, { service: null, node: null, stack: null }).filter(isWanted);
  const problems: string[] = [];
  const silent: [problem: string, blockers: ReadonlySet<string>][] = [];
  const outcomes: string[] = [];
  for (const service of state.services) {
    const isOutdated = (task: Task): boolean => {
      const record = ledger.records.get(task.id);
      return !mayRun(service.spec, task) && !(record !== undefined && isHeld(ledger, service.spec, record));
    };
    const wanted = views.filter(({ serviceId }) => serviceId === service.id);
    const found = [
      ...shortfalls(state, service, isOutdated),
      ...wanted.flatMap((task) => falseReasons(state, task)),
    ];
    const [health, ...others] = healthViewOf(context as ReadContext, service).conditions ?? [];
    const subject = `${service.spec.name} says ${health?.reason}, and`;
    for (const { what } of found.filter(({ blocker }) => blocker === null))
      problems.push(`unexplained: ${subject} ${what}`);
    const blockers = new Set(found.flatMap(({ blocker }) => blocker ?? []));
    const toTell = notable([...blockers]);
    const tellsOfVolume = blockers.has('VolumeDeleted') && others.some(({ reason }) => reason === 'NotFound');
    if (toTell.length > 0 && !tellsOfVolume && !admitsOneOf(toTell, health, wanted))
      silent.push([`unstated: ${subject} does not tell of ${toTell.join(', ')}`, blockers]);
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
