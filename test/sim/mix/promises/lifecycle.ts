/**
 * The lifecycle of a project:
 * - A one-off starts at most one task, and is removed after its end.
 * - A slot that is done starts no task until its service is changed or retried.
 * - Only a project's container starts again, and only as its restart policy allows or after a stop by its node.
 * - A slow starter does not fail for its health check before that has passed.
 * - A sole replica with data does not fail for its health check, unless its label asks for that.
 * - The managers learn which containers are paused.
 */
import type { Store } from '../../../../src/manager/state/store.ts';
import type { Task } from '../../../../src/model/objects.ts';
import { isOneOff } from '../../../../src/model/stack/one-off.ts';
import { isOfProject } from '../../../../src/model/stack/project.ts';
import { KEEP_CONTAINER_LABEL } from '../../../../src/model/workload/traits.ts';
import { SLOW_START_LABEL } from '../../../../src/model/workload/slow-start.ts';
import type { ServiceSpec } from '../../../../src/model/spec.ts';
import { REPLACE_UNHEALTHY_LABEL } from '../../../../src/model/workload/unhealthy.ts';
import { UNHEALTHY_ERROR } from '../../../support/released-sentences.ts';
import { isWanted } from '../../model/state.ts';
import type { Drift } from '../../world/virtual-time.ts';
import { describeRun, type Ledger, type PromiseCheck } from '../ledger.ts';

export function oneOffs(ledger: Ledger): PromiseCheck {
  const first = new Map<string, string>();
  return {
    started(run) {
      const { id, serviceId, serviceAnnotations } = run.record.task;
      if (!isOneOff(serviceAnnotations)) return;
      ledger.count('check.oneOff');
      if (first.getOrInsert(serviceId, id) !== id)
        ledger.breach(`one-off: ${describeRun(run)} is its second run`, {
          lostEntries: ledger.hasLostEntries,
        });
    },
  };
}

export function leftOneOffs(store: Store): string[] {
  return [...store.all('service')]
    .filter(({ id, spec }) => isOneOff(spec) && ![...store.tasksOfService(id)].some(isWanted))
    .map(({ spec }) => `one-off: ${spec.name} has ended, but is not removed`);
}

export function staysDone(ledger: Ledger): PromiseCheck {
  /** The version of the service when each slot was done. */
  const done = new Map<string, { readonly specVersion: number; readonly clockWentBack: boolean }>();
  const keyOf = ({ serviceId, slot }: Task): string => `${serviceId}.${slot}`;
  return {
    committed(store, changes) {
      for (const { table, before, after } of changes) {
        if (table !== 'task' || after === null) continue;
        const service = store.get('service', after.serviceId);
        if (service?.spec.mode.kind !== 'replicated' || !isOfProject(service.spec)) continue;
        const { specVersion, spec } = service;
        const key = keyOf(after);
        if (before?.finished === true && after.finished === false && ledger.startedServices.has(spec.name))
          done.delete(key);
        // A node has come back with an earlier task of the slot that still runs.
        if (before !== null && !isWanted(before) && isWanted(after) && after.status.state === 'running')
          done.delete(key);
        const last = done.get(key);
        if (before === null && last !== undefined) {
          if (last.specVersion === specVersion)
            ledger.breach(`done: ${spec.name}.${after.slot} gets the task ${after.id.slice(0, 5)} unasked`, {
              lostEntries: ledger.hasLostEntries,
              // A data container moves with those that share its volumes.
              dataContainerMoves: store
                .all('task')
                .some(
                  (one) => isWanted(one) && one.spec.shares?.some((share) => share.service === spec.name),
                ),
              // The earlier of two attempts then counts as the slot's last.
              clockWentBack: last.clockWentBack,
            });
          if (service.dependencyStatus?.restartVersion === specVersion) ledger.count('check.retried');
          done.delete(key);
        }
        const isOver = after.finished === true && ['complete', 'failed'].includes(after.status.state);
        if (!isOver || before?.finished === true || after.specVersion !== specVersion) continue;
        const slot = [...store.tasksOfService(service.id)].filter((one) => one.slot === after.slot);
        if (slot.some(isWanted)) continue;
        const clockWentBack = slot.some(({ meta }) => meta.createdAt > after.meta.createdAt);
        done.set(key, { specVersion, clockWentBack });
        ledger.count(`check.done.${after.status.state}`);
      }
    },
  };
}

/** When a container started. */
interface Start {
  readonly atMs: number;
  /** The error of its machine's clock. */
  readonly drift: Drift;
}

/** Whether surely less than `windowMs` lie between the two by the machine's clock, which nobody has set meanwhile. */
function isWithin(windowMs: number, from: Start, to: Start): boolean {
  // A daemon that started before the machine began to drift has the rate 1.
  const longestMs = to.atMs * Math.max(1, to.drift.rate) - from.atMs * Math.min(1, from.drift.rate);
  return from.drift.offsetMs === to.drift.offsetMs && longestMs < windowMs - 1;
}

