/** Mutants that lose or confuse the data of volumes. */
import { Job } from '../../../../src/manager/controllers/volumes/job.ts';
import { Store } from '../../../../src/manager/state/store.ts';
import type { Captured } from '../../../../src/model/volumes/steps.ts';
import { patch, planWith } from '../../patches.ts';
import type { Mutant } from './mutant.ts';

export const dataMutants = {
  'ignore-emptied': {
    defect: 'the leader takes an emptied volume for a full one',
    promise: 'good-copies',
    violation: /^good copies: .* emptied/,
    patch: () => captureWith((one) => ({ ...one, sizeBytes: one.sizeBytes || 1 })),
    stake: { movesData: true },
  },
  'ignore-recreated': {
    defect: 'the leader does not notice that a volume was created again',
    promise: 'good-copies',
    violation: /^good copies: .* recreated/,
    patch: () => captureWith((one) => ({ ...one, createdAt: '' })),
    stake: { movesData: true },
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
    stake: { movesData: true },
  },
  'order-joins-by-time': {
    defect: 'the newest node of a machine is the one with the latest time of creation',
    promise: 'rejoined',
    violation: /rejoined: /,
    // cluster-machines.ts admits the nodes, and has this defect itself.
    patch: () => () => {},
    stake: { movesData: true },
  },
  'trust-restored-state': {
    defect: 'a restored cluster believes its old records of where volumes are',
    promise: 'data',
    violation: /^(data|never empty): .* starts on/,
    // A recovery doubts no removed volume.
    patch: () => planWith(['recovery'], { managedVolume: (volume) => ({ ...volume, removed: true }) }),
    stake: { movesData: true },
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
