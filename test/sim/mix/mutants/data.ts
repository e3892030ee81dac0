/** Mutants that lose or confuse the data of volumes. */
import { Job } from '../../../../src/manager/controllers/volumes/job.ts';
import { Run } from '../../../../src/manager/controllers/volumes/run.ts';
import { Manager } from '../../../../src/manager/manager.ts';
import { emptyPlan } from '../../../../src/manager/state/planner.ts';
import { isObject } from '../../../../src/base/is-object.ts';
import { Store } from '../../../../src/manager/state/store.ts';
import type { Captured } from '../../../../src/model/volumes/steps.ts';
import { patch, planWith, rewriteActions, together, wrapPlanners } from '../../patches.ts';
import type { Draws } from '../../draws.ts';
import type { Feature } from '../features.ts';
import { calm, type Mutant } from './mutant.ts';

const onData = (theme: readonly Feature[], more: Partial<Draws> = {}): Partial<Draws> =>
  calm(theme, { movesData: true, ...more });

export const dataMutants = {
  'ignore-emptied': {
    defect: 'the leader takes an emptied volume for a full one',
    promise: 'good-copies',
    violation: /^good copies: .* emptied/,
    patch: () => captureWith((one) => ({ ...one, sizeBytes: one.sizeBytes || 1 })),
    skipsHealing: true,
    stake: onData(['backup', 'wipe']),
  },
  'ignore-recreated': {
    defect: 'the leader does not notice that a volume was created again',
    promise: 'good-copies',
    violation: /^good copies: .* recreated/,
    patch: () => captureWith((one) => ({ ...one, createdAt: '' })),
    skipsHealing: true,
    stake: onData(['backup', 'wipe'], { workloadEveryMs: 1_000 }),
  },
  'recover-without-data': {
    defect: 'a cluster that starts from a backup forgets its volumes',
    promise: 'recovered-data',
    violation: /^recovery: .* starts on an empty/,
    patch: () =>
      patch(Store.prototype, 'contents', (contents) => {
        return function (this: Store) {
          const { tables, ...rest } = contents.call(this);
          if (!tables.managedVolume.some((one) => one.awaitsRecovery)) return { ...rest, tables };
          return { ...rest, tables: { ...tables, managedVolume: [], volumeBackup: [], volume: [] } };
        };
      }),
    skipsHealing: true,
    stake: onData(['backup', 'loseCluster']),
  },
  'restore-under-running-tasks': {
    defect: 'the restore of a stack stops only the tasks that mount its volumes',
    promise: 'stack-restores',
    violation: /^restore: task .* may run on the wrong data/,
    patch: () =>
      together(
        planWith('all', { volumeOperation: ({ whole: _whole, ...operation }) => operation }),
        patch(Run.prototype, 'until', (until) => {
          return async function (this: Run, ...args) {
            if (!this.operation.whole || this.operation.phase !== 'holding') await until.apply(this, args);
          };
        }),
      ),
    skipsHealing: true,
    stake: onData(['backup', 'stackRestore', 'dependency']),
  },
  'order-joins-by-time': {
    defect: 'the newest node of a machine is the one with the latest time of creation',
    promise: 'rejoined',
    violation: /rejoined: /,
    // cluster-machines.ts admits the nodes, and has this defect itself.
    patch: () => () => {},
    stake: onData(['slotVolume', 'rejoin']),
  },
  'trust-restored-state': {
    defect: 'a restored cluster believes its old records of where volumes are',
    promise: 'data',
    violation: /^(data|never empty): .* starts on/,
    // A recovery doubts no removed volume.
    patch: () => planWith(['recovery'], { managedVolume: (volume) => ({ ...volume, removed: true }) }),
    skipsHealing: true,
    stake: onData(['backup', 'restoreSnapshot', 'chooseOwner']),
  },
  'skip-last-pass': {
    defect: 'a move does not copy what was written before the tasks stopped',
    promise: 'data',
    violation: /^data: after the move/,
    skipsHealing: true,
    patch: () =>
      patch(Run.prototype, 'capture', (capture) => {
        const first = new WeakMap<Run, ReturnType<typeof capture>>();
        return function (this: Run, ...args) {
          return first.getOrInsertComputed(this, () => capture.apply(this, args));
        };
      }),
    stake: onData(['backup', 'move']),
  },
  'choose-owner-unasked': {
    defect: 'a move takes what its destination has for the data, as `volume accept` does',
    promise: 'known-volumes',
    violation: /^data: the owner .* without a person/,
    skipsHealing: true,
    patch: () =>
      rewriteActions((action) =>
        action.kind === 'create' && action.table === 'volumeOperation' && action.object.kind === 'move'
          ? { ...action, object: { ...action.object, isInPlace: true } }
          : action,
      ),
    stake: onData(['backup', 'move']),
  },
  'never-hold-tasks': {
    defect: 'an operation waits for ever to stop the tasks of its volumes',
    promise: 'operations',
    violation: /operations: the \w+ of .* is still/,
    patch: () => patch(Run.prototype, 'hold', () => () => new Promise(() => {})),
    stake: onData(['backup', 'move']),
  },
  'drain-moves-nothing': {
    defect: 'a drain that is to move the volumes begins no move',
    promise: 'operations',
    violation: /operations: the drain does not move/,
    patch: () =>
      patch(Store.prototype, 'apply', (apply) => {
        return function (this: Store, index, batch) {
          const isOfDrain = batch.actions.some(
            (one) => one.kind === 'create' && one.table === 'volumeOperation' && one.object.cause === 'drain',
          );
          return apply.call(this, index, isOfDrain ? { ...batch, actions: [] } : batch);
        };
      }),
    stake: onData(['backup', 'evacuate']),
  },
  'forget-volume-records': {
    defect: 'the scheduler takes every volume for abandoned',
    promise: 'never-empty',
    violation: /^never empty: /,
    skipsHealing: true,
    patch: () => planWith(['scheduler'], { volume: (record) => ({ ...record, abandoned: true }) }),
    stake: calm(['volume', 'volumeAffinity', 'slotVolume', 'drain']),
  },
  'forget-anonymous-volumes': {
    defect: 'the scheduler takes a task with a constraint away from its anonymous volumes',
    promise: 'never-empty',
    violation: /^never empty: /,
    skipsHealing: true,
    patch: () =>
      planWith(['scheduler'], {
        task: (task) =>
          task.spec.placement.constraints.length > 0
            ? { ...task, serviceAnnotations: { ...task.serviceAnnotations, labels: {} } }
            : task,
      }),
    stake: calm(['anonymousVolume', 'constraint', 'drain']),
  },
  'forget-removed-anonymous': {
    defect: 'the anonymous volumes of a removed node count as abandoned',
    promise: 'never-empty',
    violation: /^never empty: .* on swarmd-anonymous-/,
    skipsHealing: true,
    patch: () =>
      planWith(['scheduler'], {
        volume: (record) =>
          record.id.startsWith('removed/swarmd-anonymous-') ? { ...record, abandoned: true } : record,
      }),
    stake: calm(['anonymousVolume', 'removeNode']),
  },
  'remove-used-volumes': {
    defect: '`volume rm` finds no service that mounts the volume',
    promise: 'removals',
    violation: /^removal: .* mounts it/,
    skipsHealing: true,
    patch: hideServicesFromRemovals,
    stake: calm(['oneShot', 'volume', 'removeVolume']),
  },
  'confuse-leftovers': {
    defect: '`volume rm --leftovers` deletes the other kind of leftovers',
    promise: 'leftovers',
    violation: /^leftovers: .* unasked/,
    skipsHealing: true,
    patch: () =>
      patch(Manager.prototype, 'callAs', (callAs) => {
        return function (this: Manager, caller, method, params, signal) {
          if (!isObject(params) || !params['leftovers'])
            return callAs.call(this, caller, method, params, signal);
          const leftovers = params['leftovers'] === 'copies' ? 'backups' : 'copies';
          return callAs.call(this, caller, method, { ...params, leftovers }, signal);
        };
      }),
    stake: onData(['backup', 'copies', 'dropLeftovers']),
  },
  'keep-stale-pins': {
    defect: "a project's service does not follow its machine to a new node",
    promise: 'rejoined',
    violation: /rejoined: .* waits for the former node/,
    patch: () => wrapPlanners(['rejoined'], () => () => emptyPlan),
    stake: calm(['volume', 'rejoin'], { workloadEveryMs: 5_000 }),
  },
} satisfies Record<string, Mutant>;

/** Has the leader misread what captures find. */
function captureWith(change: (found: Captured) => Captured): () => void {
  return patch(Job.prototype, 'step', (step) => {
    return async function (this: Job, ...args: Parameters<typeof step>) {
      const result = await step.apply(this, args);
      return result && 'captured' in result ? { ...result, captured: result.captured.map(change) } : result;
    } as typeof step;
  });
}

/** Empties the list of services for as long as a call of `volume.remove` lasts. */
function hideServicesFromRemovals(): () => void {
  let calls = 0;
  return together(
    patch(Manager.prototype, 'callAs', (callAs) => {
      return function (this: Manager, caller, method, params, signal) {
        const step = Number(method === 'volume.remove');
        calls += step;
        return callAs.call(this, caller, method, params, signal).finally(() => (calls -= step));
      };
    }),
    patch(Store.prototype, 'all', (all) => {
      return function (this: Store, table) {
        return calls > 0 && table === 'service' ? [] : all.call(this, table);
      } as typeof all;
    }),
  );
}
