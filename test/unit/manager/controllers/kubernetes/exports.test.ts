/** The output of `kubectl get -o yaml` as files, and files through `kubectl apply`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LOCAL_ADMIN } from '../../../../../src/model/access/caller.ts';
import type { KubernetesDocument } from '../../../../../src/model/kubernetes/document.ts';
import { storedKinds } from '../../../../../src/model/kubernetes/kinds.ts';
import { documentOf } from '../../../../../src/model/kubernetes/objects.ts';
import { object, podSpec, workload } from '../../../../support/fixtures/kubernetes.ts';
import { ReadCluster, running } from '../../../../support/fixtures/kubernetes-reader.ts';
import { patch } from '../../../../support/fixtures/kubernetes-writes.ts';

const claims = { serviceName: 'db', volumeClaimTemplates: [{ metadata: { name: 'data' }, spec: {} }] };
const FILES = [
  object('Secret', 'login', { stringData: { PW: 'a' } }),
  running('Deployment', 'web', 'web', {}, { readinessProbe: { tcpSocket: { port: 80 } } }),
  running('StatefulSet', 'db', 'db:1', claims, {
    envFrom: [{ secretRef: { name: 'login' } }],
    volumeMounts: [{ name: 'data', mountPath: '/data' }],
  }),
  object('Service', 'web', { spec: { type: 'NodePort', selector: { app: 'web' }, ports: [{ port: 80 }] } }),
  { ...workload('Job', 'seed', {}, podSpec({}, { restartPolicy: 'Never' })), apiVersion: 'batch/v1' },
].map((one) => {
  const document = one as KubernetesDocument;
  return { ...document, metadata: { ...document.metadata, namespace: 'shop' } };
});

async function start(isFromFiles = true) {
  const cluster = new ReadCluster();
  const deploy = (items: readonly object[], prune = false) =>
    cluster.as(LOCAL_ADMIN, 'stack.apply', {
      ...{ stack: 'shop', prune },
      manifests: {
        documents: [{ document: { apiVersion: 'v1', kind: 'List', items }, file: '-', lines: 1 }],
      },
    });
  if (isFromFiles) await deploy(FILES);
  else for (const one of FILES) await cluster.put(one);
  await cluster.run(2);
  return {
    cluster,
    deploy,
    exported: async (kinds: Iterable<string> = storedKinds.keys()) =>
      (await Promise.all(Array.from(kinds, (kind) => cluster.list(kind)))).flat(),
    specs: () =>
      Object.fromEntries(Array.from(cluster.store.all('service'), ({ spec }) => [spec.name, spec])),
  };
}

for (const isFromFiles of [true, false]) {
  test(`an unchanged export changes nothing: objects of ${isFromFiles ? 'files' : 'kubectl'}`, async () => {
    const { cluster, deploy, exported, specs } = await start(isFromFiles);
    const state = () => [
      specs(),
      [...cluster.store.all('kubernetesObject')],
      cluster.store.get('stack', 'shop'),
    ];
    const before = state();
    await deploy(await exported(), true);
    const owned = await exported(['Pod', 'ReplicaSet']);
    assert.ok(owned.some(({ kind }) => kind === 'Pod'));
    await deploy([...owned, ...(await exported(['Secret']))]);
    assert.deepEqual(state(), before);
  });
}

test('an edited export changes only what is edited', async () => {
  const { cluster, deploy, exported, specs } = await start();
  const before = specs();
  const edited = (await exported()).map((one) => ({
    ...one,
    metadata: { ...one.metadata, annotations: { ...one.metadata.annotations, team: 'a' } },
    ...(one.kind === 'Deployment' && { spec: { ...(one['spec'] as object), replicas: 3 } }),
  }));
  await deploy(edited);
  const mode = { kind: 'replicated', replicas: 3 };
  assert.deepEqual(specs(), { ...before, shop_web: { ...before['shop_web'], mode } });
  for (const one of FILES) assert.match(cluster.stored(one)?.json ?? '', /"annotations":{"team":"a"}/);
});

for (const type of ['strategic', 'apply'] as const) {
  test(`kubectl applies the deployed files without a change: ${type}`, async () => {
    const { cluster, deploy, specs } = await start();
    const before = specs();
    for (const one of FILES) {
      const annotations = { 'kubectl.kubernetes.io/last-applied-configuration': JSON.stringify(one) };
      const given = documentOf(cluster.stored(one) ?? assert.fail());
      const body = type === 'apply' ? one : { ...one, metadata: { ...one.metadata, annotations } };
      await cluster.put(patch(await cluster.get(one.kind, one.metadata.name), type, body, { given }).stored);
    }
    assert.deepEqual(specs(), before);
    await deploy(FILES);
    assert.deepEqual(specs(), before);
  });
}
