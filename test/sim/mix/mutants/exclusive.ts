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
