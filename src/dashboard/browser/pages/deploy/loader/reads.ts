/** Reads from the cluster what the loaders need, with the calls that the command line makes. */
import { isOneOff } from '../../../../../model/stack/one-off.ts';
import type { ApiCaller } from '../../../../../projects/ports.ts';
import { exportStack, type StackExport } from '../../../../../stacks/compose/export/export-stack.ts';
import { runningStack } from '../../../../../stacks/compose/export/running-stack.ts';
import { clusterFacts } from '../../../../../stacks/formats/cluster-facts.ts';
import type { ClusterFacts } from '../../../../../stacks/formats/stack-builder.ts';
import { type Meaning, meaningOf } from '../editor/draft.ts';
import { withoutChosenOrder } from './deployed.ts';

export async function readFacts(api: ApiCaller, stack: string): Promise<ClusterFacts> {
  const [all, cluster, configs, secrets] = await Promise.all([
    api.call('service.list', { stack: null }),
    api.call('cluster.inspect', {}),
    api.call('config.list', { stack: null, data: false }),
    api.call('secret.list', { stack: null }),
  ]);
  return clusterFacts(stack, { all, cluster, configs, secrets });
}

/** The revision is read first, so that a deployment in between shows as a conflict. */
export async function readExport(
  api: ApiCaller,
  stack: string,
): Promise<StackExport & { readonly revision: number; readonly meaning: Meaning }> {
  const { revision } = await api.call('stack.inspect', { stack });
  const [all, networks, allConfigs, ownConfigs] = await Promise.all([
    api.call('service.list', { stack }),
    api.call('network.list', { stack: null }),
    api.call('config.list', { stack: null, data: false }),
    api.call('config.list', { stack }),
  ]);
  const configs = [...new Map([...allConfigs, ...ownConfigs].map((config) => [config.id, config])).values()];
  const meaning = meaningOf(all) ?? 'project';
  const services = all
    .filter(({ spec }) => !isOneOff(spec))
    .map((one) => (meaning === 'project' ? { ...one, spec: withoutChosenOrder(one.spec) } : one));
  return {
    ...exportStack(runningStack(stack, { services, networks, configs })),
    meaning,
    revision,
  };
}
