/** The keeper loses no outside change, and derives only the stacks that such a change can affect. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SwarmdError } from '../../../../../src/base/errors.ts';
import { LEVEL_0_4 } from '../../../../../src/base/feature-level.ts';
import { KeyedLock } from '../../../../../src/manager/calls/keyed-lock.ts';
import { object, podSpec, workload } from '../../../../support/fixtures/kubernetes.ts';
import { KubernetesCluster } from '../../../../support/fixtures/kubernetes-cluster.ts';

const HOUR_MS = 3_600_000;
const high = object('PriorityClass', 'high', { apiVersion: 'scheduling.k8s.io/v1', value: 5 });
const named = workload('Deployment', 'web', {}, podSpec({}, { priorityClassName: 'high' }));
const settings = (namespace: string, name: string) => object('ConfigMap', name, {}, { namespace });
const ports = { selector: { app: 'web' }, ports: [{ port: 8080 }] };
const balancer = (namespace: string) =>
  object('Service', 'web', { spec: { ...ports, type: 'LoadBalancer' } }, { namespace });

async function settledWith(...objects: readonly object[]): Promise<KubernetesCluster> {
  const cluster = new KubernetesCluster(LEVEL_0_4);
  await cluster.call('network.create', { spec: { name: 'ingress', ingress: true } } as never);
  for (const one of objects) await cluster.put(one);
  await cluster.keep();
  cluster.log.nowMs += HOUR_MS;
  return cluster;
}

const portOf = (cluster: KubernetesCluster) =>
  cluster.service('shop_web-svc').spec.endpoint.ports[0]?.publishedPort;

/** Each makes a change whose round has yet to run, and returns whether the stack has followed. */
const changes: Record<string, () => Promise<[KubernetesCluster, () => boolean]>> = {
  async 'a new PriorityClass'() {
    const cluster = await settledWith(named);
    await cluster.put(high);
    return [cluster, () => cluster.service('shop_web').spec.priority === 5];
  },
  async 'a deleted PriorityClass'() {
    const cluster = await settledWith(high, named);
    await cluster.delete(high);
    return [cluster, () => cluster.service('shop_web').spec.priority === undefined];
  },
  async 'a freed port'() {
    const cluster = await settledWith(named, balancer('lab'), balancer('shop'));
    await cluster.delete(balancer('lab'));
    await cluster.put(settings('shop', 'unrelated'));
    return [cluster, () => portOf(cluster) === 8080];
  },
  async "a Namespace's label"() {
    const apiVersion = 'gateway.networking.k8s.io/v1';
    const allowedRoutes = { namespaces: { from: 'Selector', selector: { matchLabels: { open: 'yes' } } } };
    const rules = [{ backendRefs: [{ name: 'web', port: 8080 }] }];
    const cluster = await settledWith(
      named,
      object('Service', 'web', { spec: ports }),
      object('Gateway', 'g', {
        apiVersion,
        spec: { listeners: [{ protocol: 'HTTP', port: 80, allowedRoutes }] },
      }),
      object('HTTPRoute', 'r', { apiVersion, spec: { parentRefs: [{ name: 'g' }], rules } }),
    );
    const label = (open: string) =>
      cluster.deployFiles('base', [object('Namespace', 'shop', {}, { labels: { open } })]);
    await label('yes');
    await cluster.keep();
    cluster.log.nowMs += HOUR_MS;
    await label('no');
    return [cluster, () => cluster.service('shop_web-svc').spec.routes === undefined];
  },
};

for (const [what, change] of Object.entries(changes)) {
  test(`a stack follows ${what} after failed commits`, async (t) => {
    const [cluster, hasFollowed] = await change();
    const { mock } = t.mock.method(cluster.log, 'propose', () =>
      Promise.reject(new SwarmdError('UNAVAILABLE', 'no quorum')),
    );
    await cluster.keep(10);
    assert.ok(!hasFollowed());
    mock.restore();
    await cluster.keep(10);
    assert.ok(hasFollowed());
  });

  test(`a stack follows ${what} after a change of leader`, async () => {
    const [cluster, hasFollowed] = await change();
    await cluster.changeLeader(5_000);
    assert.ok(!hasFollowed());
    await cluster.keep();
    assert.ok(hasFollowed());
  });
}

test('a new leader gives no freed port to a stack that nobody has written', async () => {
  const cluster = await settledWith(named, balancer('lab'), balancer('shop'));
  await cluster.delete(balancer('lab'));
  await cluster.changeLeader(5_000);
  await cluster.keep();
  assert.equal(portOf(cluster), 0);
});

const storage = { storage: '1Gi' };
const volume = object('PersistentVolume', 'disk', {
  spec: { capacity: storage, accessModes: ['ReadWriteMany'], nfs: { server: 'nas', path: '/a' } },
});
const claim = object('PersistentVolumeClaim', 'data', {
  spec: { accessModes: ['ReadWriteOnce'], resources: { requests: storage } },
});

for (const [freed, taker] of [
  [balancer('lab'), balancer('shop')],
  [volume, claim],
] as const)
  test(`a deleted ${freed.kind} costs a derivation only in a stack with a ${taker.kind}`, async (t) => {
    const cluster = await settledWith(named, freed, taker, settings('plain', 'first'));
    await cluster.delete(freed);
    await cluster.keep();
    // Each derivation takes the lock.
    const { mock } = t.mock.method(KeyedLock.prototype, 'run');
    for (const stack of ['plain', 'shop']) {
      await cluster.put(settings(stack, 'unrelated'));
      mock.resetCalls();
      await cluster.keep();
      assert.equal(mock.callCount() > 0, stack === 'shop', stack);
    }
  });
