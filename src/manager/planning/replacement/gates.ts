/**
 * The gates between a held task and its start. A task that may have to wait is created with desired state
 * READY, so that its node can prepare it. starts.ts releases the task once every gate is open, and
 * wait-reader.ts shows a closed gate to the user.
 *
 * To add a wait, give it a reason in wait.ts, a gate in {@link GATES} and a text in wait-texts.ts. `newTask`
 * must create every task that the gate concerns as held.
 */
import { isCanary } from '../../../model/canary/status.ts';
import { STOP_WAIT_MS } from '../../../model/defaults.ts';
import type { Service, Task } from '../../../model/objects.ts';
import { lacksRuntime } from '../../../model/slots/slot-state.ts';
import { sharesLocalVolume } from '../../../model/placement/local-volumes.ts';
import { drainingOf, taskDraining } from '../../../model/routes/task-ports.ts';
import { isPaused } from '../../../model/status/service-status.ts';
import { isUpToDate } from '../../../model/task-currency.ts';
import {
  isDesired,
  isReleased,
  isStartable,
  keepsRunning,
  mayHaveStarted,
} from '../../../model/task-state.ts';
import { isFenced } from '../../../model/workload/exclusivity.ts';
import { updatePolicy } from '../../../model/workload/update-policy.ts';
import { isDue } from '../../state/deadline.ts';
import { startsNoTask } from '../../../model/stack/stopped.ts';
import type { PlanTime } from '../../state/planner.ts';
import { withSelectorDraining } from '../../state/selected-ports.ts';
import type { StateView } from '../../state/view.ts';
import { slotInTurn } from '../orchestrator/identity.ts';
import { isLost } from '../orchestrator/node-fit.ts';
import { placeIn, slotKey } from '../../../model/slots/slot.ts';
import { mayBeRunning } from '../orchestrator/slots.ts';
import { formerTasks, goneAt, isExclusive, reachableVolume } from './claims.ts';
import { awaitedPredecessor, formerWriters } from '../../state/former-writers.ts';
import { takesTurns, yieldsTo } from './held-rollouts.ts';
import { recoveryWait } from './recovery.ts';
import type { Remedy, Wait } from './wait.ts';
import { addressUserFinder } from './shared-addresses.ts';

/** What the gates of one service look at. The state must not change while they are in use. */
export interface GateContext {
  readonly view: StateView;
  readonly service: Service;
  readonly time: PlanTime;
  /** The tasks whose claims may be in the way of `task`. It waits for the first that may still run. */
  rivalsOf(task: Task): Iterable<Task>;
  /** The task that the plan in progress has released in the same place as `task`. */
  releasedBeside?(task: Task): Task | undefined;
}

/** What the held task waits for at this gate; null if the gate is open. */
export type Gate = (task: Task) => Wait | null;

/**
 * The gates, in the order in which a task meets them. Each entry makes the gate for one service. What all
 * the service's tasks have in common is computed once there, since 10,000 tasks may wait at a time.
 */
const GATES: readonly ((context: GateContext) => Gate)[] = [
  removalGate,
  noStartGate,
  generationGate,
  recreationGate,
  turnGate,
  samePlanGate,
  emptySlotGate,
  claimGate,
  formerWriterGate,
  recoveryGate,
  backOffGate,
  predecessorGate,
  addressGate,
];

export function gatesOf(context: GateContext): readonly Gate[] {
  return GATES.map((create) => create(context));
}

/** The wait at the first closed gate; null if the task may start. */
export function firstWait(gates: readonly Gate[], task: Task): Wait | null {
  for (const gate of gates) {
    const wait = gate(task);
    if (wait !== null) return wait;
  }
  return null;
}

const OPEN: Gate = () => null;

function removalGate({ service }: GateContext): Gate {
  return service.pendingDelete ? () => ({ reason: 'removal', blocker: service }) : OPEN;
}

function noStartGate({ service }: GateContext): Gate {
  return startsNoTask(service.spec) ? () => ({ reason: 'no-start', blocker: null }) : OPEN;
}

/** Without a surge, the two generations of a slot never run at once. */
function generationGate({ view, service }: GateContext): Gate {
  if (!takesTurns(service)) return OPEN;
  const slots = Map.groupBy(view.tasksOfService(service.id), ({ slot }) => slot);
  return (task) => {
    const other = slots.get(task.slot)?.find((one) => yieldsTo(view, service, task, one));
    if (other === undefined) return null;
    return keepsRunning(other) ? oldTaskWait(service, task, other) : { reason: 'generation', blocker: other };
  };
}

