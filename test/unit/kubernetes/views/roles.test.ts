/** What each role reads through Kubernetes' API. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MASK } from '../../../../src/model/access/masks.ts';
import { storedKinds } from '../../../../src/model/kubernetes/kinds.ts';
import { object, podSpec } from '../../../support/fixtures/kubernetes.ts';
import { deployerOf } from '../../../support/fixtures/kubernetes-cluster.ts';
import { at, ReadCluster, running, viewerOf } from '../../../support/fixtures/kubernetes-reader.ts';

const DENIED = { code: 'PERMISSION_DENIED' };
const kinds = [...storedKinds.keys(), 'ControllerRevision', 'Event', 'Node'].filter(
  (kind) => kind !== 'Secret',
);

function container(round: number): object {
  const httpGet = { port: 80, httpHeaders: [{ name: 'Token', value: 'hunter-header' }] };
  return {
    env: [{ name: 'PASSWORD', value: `hunter-variable-${round}` }],
    args: ['--password', `hunter-variable-${round}`],
    readinessProbe: { httpGet },
    lifecycle: { preStop: { exec: { command: ['stop', 'hunter-argument'] } }, postStart: { httpGet } },
  };
}

/** With the annotations in which kubectl repeats it. */
function applied(document: object): object {
  const annotations = {
    'kubectl.kubernetes.io/last-applied-configuration': JSON.stringify(document),
    'kubernetes.io/change-cause': 'kubectl set env deploy/web PASSWORD=hunter-cause --record',
  };
  return { ...document, metadata: { ...(at(document, 'metadata') as object), annotations } };
}

test('a viewer gets no hidden value in any kind, listed or watched', async () => {
  const cluster = new ReadCluster();
  for (const kind of kinds) await cluster.list(kind);
  const watches = kinds.map((kind) => cluster.watch(kind, cluster.store.index, {}, viewerOf(null)));
  const template = { spec: podSpec(container(0), { restartPolicy: 'Never' }) };
  const filters = [
    {
      type: 'RequestHeaderModifier',
      requestHeaderModifier: { set: [{ name: 'Token', value: 'hunter-route' }] },
    },
  ];
  for (const one of [
    ...[1, 2].flatMap((round) =>
      ['Deployment', 'StatefulSet', 'DaemonSet'].map((kind) =>
        running(kind, kind.toLowerCase(), 'stuck', {}, container(round)),
      ),
    ),
    object('Pod', 'pod', {
      spec: podSpec(
        {},
        { initContainers: [{ name: 'init', image: 'app:1', env: [{ name: 'A', value: 'hunter-init' }] }] },
      ),
    }),
    object('CronJob', 'tick', {
      apiVersion: 'batch/v1',
      spec: { schedule: '* * * * *', jobTemplate: { spec: { template } } },
    }),
    object('ConfigMap', 'settings', { data: { file: 'hunter-content' }, binaryData: { bytes: 'hunterAA' } }),
    object('PersistentVolume', 'nfs', {
      spec: { nfs: { server: '10.0.0.9', path: '/export' }, mountOptions: ['password=hunter-option'] },
    }),
    object('HTTPRoute', 'route', {
      apiVersion: 'gateway.networking.k8s.io/v1',
      spec: { hostnames: ['shop.test'], rules: [{ filters, backendRefs: [{ name: 'web', port: 80 }] }] },
    }),
  ])
    await cluster.put(applied(one));
  cluster.log.nowMs += 60_000;
  await cluster.run(3);
  // As a leader of an earlier release stores it.
  for (const { id, nodeId, spec } of cluster.store.all('task'))
    if (nodeId !== '' && spec.container.image === 'stuck')
      cluster.log.apply([
        {
          kind: 'report-task',
          id,
          nodeId,
          status: { state: 'preparing', at: 0, message: '', error: 'cannot use hunter-variable-2 here' },
        },
      ]);
  const everything = async (caller = viewerOf(null)) =>
    JSON.stringify(await Promise.all(kinds.map((kind) => cluster.list(kind, {}, caller))));
  assert.equal(
    new Set((await everything({ ...deployerOf(), stacks: null })).match(/hunter-[a-z]+|hunterAA/g)).size,
    9,
  );
  assert.deepEqual((await everything()).match(/.{60}hunter.{20}/g), null);
  assert.deepEqual(
    JSON.stringify(await Promise.all(watches.map((take) => take()))).match(/.{60}hunter.{20}/g),
    null,
  );
  const shown = at(
    await cluster.get('Deployment', 'deployment', viewerOf(null)),
    'spec.template.spec.containers.0',
  );
  assert.deepEqual(
    [at(shown, 'env'), at(shown, 'args')],
    [[{ name: 'PASSWORD', value: MASK }], ['--password', MASK]],
  );
});

