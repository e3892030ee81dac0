/**
 * The bounds of an update that goes by availability: one with a surge, an unavailability, identity or
 * `x-rollout`.
 * - It stops a ready task only if at most `maxUnavailable` slots then lack one. A share rounds down, for nodes up.
 * - It starts a task beside an old one only within `maxSurge`, which rounds up. With identity it never does.
 * - Under `recreate`, no new task is released while an old one runs.
 * - Without a surge, no task is released beside another version in its slot, whichever of them was lost meanwhile.
 * - While it is paused, under `on-delete` and below the partition, it takes no slot's ready task.
 * - With identity, it begins with the highest slot. If the start is ordered, a new slot waits for the lower
 *   ones.
 *
 * cluster-checks.ts bounds the updates that go by parallelism. A step is judged when the managers decide it,
 * by what they could know.
 */
import type { Change } from '../../../../src/manager/state/actions.ts';
import type { Store } from '../../../../src/manager/state/store.ts';
import type { Service, Task } from '../../../../src/model/objects.ts';
import type { TaskCount } from '../../../../src/model/workload/rollout.ts';
import { isDesired } from '../../../../src/model/task-state.ts';
import { isCanary } from '../../../../src/model/canary/status.ts';
import { isOfProject } from '../../../../src/model/stack/project.ts';
import type { UpdateConfig } from '../../../../src/model/spec.ts';
import type { Conditions } from '../../exemptions.ts';
import { ANONYMOUS_PATH, namedVolumes } from '../../world/runtime.ts';
import { isWanted } from '../../model/state.ts';
import type { Ledger, PromiseCheck } from '../ledger.ts';
import { isAbandonedCanary, stopCause } from '../stop-cause.ts';

const isReleased = (task: Task): boolean => isWanted(task) && task.desiredState === 'running';
const isReady = (task: Task): boolean =>
  isReleased(task) &&
  task.status.state === 'running' &&
  task.status.healthy !== false &&
  task.outage !== 'waiting';
const placeOf = ({ slot, nodeId }: Task): string | number => slot || nodeId;
const versionOf = ({ container }: Task['spec']): string | undefined => container.env[0];

function amount(count: TaskCount = 0, total: number, round: (value: number) => number): number {
  return typeof count === 'number' ? count : round((Number.parseFloat(count) * total) / 100);
}

/** The tasks that count. The update of a global service leaves out the nodes that take no new ones. */
function tasksOf(store: Store, { id, spec }: Service): Task[] {
  const isOpen = ({ nodeId }: Task): boolean => {
    const node = store.get('node', nodeId);
    const isBarred = node?.spec.taints !== undefined && spec.task.placement.tolerations === undefined;
    if (node?.status.state === 'down') return false;
    const open = 'swarmd.namespace' in spec.task.container.labels ? ['active', 'pause'] : ['active'];
    return (
      node !== undefined &&
      open.includes(node.spec.availability) &&
      !isBarred &&
      node.description.runtimes.includes('docker')
    );
  };
  return [...store.tasksOfService(id)].filter(
    (task) => spec.mode.kind !== 'global' || isReady(task) || isOpen(task),
  );
}

function replicasOf({ spec: { mode } }: Service): number {
  return mode.kind === 'replicated' ? mode.replicas : Infinity;
}

function configOf({ spec, updateStatus }: Service): UpdateConfig {
  return updateStatus?.state.startsWith('rollback') ? spec.rollback : spec.update;
}

function goesByAvailability(service: Service): boolean {
  const { maxSurge, maxUnavailable } = configOf(service);
  const { rollout, identity, mode } = service.spec;
  return !mode.kind.endsWith('job') && (rollout ?? identity ?? maxSurge ?? maxUnavailable) !== undefined;
}

