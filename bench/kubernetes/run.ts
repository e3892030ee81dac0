/**
 * Kubernetes' API: `kubectl get pods`, how soon a watch sees a change, and what the API costs a daemon.
 *
 * `node bench/kubernetes/run.ts [--pods 5000] [--nodes 50] [--workloads 300] [--runs 5]`. Needs kubectl. Three managers run one Deployment on
 * the simulated workers of lib/fleet.ts, and a follower serves the API. If kube-apiserver and etcd are in PATH, they get
 * the same pods afterwards.
 */
import { parseArgs } from 'node:util';
import type { KubernetesDocument } from '../../src/model/kubernetes/document.ts';
import type { Daemon } from '../../test/e2e/lib/daemon.ts';
import { LocalCluster, NODE_FLAGS } from '../../test/integration/lib/cluster.ts';
import { freePort } from '../../test/support/free-port.ts';
import { startManagers, startWorkers } from '../lib/fleet.ts';
import { mebibytes, memoryOf, msText, print, printHeading, printTable, spreadOf } from '../lib/results.ts';
import { ApiClient } from './client.ts';
import { isInstalled, startPeer } from './peer.ts';

const { values } = parseArgs({
  options: {
    pods: { type: 'string', default: '5000' },
    nodes: { type: 'string', default: '50' },
    workloads: { type: 'string', default: '300' },
    runs: { type: 'string', default: '5' },
  },
});
const [pods, nodes, runs] = [Number(values.pods), Number(values.nodes), Number(values.runs)];
const workloads = Number(values.workloads);
const PODS = '/api/v1/namespaces/default/pods';
const DEPLOYMENTS = '/apis/apps/v1/namespaces/default/deployments';
const podSpec = {
  containers: [
    {
      name: 'web',
      image: 'nginx:1.27',
      ports: [{ containerPort: 80 }],
      env: [{ name: 'MODE', value: 'bench' }],
    },
  ],
};

function deployment(name: string, replicas: number): object {
  const labels = { app: name };
  const spec = {
    replicas,
    selector: { matchLabels: labels },
    template: { metadata: { labels }, spec: podSpec },
  };
  return { apiVersion: 'apps/v1', kind: 'Deployment', metadata: { name }, spec };
}

async function timed(times: number, run: (round: number) => Promise<unknown>): Promise<string> {
  const samples: number[] = [];
  while (samples.length < times) {
    const start = performance.now();
    await run(samples.length);
    samples.push(performance.now() - start);
  }
  return msText(spreadOf(samples));
}

async function listPods(client: ApiClient): Promise<void> {
  const lines = await Array.fromAsync(client.kubectl('get', 'pods'));
  if (lines.length !== pods + 1) throw new Error(`kubectl printed ${lines.length} lines for ${pods} pods`);
}

/** The time from the start of a request that adds a pod until `kubectl get --watch` prints that. */
async function watchDelay(client: ApiClient, add: (round: number) => Promise<unknown>): Promise<string> {
  const known = new Set(await Array.fromAsync(client.kubectl('get', 'pods', '-o', 'name')));
  await using lines = client.kubectl('get', 'pods', '--watch', '-o', 'name');
  for (let line = 0; line < known.size; line++) await lines.next();
  const untilNew = async (): Promise<void> => {
    for (const size = known.size; known.size === size; ) known.add(String((await lines.next()).value));
  };
  return await timed(runs, (round) => Promise.all([add(round), untilNew()]));
}

async function measure(client: ApiClient): Promise<string[]> {
  const create = (round: number): Promise<unknown> =>
    client.send('POST', PODS, {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { name: `one-${round}` },
      spec: podSpec,
    });
  return [
    await timed(1, () => listPods(client)),
    await timed(runs, () => listPods(client)),
    await watchDelay(client, create),
  ];
}

/** Creates Deployments one by one, as `kubectl apply` does. Returns the times of the first and the last twenty. */
async function writeTimes(client: ApiClient): Promise<string[]> {
  await client.send('POST', '/api/v1/namespaces', {
    apiVersion: 'v1',
    kind: 'Namespace',
    metadata: { name: 'many' },
  });
  let count = 0;
  const create = (): Promise<unknown> =>
    client.send('POST', DEPLOYMENTS.replace('default', 'many'), deployment(`w${count++}`, 0));
  const first = await timed(20, create);
  while (count < workloads - 20) await create();
  return [first, await timed(20, create)];
}

