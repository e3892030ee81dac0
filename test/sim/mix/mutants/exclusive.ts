/** Mutants that let two exclusive tasks run at once. */
import { planWith } from '../../patches.ts';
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
  'ignore-sized-heartbeat': {
    promise: 'one-writer',
    skipsHealing: true,
    defect: "a fence waits by the spec's heartbeat period, although the size has made it longer",
    violation: /^one writer, fence/,
    patch: () => planWith('all', { cluster: ({ sizedHeartbeatMs: _sized, ...cluster }) => cluster }),
    // Only a long period gives a lease that outlasts the floor, and the partition must outlast the wait.
    stake: calm(['fence'], {
      heartbeatMs: 1_000,
      sizesHeartbeat: true,
      sizedHeartbeatMs: 20_000,
      faults: new Set(['partition']),
      faultEveryMs: 60_000,
      workloadEveryMs: 300_000,
    }),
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
