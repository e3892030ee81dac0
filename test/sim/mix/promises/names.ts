/** In the healed cluster, the names of every ready task resolve to it on each machine that has a task on its network. */
import { NameTable } from '../../../../src/dns/table.ts';
import type { Store } from '../../../../src/manager/state/store.ts';
import { isCanary } from '../../../../src/model/canary/status.ts';
import type { WorkerHost } from '../../world/worker-host.ts';
import { describeRun, type Ledger, type Run } from '../ledger.ts';
import { NETWORK, PROJECT_NETWORK } from '../service-settings.ts';
import { readyRuns } from './settled.ts';

function namesOf(store: Store, { container: { member } }: Run): string[] {
  const service = store.get('service', member.serviceId);
  if (service === undefined) return [];
  const { hostname } = member.spec.container;
  return [`tasks.${service.spec.name}`, ...(hostname === undefined ? [] : [hostname])];
}

function isWeightedCanary(store: Store, { record: { task } }: Run): boolean {
  const service = store.get('service', task.serviceId);
  return service?.spec.canary?.weight !== undefined && isCanary(service, task);
}

export function nameProblems(ledger: Ledger, store: Store, workers: readonly WorkerHost[]): string[] {
  return [NETWORK, PROJECT_NETWORK].flatMap((network) => problemsOn(network, ledger, store, workers));
}

function problemsOn(network: string, ledger: Ledger, store: Store, workers: readonly WorkerHost[]): string[] {
  const networkId = store.byName('network', network)?.id ?? '';
  const addressOf = ({ container }: Run): string | undefined =>
    container.member.networks.find((one) => one.networkId === networkId)?.address.split('/')[0];
  const runs = readyRuns(ledger, store).filter((run) => addressOf(run) !== undefined);
  const problems: string[] = [];
  for (const host of workers.filter((one) => runs.some(({ machine }) => machine === one))) {
    const table = new NameTable();
    if (host.routing !== null) table.update(host.routing);
    for (const run of runs) {
      const { serviceId, serviceAnnotations } = run.record.task;
      const { virtualIps = [], spareAddresses = [] } = host.routing?.services.get(serviceId) ?? {};
      const reaching = new Set([
        ...runs.filter(({ record }) => record.task.serviceId === serviceId).map(addressOf),
        ...[...virtualIps, ...spareAddresses].map(({ address }) => address.split('/')[0]),
      ]);
      const targets = table.scope(networkId)?.targets(serviceAnnotations.name) ?? [];
      if (targets.some(({ endpoint, addresses }) => endpoint === null && !reaching.has(addresses[0])))
        problems.push(`names: on ${host.name}, ${serviceAnnotations.name} leads to no ready task`);
      for (const name of namesOf(store, run)) {
        ledger.count(run.record.specs[0].mode.kind.endsWith('job') ? 'check.jobName' : 'check.name');
        const found = table
          .scope(networkId)
          ?.targets(name)
          .flatMap(({ addresses }) => addresses);
        if (found?.includes(addressOf(run) ?? '')) continue;
        // A canary with a weight gets routed requests only.
        if (!ledger.exempt({ weightedCanary: isWeightedCanary(store, run) }))
          problems.push(`names: on ${host.name}, ${name} lacks ${describeRun(run)}`);
      }
    }
  }
  return problems;
}