test('Secrets are for deployers, and both outcomes reach the audit log', async () => {
  const cluster = new ReadCluster();
  await cluster.put(object('Secret', 'login', { data: { password: 'eA==' } }));
  await assert.rejects(cluster.list('Secret', { namespace: 'shop' }, viewerOf(null)), DENIED);
  await assert.rejects(cluster.watch('Secret', cluster.store.index, {}, viewerOf(null)), DENIED);
  assert.deepEqual(await cluster.names('Secret', {}, deployerOf('blog')), []);
  assert.equal(at(await cluster.get('Secret', 'login', deployerOf('shop')), 'data.password'), 'eA==');
  assert.deepEqual(cluster.audited, [
    'denied kubernetes.reveal Secret/shop',
    'denied kubernetes.reveal Secret',
    'allowed kubernetes.reveal Secret',
    'allowed kubernetes.reveal Secret/login',
  ]);
});

test("a scoped caller gets its stacks' objects, and no foreign namespace", async () => {
  const cluster = new ReadCluster();
  const blog = viewerOf(['blog', 'new-*']);
  await cluster.list('Pod');
  const take = cluster.watch('Pod', cluster.store.index, {}, blog);
  await cluster.put(running('Deployment', 'web', 'app:1'));
  await cluster.put(object('Service', 'web', { spec: { selector: { app: 'web' }, ports: [{ port: 80 }] } }));
  await cluster.put(object('ConfigMap', 'own', {}, { namespace: 'blog' }));
  await cluster.run(3);
  const seen = await Promise.all(
    kinds.map(async (kind) => (await cluster.names(kind, {}, blog)).map((name) => `${kind} ${name}`)),
  );
  assert.deepEqual(seen.flat(), [
    'ConfigMap own',
    'Namespace blog',
    'ServiceAccount default',
    `Node ${cluster.store.all('node')[0]?.description.hostname}`,
  ]);
  assert.deepEqual(await take(), []);
  assert.deepEqual(await cluster.names('Pod', { namespace: 'new-one' }, blog), []);
  await assert.rejects(cluster.list('Pod', { namespace: 'shop' }, blog), DENIED);
  await assert.rejects(cluster.list('Namespace', { name: 'shop' }, blog), DENIED);
});

test('of namesakes in two stacks, each caller gets its own, and the next takes the name', async () => {
  const cluster = new ReadCluster();
  await cluster.put(object('ConfigMap', 'settings', { data: { of: 'shop' } }));
  const [first] = cluster.store.all('kubernetesObject');
  assert.ok(first);
  cluster.log.nowMs += 1_000;
  const copy = {
    ...first,
    id: 'copy/shop/ConfigMap/settings',
    stack: 'copy',
    uid: 'other',
    json: first.json.replace('"of":"shop"', '"of":"copy"'),
  };
  cluster.log.apply([{ kind: 'create', table: 'kubernetesObject', object: copy }]);
  const owners = async (caller?: ReturnType<typeof deployerOf>) =>
    (await cluster.list('ConfigMap', { namespace: 'shop' }, caller)).map((one) => at(one, 'data.of'));
  assert.deepEqual([await owners(), await owners(deployerOf('copy'))], [['shop'], ['copy']]);
  const take = cluster.watch('ConfigMap', cluster.store.index);
  await cluster.delete(object('ConfigMap', 'settings'));
  assert.deepEqual(
    (await take()).map((event) => [event.type, at(event, 'object.data.of')]),
    [
      ['DELETED', 'shop'],
      ['ADDED', 'copy'],
    ],
  );
});

test("objects outside stacks show a scoped caller no hidden value, and no neighbour's claim", async () => {
  const cluster = new ReadCluster();
  const source = { nfs: { server: '10.0.0.9', path: '/export' }, mountOptions: ['password=hunter'] };
  const claimRef = { namespace: 'bank', name: 'later' };
  const volumes = [{ name: 'data', persistentVolumeClaim: { claimName: 'ledger' } }];
  const spec = podSpec({ volumeMounts: [{ name: 'data', mountPath: '/data' }] }, { volumes });
  for (const one of [
    object('PersistentVolume', 'bound', { spec: source }),
    object('PersistentVolume', 'kept', { spec: { ...source, claimRef } }),
    object('StorageClass', 'fast', { apiVersion: 'storage.k8s.io/v1', parameters: { key: 'hunter' } }),
    object('PersistentVolumeClaim', 'ledger', { spec: { volumeName: 'bound' } }, { namespace: 'bank' }),
    object('Pod', 'db', { spec }, { namespace: 'bank' }),
  ])
    await cluster.put(applied(one));
  const seen = async (caller = viewerOf(null)): Promise<string[]> => {
    const lists = ['PersistentVolume', 'StorageClass'].map((kind) => cluster.list(kind, {}, caller));
    return [...new Set(JSON.stringify(await Promise.all(lists)).match(/hunter|ledger|later/g))].sort();
  };
  assert.deepEqual(await seen({ ...deployerOf(), stacks: null }), ['hunter', 'later', 'ledger']);
  assert.deepEqual(await seen(deployerOf('bank')), ['later', 'ledger']);
  assert.deepEqual([await seen(deployerOf('shop')), await seen(viewerOf(['shop']))], [[], []]);
});
