/** Nothing is stored with neither effect nor warning. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_4 } from '../../../../../src/base/feature-level.ts';
import { LOCAL_ADMIN } from '../../../../../src/model/access/caller.ts';
import { storedKinds } from '../../../../../src/model/kubernetes/kinds.ts';
import { object, podSpec, workload } from '../../../../support/fixtures/kubernetes.ts';
import { deployerOf } from '../../../../support/fixtures/kubernetes-cluster.ts';
import { at, ReadCluster } from '../../../../support/fixtures/kubernetes-reader.ts';
import { splitLogins } from '../../../../../src/model/images/logins.ts';

const SHOP = { namespace: 'shop' };
const web = (container = {}, pod = {}, spec = {}) =>
  workload('Deployment', 'web', spec, podSpec(container, pod), SHOP);

function namespace(modes: Readonly<Record<string, string>>): object {
  const labels = Object.entries(modes).map(
    ([key, value]) => [`pod-security.kubernetes.io/${key}`, value] as const,
  );
  return object('Namespace', 'shop', {}, { labels: Object.fromEntries(labels) });
}

test('each Pod Security level refuses what its standard does', async () => {
  const securityContext = { runAsNonRoot: true, seccompProfile: { type: 'RuntimeDefault' } };
  const hardened = (context = {}, pod = {}, container = {}) =>
    web(
      {
        ...container,
        securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] }, ...context },
      },
      { securityContext, ...pod },
    );
  const adding = (name: string) => hardened({ capabilities: { drop: ['ALL'], add: [name] } });
  const levels = Object.entries({
    privileged: [
      hardened({ privileged: true }),
      hardened({ seccompProfile: { type: 'Unconfined' } }),
      adding('NET_ADMIN'),
      hardened({}, { hostPID: true }),
      hardened({}, { volumes: [{ name: 'a', hostPath: { path: '/srv' } }] }),
      hardened({}, {}, { ports: [{ containerPort: 80, hostPort: 8080 }] }),
    ],
    baseline: [
      web(),
      adding('CHOWN'),
      hardened({ runAsNonRoot: false }),
      hardened({}, { initContainers: [{ name: 'init', image: 'app:1' }] }),
      hardened({}, { volumes: [{ name: 'a', nfs: { server: 'nas.test', path: '/' } }] }),
    ],
    restricted: [
      hardened({ runAsUser: 1000 }, { volumes: [{ name: 'a', emptyDir: {} }] }),
      adding('NET_BIND_SERVICE'),
    ],
  });
  const cluster = new ReadCluster();
  for (const [level, [enforce]] of levels.entries()) {
    await cluster.put(namespace({ enforce }));
    for (const [met, [, workloads]] of levels.entries())
      for (const one of workloads) {
        const write = cluster.put(one, undefined, { dryRun: true });
        await (met >= level ? write : assert.rejects(write, /violates PodSecurity/));
      }
  }
});

test('Pod Security spares what runs, covers files, and cannot be lowered by a deployer', async () => {
  const cluster = new ReadCluster();
  const said = async (one: object): Promise<string> => (await cluster.put(one)).warnings.join();
  await cluster.put(namespace({ warn: 'restricted' }));
  assert.match(await said(web()), /would violate PodSecurity "restricted:latest"/);
  assert.match(await said(namespace({ enforce: 'restricted' })), /existing Deployment web keeps running/);
  assert.match(await said(web({}, {}, { replicas: 2 })), /violates/);
  await assert.rejects(said(web({ image: 'app:2' })), /violates/);
  await assert.rejects(cluster.deployFiles('other', [namespace({}), web()]), /violates/);
  await assert.rejects(said(namespace({ enforce: 'strict' })), /must be one of/);
  for (const modes of [{}, { enforce: 'restricted', 'enforce-version': 'v1.0' }])
    await assert.rejects(cluster.put(namespace(modes), deployerOf('shop')), /may not lower/);
});

test('a change of the service cannot add a violation of Pod Security', async () => {
  const cluster = new ReadCluster(LEVEL_0_4);
  await cluster.put(namespace({ enforce: 'restricted' }));
  await cluster.put(
    web(
      { securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } } },
      {
        securityContext: { runAsNonRoot: true, runAsUser: 1000, seccompProfile: { type: 'RuntimeDefault' } },
      },
    ),
  );
  const update = (change: object): Promise<unknown> => {
    const { id, meta, spec } = cluster.service('shop_web');
    const task = { ...spec.task, container: { ...spec.task.container, ...change } };
    return cluster.as(LOCAL_ADMIN, 'service.update', {
      ref: id,
      version: meta.version,
      spec: { ...spec, task },
    });
  };
  const mount = { target: '/srv', readOnly: true };
  for (const change of [
    { privileged: true },
    { capabilityAdd: ['CAP_CHOWN'] },
    { capabilityDrop: [] },
    { user: 'root' },
    { pid: 'host' },
    { privileges: {} },
    { privileges: { noNewPrivileges: true, seccomp: { mode: 'unconfined' } } },
    { sysctls: { 'net.core.somaxconn': '1' } },
    { mounts: [{ ...mount, type: 'bind', source: '/srv' }] },
    {
      mounts: [
        { ...mount, type: 'volume', source: 'srv', volume: { driverOptions: { o: 'bind', device: '/srv' } } },
      ],
    },
  ])
    await assert.rejects(update(change), /violates PodSecurity/, JSON.stringify(change));
  await update({ image: 'app:2', user: '2000', capabilityAdd: ['CAP_NET_BIND_SERVICE'] });
});

test("a stack's rollback keeps the level of Pod Security, and names what violates it", async () => {
  const cluster = new ReadCluster(LEVEL_0_4);
  await cluster.deployFiles('shop', [namespace({}), web({}, { hostPID: true })]);
  await cluster.deployFiles('shop', [namespace({ enforce: 'baseline' }), web()]);
  const { id, meta } = cluster.service('shop_web');
  await assert.rejects(
    cluster.as(LOCAL_ADMIN, 'service.rollback', { ref: id, version: meta.version }),
    /hostPID/,
  );
  const rollback = { stack: 'shop', definition: null, revision: 1, prune: false, digest: null };
  assert.match(
    JSON.stringify(await cluster.as(LOCAL_ADMIN, 'stack.apply', rollback)),
    /Namespace shop stays.*earlier Deployment web violates/,
  );
  await assert.rejects(cluster.put(web({}, { hostIPC: true })), /violates/);
});

test("pods of any stack get their account's imagePullSecrets, and none is replaced for that", async () => {
  const cluster = new ReadCluster();
  await cluster.put(namespace({}));
  assert.deepEqual(await cluster.names('ServiceAccount', SHOP), ['default']);
  const image = 'registry.test/app';
  await cluster.put(web({ image }));
  await cluster.deployFiles('other', [workload('Deployment', 'api', {}, podSpec({ image }), SHOP)]);
  await cluster.put(workload('Deployment', 'own', {}, podSpec({ image }, { serviceAccountName: 'own' })));
  await cluster.run(10);
  const pods = await cluster.names('Pod');
  const auths = { 'registry.test': { auth: btoa('ann:a') } };
  await cluster.put(object('Secret', 'pull', { stringData: { '.dockercfg': JSON.stringify(auths) } }));
  const imagePullSecrets = [{ name: 'pull' }];
  assert.deepEqual(
    (await cluster.put(object('ServiceAccount', 'default', { imagePullSecrets }))).warnings,
    [],
  );
  await cluster.keep();
  await cluster.run(10);
  const hasLogin = (name: string): boolean =>
    cluster.store.get('credential', cluster.service(name).id) !== undefined;
  assert.deepEqual(['shop_web', 'other_api', 'shop_own'].map(hasLogin), [true, true, false]);
  assert.deepEqual(await cluster.names('Pod'), pods);
  assert.deepEqual(at((await cluster.list('Pod')).at(-1), 'spec.imagePullSecrets'), imagePullSecrets);
});

const SIZED = { storageClassName: 'fast', resources: { requests: { storage: '1Gi' } } };
const replacing = (podReplacementPolicy: string) =>
  workload('Job', 'once', { podReplacementPolicy }, podSpec({}, { restartPolicy: 'Never' }));

function preferring(...weights: number[]): object {
  const terms = weights.map((weight, index) => ({
    weight,
    preference: { matchExpressions: [{ key: `k${index}`, operator: 'Exists' }] },
  }));
  return web({}, { affinity: { nodeAffinity: { preferredDuringSchedulingIgnoredDuringExecution: terms } } });
}

test('a value that holds gives no warning, and a scaling repeats none', async () => {
  const cluster = new ReadCluster(LEVEL_0_4);
  const db = (replicas: number) =>
    workload(
      'StatefulSet',
      'db',
      { replicas, volumeClaimTemplates: [{ metadata: { name: 'data' }, spec: SIZED }] },
      podSpec({ volumeMounts: [{ name: 'data', mountPath: '/data' }] }),
    );
  assert.match((await cluster.put(db(1))).warnings.join(), /resources, storageClassName: /);
  const budget = object('PodDisruptionBudget', 'db', {
    spec: {
      minAvailable: 1,
      selector: { matchLabels: { app: 'db' } },
      unhealthyPodEvictionPolicy: 'IfHealthyBudget',
    },
  });
  for (const one of [db(2), budget, preferring(1, 1), replacing('Failed')])
    assert.deepEqual((await cluster.put(one)).warnings, []);
});

test('a kind, field, label or annotation without effect is warned of', async () => {
  const cluster = new ReadCluster();
  await cluster.put(workload('DaemonSet', 'agent'));
  await cluster.put(workload('StatefulSet', 'api'));
  await cluster.deployFiles('other', [workload('Deployment', 'api', {}, podSpec(), SHOP)]);
  const budget = (app: string) =>
    object('PodDisruptionBudget', app, { spec: { minAvailable: 1, selector: { matchLabels: { app } } } });
  const kinds = [...storedKinds].filter(([kind, { isInert }]) => isInert ?? kind.endsWith('Binding'));
  for (const one of [
    ...kinds.map(([kind, { apiVersion }]) => object(kind, 'a', { apiVersion })),
    ...['agent', 'api'].map(budget),
    object('Secret', 'a', { type: 'kubernetes.io/service-account-token' }),
    object('Namespace', 'shop', {}, { labels: { 'istio-injection': 'enabled' } }),
    object(
      'Namespace',
      'shop',
      {},
      { annotations: { 'scheduler.alpha.kubernetes.io/node-selector': 'a=b' } },
    ),
    object('PersistentVolume', 'a', {
      spec: { hostPath: { path: '/srv' }, persistentVolumeReclaimPolicy: 'Delete' },
    }),
    web({}, { schedulerName: 'other' }),
    web({}, { readinessGates: [{ conditionType: 'a' }] }),
    web({ resources: { limits: { 'ephemeral-storage': '1Gi' }, requests: { 'ephemeral-storage': '1Gi' } } }),
    preferring(1, 50, 100),
    replacing('TerminatingOrFailed'),
    object('PersistentVolumeClaim', 'a', { spec: SIZED }),
  ])
    assert.equal(
      (await cluster.put(one, undefined, { dryRun: true })).warnings.length,
      1,
      JSON.stringify(one),
    );
  assert.deepEqual(
    (await cluster.put(object('ConfigMap', 'a', {}, { annotations: { owner: 'ann' } }))).warnings,
    [],
  );
});

test('an edited export of a namespace or an account that was not stored is deployed', async () => {
  const cluster = new ReadCluster();
  for (const kind of ['Namespace', 'ServiceAccount']) {
    const shown = await cluster.get(kind, 'default');
    await cluster.deployFiles('shop', [{ ...shown, metadata: { ...shown.metadata, labels: { a: 'b' } } }]);
    assert.equal(at(await cluster.get(kind, 'default'), 'metadata.labels.a'), 'b');
  }
});

test('neither a prune nor a rollback lets a deployer remove the Namespace over its workloads', async () => {
  const cluster = new ReadCluster(LEVEL_0_4);
  const ann = deployerOf('shop');
  await cluster.deployFiles('shop', [web()]);
  await cluster.deployFiles('shop', [namespace({ enforce: 'baseline' }), web()]);
  await assert.rejects(cluster.deployFiles('shop', [web()], { prune: true }, ann), /may not lower/);
  await cluster.as(ann, 'stack.apply', {
    stack: 'shop',
    definition: null,
    revision: 1,
    prune: true,
    digest: null,
  });
  await assert.rejects(cluster.put(web({}, { hostIPC: true })), /violates/);
  await cluster.delete(namespace({}), ann);
});

test("a service gets each login for its registry, first that for its image's path", async () => {
  const cluster = new ReadCluster(LEVEL_0_4);
  const servers = { other: 'r.test/zzz', foreign: 's.test', host: 'https://r.test/v1/', path: 'r.test/team' };
  for (const [name, server] of Object.entries(servers)) {
    const auths = { [server]: { username: name, password: 'a' } };
    await cluster.put(object('Secret', name, { stringData: { '.dockercfg': JSON.stringify(auths) } }));
  }
  const imagePullSecrets = Object.keys(servers).map((name) => ({ name }));
  await cluster.put(web({ image: 'r.test/team/app' }, { imagePullSecrets }));
  const stored = cluster.store.get('credential', cluster.service('shop_web').id)?.auths['r.test'] ?? '';
  assert.deepEqual(
    splitLogins(stored).map((one) => at(JSON.parse(Buffer.from(one, 'base64url').toString()), 'username')),
    ['path', 'host', 'other'],
  );
});