function boundsOf(service: Service, tasks: readonly Task[]) {
  const { maxSurge, maxUnavailable } = configOf(service);
  const { mode, identity } = service.spec;
  const total =
    mode.kind === 'replicated' ? mode.replicas : new Set(tasks.filter(isWanted).map(placeOf)).size;
  const unavailable = amount(maxUnavailable, total, mode.kind === 'global' ? Math.ceil : Math.floor);
  const surge = identity === undefined ? amount(maxSurge, total, Math.ceil) : 0;
  return { total, surge, unavailable: surge === 0 ? Math.max(1, unavailable) : unavailable };
}

/** Whether no second task may run beside this one, so that a surge is of no use. */
function forbidsOverlap(ledger: Ledger, service: Service, { id, spec, firstOrdinal }: Task): boolean {
  const main = ledger.records.get(id)?.main;
  const hasAnonymous = main && namedVolumes(main).some(({ target }) => target === ANONYMOUS_PATH);
  const isUnique = [spec, service.spec.task].some(
    ({ whenCutOff, networks }) => whenCutOff === 'stop' || networks.some(({ ipv4Address }) => ipv4Address),
  );
  return isUnique || firstOrdinal !== undefined || (isOfProject(service.spec) && hasAnonymous === true);
}

/** Whether a task that shares with this one's service, or that it shares with, is looking for a node. */
function movesWithGroup(store: Store, task: Task): boolean {
  const uses = (a: Task, b: Task): boolean =>
    a.spec.shares?.some(({ service }) => service === b.serviceAnnotations.name) === true;
  const tasks = store.all('task').filter(isWanted);
  const linked = new Set([task, ...tasks.filter(({ serviceId }) => serviceId === task.serviceId)]);
  for (const one of linked)
    for (const other of tasks) if (uses(one, other) || uses(other, one)) linked.add(other);
  return [...linked].some(
    (one) => one.serviceId !== task.serviceId && ['pending', 'assigned'].includes(one.status.state),
  );
}

/** Whether the plan behind these changes has seen the service's present spec. */
function knowsSpec(changes: readonly Change[], { id, specVersion }: Service): boolean {
  return changes.some(({ table, before, after }) =>
    table === 'task'
      ? before === null && after?.serviceId === id && after.specVersion === specVersion
      : table === 'service' && after?.id === id,
  );
}

/** The ids of the tasks that one entry made ready or unready, and of the services that it changed. */
const nothing = () => ({ ready: new Set<string>(), unready: new Set<string>(), services: new Set<string>() });

/** One task that an entry stops, releases or creates. */
interface Step {
  readonly store: Store;
  readonly service: Service;
  readonly task: Task;
  /** The exemptions of this step from every rule. */
  readonly exemptions: Conditions;
}