async function clientOf(daemon: Daemon, port: number): Promise<ApiClient> {
  const { token } = await daemon.call('identity.create', { name: `bench-${daemon.pid}`, role: 'admin' });
  return new ApiClient(`${daemon.socketPath}.kubeconfig`, port, token);
}

async function serveApi(daemon: Daemon): Promise<ApiClient> {
  const port = await freePort();
  const client = await clientOf(daemon, port);
  await daemon.stop();
  await daemon.start('daemon', '--engine-host', 'none', '--kube-api-addr', `127.0.0.1:${port}`);
  await client.untilServed();
  return client;
}

async function costOfApi(): Promise<void> {
  const cluster = new LocalCluster();
  const port = await freePort();
  const rows = [['one empty manager', 'start', 'memory']];
  for (const isOn of [false, true]) {
    const flags = ['--engine-host', 'none', ...(isOn ? ['--kube-api-addr', `127.0.0.1:${port}`] : [])];
    const daemon = cluster.daemon(isOn ? 'on' : 'off');
    await daemon.start('init', ...NODE_FLAGS);
    const client = await clientOf(daemon, port);
    const samples: number[] = [];
    while (samples.length < runs) {
      await daemon.stop();
      const start = performance.now();
      await daemon.start('daemon', ...flags);
      if (isOn) await client.untilServed();
      samples.push(performance.now() - start);
    }
    rows.push([`API ${daemon.name}`, msText(spreadOf(samples)), mebibytes(memoryOf(daemon.pid).rss)]);
    await daemon.stop();
  }
  cluster.remove();
  printTable(rows);
  print();
}

async function ofPeer(items: readonly KubernetesDocument[]): Promise<string[]> {
  const cluster = new LocalCluster();
  using peer = await startPeer(cluster.place.directory);
  const { client } = peer;
  const queue = items.values();
  const copy = async (): Promise<void> => {
    for (const { metadata, status, ...pod } of queue) {
      await client.send('POST', PODS, { ...pod, metadata: { ...metadata, resourceVersion: undefined } });
      await client.send('PATCH', `${PODS}/${metadata.name}/status`, { status });
    }
  };
  await Promise.all(Array.from({ length: 16 }, copy));
  const times = await measure(client);
  const memory = mebibytes(peer.pids.reduce((sum, pid) => sum + memoryOf(pid).rss, 0));
  return [...times, '', memory, ...(await writeTimes(client))];
}

async function ofSwarmd(): Promise<{ readonly cells: string[]; readonly items: KubernetesDocument[] }> {
  const { cluster, leader, followers } = await startManagers();
  const links = await startWorkers(leader, nodes, { pretends: true, describe: () => ({ runsPods: true }) });
  let client = await serveApi(followers[0]);
  await client.send('POST', DEPLOYMENTS, deployment('web', pods));
  await Array.fromAsync(client.kubectl('rollout', 'status', 'deployment/web', '--timeout=5m'));
  const { items } = (await client.send('GET', PODS)) as { items: KubernetesDocument[] };
  // Its first list builds the views.
  client = await serveApi(followers[0]);
  await Array.fromAsync(client.kubectl('api-resources'));
  const times = await measure(client);
  const scale = (round: number): Promise<unknown> =>
    client.send('PATCH', `${DEPLOYMENTS}/web/scale`, { spec: { replicas: pods + round + 1 } });
  const memory = followers.map(({ pid }) => mebibytes(memoryOf(pid).rss));
  const cells = [...times, await watchDelay(client, scale), `${memory[0]} (API off: ${memory[1]})`];
  cells.push(...(await writeTimes(client)));
  await Promise.all(links.map((link) => link.stop()));
  cluster.remove();
  return { cells, items };
}

if (isInstalled('kubectl')) {
  printHeading(`Kubernetes' API with ${pods} pods; targets: a list within 1 s, a change within 200 ms`);
  await costOfApi();
  const { cells, items } = await ofSwarmd();
  const peer = ['kube-apiserver', 'etcd'].every(isInstalled) ? await ofPeer(items) : [];
  const titles = [
    'first kubectl get pods',
    'kubectl get pods',
    'create a Pod, until a watch prints it',
    'scale by one, until a watch prints it',
    'memory',
    'create a Deployment in an empty namespace',
    `create a Deployment beside ${workloads} others`,
  ];
  printTable([
    ['', 'swarmd', 'kube-apiserver and etcd'],
    ...titles.map((title, i) => [title, cells[i] ?? '', peer[i] ?? '']),
  ]);
} else print('NEEDS kubectl in PATH.');
process.exit(0);
