/** Mutants that let two exclusive tasks run at once. */
import { DispatcherServer } from '../../../../src/manager/cluster/dispatcher/server.ts';
import { claimKeys } from '../../../../src/manager/state/claim-index.ts';
import { WriterIndex } from '../../../../src/manager/state/writer-index.ts';
import { renameTheme } from '../../draws.ts';
import { patch, planWith } from '../../patches.ts';
import { calm, type Mutant } from './mutant.ts';

const noExclusiveTask = {
  promise: 'one-writer',
  skipsHealing: true,
  patch: () =>
    planWith(['delayed-starts'], {
      task: ({ firstOrdinal: _ordinal, ...task }) => {
        const { whenCutOff: _fence, ...spec } = task.spec;
        return { ...task, spec };
      },
      service: (service) => {
        const { identity: _identity, ...spec } = service.spec;
        return { ...service, spec };
      },
    }),
} as const;

export const exclusiveMutants = {
  'ignore-fences': {
    ...noExclusiveTask,
    defect: 'no task is exclusive, although it is fenced',
    violation: /^one writer, fence/,
    stake: calm(['fence', 'grace', 'bounce', 'recreate']),
  },
  'keep-sized-lease': {
    promise: 'one-writer',
    skipsHealing: true,
    defect: 'a node gets its first fenced task under the long lease of a large cluster',
    violation: /^one writer, lease/,
    patch: () =>
      patch(DispatcherServer.prototype, 'changed', (changed) => {
        return function (this: DispatcherServer, changes) {
          const unfenced = changes.map((change) => {
            if (change.table !== 'task' || change.after === null) return change;
            const { whenCutOff: _fence, ...spec } = change.after.spec;
            return { ...change, after: { ...change.after, spec } };
          });
          changed.call(this, unfenced);
        };
      }),
    stake: calm(['fence'], { heartbeatMs: 1_000, sizesHeartbeat: true }),
  },
  'ignore-former-writers': {
    promise: 'one-writer',
    skipsHealing: true,
    defect: 'a renamed service does not wait for the tasks of its former name',
    violation: /^one writer, renamed/,
    patch: () => patch(WriterIndex.prototype, 'writersOf', () => () => []),
    stake: calm(renameTheme),
  },
  'ignore-removed-writers': {
    promise: 'one-writer',
    skipsHealing: true,
    defect: 'a service does not wait for the tasks of a removed one that wrote its volume',
    violation: /^one writer, removed/,
    patch: () => patch(WriterIndex.prototype, 'writersOf', () => () => []),
    stake: calm(['commonVolume', 'grace', 'remove']),
  },
  'claim-every-volume': {
    promise: 'settled',
    defect: 'a claim on one volume holds all others',
    violation: /which says Claimed/,
    patch: () => patch(claimKeys, 'volume', () => () => 'volume'),
    stake: calm(['fence', 'slotVolume']),
  },
  'ignore-identity': {
    ...noExclusiveTask,
    defect: 'no task is exclusive, although it has a stable identity',
    violation: /^one writer, identity/,
    stake: calm(['identity', 'grace', 'bounce', 'recreate']),
  },
  'ignore-volume-claims': {
    ...noExclusiveTask,
    defect: 'no task is exclusive, although it writes the volume of its slot',
    // Two tasks of one slot would only show the fence's violation again.
    violation: /^one writer, volume [^:]*: (\S+) .*? beside (?!\1 )\S+/,
    stake: calm(['fence', 'commonVolume']),
  },
} satisfies Record<string, Mutant>;
