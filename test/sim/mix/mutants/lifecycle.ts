/** Mutants that start, end or expose tasks when they must not. */
import { NameTable } from '../../../../src/dns/table.ts';
import { QuotaUsage } from '../../../../src/manager/admission/quotas/usage.ts';
import { ONE_OFF_LABEL } from '../../../../src/model/stack/one-off.ts';
import { Agent } from '../../../../src/worker/agent.ts';
import { UNHEALTHY_ERROR } from '../../../support/released-sentences.ts';
import { patch, planWith, planWithSpecs, rewriteActions } from '../../patches.ts';
import { calm, type Mutant } from './mutant.ts';

export const lifecycleMutants = {
  'deploy-unrecorded': {
    defect: 'a commit is deployed without its record',
    promise: 'commits',
    violation: /^commits: .* without its record/,
    skipsHealing: true,
    patch: () =>
      rewriteActions((action) =>
        action.kind === 'update' && action.table === 'attempt' && action.object.state === 'deploying'
          ? []
          : action,
      ),
    stake: calm(['pushProject']),
  },
  'repeat-one-offs': {
    defect: 'a one-off that has ended is run again',
    promise: 'lifecycle',
    violation: /^one-off: .* second run/,
    skipsHealing: true,
    patch: () =>
      planWith(['jobs'], {
        task: (task) => ({
          ...task,
          serviceAnnotations: { ...task.serviceAnnotations, labels: {} },
          spec: { ...task.spec, restart: { ...task.spec.restart, condition: 'on-failure' } },
        }),
      }),
    stake: calm(['oneOff', 'drain']),
  },
  'keep-one-offs': {
    defect: 'a one-off stays after its client has left',
    promise: 'lifecycle',
    violation: /one-off: .* is not removed/,
    patch: () =>
      planWithSpecs(['reaper'], ({ labels: { [ONE_OFF_LABEL]: _origin, ...labels }, ...spec }) => ({
        ...spec,
        labels,
      })),
    stake: calm(['oneOff'], { workers: 1 }),
  },
  'refill-done-slots': {
    defect: 'a slot that is done counts as empty',
    promise: 'lifecycle',
    violation: /^done: /,
    skipsHealing: true,
    patch: () => planWith(['replicated'], { task: ({ finished: _finished, ...task }) => task }),
    stake: calm(['oneShot'], { workloadEveryMs: 5_000 }),
  },
  'restart-unasked': {
    defect: 'a node restarts its running containers in place',
    promise: 'lifecycle',
    violation: /^in place: /,
    skipsHealing: true,
    patch: () =>
      patch(
        Agent.prototype,
        'refreshDescription',
        (original) =>
          function (this: Agent) {
            for (const { id, task, status } of this.tasks())
              if (task?.inPlace && status.state === 'running') this.restart(id);
            return original.call(this);
          },
      ),
    stake: calm(['anonymousVolume']),
  },
  'fail-slow-starters': {
    defect: 'a slow starter fails with its health check',
    promise: 'lifecycle',
    violation: /^slow start: /,
    skipsHealing: true,
    patch: () =>
      rewriteActions((action) =>
        action.kind === 'report-task' && action.status.error.includes(UNHEALTHY_ERROR)
          ? { ...action, status: { ...action.status, state: 'failed' } }
          : action,
      ),
    stake: calm(['slowStart']),
  },
  'start-withheld': {
    defect: 'the scheduler places a task that waits for an object',
    promise: 'withheld',
    violation: /^withheld: /,
    skipsHealing: true,
    patch: () =>
      planWith(['scheduler'], {
        task: (task) => {
          const { waitsFor: _waitsFor, ...spec } = task.spec;
          return { ...task, spec };
        },
      }),
    stake: calm(['waitsFor', 'reconfigure']),
  },
  'end-deadlines-early': {
    defect: 'a task is stopped long before its deadline',
    promise: 'withheld',
    violation: /^deadline: /,
    skipsHealing: true,
    patch: () =>
      planWithSpecs(['task-deadlines'], (spec) =>
        spec.taskDeadlineMs ? { ...spec, taskDeadlineMs: 1_000 } : spec,
      ),
    stake: calm(['taskDeadline', 'reconfigure']),
  },
  'ignore-task-rm': {
    defect: 'a task goes on after `task rm`',
    promise: 'withheld',
    violation: /task rm: .* is still wanted/,
    patch: () => planWith('all', { task: ({ removedAt: _removedAt, ...task }) => task }),
    stake: calm(['removeTask']),
  },
  'ignore-quotas': {
    defect: 'no service is charged to a quota',
    promise: 'quotas',
    violation: /^quota: /,
    skipsHealing: true,
    patch: () =>
      patch(QuotaUsage.prototype, 'chargeOf', (chargeOf) => {
        return function (this: QuotaUsage, service) {
          return { ...chargeOf.call(this, service), quotas: [] };
        };
      }),
    stake: calm(['quota', 'scale']),
  },
  'share-addresses': {
    defect: 'a task gets the lasting address of one that runs on',
    promise: 'addresses',
    violation: /starts with the address of/,
    skipsHealing: true,
    patch: () =>
      planWith(['allocator'], {
        task: (task) => (task.status.state === 'running' ? { ...task, networks: [] } : task),
      }),
    stake: calm(['soleReplica', 'startFirst', 'update', 'drain']),
  },
  'rename-hosts': {
    defect: "a slot's next task gets another host name",
    promise: 'addresses',
    violation: /has a new host name/,
    skipsHealing: true,
    patch: () =>
      rewriteActions((action) =>
        action.kind === 'create' && action.table === 'task' && action.object.hostname !== undefined
          ? { ...action, object: { ...action.object, hostname: action.object.id } }
          : action,
      ),
    stake: calm(['soleReplica', 'update']),
  },
  'forget-a-name': {
    defect: 'a name resolves to all its tasks but one',
    promise: 'names',
    violation: /names: .* lacks/,
    patch: () =>
      patch(NameTable.prototype, 'scope', (scope) => {
        return function (this: NameTable, networkId) {
          const names = scope.call(this, networkId);
          return (
            names && {
              ...names,
              targets: (...args) =>
                names.targets(...args).map((one) => ({ ...one, addresses: one.addresses.slice(1) })),
            }
          );
        };
      }),
    stake: calm(['network'], { workers: 1 }),
  },
  'name-shared-images': {
    defect: 'a shared image takes a name, as a pushed one does',
    promise: 'images',
    violation: /^image: .* is named/,
    skipsHealing: true,
    patch: () =>
      rewriteActions((action) =>
        action.kind === 'create' && action.table === 'image'
          ? { ...action, object: { ...action.object, names: ['app:1'] } }
          : action,
      ),
    stake: calm(['shareImage']),
  },
  'forget-objects': {
    defect: 'a Kubernetes workload gets its service, but is not stored',
    promise: 'objects',
    violation: /objects: .* has no object/,
    patch: () =>
      rewriteActions((action) =>
        action.kind === 'create' && action.table === 'kubernetesObject' ? [] : action,
      ),
    stake: calm([], { hasObjects: true, workers: 1, workloadEveryMs: 15_000 }),
  },
} satisfies Record<string, Mutant>;