export function rollouts(ledger: Ledger): PromiseCheck {
  /** What the last entries changed, by their indexes. */
  const history = new Map<number, ReturnType<typeof nothing>>();
  /** What has changed that the current entry's plan may not have known, and that is not held against it. */
  let recent = nothing();

  function breach({ service, task, exemptions }: Step, what: string, own: Conditions = {}): void {
    const subject = `${service.spec.name}.${task.slot} (${task.id.slice(0, 5)})`;
    ledger.breach(`rollout: ${subject} ${what}`, { ...own, ...exemptions });
  }

  function checkStop(step: Step): void {
    const { store, service, task } = step;
    const { rollout, identity, mode } = service.spec;
    const tasks = tasksOf(store, service);
    const places = new Set(tasks.filter(isReady).map(placeOf));
    if (places.has(placeOf(task))) return;
    const lost = new Set(tasks.filter(({ id }) => recent.unready.has(id)).map(placeOf)).difference(places);
    const stale = {
      plannedBeforeStart: recent.ready.has(task.id),
      plannedBeforeFailure: lost.has(placeOf(task)),
      plannedInOutage: ledger.wasPlannedInOutage(task),
    };
    if (rollout?.paused || rollout?.strategy === 'on-delete' || task.slot <= (identity?.partition ?? -1))
      return breach(step, 'is stopped, although its update is held', {
        ...stale,
        groupMoves: movesWithGroup(store, task),
        serviceStopped: mode.kind === 'replicated' && mode.replicas === 0,
      });
    if (rollout?.strategy === 'recreate') return;
    ledger.count(rollout ? 'check.rollout.unavailable' : 'check.limits.unavailable');
    for (const one of tasks) if (one.finished && one.status.state === 'complete') places.add(placeOf(one));
    const { total, unavailable } = boundsOf(service, tasks);
    const missing = total - places.size;
    if (missing <= unavailable) return;
    const isOnlyOne = missing - lost.size <= 1;
    breach(
      step,
      `is stopped, which leaves ${missing} of ${total} slots unavailable, ${unavailable} allowed`,
      {
        ...stale,
        plannedBeforeFailure: stale.plannedBeforeFailure || missing - lost.size <= unavailable,
        // A canary is an extra task, and ends with its spec.
        canarySuperseded: isCanary(service, task) && task.specVersion !== service.specVersion,
        // In these two cases the update could never go on, so one task may make room.
        shareRoundsToZero: isOnlyOne && amount(configOf(service).maxUnavailable, 1, Math.ceil) > 0,
        surgeImpossible:
          isOnlyOne && [task, ...tasks.filter(isReady)].some((one) => forbidsOverlap(ledger, service, one)),
      },
    );
  }

  function checkStart(step: Step): void {
    const { store, service, task } = step;
    const tasks = tasksOf(store, service);
    if (service.spec.rollout?.strategy === 'recreate') {
      ledger.count('check.rollout.recreate');
      // The update leaves the slots of a partition as they are.
      const old = tasks
        .filter(({ slot }) => slot > (service.spec.identity?.partition ?? -1))
        .filter(({ status, spec }) => status.state === 'running' && versionOf(spec) !== versionOf(task.spec))
        .map(({ nodeId }) => store.get('node', nodeId));
      if (old.length > 0)
        breach(step, 'starts while an old task still runs', {
          oldTaskOnLostNode: old.every((node) => node?.status.state !== 'ready'),
        });
      return;
    }
    const places = Map.groupBy(tasks.filter(isReleased), placeOf);
    if (places.get(placeOf(task))?.length === 1) return;
    ledger.count(service.spec.rollout ? 'check.rollout.surge' : 'check.limits.surge');
    const extra = places.values().reduce((sum, { length }) => sum + length - 1, 0);
    const { surge } = boundsOf(service, tasks);
    // Canaries replace no task, and all start at once.
    if (extra > surge)
      breach(step, `starts as one of ${extra} extra tasks, ${surge} allowed`, {
        canary: isCanary(service, task),
        // A task that waits for its node is replaced out of turn.
        oldTaskOnLostNode:
          places
            .get(placeOf(task))
            ?.every((one) => one.id === task.id || store.get('node', one.nodeId)?.status.state === 'down') ===
          true,
      });
  }

  function checkTurn(step: Step): void {
    const { store, service, task } = step;
    const { spec } = service;
    const hasSurge = [spec.update, spec.rollback].some(({ maxSurge }) => amount(maxSurge, 1, Math.ceil) > 0);
    if (spec.rollout?.strategy !== 'rolling' || spec.mode.kind !== 'replicated' || hasSurge) return;
    const others = [...store.tasksOfService(service.id)].filter(
      (one) => one.slot === task.slot && isDesired(one) && versionOf(one.spec) !== versionOf(task.spec),
    );
    if (others.length > 0) ledger.count('check.rollout.turn');
    if (others.some(isReleased)) breach(step, 'starts beside another version');
  }

  /** The update has created a successor for a ready task with identity. */
  function checkDescent(step: Step): void {
    const { store, service, task } = step;
    const slots = Map.groupBy([...store.tasksOfService(service.id)].filter(isDesired), ({ slot }) => slot);
    if (!slots.get(task.slot)?.some(isReady)) return;
    ledger.count('check.identity.descent');
    const isUntouched = (one: Task): boolean => isReady(one) && versionOf(one.spec) !== versionOf(task.spec);
    const skipped = [...slots].flatMap(([slot, tasks]) =>
      slot > task.slot && slot <= replicasOf(service) && tasks.every(isUntouched) ? tasks : [],
    );
    if (skipped.length > 0)
      breach(step, `is updated before slot ${skipped[0]?.slot}`, {
        plannedBeforeStart: skipped.every(({ id }) => recent.ready.has(id)),
      });
  }

  /**
   * The slots, as `SERVICE.SLOT`, that are not new any more. Since scaling last added them, they have started
   * a task, or got one while the start was not ordered.
   */
  const begun = new Set<string>();

  function isCreatedInOrder({ id }: Task): boolean {
    return ledger.records.get(id)?.specs.every(({ identity }) => identity?.start === 'ordered') === true;
  }

  function checkFirstStart(step: Step): void {
    const { store, service, task } = step;
    if (!isCreatedInOrder(task) || begun.has(`${service.id}.${task.slot}`) || task.slot <= 1) return;
    ledger.count('check.identity.firstStart');
    const lower = [...store.tasksOfService(service.id)].filter(({ slot }) => slot < task.slot);
    const count = (isCounted: (one: Task) => boolean): number =>
      new Set(lower.filter(isCounted).map(placeOf)).size;
    if (count(isReady) < task.slot - 1)
      breach(step, 'starts before the lower slots are ready', {
        plannedBeforeFailure: count((one) => isReady(one) || recent.unready.has(one.id)) === task.slot - 1,
      });
  }

  return {
    committed(store, changes) {
      const next = nothing();
      for (const index of history.keys()) if (!ledger.mayBeNewerThanPlan(index)) history.delete(index);
      const all = (key: keyof typeof next) => new Set(history.values().flatMap((one) => one[key]));
      recent = { ready: all('ready'), unready: all('unready'), services: all('services') };
      for (const { table, id, before, after } of changes) {
        if (table === 'service' && before && before.specVersion !== after?.specVersion) next.services.add(id);
        const service = table === 'task' && after && store.get('service', after.serviceId);
        if (!service) continue;
        const exemptions = {
          lostEntries: ledger.hasLostEntries,
          plannedBeforeChange: recent.services.has(service.id) && !knowsSpec(changes, service),
          canaryAbandoned: isAbandonedCanary(changes, after),
        };
        const step = { store, service, task: after, exemptions };
        const isLost = before !== null && isReady(before) && !isReady(after);
        const isStop = isLost && !isWanted(after) && stopCause(store, after, new Map()) === 'update';
        const isRelease = isReleased(after) && before?.desiredState !== 'running';
        const isOfUpdate = after.update !== undefined && after.specVersion === service.specVersion;
        if (isLost && (!isStop || ledger.wasPlannedInOutage(after))) next.unready.add(id);
        if (isReady(after) && before !== null && !isReady(before)) next.ready.add(id);
        if (goesByAvailability(service)) {
          if (isStop) checkStop(step);
          if (isRelease) checkTurn(step);
          if (isRelease) checkFirstStart(step);
          if (isRelease && isOfUpdate) checkStart(step);
          if (before === null && isOfUpdate && service.spec.identity) checkDescent(step);
        }
        if (isRelease || (before === null && !isCreatedInOrder(after)))
          begun.add(`${service.id}.${after.slot}`);
        if (
          after.desiredState === 'remove' &&
          before?.desiredState !== 'remove' &&
          after.slot > replicasOf(service)
        )
          begun.delete(`${service.id}.${after.slot}`);
      }
      history.set(store.index, next);
    },
  };
}