/** Under the strategy `recreate`, no new task starts while an outdated task may still run. */
function recreationGate({ view, service }: GateContext): Gate {
  if (!updatePolicy(service).stopsAllFirst) return OPEN;
  // A task that stops for a new placement is up to date otherwise.
  const isOutdated = (task: Task): boolean =>
    !isUpToDate(service, task) || (!isDesired(task) && task.specVersion !== service.specVersion);
  const old = [...view.tasksOfService(service.id)].find((one) => mayBeRunning(view, one) && isOutdated(one));
  if (old === undefined) return OPEN;
  return (task) => {
    if (isOutdated(task)) return null;
    return isKeptByPause(service, task, old)
      ? { reason: 'paused-update', blocker: old }
      : { reason: 'recreation', blocker: old };
  };
}

/** Under ordered identity, the first task of a slot waits until the lower slots are ready. */
function turnGate({ view, service }: GateContext): Gate {
  let turn: number | undefined;
  return (task) =>
    task.awaitsTurn === true && task.slot > (turn ??= slotInTurn(view, service))
      ? { reason: 'turn', blocker: turn }
      : null;
}

/** The state does not show yet what this plan has released. The next plan finds it at the following gate. */
function samePlanGate(context: GateContext): Gate {
  return (task) => {
    const other = context.releasedBeside?.(task);
    return other !== undefined && isExclusive(context.view, task)
      ? { reason: 'claim', blocker: other }
      : null;
  };
}

/** Some tasks wait for the earlier tasks of their slot, however long those take to stop. */
function emptySlotGate(context: GateContext): Gate {
  const { view, service } = context;
  const hasIdentity = service.spec.identity !== undefined;
  const hasLimits = updatePolicy(service).pacing === 'availability';
  let started: ReadonlyMap<string, readonly Task[]> | undefined;
  const startedBeside = (task: Task): readonly Task[] =>
    (started ??= startedTasks(view, service)).get(placeIn(service, task)) ?? [];
  return (task) => {
    if (isExclusive(view, task)) return waitForAny(context, task, startedBeside(task), claimWait);
    const isLimited = hasLimits && task.update !== undefined && task.delayedStart !== undefined;
    if (!hasIdentity && !isLimited) return null;
    // An update keeps the old task until a surge's task is up, or the task that replaced that one.
    const earlier = startedBeside(task).filter(
      (other) => slotKey(service, other) === slotKey(service, task) && (hasIdentity || !isReleased(other)),
    );
    return waitForAny(context, task, earlier, oldTaskWait);
  };
}

/** The tasks that were released and have not stopped, by place. Those of a removed slot or namesake count. */
function startedTasks(view: StateView, service: Service): ReadonlyMap<string, readonly Task[]> {
  // On a lost node, a namesake's task counts only at the claim gate.
  const inherited = formerTasks(view, service).filter(({ nodeId }) => !isLost(view.get('node', nodeId)));
  const tasks = [...view.tasksOfService(service.id), ...inherited].filter(mayHaveStarted);
  return Map.groupBy(tasks, (task) => placeIn(service, task));
}

/** No task starts while another task claims its slot or its volumes. */
function claimGate(context: GateContext): Gate {
  return (task) => waitForAny(context, task, context.rivalsOf(task), claimWait);
}

/** No task starts while a task of a service that has given up its data may still write it. */
function formerWriterGate(context: GateContext): Gate {
  const { view, service } = context;
  const old = awaitedPredecessor(view, service);
  if (old !== undefined)
    return () => ({
      reason: 'predecessor-service',
      blocker: old,
      remedy: { kind: 'remove-service', service: old.spec.name },
    });
  const asOldTask = (_service: Service, _task: Task, blocker: Task): Wait => ({
    reason: 'old-task',
    blocker,
  });
  return (task) => waitForAny(context, task, formerWriters(view, task), asOldTask);
}

/** After a recovery of the cluster, a task that the state does not know may have a claim. */
function recoveryGate({ view, time }: GateContext): Gate {
  return (task) => recoveryWait(view, task, time);
}

function backOffGate({ time }: GateContext): Gate {
  return ({ delayedStart, meta: { createdAt } }) =>
    delayedStart === undefined || isDue(createdAt, delayedStart.notBefore - createdAt, time.nowMs)
      ? null
      : { reason: 'back-off', blocker: null, until: delayedStart.notBefore };
}

