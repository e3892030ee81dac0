/** Mutants that stop or start too many tasks in updates and drains. */
import type { SecretId } from '../../../../src/model/ids.ts';
import type { ServiceSpec, UpdateConfig } from '../../../../src/model/spec.ts';
import { taskStateRank } from '../../../../src/model/task-state.ts';
import { planWith, planWithSpecs, rewriteActions, together } from '../../patches.ts';
import { calm, type Mutant } from './mutant.ts';
import { SAFE_UPDATE_LABEL } from '../../../../src/model/workload/safe-update.ts';
import { portsTheme } from '../../draws.ts';

/** Has the updater misread the settings of updates and rollbacks. */
function updateWith(change: (config: UpdateConfig) => Partial<UpdateConfig>): () => void {
  return planWithSpecs(['updates'], (spec) => ({
    ...spec,
    update: { ...spec.update, ...change(spec.update) },
    rollback: { ...spec.rollback, ...change(spec.rollback) },
  }));
}

/** Has the updater take a new task for prepared as soon as it has a node. */
function skipPreparation(): () => void {
  return planWith(['updates'], {
    task: (task) =>
      task.desiredState === 'ready' &&
      task.nodeId !== '' &&
      taskStateRank[task.status.state] < taskStateRank.ready
        ? { ...task, status: { ...task.status, state: 'ready' } }
        : task,
  });
}

/** Has every changed service name secrets that do not exist. */
function loseSecrets(): () => void {
  return rewriteActions((action) => {
    if (action.kind !== 'update' || action.table !== 'service') return action;
    const { spec, previousSpec } = action.object;
    if (previousSpec === undefined) return action;
    const secrets = spec.task.container.secrets.map((one) => ({ ...one, id: 'removed' as SecretId }));
    const task = { ...spec.task, container: { ...spec.task.container, secrets } };
    return { ...action, object: { ...action.object, spec: { ...spec, task } } };
  });
}

function withoutSafety(spec: ServiceSpec): ServiceSpec {
  return { ...spec, labels: { ...spec.labels, [SAFE_UPDATE_LABEL]: 'false' } };
}

const ofRollouts = { promise: 'rollouts', skipsHealing: true } as const;
const ofStops = { promise: 'stops', skipsHealing: true } as const;

