/** The stack that an object joins, and the key that names its volumes there. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { type Caller, LOCAL_ADMIN } from '../../../../../src/model/access/caller.ts';
import { writtenSources } from '../../../../../src/model/placement/local-volumes.ts';
import type { StackChanges, StackView } from '../../../../../src/model/stack/api.ts';
import { object, podSpec, workload } from '../../../../support/fixtures/kubernetes.ts';
import { deployerOf, KubernetesCluster } from '../../../../support/fixtures/kubernetes-cluster.ts';

function start() {
  const cluster = new KubernetesCluster();
  const deploy = async (
    stack: string,
    objects: readonly object[],
    prune = false,
    caller: Caller = LOCAL_ADMIN,
  ) => {
    const documents = objects.map((document) => ({ document, file: '-', lines: 1 }));
    return (await cluster.as(caller, 'stack.apply', {
      stack,
      prune,
      manifests: { documents },
    })) as StackChanges;
  };
  return { cluster, deploy };
}

describe('the keys of removed objects', () => {
  const database = (namespace: string) =>
    workload(
      'StatefulSet',
      'db',
      { serviceName: 'db', volumeClaimTemplates: [{ metadata: { name: 'data' }, spec: {} }] },
      podSpec({ volumeMounts: [{ name: 'data', mountPath: '/data' }] }),
      { namespace },
    );
  const web = workload('Deployment', 'web', {}, podSpec(), { namespace: 'prod' });
  const volumeOf = (cluster: KubernetesCluster, namespace: string) => {
    const { spec } =
      cluster.store.byName('service', cluster.stored(database(namespace))?.service ?? '') ?? assert.fail();
    return writtenSources(spec.task)[0]?.name.replace('-{{.Task.Ordinal}}', '');
  };

  for (const way of ['--prune', 'kubectl delete', 'service rm', 'rollback', 'a compose file'] as const) {
    test(`after ${way}, a StatefulSet finds its volumes again, and a namesake does not get them`, async () => {
      const { cluster, deploy } = start();
      await deploy('shop', [web]);
      await deploy('shop', [database('prod')]);
      await deploy('shop', [database('test')]);
      const names = ['prod', 'test'];
      const before = names.map((one) => volumeOf(cluster, one));
      assert.deepEqual(before, ['shop_data-db', 'shop_data-test-db']);
      if (way === '--prune') await deploy('shop', [web], true);
      if (way === 'kubectl delete') for (const one of names) await cluster.delete(database(one));
      if (way === 'service rm')
        for (const ref of ['shop_db', 'shop_test-db'])
          await cluster.as(LOCAL_ADMIN, 'service.remove', { ref });
      if (way === 'rollback') await cluster.as(LOCAL_ADMIN, 'stack.apply', { stack: 'shop', revision: 1 });
      if (way === 'a compose file')
        await cluster.deployAs(LOCAL_ADMIN, 'services: {a: {image: a}}', 'shop', { prune: true });
      await cluster.keep();
      await cluster.run(1);
      for (const one of names.toReversed()) await deploy('shop', [database(one)]);
      assert.deepEqual(
        names.map((one) => volumeOf(cluster, one)),
        before,
      );
      assert.ok(
        !('formerKeys' in ((await cluster.as(LOCAL_ADMIN, 'stack.inspect', { stack: 'shop' })) as StackView)),
      );
    });
  }

  test('a claim keeps its key when its namesake has gone', async () => {
    const { cluster, deploy } = start();
    const claim = (namespace: string) => object('PersistentVolumeClaim', 'data', { spec: {} }, { namespace });
    await deploy('shop', [claim('prod'), claim('test')]);
    await deploy('shop', [web], true);
    await deploy('shop', [claim('test')]);
    assert.equal(cluster.stored(claim('test'))?.key, 'test-data');
  });
});

describe('the stack of an object from the API', () => {
  const app = (name: string) =>
    workload('Deployment', name, {}, podSpec({ resources: { requests: { cpu: '10m' } } }), {
      namespace: 'shop',
    });
  const service = (selector: object, metadata: object = {}) =>
    object(
      'Service',
      'web',
      { spec: { selector, ports: [{ port: 80 }] } },
      { namespace: 'shop', ...metadata },
    );
  const matchLabels = { app: 'web' };
  const byExpression = { matchExpressions: [{ key: 'app', operator: 'In', values: ['web'] }] };
  const policy = (name: string, podSelector: object) =>
    object('NetworkPolicy', name, { apiVersion: 'networking.k8s.io/v1', spec: { podSelector } });
  const homeOf = async (cluster: KubernetesCluster, one: object, caller = LOCAL_ADMIN) => {
    await cluster.put(one, caller);
    const { stack } = cluster.stored(one, caller) ?? assert.fail();
    return stack;
  };

  test('is that of the workload or Service that it is about', async () => {
    const { cluster, deploy } = start();
    await deploy('blog', [app('web')]);
    const backend = { service: { name: 'web', port: { number: 80 } } };
    for (const one of [
      service(matchLabels),
      policy('closed', { matchLabels }),
      policy('by-expression', byExpression),
      object('PodDisruptionBudget', 'web', {
        apiVersion: 'policy/v1',
        spec: { minAvailable: 1, selector: { matchLabels } },
      }),
      object('HorizontalPodAutoscaler', 'web', {
        apiVersion: 'autoscaling/v2',
        spec: { scaleTargetRef: { kind: 'Deployment', name: 'web' }, maxReplicas: 3 },
      }),
      object('Ingress', 'web', { apiVersion: 'networking.k8s.io/v1', spec: { defaultBackend: backend } }),
      object('HTTPRoute', 'web', {
        apiVersion: 'gateway.networking.k8s.io/v1',
        spec: { hostnames: ['web.test'], rules: [{ backendRefs: [{ name: 'web', port: 80 }] }] },
      }),
    ])
      assert.equal(await homeOf(cluster, one), 'blog', JSON.stringify(one));
  });

  test('is that of its namespace if it is about no stack or several, or comes from Helm', async () => {
    const { cluster, deploy } = start();
    await deploy('blog', [app('web')]);
    await deploy('wiki', [app('pages')]);
    const ofHelm = { annotations: { 'meta.helm.sh/release-name': 'a' } };
    for (const one of [
      service(matchLabels, ofHelm),
      policy('none', { matchLabels: { app: 'other' } }),
      policy('both', { matchLabels: { tier: 'all' } }),
      policy('all', {}),
      object('ConfigMap', 'app'),
    ])
      assert.equal(await homeOf(cluster, one), 'shop', JSON.stringify(one));
    assert.equal(await homeOf(cluster, object('Namespace', 'new')), 'new');
    assert.equal(
      await homeOf(
        cluster,
        object('PriorityClass', 'high', { apiVersion: 'scheduling.k8s.io/v1', value: 1 }),
      ),
      '',
    );
  });

  test('is never one that its writer may not see, nor one that has no rights in the namespace', async () => {
    const { cluster, deploy } = start();
    await deploy('blog', [app('web')], false, deployerOf('blog'));
    assert.equal(await homeOf(cluster, policy('a', { matchLabels })), 'shop');
    assert.equal(await homeOf(cluster, policy('b', { matchLabels }), deployerOf('shop')), 'shop');
    assert.equal(await homeOf(cluster, policy('c', { matchLabels }), deployerOf('blog')), 'blog');
  });
});
