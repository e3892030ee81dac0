/** The stack's running tasks fit its quota, apart from the documented excess. */
import { type QuotaResource, quotaResources } from '../../../../src/model/access/quota.ts';
import type { Service, Task } from '../../../../src/model/objects.ts';
import type { TaskSpec } from '../../../../src/model/spec.ts';
import { isWanted } from '../../model/state.ts';
import type { Ledger, PromiseCheck } from '../ledger.ts';
import { STACK } from '../service-settings.ts';

function sizeOf({ resources }: TaskSpec, resource: QuotaResource): number {
  return resource === 'tasks' ? 1 : (resources.limits?.[resource] ?? 0);
}

/** The slots that the service may fill, also with canaries. */
function slotsOf({ spec: { mode, canary }, canaryStatus }: Service): number {
  if (mode.kind === 'global' || mode.kind === 'global-job') return 0;
  const count = mode.kind === 'replicated' ? mode.replicas : mode.maxConcurrent;
  if (canaryStatus === undefined) return count;
  return count + (canary?.replicas === 'all' ? count : Math.min(count, canary?.replicas ?? 0));
}

/** What the running tasks use, and what is left of that after each exemption in turn. */
function usage(services: readonly Service[], running: readonly Task[], resource: QuotaResource) {
  const left = { all: 0, global: 0, stopping: 0, surge: 0, outdated: 0 };
  const sum = (tasks: readonly Task[]): number =>
    tasks.reduce((total, { spec }) => total + sizeOf(spec, resource), 0);
  for (const service of services) {
    const tasks = running.filter(({ serviceId }) => serviceId === service.id);
    left.all += sum(tasks);
    if (service.spec.mode.kind.startsWith('global')) continue;
    const wanted = tasks.filter(isWanted);
    const perSlot = [...new Map(wanted.map((task) => [task.slot, task])).values()].slice(0, slotsOf(service));
    const sizes = [service.spec.task, ...wanted.map(({ spec }) => spec)].map((one) => sizeOf(one, resource));
    left.global += sum(tasks);
    left.stopping += sum(wanted);
    left.surge += sum(perSlot);
    left.outdated += perSlot.length * Math.min(...sizes);
  }
  return left;
}

export function quotas(ledger: Ledger): PromiseCheck {
  /** Lowering a quota stops nothing, so the highest limits so far count. */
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
      const running = [...new Set(ledger.runs().map(({ record }) => record.task))];
      for (const resource of quotaResources) {
        const [left, limit] = [usage(services, running, resource), highest[resource]];
        if (left.outdated > 0 && left.outdated === limit) ledger.count('check.quotaFull');
        if (left.all <= limit) continue;
        ledger.breach(`quota: the stack runs ${left.all} ${resource}, and may have ${limit}`, {
          'quota.globalTasks': left.global <= limit,
          'quota.stoppingTasks': left.stopping <= limit,
          'quota.surge': left.surge <= limit,
          'quota.outdatedSizes': left.outdated <= limit,
          lostEntries: ledger.hasLostEntries,
        });
      }
    },
  };
}
