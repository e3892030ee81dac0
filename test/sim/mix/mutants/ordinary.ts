/** Mutants without a stake. They show that the seeds of ordinary days get to these promises by themselves. */
import { planRetention } from '../../../../src/manager/controllers/volumes/core/retention.ts';
import { Run } from '../../../../src/manager/controllers/volumes/run.ts';
import type { Task } from '../../../../src/model/objects.ts';
import { PodRuntime } from '../../../../src/worker/runtime/pod-runtime.ts';
import type { RuntimeTaskState } from '../../../../src/worker/types.ts';
import { isPlaced, isWanted } from '../../model/state.ts';
import { distorted, patch, planWith, together } from '../../patches.ts';
import { SimWorkerStore } from '../../world/worker-host.ts';
import type { Mutant } from './mutant.ts';

function withoutMounts(task: Task): Task {
  return { ...task, spec: { ...task.spec, container: { ...task.spec.container, mounts: [] } } };
}

function inState(task: Task, state: Task['status']['state']): Task {
  return { ...task, status: { ...task.status, state } };
}

const asCrashed = ({ wasInterrupted: _interrupted, ...state }: RuntimeTaskState): RuntimeTaskState => state;

export const ordinaryMutants = {
  'overtake-slow-writer': {
    defect: 'a task waits only a minute for the old writer of its volume',
    promise: 'one-writer',
    violation: /^one writer, ordinary volume/,
    patch: () =>
      planWith(['delayed-starts'], { task: (task) => (isWanted(task) ? task : withoutMounts(task)) }),
  },
  'switch-while-stopping': {
    defect: 'an operation on a volume takes a task that was asked to stop for stopped',
    promise: 'data',
    violation: /^data: .* while \S+ writes it/,
    skipsHealing: true,
    patch: () =>
      patch(Run.prototype, 'hold', (hold) => {
        return function (this: Run) {
          const { view } = this;
          const hasty = distorted(view, {
            task: (task) => (isWanted(task) ? task : inState(task, 'shutdown')),
          });
          const derived = view.derived.bind(view);
          return hold.call(Object.assign(this, { view: { ...hasty, derived } }));
        };
      }),
  },
  'drain-before-successor': {
    defect: 'a drain stops a task of a start-first service before its successor is up',
    promise: 'cluster-checks',
    violation: /^drain: .* before its successor/,
    skipsHealing: true,
    patch: () =>
      planWith(['replicated'], {
        task: (task) =>
          task.origin?.kind === 'node-drained' && isPlaced(task) ? inState(task, 'running') : task,
      }),
  },
  'reboot-without-asking': {
    defect: 'a rebooted node starts a container with a volume before it has met a leader',
    promise: 'reboots',
    violation: /^reboot, volume/,
    skipsHealing: true,
    patch: () =>
      patch(SimWorkerStore.prototype, 'load', (load) => {
        return async function (this: SimWorkerStore) {
          const stored = await load.call(this);
          return { ...stored, tasks: stored.tasks.map((one) => ({ ...one, task: withoutMounts(one.task) })) };
        };
      }),
  },
  'count-reboots': {
    defect: 'a reboot uses up an attempt of the restart policy',
    promise: 'reboots',
    violation: /^reboot, attempts/,
    skipsHealing: true,
    patch: () =>
      together(
        patch(PodRuntime.prototype, 'inspect', (inspect) => {
          return async function (this: PodRuntime, ...args) {
            const state = await inspect.apply(this, args);
            return state && asCrashed(state);
          };
        }),
        patch(PodRuntime.prototype, 'list', (list) => {
          return async function (this: PodRuntime, signal) {
            return (await list.call(this, signal)).map(asCrashed);
          };
        }),
      ),
  },
  'expire-during-restore': {
    defect: 'a backup expires while it is being restored',
    promise: 'data',
    violation: /^data: .* while it is being restored/,
    skipsHealing: true,
    patch: () =>
      patch(Run.prototype, 'succeed', (succeed) => {
        return async function (this: Run, placed) {
          const blind = () => distorted(this.view, { volumeOperation: (one) => ({ ...one, volumes: [] }) });
          if (this.operation.kind === 'backup') await this.write(() => planRetention(blind(), this.volumes));
          await succeed.call(this, placed);
        };
      }),
  },
} satisfies Record<string, Mutant>;
