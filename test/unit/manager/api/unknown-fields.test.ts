/** Clients that do not know routes and the router's settings must not erase them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clusterSpecFromDocker, clusterSpecToDocker } from '../../../../src/http/docker/routes/swarm.ts';
import { updatedService } from '../../../../src/manager/api/services.ts';
import { LOCAL_ADMIN } from '../../../../src/model/access/caller.ts';
import { NEW_META } from '../../../../src/model/meta.ts';
import { defaultClusterSpec } from '../../../../src/model/defaults.ts';
import type { ServiceId } from '../../../../src/model/ids.ts';
import { aServiceSpec } from '../../../support/fixtures/builders.ts';
import { apiContext, MemoryLog } from '../../../support/fixtures/manager.ts';
import { RoutedCluster } from '../../../support/fixtures/routed-cluster.ts';
import { target } from '../../../support/fixtures/stack-cluster.ts';
import { aSpec } from '../../../support/fixtures/ways-out.ts';
import { serviceOf, requestedSpec } from '../../../../src/manager/calls/service-specs.ts';

test('an update without routes keeps them, and one with an empty list removes them', () => {
  const context = apiContext(new MemoryLog(), []);
  const spec = aServiceSpec('web');
  const routes = [{ scheme: 'https', host: 'a.test', path: '/', targetPort: 80 }] as const;
  const current = serviceOf('web' as ServiceId, { ...spec, routes }, 0);
  assert.deepEqual(updatedService(context, current, requestedSpec(spec, current.spec)).spec.routes, routes);
  assert.equal(
    'routes' in updatedService(context, current, requestedSpec({ ...spec, routes: [] }, current.spec)).spec,
    false,
  );
});

test('the same holds once the cluster has an image', async () => {
  const cluster = new RoutedCluster();
  const platform = { os: 'linux', architecture: 'amd64' };
  const image = {
    id: `sha256:${'1'.repeat(64)}`,
    names: ['app:1'],
    pushedAs: 'app:1',
    platform,
    sizeBytes: 1,
    holders: [],
  };
  cluster.log.apply([{ kind: 'create', table: 'image', object: { ...image, meta: NEW_META } }]);
  await cluster.create('web', ['http://a.test=80'], LOCAL_ADMIN, { autoscale: { max: 2, rps: 10 } });
  await cluster.update('web', ({ routes: _unknown, ...spec }) => spec);
  assert.deepEqual(await cluster.listed(), ['http://a.test/ web']);
  await cluster.update('web', ({ autoscale: _off, ...spec }) => ({ ...spec, routes: [] }));
  assert.deepEqual(await cluster.listed(), []);
});

test('the stack deploy of 0.1.0 keeps routes, canaries and targets for traffic', async () => {
  const cluster = new RoutedCluster();
  const known = { max: 4, cpu: { amount: 1e9 } };
  const newer = { autoscale: { ...known, rps: 10, concurrency: 5 }, canary: { replicas: 1, weight: 10 } };
  await cluster.create('shop_web', ['http://a.test=80'], LOCAL_ADMIN, newer);
  await cluster.run(2);
  const deploy = async (more: object): Promise<void> => {
    const spec = aSpec(more, {}, { image: 'web:2' });
    const services = [{ spec, specVersion: cluster.service('shop_web').specVersion }];
    await cluster.call('service.deploy', { services, remove: [] });
  };
  await deploy({ autoscale: known });
  assert.partialDeepStrictEqual(cluster.service('shop_web'), {
    spec: newer,
    canaryStatus: { state: 'starting' },
  });
  await deploy({});
  const { spec, canaryStatus } = cluster.service('shop_web');
  assert.deepEqual([spec.autoscale, spec.routes?.length, canaryStatus?.state], [undefined, 1, 'starting']);
});

test("today's deployments and rollbacks remove routes", async () => {
  const cluster = new RoutedCluster();
  const plain = target('services: {web: {image: v1}}');
  const routed = target('services: {web: {image: v1, x-routes: ["http://a.test=80"]}}');
  const rollBack = (): Promise<unknown> =>
    cluster.call('service.rollback', { ref: 'shop_web', version: cluster.service('shop_web').meta.version });
  await cluster.apply(plain);
  for (const remove of [() => cluster.apply(plain), () => cluster.rollBack(1), rollBack]) {
    await cluster.apply(routed);
    assert.deepEqual(await cluster.listed(), ['http://a.test/ shop_web']);
    await remove();
    assert.deepEqual(await cluster.listed(), []);
  }
});

test('docker swarm update keeps the settings of the router and ACME', () => {
  const router = { httpPort: 8080, trustedProxies: ['10.0.0.0/8'] };
  const acme = { email: 'a@a.test', directory: 'https://localhost:14000/dir' };
  const stored = { ...defaultClusterSpec, router, acme };
  const sent = { ...clusterSpecToDocker(stored), Orchestration: { TaskHistoryRetentionLimit: 1 } };
  assert.deepEqual(clusterSpecFromDocker(sent, stored), { ...stored, taskHistoryLimit: 1 });
});