export const updateMutants = {
  'ignore-unavailability': {
    ...ofRollouts,
    defect: 'an update stops all old tasks at once, whatever its unavailability',
    violation: /^rollout: .* slots unavailable/,
    patch: () => updateWith(({ maxUnavailable }) => (maxUnavailable ? { maxUnavailable: '100%' } : {})),
    stake: calm(['surge', 'remove']),
  },
  'ignore-surge': {
    ...ofRollouts,
    defect: 'an update starts all new tasks at once, whatever its surge',
    violation: /^rollout: .* extra tasks/,
    patch: () => updateWith(({ maxSurge }) => (maxSurge ? { maxSurge: '100%' } : {})),
    stake: calm(['surge', 'remove']),
  },
  'update-upwards': {
    ...ofRollouts,
    defect: 'an update with identity begins with the lowest slot',
    violation: /^rollout: .* is updated before slot/,
    patch: () => planWithSpecs(['updates'], ({ identity: _identity, ...spec }) => spec),
    stake: calm(['identity']),
  },
  'start-unordered': {
    ...ofRollouts,
    defect: 'slots with an ordered start do not wait for the lower ones',
    violation: /^rollout: .* before the lower slots/,
    patch: () =>
      planWithSpecs(['delayed-starts'], (spec) =>
        spec.identity ? { ...spec, identity: { ...spec.identity, start: 'parallel' } } : spec,
      ),
    stake: calm(['identity', 'remove']),
  },
  'ignore-held-rollouts': {
    ...ofRollouts,
    defect: 'a rollout goes on while it is paused, or waits for deletions',
    violation: /^rollout: .* is held/,
    patch: () =>
      planWithSpecs(['updates'], (spec) =>
        spec.rollout ? { ...spec, rollout: { strategy: 'rolling' } } : spec,
      ),
    stake: calm(['rolloutStrategy', 'remove']),
  },
  'recreate-too-early': {
    ...ofRollouts,
    defect: 'the strategy `recreate` does not wait for the old tasks of other slots',
    violation: /^rollout: .* an old task still runs/,
    patch: () => planWithSpecs(['delayed-starts'], ({ rollout: _rollout, ...spec }) => spec),
    stake: calm(['rolloutStrategy', 'remove']),
  },
  'overlap-versions': {
    ...ofRollouts,
    defect: 'a rollout without a surge starts the new task first',
    violation: /^rollout: .* starts beside another version/,
    patch: () =>
      planWithSpecs(['updates', 'delayed-starts'], (spec) => ({
        ...spec,
        update: { ...spec.update, maxSurge: 1 },
      })),
    stake: calm(['rolloutStrategy', 'remove']),
  },
  'trust-new-versions': {
    defect: 'a safe update stops the old task as soon as the new one is up',
    promise: 'safe-updates',
    violation: /^safe update: .* has proved itself/,
    skipsHealing: true,
    patch: () => planWithSpecs(['updates'], withoutSafety),
    stake: calm(['safeUpdate']),
  },
  'keep-failed-versions': {
    defect: 'a safe update that fails leaves its new task beside the old one',
    promise: 'safe-updates',
    violation: /^safe update: the failed version stays/,
    skipsHealing: true,
    patch: () =>
      planWithSpecs(['updates'], (spec) =>
        spec.task.container.command[0] === 'run' ? spec : withoutSafety(spec),
      ),
    stake: calm(['safeUpdate']),
  },
  'forget-targets': {
    defect: 'an old task is reached at the ports of the new version',
    promise: 'targets',
    violation: /^targets: /,
    skipsHealing: true,
    patch: () => planWithSpecs(['entrances'], (spec) => ({ ...spec, labels: {} })),
    stake: calm(portsTheme),
  },
  'overlap-in-slots': {
    defect: 'a stop-first update starts the new task first',
    promise: 'cluster-checks',
    violation: /two tasks are wanted running in slot/,
    skipsHealing: true,
    patch: () => updateWith(() => ({ order: 'start-first' })),
    stake: calm([]),
  },
  'roll-back-at-once': {
    defect: 'a rollback ignores its parallelism',
    promise: 'cluster-checks',
    violation: /its rollback has \d+ slots in change/,
    skipsHealing: true,
    patch: () =>
      planWithSpecs(['updates'], (spec) => ({ ...spec, rollback: { ...spec.rollback, parallelism: 0 } })),
    stake: calm(['rollback']),
  },
  'ignore-budgets': {
    ...ofStops,
    defect: 'disruption budgets are ignored',
    violation: /^budget, /,
    patch: () => planWithSpecs('all', ({ disruptionBudget: _budget, ...spec }) => spec),
    stake: calm(['budget', 'drain', 'remove'], { workers: 2 }),
  },
  'stop-before-pull': {
    ...ofStops,
    defect: 'an update takes a new task for prepared as soon as it has a node',
    violation: /^cannot start: the next task cannot be pulled/,
    patch: skipPreparation,
    stake: calm([]),
  },
  'stop-for-removed-secret': {
    ...ofStops,
    defect: 'an update names a removed secret, and stops the old task before the new one is prepared',
    violation: /^cannot start: the next task needs a removed secret/,
    patch: () => together(loseSecrets(), skipPreparation()),
    stake: calm(['secret']),
  },
  'evict-from-failed-engines': {
    ...ofStops,
    defect: 'a task is evicted from a failed engine, although its volume is there',
    violation: /^cannot start: its volume is on the failed engine/,
    // Only a task that is up may stay.
    patch: () =>
      planWith(['enforcer'], { task: (task) => ({ ...task, status: { ...task.status, healthy: false } }) }),
    stake: calm(['volume', 'volumeAffinity', 'stopEngine']),
  },
  'try-rollbacks': {
    defect: 'a rollback begins a trial with canaries',
    promise: 'no-trial',
    violation: /^no trial: /,
    skipsHealing: true,
    patch: () =>
      rewriteActions((action) => {
        if (action.kind !== 'update' || action.table !== 'service') return action;
        const { spec, updateStatus, previousSpecVersion: stableVersion = 1 } = action.object;
        if (spec.canary === undefined || updateStatus?.state !== 'rollback_started') return action;
        return {
          ...action,
          object: { ...action.object, canaryStatus: { state: 'starting', stableVersion } },
        };
      }),
    stake: calm(['canary', 'rollback'], { workers: 1, workloadEveryMs: 4_000 }),
  },
} satisfies Record<string, Mutant>;