/** A successor waits for a predecessor without a claim, but usually only as long as a stop should take. */
function predecessorGate({ view, service, time }: GateContext): Gate {
  return (task) => {
    const old = task.delayedStart && view.get('task', task.delayedStart.afterTask);
    if (old === undefined) return null;
    const goneMs = goneAt(view, old, time, task);
    if (goneMs <= time.nowMs) return null;
    const until = Math.min(goneMs, patienceEndsAt(view, service, task, old, time.nowMs));
    return until > time.nowMs ? { ...oldTaskWait(service, task, old), until } : null;
  };
}

/** Two tasks never run with one address, however long the old task takes to stop. */
function addressGate({ view, service }: GateContext): Gate {
  const usersOf = addressUserFinder(view, service);
  return (task) => {
    const [user] = usersOf(task);
    return user === undefined ? null : oldTaskWait(service, task, user);
  };
}

/** From when `task` starts although its predecessor `old` has not stopped. */
function patienceEndsAt(view: StateView, service: Service, task: Task, old: Task, nowMs: number): number {
  if (isReleased(old) && slotKey(service, old) === slotKey(service, task)) return Infinity;
  // Two tasks must not write to one volume, however long the old task takes to stop.
  if ((task.nodeId === '' || task.nodeId === old.nodeId) && sharesLocalVolume(task, old)) return Infinity;
  if (lacksRuntime(view.get('node', old.nodeId), old)) return -Infinity;
  const { endpointSpec } = withSelectorDraining(view, old);
  const periodMs = STOP_WAIT_MS + (taskDraining(endpointSpec, drainingOf(service.spec))?.drainMs ?? 0);
  // An update may have kept the old task until this one was prepared.
  const isRestart = task.update === undefined && task.specVersion === old.specVersion;
  const fromMs = isRestart ? task.meta.createdAt : Math.max(task.meta.createdAt, old.meta.updatedAt);
  return isDue(fromMs, periodMs, nowMs) ? -Infinity : fromMs + periodMs;
}

/** The wait for the first of `others` that may still run, as `classify` names it. */
function waitForAny(
  { view, service, time }: GateContext,
  task: Task,
  others: Iterable<Task>,
  classify: (service: Service, task: Task, other: Task, view: StateView, goneMs: number) => Wait,
): Wait | null {
  for (const other of others) {
    const until = goneAt(view, other, time, task);
    if (until > time.nowMs) return { ...classify(service, task, other, view, until), until };
  }
  return null;
}

function oldTaskWait(service: Service, task: Task, old: Task): Wait {
  if (isKeptByPause(service, task, old)) return { reason: 'paused-update', blocker: old };
  return { reason: isDesired(old) ? 'kept-task' : 'old-task', blocker: old };
}

function isKeptByPause({ updateStatus }: Service, task: Task, old: Task): boolean {
  const isReplaced = isStartable(task) && old.specVersion !== task.specVersion;
  return isPaused(updateStatus) && isReplaced && keepsRunning(old);
}

/** Tells the claims that end by themselves from those that need a person. */
function claimWait(service: Service, task: Task, blocker: Task, view: StateView, goneMs: number): Wait {
  if (isDesired(blocker) && blocker.serviceAnnotations.name !== service.spec.name)
    return { reason: 'other-writer', blocker, remedy: { kind: 'separate-volumes' } };
  if (isDesired(blocker) && isCanary(service, task))
    return { reason: 'exclusive-original', blocker, remedy: { kind: 'drop-canaries' } };
  if (blocker.nodeId !== '' && isLost(view.get('node', blocker.nodeId)))
    return goneMs < Infinity
      ? { reason: 'fence', blocker }
      : { reason: 'lost-holder', blocker, remedy: remedyForLost(view, blocker) };
  if (lacksRuntime(view.get('node', blocker.nodeId), blocker))
    return { reason: 'hung-engine', blocker, remedy: { kind: 'restart-engine' } };
  return isDesired(blocker) ? oldTaskWait(service, task, blocker) : { reason: 'claim', blocker };
}

/** The claim of an unfenced task on a volume that every node can reach outlasts the removal of its node. */
function remedyForLost(view: StateView, holder: Task): Remedy {
  const volume = isExclusive(view, holder) && !isFenced(holder.spec) ? reachableVolume(holder) : undefined;
  if (volume !== undefined) return { kind: 'abandon-volume', volume };
  return {
    kind: 'remove-node',
    node: view.get('node', holder.nodeId)?.description.hostname ?? holder.nodeId,
  };
}
