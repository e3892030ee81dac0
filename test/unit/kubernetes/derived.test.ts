/** The objects and values that follow from others. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { textAt } from '../../../src/manager/controllers/kubernetes/views/fields.ts';
import { listAt } from '../../../src/model/kubernetes/document.ts';
import { object, podSpec, workload } from '../../support/fixtures/kubernetes.ts';
import { ApiCluster } from '../../support/fixtures/kubernetes-api.ts';
import { at, ReadCluster, running, viewerOf } from '../../support/fixtures/kubernetes-reader.ts';

const SHOP = { namespace: 'shop' };
const web = (containerPort = 8080, image = 'app:1', spec: object = {}): object =>
  running(
    'Deployment',
    'web',
    image,
    { replicas: 2, ...spec },
    { ports: [{ name: 'http', containerPort }], resources: { requests: { cpu: '10m' } } },
  );
const service = (spec: object = {}): object =>
  object('Service', 'web', {
    spec: { selector: { app: 'web' }, ports: [{ port: 80, targetPort: 'http' }], ...spec },
  });

function orders<T>(items: readonly T[]): T[][] {
  if (items.length === 0) return [[]];
  return items.flatMap((first, i) => orders(items.toSpliced(i, 1)).map((rest) => [first, ...rest]));
}

/** The views are kept from the start, so they must follow each creation. */
async function inAnyOrder(objects: readonly object[], expected: Record<string, object>): Promise<void> {
  for (const order of orders(objects)) {
    const cluster = new ApiCluster();
    for (const kind of Object.keys(expected)) await cluster.list(kind);
    for (const one of order) {
      await cluster.put(one);
      await cluster.keep();
      await cluster.run(2);
    }
    const kinds = order.map((one) => textAt(one, 'kind')).join(', ');
    for (const [kind, members] of Object.entries(expected)) {
      const found = await cluster.list(kind, { fieldSelector: 'metadata.namespace!=default' });
      assert.partialDeepStrictEqual(found, [members], `after ${kinds}: ${JSON.stringify(found)}`);
      assert.equal(found.length, 1);
      assert.doesNotMatch(JSON.stringify(found), /"Pending"/);
    }
  }
}

test('endpoints, budgets and autoscalers are complete in any order of creation', async () => {
  const selector = { matchLabels: { app: 'web' } };
  const scaling = { scaleTargetRef: { kind: 'Deployment', name: 'web' }, minReplicas: 2, maxReplicas: 3 };
  const [ports, ready] = [[{ port: 8080 }], { conditions: { ready: true } }];
  await inAnyOrder(
    [
      web(),
      service(),
      object('PodDisruptionBudget', 'web', { apiVersion: 'policy/v1', spec: { minAvailable: 1, selector } }),
      object('HorizontalPodAutoscaler', 'web', { apiVersion: 'autoscaling/v2', spec: scaling }),
    ],
    {
      Service: {},
      Endpoints: { subsets: [{ addresses: [{}, {}], ports }] },
      EndpointSlice: { endpoints: [ready, ready], ports },
      ReplicaSet: { status: { readyReplicas: 2 } },
      PodDisruptionBudget: { status: { expectedPods: 2, disruptionsAllowed: 1 } },
      HorizontalPodAutoscaler: { status: { currentReplicas: 2, conditions: [{ status: 'True' }] } },
    },
  );
});

test('a claim and its PersistentVolume name each other in any order of creation', async () => {
  const [accessModes, size] = [['ReadWriteOnce'], { storage: '1Gi' }];
  const volumes = [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }];
  const storage = [
    object('PersistentVolume', 'disk', {
      spec: { accessModes, capacity: size, hostPath: { path: '/data' } },
    }),
    object('PersistentVolumeClaim', 'data', {
      spec: { accessModes, resources: { requests: size }, volumeName: 'disk' },
    }),
  ];
  const bound = {
    PersistentVolume: { spec: { claimRef: { name: 'data' } }, status: { phase: 'Bound' } },
    PersistentVolumeClaim: { spec: { volumeName: 'disk' }, status: { phase: 'Bound' } },
  };
  const user = workload(
    'Deployment',
    'db',
    {},
    podSpec({ volumeMounts: [{ name: 'data', mountPath: '/data' }] }, { volumes }),
  );
  await inAnyOrder([...storage, user], { ...bound, Pod: { status: { phase: 'Running' } } });
  await inAnyOrder(storage, bound);
});

test('the Endpoints of a Service without a selector have a slice', async () => {
  const ports = [{ port: 80 }];
  await inAnyOrder(
    [
      service({ selector: {} }),
      object('Endpoints', 'web', { subsets: [{ addresses: [{ ip: '192.0.2.1' }], ports }] }),
    ],
    { EndpointSlice: { endpoints: [{ addresses: ['192.0.2.1'] }], ports } },
  );
});

