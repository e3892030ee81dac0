/**
 * The bounds of an update under `spec.rollout`, as Kubernetes documents them for its workloads:
 * - It stops a ready task only if at most `maxUnavailable` slots then lack one. A share rounds down, for nodes up.
 * - It starts a task beside an old one only within `maxSurge`, which rounds up. With identity it never does.
 * - Under `recreate`, no new task is released while an old one runs.
 * - Without a surge, no task is released beside another version in its slot, whichever of them was lost meanwhile.
 * - While it is paused, under `on-delete` and below the partition, it takes no slot's ready task.
 *
 * A step is judged when the managers decide it, by what they could know.
 */
import type { Store } from '../../../../src/manager/state/store.ts';
import type { Service, Task } from '../../../../src/model/objects.ts';
import type { TaskCount } from '../../../../src/model/workload/rollout.ts';
import { isDesired } from '../../../../src/model/task-state.ts';
import { isWanted, type Ledger, type PromiseCheck } from '../ledger.ts';
import { stopCause } from './stop-cause.ts';

const isReleased = (task: Task): boolean => isWanted(task) && task.desiredState === 'running';
const isReady = (task: Task): boolean =>
  isReleased(task) &&
  task.status.state === 'running' &&
  task.status.healthy !== false &&
  task.outage !== 'waiting';
const placeOf = ({ slot, nodeId }: Task): string | number => slot || nodeId;

function amount(count: TaskCount = 0, total: number, round: (value: number) => number): number {
  return typeof count === 'number' ? count : round((Number.parseFloat(count) * total) / 100);
}

/** The tasks that count. The update of a global service leaves out the nodes that take no new ones. */
function tasksOf(store: Store, { id, spec }: Service): Task[] {
  const isOpen = ({ nodeId }: Task): boolean => {
    const node = store.get('node', nodeId);
    const isBarred = node?.spec.taints !== undefined && spec.task.placement.tolerations === undefined;
    if (node?.status.state === 'down') return false;
    return node?.spec.availability === 'active' && !isBarred && node.description.runtimes.includes('docker');
  };
  return [...store.tasksOfService(id)].filter(
    (task) => spec.mode.kind !== 'global' || isReady(task) || isOpen(task),
  );
}

function boundsOf({ spec, updateStatus }: Service, tasks: readonly Task[]) {
  const { maxSurge, maxUnavailable } = updateStatus?.state.startsWith('rollback')
    ? spec.rollback
    : spec.update;
  const { mode } = spec;
  const total =
    mode.kind === 'replicated' ? mode.replicas : new Set(tasks.filter(isWanted).map(placeOf)).size;
  const unavailable = amount(maxUnavailable, total, mode.kind === 'global' ? Math.ceil : Math.floor);
  const surge = spec.identity === undefined ? amount(maxSurge, total, Math.ceil) : 0;
  // One task may make room, unless the settings ask for a surge and say that none may.
  return { total, surge, unavailable: surge > 0 && maxUnavailable === 0 ? 0 : Math.max(1, unavailable) };
}

/** The ids of the tasks that one entry made ready or unready, and of the services that it changed. */
const nothing = () => ({ ready: new Set<string>(), unready: new Set<string>(), services: new Set<string>() });

