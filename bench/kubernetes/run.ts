/**
 * Kubernetes' API: `kubectl get pods`, how soon a watch sees a change, and what the API costs a daemon.
 *
 * `npm run bench -- kubernetes [--pods 5000] [--nodes 50] [--workloads 3000] [--runs 5]`. Needs kubectl.
 * Three managers run one Deployment on the simulated workers of lib/fleet.ts, and a follower serves the API.
 * If kube-apiserver and etcd are in PATH, they get the same pods afterwards.
 *
 * `--only-writes` measures only the writes beside many workloads, and needs no kubectl. With `--apps`, each of
 * those has a Service and a ConfigMap.
 */
import { parseArgs } from 'node:util';
import type { KubernetesDocument } from '../../src/model/kubernetes/document.ts';
import { LocalCluster, NODE_FLAGS } from '../../test/integration/lib/cluster.ts';
import { freePort } from '../../test/support/free-port.ts';
import { swarmdCommand } from '../../test/support/swarmd-command.ts';
import { startManagers, startWorkers } from '../lib/fleet.ts';
import { mebibytes, memoryOf, msText, print, printHeading, printTable, spreadOf } from '../lib/results.ts';
import { type ApiClient, clientOf, serveApi } from './client.ts';
import { isInstalled, startPeer } from './peer.ts';
import { deployment, measureWrites, podSpec } from './writes.ts';

const { values } = parseArgs({
  options: {
    pods: { type: 'string', default: '5000' },
    nodes: { type: 'string', default: '50' },
    workloads: { type: 'string', default: '3000' },
    'only-writes': { type: 'boolean', default: false },
    apps: { type: 'boolean', default: false },
    runs: { type: 'string', default: '5' },
  },
});
const [pods, nodes, runs] = [Number(values.pods), Number(values.nodes), Number(values.runs)];
const workloads = Number(values.workloads);
const PODS = '/api/v1/namespaces/default/pods';
const DEPLOYMENTS = '/apis/apps/v1/namespaces/default/deployments';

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
    for (const size = known.size; known.size === size;) known.add(String((await lines.next()).value));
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

async function printWrites(): Promise<void> {
  printHeading(
    `Writes beside ${workloads} Deployments; targets: as beside none, and a creation within 25 ms`,
  );
  const rows = await measureWrites(swarmdCommand, workloads, values.apps);
  printTable([
    ['', 'time', "the leader's CPU time"],
    ...rows.map(({ name, times, cpuMs }) => [name, msText(times), `${cpuMs.toFixed(1)} ms`]),
  ]);
}

async function creationTime(client: ApiClient): Promise<string> {
  return await timed(20, (round) => client.send('POST', DEPLOYMENTS, deployment(`w${round}`, 0)));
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
  return [...times, '', memory, await creationTime(client)];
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
  cells.push(await creationTime(client));
  await Promise.all(links.map((link) => link.stop()));
  cluster.remove();
  return { cells, items };
}

await printWrites();
if (values['only-writes']) process.exit(0);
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
    'create a Deployment',
  ];
  printTable([
    ['', 'swarmd', 'kube-apiserver and etcd'],
    ...titles.map((title, i) => [title, cells[i] ?? '', peer[i] ?? '']),
  ]);
} else print('NEEDS kubectl in PATH.');
process.exit(0);