test('each pod is listed with its own number for a named port, and a Service without pods has an empty slice', async () => {
  const cluster = new ApiCluster();
  const slices = async (): Promise<string[]> => {
    await cluster.run(2);
    const all = await cluster.list('EndpointSlice', SHOP);
    return all
      .map((one) => `${listAt(one, 'endpoints').length}:${textAt(listAt(one, 'ports')[0], 'port')}`)
      .sort();
  };
  await cluster.put(service());
  assert.deepEqual(await slices(), ['0:']);
  await cluster.put(web());
  assert.deepEqual(await slices(), ['2:8080']);
  await cluster.put(web(8081));
  assert.deepEqual(await slices(), ['2:8081']);
  await cluster.put(web(9090, 'stuck'));
  assert.deepEqual(await slices(), ['1:9090', '2:8081']);
  await cluster.delete(web());
  assert.deepEqual(await slices(), ['0:']);
  await cluster.delete(service());
  assert.deepEqual(await slices(), []);
});

test('the Service default/kubernetes lists the managers that serve the API, and outlasts its deletion', async () => {
  const cluster = new ApiCluster();
  assert.equal(at(await cluster.get('Endpoints', 'kubernetes'), 'subsets'), undefined);
  cluster.changeNodes((node) => ({
    ...node,
    spec: { ...node.spec, role: 'manager' },
    status: { ...node.status, address: '192.0.2.1' },
    description: { ...node.description, listenerPorts: [2377, 6443] },
  }));
  assert.deepEqual(await cluster.rows('Endpoints', 'Endpoints'), ['192.0.2.1:6443']);
  assert.deepEqual(await cluster.rows('EndpointSlice', 'Endpoints', 'Ports'), ['192.0.2.1 6443']);
  const deleted = await cluster.send('DELETE', '/api/v1/namespaces/default/services/kubernetes');
  assert.deepEqual([deleted.status, at(deleted, 'details.uid')], ['Success', undefined]);
  const exported = await cluster.get('Service', 'kubernetes');
  await cluster.put(web());
  await cluster.deployFiles('shop', [exported, await cluster.get('Deployment', 'web')]);
  assert.equal(cluster.stored(exported), undefined);
  assert.deepEqual(await cluster.names('Endpoints', {}, viewerOf(['blog'])), []);
});

test("the response to a Service's creation has its address and its node port", async () => {
  const cluster = new ApiCluster();
  await cluster.put(web());
  const response = cluster.send('POST', '/api/v1/namespaces/shop/services', service({ type: 'NodePort' }));
  await cluster.keep();
  await cluster.run(2);
  assert.match(JSON.stringify((await response).spec), /"nodePort":\d+/);
  assert.match(textAt(await response, 'spec', 'clusterIP'), /^10\./);
  await cluster.put(service());
  assert.doesNotMatch(JSON.stringify((await cluster.get('Service', 'web')).spec), /nodePort/);
});

test('a return to an earlier template keeps its ReplicaSet, once all managers are upgraded', async () => {
  for (const cluster of [new ApiCluster(), new ReadCluster()]) {
    const known = new Set<string>();
    for (const image of ['app:1', 'app:2', 'app:1', 'app:2', 'app:1']) {
      await cluster.put(web(8080, image));
      for (const { metadata } of await cluster.list('ReplicaSet'))
        known.add(`${metadata.name} ${metadata.uid}`);
    }
    assert.equal(known.size, cluster instanceof ApiCluster ? 2 : 5);
  }
});

test('a patch back to the first image returns to the first revision', async () => {
  const cluster = new ApiCluster();
  await cluster.put(running('StatefulSet', 'db', 'app:1'));
  const revision = async (): Promise<unknown> =>
    at(await cluster.get('StatefulSet', 'db'), 'status.updateRevision');
  const first = await revision();
  for (const image of ['app:2', 'app:1']) {
    const patch = { spec: { template: { spec: podSpec({ image }) } } };
    await cluster.send('PATCH', '/apis/apps/v1/namespaces/shop/statefulsets/db', patch, 'strategic');
    assert.equal((await revision()) === first, image === 'app:1');
  }
});

test("a Scale has its workload's selector", async () => {
  const cluster = new ApiCluster();
  await cluster.put(web());
  const scale = await cluster.send('GET', '/apis/apps/v1/namespaces/shop/deployments/web/scale');
  assert.equal(at(scale, 'status.selector'), 'app=web');
});

test("a Deployment's revision rises after the response to its update", async () => {
  const cluster = new ApiCluster();
  await cluster.put(web());
  const response = await cluster.send(
    'PUT',
    '/apis/apps/v1/namespaces/shop/deployments/web',
    web(8080, 'app:2'),
  );
  const revisions = [response, await cluster.get('Deployment', 'web')].map(
    ({ metadata }) => metadata.annotations?.['deployment.kubernetes.io/revision'],
  );
  assert.deepEqual(revisions, ['1', '2']);
});