export function rollouts(ledger: Ledger): PromiseCheck {
  /** The plan may be older than the entry before its own, so what that entry changed is not held against it. */
  let recent = nothing();
  /** By node, when the managers last saw it down. A slow disk may commit a plan of that time after the node is back. */
  const outages = new Map<string, { readonly fromMs: number; toMs: number }>();

  function wasPlannedInOutage({ nodeId, meta }: Task): boolean {
    const outage = outages.get(nodeId);
    return outage !== undefined && meta.updatedAt >= outage.fromMs && meta.updatedAt < outage.toMs;
  }

  function stopBreach(service: Service, tasks: readonly Task[], task: Task): string | null {
    const { rollout, identity } = service.spec;
    const ready = tasks.filter((one) => isReady(one) || recent.unready.has(one.id));
    const places = new Set(ready.map(placeOf));
    if (places.has(placeOf(task)) || recent.ready.has(task.id)) return null;
    if (rollout?.paused || rollout?.strategy === 'on-delete' || task.slot <= (identity?.partition ?? -1))
      return 'is held';
    if (rollout?.strategy === 'recreate') return null;
    ledger.count('check.rollout.unavailable');
    for (const one of tasks) if (one.finished && one.status.state === 'complete') places.add(placeOf(one));
    const { total, unavailable } = boundsOf(service, tasks);
    const missing = total - places.size;
    return missing > unavailable
      ? `has ${missing} of ${total} slots unavailable, ${unavailable} allowed`
      : null;
  }

  function startBreach(store: Store, service: Service, tasks: readonly Task[], task: Task): string | null {
    if (service.spec.rollout?.strategy === 'recreate') {
      ledger.count('check.rollout.recreate');
      const isOld = (one: Task): boolean =>
        one.status.state === 'running' &&
        one.spec.container.env[0] !== task.spec.container.env[0] &&
        store.get('node', one.nodeId)?.status.state === 'ready' &&
        store.get('node', one.nodeId)?.spec.availability === 'active';
      return tasks.some(isOld) ? 'still runs an old task' : null;
    }
    const places = Map.groupBy(tasks.filter(isReleased), placeOf);
    if (places.get(placeOf(task))?.length === 1) return null;
    ledger.count('check.rollout.surge');
    const extra = places.values().reduce((sum, { length }) => sum + length - 1, 0);
    const { surge } = boundsOf(service, tasks);
    return extra > surge ? `has ${extra} extra tasks, ${surge} allowed` : null;
  }

  function checkTurn(store: Store, { id, spec }: Service, task: Task): void {
    const hasSurge = [spec.update, spec.rollback].some(({ maxSurge }) => amount(maxSurge, 1, Math.ceil) > 0);
    if (spec.rollout?.strategy !== 'rolling' || spec.mode.kind !== 'replicated' || hasSurge) return;
    const others = [...store.tasksOfService(id)].filter(
      (one) =>
        one.slot === task.slot && isDesired(one) && one.spec.container.env[0] !== task.spec.container.env[0],
    );
    if (others.length > 0) ledger.count('check.rollout.turn');
    if (others.some(isReleased))
      ledger.world.violation(
        `rollout: ${spec.name} starts task ${task.id.slice(0, 5)} beside another version`,
      );
  }

  return {
    committed(store, changes, atMs) {
      const next = nothing();
      for (const { table, id, before, after } of changes) {
        if (table === 'service' && before?.specVersion !== after?.specVersion) next.services.add(id);
        if (table === 'node' && before?.status.state !== after?.status.state) {
          const outage = outages.get(id);
          if (after?.status.state === 'down') outages.set(id, { fromMs: atMs, toMs: atMs });
          else if (outage !== undefined && before?.status.state === 'down') outage.toMs = atMs;
        }
        if (table !== 'task' || after === null) continue;
        const service = store.get('service', after.serviceId);
        if (service?.spec.rollout === undefined) continue;
        const isLost = before !== null && isReady(before) && !isReady(after);
        const isGivenUp = isLost && !isWanted(after) && !wasPlannedInOutage(after);
        const isStop = isGivenUp && stopCause(store, after, new Map()) === 'update';
        if (isLost && !isStop) next.unready.add(id);
        if (isReady(after) && before !== null && !isReady(before)) next.ready.add(id);
        if (ledger.hasLostEntries || recent.services.has(service.id)) continue;
        const isRelease = isReleased(after) && before?.desiredState !== 'running';
        if (isRelease) checkTurn(store, service, after);
        const isStart = isRelease && after.update !== undefined && after.specVersion === service.specVersion;
        if (!isStop && !isStart) continue;
        const tasks = tasksOf(store, service);
        const breach = isStop ? stopBreach(service, tasks, after) : startBreach(store, service, tasks, after);
        if (breach !== null)
          ledger.world.violation(
            `rollout: ${service.spec.name} ${isStop ? 'stops' : 'starts'} task ${id.slice(0, 5)}, and ${breach}`,
          );
      }
      recent = next;
    },
  };
}