export function restartsInPlace(ledger: Ledger): PromiseCheck {
  const lastStarts = new Map<string, Start>();
  /** By task, the start of each run whose end has cost an attempt. The node has counted the attempt after that. */
  const attempts = new Map<string, Start[]>();
  /** The tasks that the managers have told to stop. */
  const dismissed = new Set<string>();
  /** The wanted tasks whose dismissal, or whose assignment, was lost. Each may start once more. */
  const recalled = new Set<string>();
  return {
    committed(_, changes) {
      for (const { table, id, after } of changes)
        if (table === 'task' && ['shutdown', 'remove'].includes(after?.desiredState ?? '')) dismissed.add(id);
    },
    rewound(store) {
      for (const task of store.all('task')) {
        // A node stops a task that is no longer assigned to it.
        const hasLostNode = task.nodeId === '' && ledger.records.get(task.id)?.main !== undefined;
        if (isWanted(task) && (dismissed.delete(task.id) || hasLostNode)) recalled.add(task.id);
      }
    },
    started(run) {
      const { container, record } = run;
      const { id, spec } = record.task;
      if (container.member.id !== id) return;
      const start = { atMs: ledger.world.time.nowMs, drift: { ...run.machine.drift } };
      const lastStart = lastStarts.get(id) ?? start;
      lastStarts.set(id, start);
      if (container.revivedAfter === undefined) return;
      ledger.count('check.restartInPlace');
      if (!record.specs.some((one) => isOfProject(one) && one.labels[KEEP_CONTAINER_LABEL] !== 'false'))
        ledger.breach(`in place: ${describeRun(run)} starts again, but keeps no container`);
      // The exit may have overtaken the stop that a user, a provider or a sidecar caused.
      const hasOtherCause = ledger.restartedTasks.has(id) || (spec.shares ?? container.pod) !== undefined;
      if (container.revivedAfter === 'stop' && !hasOtherCause)
        ledger.breach(`in place: ${describeRun(run)} was stopped and started unasked`, {
          lostEntries: recalled.delete(id),
        });
      if (container.revivedAfter === 'stop') ledger.count('check.restartAfterStop');
      if (hasOtherCause) return;
      const { condition, maxAttempts, windowMs } = spec.restart;
      const made = attempts.getOrInsert(id, []);
      if (container.revivedAfter !== 'reboot') made.push(lastStart);
      // With this one, the latest attempts are one more than the limit.
      const first = maxAttempts > 0 ? made.at(-maxAttempts - 1) : undefined;
      if (windowMs > 0 && maxAttempts > 0 && made.length >= maxAttempts) ledger.count('check.restartWindow');
      const isExcess = first !== undefined && (windowMs === 0 || isWithin(windowMs, first, start));
      const isAllowed = condition === 'any' || (condition === 'on-failure' && container.revivedAfter !== 0);
      if (!isAllowed || isExcess)
        ledger.breach(`in place: ${describeRun(run)} starts again against its restart policy`);
    },
  };
}

export function slowStarts(ledger: Ledger): PromiseCheck {
  return {
    committed(_, changes) {
      for (const { table, id, before, after } of changes) {
        if (table !== 'task' || after === null) continue;
        // The operator gives the label to every version with this check, whatever the task has received.
        const isSlow = after.spec.container.healthCheck?.test.includes('slow') === true;
        if (!isSlow && after.serviceAnnotations.labels[SLOW_START_LABEL] !== 'true') continue;
        const { state, error } = after.status;
        if (!error.includes(UNHEALTHY_ERROR) || ledger.records.get(id)?.main?.hasPassed === true) continue;
        ledger.count('check.slowStart');
        // A safe update stops the task that failed it, which then ends with that reason.
        const isSafe = after.serviceAnnotations.labels['swarmd.safe-update'] === 'true';
        const wasWithdrawn =
          isSafe &&
          before?.update?.failedAt !== undefined &&
          ['shutdown', 'remove'].includes(before.desiredState);
        if (state === 'failed' && !wasWithdrawn)
          ledger.world.violation(`slow start: task ${id.slice(0, 5)} failed with: ${error}`);
      }
    },
  };
}

export function unhealthyData(ledger: Ledger): PromiseCheck {
  const isSoleWithData = ({ mode, labels, task }: ServiceSpec): boolean =>
    isOfProject({ labels }) &&
    labels[SLOW_START_LABEL] === 'true' &&
    mode.kind === 'replicated' &&
    mode.replicas === 1 &&
    task.container.mounts.some(({ type, readOnly }) => type === 'volume' && !readOnly);
  return {
    committed(_, changes) {
      for (const { table, id, before, after } of changes) {
        if (table !== 'task' || after?.status.error.includes(UNHEALTHY_ERROR) !== true) continue;
        const { main, specs = [] } = ledger.records.get(id) ?? {};
        if (main?.hasPassed !== true || !specs.every(isSoleWithData)) continue;
        if (after.status.state !== 'failed') ledger.count('check.unhealthy.kept');
        else if (specs.some(({ labels }) => labels[REPLACE_UNHEALTHY_LABEL] === 'true'))
          ledger.count('check.unhealthy.replaced');
        else
          ledger.breach(`unhealthy: task ${id.slice(0, 5)} has failed, although it alone has its data`, {
            // The managers stopped it for its failed update, and it then ends with that reason.
            withdrawnByUpdate:
              before?.update?.failedAt !== undefined && ['shutdown', 'remove'].includes(before.desiredState),
          });
      }
    },
  };
}

export function misreportedPauses(ledger: Ledger, store: Store): string[] {
  return ledger.runs().flatMap((run) => {
    const task = store.get('task', run.container.member.id);
    if (task === undefined || !isWanted(task)) return [];
    const isPaused = run.machine.engine.fake.isPaused(task.id);
    if (isPaused) ledger.count('check.paused');
    if (isPaused === (task.status.container?.paused === true)) return [];
    return `pause: ${describeRun(run)} ${isPaused ? 'is paused' : 'runs'}, but its status says otherwise`;
  });
}
