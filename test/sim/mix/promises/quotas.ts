/**
 * The stack's running tasks fit its quota. Lowering a quota stops nothing, so the highest limits so far count. The
 * documented excess is left out: a slot's second task, tasks that are to stop, global services and outdated sizes.
 */
import { type QuotaResource, quotaResources } from '../../../../src/model/access/quota.ts';
import type { Service } from '../../../../src/model/objects.ts';
import type { TaskSpec } from '../../../../src/model/spec.ts';
import { isWanted, type Ledger, type PromiseCheck, type Run } from '../ledger.ts';
import { STACK } from '../service-settings.ts';

function usedBy({ id, spec, canaryStatus }: Service, runs: readonly Run[], resource: QuotaResource): number {
  const { mode, canary } = spec;
  if (mode.kind === 'global' || mode.kind === 'global-job') return 0;
  const tasks = runs
    .map(({ record }) => record.task)
    .filter((task) => task.serviceId === id && isWanted(task));
  const size = ({ resources }: TaskSpec): number =>
    resource === 'tasks' ? 1 : (resources.limits?.[resource] ?? 0);
  const count = mode.kind === 'replicated' ? mode.replicas : mode.maxConcurrent;
  const canaries =
    canaryStatus === undefined
      ? 0
      : canary?.replicas === 'all'
        ? count
        : Math.min(count, canary?.replicas ?? 0);
  const slots = Math.min(count + canaries, new Set(tasks.map(({ slot }) => slot)).size);
  return slots * Math.min(size(spec.task), ...tasks.map((task) => size(task.spec)));
}

export function quotas(ledger: Ledger): PromiseCheck {
  const highest = { tasks: 0, nanoCpus: 0, memoryBytes: 0 };
  let services: Service[] = [];
  return {
    committed(store) {
      services = [...store.all('service')].filter(
        ({ spec, pendingDelete }) => spec.name.startsWith(STACK) && !pendingDelete,
      );
      if (services.length === 0) return;
      const limits = store.get('quota', STACK)?.limits;
      for (const resource of quotaResources)
        highest[resource] = Math.max(highest[resource], limits?.[resource] ?? Infinity);
    },
    started() {
      const runs = ledger.runs();
      for (const resource of quotaResources) {
        const used = services.reduce((sum, service) => sum + usedBy(service, runs, resource), 0);
        if (used > 0 && used === highest[resource]) ledger.count('check.quotaFull');
        if (used > highest[resource])
          ledger.world.violation(
            `quota: the stack runs ${used} ${resource}, and may have ${highest[resource]}`,
          );
      }
    },
  };
}
