/** What the write of one Deployment costs, in an empty cluster and beside many others in its namespace. */
import { LocalCluster } from '../../test/integration/lib/cluster.ts';
import { startManagersIn } from '../lib/fleet.ts';
import { cpuSeconds, type Spread, spreadOf } from '../lib/results.ts';
import { serveApi } from './client.ts';

const CORE = '/api/v1/namespaces/many';
const DEPLOYMENTS = '/apis/apps/v1/namespaces/many/deployments';
const SAMPLES = 30;
const WARM_UPS = 3;

export const podSpec = {
  containers: [
    {
      name: 'web',
      image: 'nginx:1.27',
      ports: [{ containerPort: 80 }],
      env: [{ name: 'MODE', value: 'bench' }],
    },
  ],
};

export function deployment(name: string, replicas: number, pod: object = podSpec): object {
  const labels = { app: name };
  const spec = {
    replicas,
    selector: { matchLabels: labels },
    template: { metadata: { labels }, spec: pod },
  };
  return { apiVersion: 'apps/v1', kind: 'Deployment', metadata: { name }, spec };
}

export interface WriteCost {
  readonly name: string;
  readonly times: Spread;
  /** Of the leader, for one write. */
  readonly cpuMs: number;
}

/** A follower of three managers serves the API. With `asApps`, each Deployment has a Service and a ConfigMap. */
export async function measureWrites(
  command: readonly string[],
  others: number,
  asApps: boolean,
): Promise<WriteCost[]> {
  const cluster = new LocalCluster();
  cluster.command = command;
  try {
    const { leader, followers } = await startManagersIn(cluster);
    const client = await serveApi(followers[0]);
    const prepare = async (name: string): Promise<void> => {
      if (!asApps) return;
      const common = { apiVersion: 'v1', metadata: { name } };
      const spec = { selector: { app: name }, ports: [{ port: 80 }] };
      await client.send('POST', `${CORE}/configmaps`, { ...common, kind: 'ConfigMap', data: { name } });
      await client.send('POST', `${CORE}/services`, { ...common, kind: 'Service', spec });
    };
    const podOf = (name: string): object => ({
      containers: [{ ...podSpec.containers[0], volumeMounts: [{ name: 'config', mountPath: '/config' }] }],
      volumes: [{ name: 'config', configMap: { name } }],
    });
    const patch = { spec: { template: { metadata: { annotations: { version: '2' } } } } };
    const writes = {
      create: (name: string) =>
        client.send('POST', DEPLOYMENTS, deployment(name, 0, asApps ? podOf(name) : podSpec)),
      update: (name: string) => client.send('PATCH', `${DEPLOYMENTS}/${name}`, patch),
      delete: (name: string) => client.send('DELETE', `${DEPLOYMENTS}/${name}`),
    };
    const names = Array.from({ length: SAMPLES }, (_, n) => `timed-${n}`);
    const round = async (beside: string): Promise<WriteCost[]> => {
      const costs: WriteCost[] = [];
      for (const [verb, write] of Object.entries(writes)) {
        const usedSeconds = cpuSeconds(leader.pid);
        const samples: number[] = [];
        for (const name of names) {
          const start = performance.now();
          await write(name);
          samples.push(performance.now() - start);
        }
        const cpuMs = ((cpuSeconds(leader.pid) - usedSeconds) * 1_000) / SAMPLES;
        costs.push({ name: `${verb} a Deployment beside ${beside}`, times: spreadOf(samples), cpuMs });
      }
      return costs;
    };
    await client.send('POST', '/api/v1/namespaces', {
      apiVersion: 'v1',
      kind: 'Namespace',
      metadata: { name: 'many' },
    });
    for (const name of names) await prepare(name);
    // Otherwise the first figures would include the compiler's work, and flatter the later figures.
    for (let count = 0; count < WARM_UPS; count++) await round('');
    const alone = await round('none');
    for (let n = 0; n < others; n++) {
      await prepare(`w${n}`);
      await writes.create(`w${n}`);
    }
    return [...alone, ...(await round(`${others.toLocaleString('en')} others`))];
  } finally {
    cluster.remove();
  }
}
