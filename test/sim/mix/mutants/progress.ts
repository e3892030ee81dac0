/** Mutants that misplace tasks or leave them waiting. The naive model must catch each. */
import type { Action } from '../../../../src/manager/state/actions.ts';
import { emptyPlan } from '../../../../src/manager/state/planner.ts';
import type { StateView } from '../../../../src/manager/state/view.ts';
import type { Service } from '../../../../src/model/objects.ts';
import type { Placement, ServiceSpec, TaskSpec } from '../../../../src/model/spec.ts';
import { graceTheme, outageDraws } from '../../draws.ts';
import { isGang } from '../../model/state.ts';
import { planWith, rewriteActions, wrapPlanners } from '../../patches.ts';
import type { Feature } from '../features.ts';
import { calm, type Mutant } from './mutant.ts';

export const progressMutants = {
  'reject-every-node': {
    defect: 'the scheduler rejects every node',
    promise: 'settled',
    violation: /unexplained: .* is pending .*no suitable node/,
    patch: () =>
      planWith(['scheduler'], {
        node: (node) => ({ ...node, spec: { ...node.spec, availability: 'pause' } }),
      }),
    stake: {},
  },
  'ignore-affinity': ignoring('affinity', 'affinity', placedWith({ affinities: [] })),
  'ignore-per-node-limit': ignoring('perNode', 'perNode', placedWith({ maxReplicasPerNode: 0 })),
  'ignore-replica-limit': ignoring('replicaLimit', 'replicaLimit', placedWith({ replicaLimits: [] })),
  'ignore-spread-limit': ignoring('spreadLimit', 'spreadLimit', placedWith({ spreadLimits: [] })),
  'ignore-constraints': ignoring('constraints', 'constraint', placedWith({ constraints: [] })),
  'ignore-resources': ignoring('resources', 'reservations', (spec) => ({ ...spec, resources: {} })),
  'ignore-grace': {
    defect: 'the tasks of a node that is down are replaced at once',
    promise: 'settled',
    violation: /^grace: .* stopped before/,
    patch: () => planWith(['unreachable'], { service: changing('unreachableGraceMs', 0) }),
    stake: { theme: graceTheme },
  },
  'endless-grace': {
    defect: 'a task waits for its node for ever',
    promise: 'settled',
    violation: /^grace: .* kept after/,
    patch: () => planWith(['unreachable'], { service: changing('unreachableGraceMs', 1e12) }),
    stake: { theme: graceTheme },
  },
  'oversize-heartbeat': {
    defect: 'a cluster gets the heartbeat period of a much larger one',
    promise: 'heartbeat',
    violation: /^heartbeat: /,
    skipsHealing: true,
    patch: () =>
      rewriteActions((action) =>
        action.kind === 'update' && action.table === 'cluster' && action.object.sizedHeartbeatMs !== undefined
          ? { ...action, object: { ...action.object, sizedHeartbeatMs: 60_000 } }
          : action,
      ),
    stake: calm(['removeNode'], { heartbeatMs: 1_000, sizesHeartbeat: true }),
  },
  'no-recall': {
    defect: 'a node that returns loses the tasks that were replaced meanwhile',
    promise: 'settled',
    violation: /^outage: .* without need/,
    patch: () => planWith(['recalls'], { service: (one) => ({ ...one, pendingDelete: true }) }),
    stake: outageDraws,
  },
  'budget-never-allows': {
    defect: 'no budget allows a drain to stop a task',
    promise: 'settled',
    violation: /^drain: nothing holds/,
    patch: () => planWith(['replicated'], { service: changing('disruptionBudget', { minAvailable: 1_000 }) }),
    stake: { theme: ['budget', 'fence', 'drain'] },
  },
  'never-release': {
    defect: 'a task that is held back is never released',
    promise: 'settled',
    violation: /unexplained: .* is ready and wanted ready/,
    patch: () => wrapPlanners(['delayed-starts'], () => () => emptyPlan),
    stake: {},
  },
  'start-no-canaries': {
    defect: 'a trial never starts its canaries',
    promise: 'settled',
    violation: /unexplained: .* is updating \(starting canaries\)/,
    patch: () => wrapPlanners(['canaries', 'canary-ends'], () => () => emptyPlan),
    stake: calm(['canary'], { workers: 1, workloadEveryMs: 15_000 }),
  },
  'hide-unschedulable': {
    defect: 'a task that no node takes does not say so',
    promise: 'settled',
    violation: /unstated: .* does not tell of Unschedulable/,
    patch: () =>
      scheduleWithout((action) => action.kind === 'patch-task' && action.patch.status?.state === 'pending'),
    stake: calm(['perNode'], { workers: 1, workloadEveryMs: 15_000 }),
  },
  'split-gangs': {
    defect: 'the scheduler assigns a gang without its second task',
    promise: 'settled',
    violation: /^placement: .* without the rest of its gang/,
    skipsHealing: true,
    patch: () =>
      scheduleWithout((action, view) => {
        const task = action.kind === 'patch-task' ? view.get('task', action.id) : undefined;
        return task?.slot === 1 && isGang(view.get('service', task.serviceId));
      }),
    stake: calm(['gang', 'remove']),
  },
} satisfies Record<string, Mutant>;

/** Drops some of the scheduler's actions. */
function scheduleWithout(isDropped: (action: Action, view: StateView) => boolean): () => void {
  return wrapPlanners(['scheduler'], (plan) => (view, context) => {
    const result = plan(view, context);
    return { ...result, actions: result.actions.filter((action) => !isDropped(action, view)) };
  });
}

/** The scheduler sees every task without the setting that the model's rule is about. */
function ignoring(rule: string, setting: Feature, change: (spec: TaskSpec) => TaskSpec): Mutant {
  return {
    defect: `the scheduler ignores the setting ${setting}`,
    promise: 'settled',
    violation: new RegExp(`^placement: .* against: .*${rule}`),
    patch: () => planWith(['scheduler'], { task: (task) => ({ ...task, spec: change(task.spec) }) }),
    stake: { theme: [setting, 'scale', 'label'] },
  };
}

function placedWith(part: Partial<Placement>): (spec: TaskSpec) => TaskSpec {
  return (spec) => ({ ...spec, placement: { ...spec.placement, ...part } });
}

/** Replaces a setting in the services that have it. */
function changing<K extends keyof ServiceSpec>(key: K, value: ServiceSpec[K]): (service: Service) => Service {
  return (service) =>
    service.spec[key] === undefined ? service : { ...service, spec: { ...service.spec, [key]: value } };
}
