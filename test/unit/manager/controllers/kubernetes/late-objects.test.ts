/** Services, Ingresses and policies that come and go while their pods run. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  endpointOf,
  isDispatchable,
} from '../../../../../src/manager/cluster/dispatcher/core/assignments.ts';
import type { NodeDescription, Task } from '../../../../../src/model/objects.ts';
import { object, podSpec, workload } from '../../../../support/fixtures/kubernetes.ts';
import { deployerOf, KubernetesCluster } from '../../../../support/fixtures/kubernetes-cluster.ts';

const service = (type: string, port = 80) =>
  object('Service', 'web', { spec: { type, selector: { app: 'web' }, ports: [{ port }] } });
const ingress = object('Ingress', 'web', {
  apiVersion: 'networking.k8s.io/v1',
  spec: {
    rules: [
      {
        host: 'shop.test',
        http: { paths: [{ path: '/', backend: { service: { name: 'web', port: { number: 80 } } } }] },
      },
    ],
  },
});
const policy = object('NetworkPolicy', 'closed', {
  apiVersion: 'networking.k8s.io/v1',
  spec: { podSelector: {} },
});
const pod = (name: string) => object('Pod', name, { spec: podSpec() }, { labels: { app: 'web' } });

async function start(first: object, more: Partial<NodeDescription> = { linksPods: true }) {
  const cluster = new KubernetesCluster();
  const [node = assert.fail()] = cluster.store.all('node');
  const serviceRung = { virtualIps: 'direct', mesh: 'direct', missing: [] } as const;
  const description = { ...node.description, networkRung: 'overlay' as const, serviceRung, ...more };
  cluster.log.apply([
    { kind: 'update', table: 'node', object: { ...node, description }, expect: node.meta.version },
  ]);
  if (![...cluster.store.all('network')].some(({ spec }) => spec.ingress))
    await cluster.call('network.create', { spec: { name: 'ingress', ingress: true } } as never);
  await cluster.grant('host-namespace=network');
  await cluster.put(first, deployerOf('shop'));
  const settled = async (): Promise<Task[]> => {
    await cluster.run(10);
    return [...cluster.store.tasksOfService(cluster.service('shop_web').id)];
  };
  return { cluster, settled };
}

const running = (tasks: readonly Task[]): string[] => tasks.map(({ id, status }) => `${id} ${status.state}`);

for (const [name, first] of Object.entries({
  'a Deployment': workload('Deployment', 'web'),
  'a StatefulSet': workload('StatefulSet', 'web'),
  'a DaemonSet': workload('DaemonSet', 'web'),
  'a Pod': pod('web'),
}))
  test(`${name} of a deployer keeps its pod, which each new entry reaches`, async () => {
    const { cluster, settled } = await start(first);
    const deployer = deployerOf('shop');
    await cluster.update('shop_web', (spec) => ({ ...spec, task: { ...spec.task, forceUpdate: 1 } }));
    const before = running(await settled());
    for (const [verb, one, entry] of [
      ['put', service('ClusterIP'), undefined],
      ['put', ingress, 80],
      ['delete', ingress, undefined],
      ['put', service('NodePort', 81), 81],
      ['put', policy, 81],
      ['delete', policy, 81],
      ['delete', service('NodePort'), undefined],
      ['put', service('LoadBalancer', 82), 82],
    ] as const) {
      await cluster[verb](one, deployer);
      const tasks = await settled();
      assert.deepEqual(running(tasks), before, `${verb} ${JSON.stringify(one)}`);
      if (entry === undefined) continue;
      const task = tasks.find(({ status }) => status.state === 'running') ?? assert.fail();
      assert.ok(isDispatchable(cluster.store, task));
      assert.equal(new Set(task.networks.map(({ address }) => address)).size, 2);
      assert.equal(task.networks.length, 2);
      assert.deepEqual(endpointOf(cluster.store, task)?.selectedBy?.[0]?.targets, [
        { protocol: 'tcp', port: entry, target: entry, ingress: true },
      ]);
    }
  });

test('a pod on the network of its node is kept, and gets no address', async () => {
  const { cluster, settled } = await start(
    workload('Deployment', 'web', {}, podSpec({}, { hostNetwork: true })),
    {},
  );
  const [before = assert.fail()] = await settled();
  for (const one of [service('ClusterIP'), ingress]) await cluster.put(one);
  const after = await settled();
  assert.deepEqual(running(after), [`${before.id} running`]);
  assert.deepEqual(after[0]?.networks, before.networks);
  assert.equal(endpointOf(cluster.store, after[0] as Task)?.ports[0]?.hostPort, 80);
});

test('a node that cannot link a pod gets a new one', async () => {
  const { cluster, settled } = await start(workload('Deployment', 'web'), {});
  const [before] = await settled();
  await cluster.put(service('NodePort'));
  const live = (await settled()).filter(({ status }) => status.state === 'running');
  assert.deepEqual(
    live.map(({ id, networks }) => [id === before?.id, networks.length]),
    [[false, 2]],
  );
});

test("a routed pod needs no grant, whatever other stacks are called, unless its name could be a domain's", async () => {
  const { cluster } = await start(workload('Deployment', 'other'));
  const deployer = deployerOf('shop');
  await cluster.put(workload('Deployment', 'web-1', {}, podSpec(), { namespace: 'blog' }));
  for (const one of [service('NodePort'), ingress, workload('StatefulSet', 'web'), pod('web-1')])
    await cluster.put(one, deployer);
  assert.equal(cluster.service('shop_web-1').spec.endpoint.exposed?.[0]?.ingress, true);
  await cluster.denies(() => cluster.put(pod('example.com'), deployer), /name=example\.com/);
});

test("a routed pod's name needs a grant while a node leaves the link to its engine", async () => {
  const { cluster } = await start(service('NodePort'), { engineVersion: '28.0.0' });
  for (const kind of ['Deployment', 'StatefulSet'])
    await cluster.put(workload(kind, 'web'), deployerOf('shop'));
  await cluster.denies(() => cluster.put(pod('db'), deployerOf('shop')), /name=db/);
});

test('the name of a pod on a bridge network needs a grant, because no node links it', async () => {
  const { cluster } = await start(service('NodePort'));
  const pod =
    'image: a, hostname: db, ports: ["80"], labels: {swarmd.namespace: a}, x-pod: {restart: always}';
  const file = `services: {x: {${pod}, networks: [b]}}\nnetworks: {b: {driver: bridge}}`;
  await cluster.denies(() => cluster.deployAs(deployerOf('team'), file, 'team'), /name=db/);
});

test("a load balancer does not get a port of a node's daemon, and a compose file needs a grant for it", async () => {
  const { cluster } = await start(workload('Deployment', 'web'), { linksPods: true, listenerPorts: [6443] });
  const spec = { type: 'LoadBalancer', selector: { app: 'web' }, ports: [{ port: 6443 }] };
  const { warnings } = await cluster.put(object('Service', 'web', { spec }));
  assert.match(warnings.join(), /swarmd has port 6443\/tcp/);
  assert.equal(cluster.service('shop_web-svc').spec.endpoint.ports[0]?.publishedPort, 0);
  const file = 'services: {x: {image: a, ports: ["6443:80"]}}';
  await cluster.denies(() => cluster.deployAs(deployerOf('team'), file, 'team'), /port=6443/);
});
