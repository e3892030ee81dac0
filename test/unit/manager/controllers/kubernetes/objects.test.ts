/** Stored objects of Kubernetes, and the services that the leader derives from them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { registration } from '../../../../../src/manager/controllers/images/records.ts';
import { MASK } from '../../../../../src/model/access/masks.ts';
import { documentOf } from '../../../../../src/model/kubernetes/objects.ts';
import { object, podSpec, workload } from '../../../../support/fixtures/kubernetes.ts';
import { deployerOf, KubernetesCluster } from '../../../../support/fixtures/kubernetes-cluster.ts';
import { target } from '../../../../support/fixtures/stack-cluster.ts';

const fromSecret = {
  env: [{ name: 'PASSWORD', valueFrom: { secretKeyRef: { name: 'login', key: 'password' } } }],
};
const web = (container: object = {}, pod: object = {}, spec: object = {}) =>
  workload('Deployment', 'web', spec, podSpec(container, pod));
const login = (password = 'first-value') => object('Secret', 'login', { stringData: { password } });
const service = object('Service', 'web', { spec: { selector: { app: 'web' }, ports: [{ port: 80 }] } });
const ingress = (host: string) =>
  object('Ingress', 'web', {
    apiVersion: 'networking.k8s.io/v1',
    spec: {
      rules: [
        {
          host,
          http: { paths: [{ path: '/', backend: { service: { name: 'web', port: { number: 80 } } } }] },
        },
      ],
    },
  });
const policy = object('NetworkPolicy', 'closed', {
  apiVersion: 'networking.k8s.io/v1',
  spec: { podSelector: {}, policyTypes: ['Ingress'] },
});
const withClaim = web(
  { volumeMounts: [{ name: 'data', mountPath: '/data' }] },
  { volumes: [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }] },
);
const claim = (spec: object = {}) => object('PersistentVolumeClaim', 'data', { spec });
const nfs = object('PersistentVolume', 'nfs', { spec: { nfs: { server: '10.0.0.9', path: '/export' } } });

function* permutations<T>(items: readonly T[]): Generator<T[]> {
  if (items.length === 0) yield [];
  for (const [i, first] of items.entries())
    for (const rest of permutations(items.toSpliced(i, 1))) yield [first, ...rest];
}

test('objects give the same services in any order, and nothing waits at the end', async () => {
  const results = new Set<string>();
  for (const order of permutations([web(fromSecret), login(), service, ingress('shop.test'), policy])) {
    const cluster = new KubernetesCluster();
    for (const one of order) await cluster.put(one);
    assert.deepEqual(
      order.flatMap((one) => cluster.stored(one)?.pending ?? []),
      [],
    );
    const { definition } = await cluster.call('stack.revision', { stack: 'shop', revision: 5 });
    assert.equal(definition.services[1]?.routes?.[0]?.host, 'shop.test');
    assert.ok(definition.services[0]?.networkPolicy);
    results.add(JSON.stringify(definition.services));
  }
  assert.equal(results.size, 1);
});

test('what waits says for what, and starts when that arrives', async () => {
  const cluster = new KubernetesCluster();
  assert.match((await cluster.put(ingress('shop.test'))).warnings.join(), /waits for Service web/);
  assert.match(
    (await cluster.put(web(fromSecret))).warnings.join(),
    /^Deployment\/web\S+: waits for Secret login/,
  );
  await cluster.run(2);
  const states = () =>
    [...cluster.store.tasksOfService(cluster.service('shop_web').id)].map(({ status }) => status);
  assert.deepEqual(
    states().map(({ state }) => state),
    ['pending'],
  );
  assert.match(JSON.stringify(states()), /waits for Secret login/);
  await cluster.put(login());
  await cluster.run(10);
  assert.ok(states().some(({ state }) => state === 'running'));
});

test('what Helm writes before its workload waits for it without a warning', async () => {
  const cluster = new KubernetesCluster();
  const selector = { matchLabels: { app: 'web' } };
  const scaleTargetRef = { kind: 'Deployment', name: 'web' };
  const early = [
    policy,
    object('PodDisruptionBudget', 'web', { apiVersion: 'policy/v1', spec: { selector, maxUnavailable: 1 } }),
    object('Service', 'web', { spec: { type: 'NodePort', selector: { app: 'web' }, ports: [{ port: 80 }] } }),
    object('HorizontalPodAutoscaler', 'web', {
      apiVersion: 'autoscaling/v2',
      spec: { scaleTargetRef, maxReplicas: 3 },
    }),
  ];
  const pending = () => early.flatMap((one) => cluster.stored(one)?.pending ?? []);
  for (const one of early) assert.deepEqual((await cluster.put(one)).warnings, []);
  assert.deepEqual(pending(), [
    'waits for pods',
    'waits for pods with app=web',
    'waits for pods with app=web in stack shop',
    'waits for Deployment web',
  ]);
  assert.deepEqual((await cluster.put(web({ resources: { requests: { cpu: '10m' } } }))).warnings, []);
  assert.deepEqual(pending(), []);
  const { networkPolicy, disruptionBudget, autoscale } = cluster.service('shop_web').spec;
  assert.ok(networkPolicy && disruptionBudget && autoscale);
});

test("a key that is created with `secret create` ends a wait, but only within the writer's rights", async () => {
  const cluster = new KubernetesCluster();
  await cluster.put(web(fromSecret), deployerOf('shop'));
  await cluster.call('secret.create', { spec: { name: 'login.password', labels: {}, data: 'eA==' } });
  await cluster.keep();
  assert.match(cluster.stored(web())?.pending?.join() ?? '', /needs secret=login\.password/);
  assert.ok(cluster.service('shop_web').spec.task.waitsFor);
  await cluster.grant('secret=login.password');
  await cluster.keep();
  assert.equal(cluster.service('shop_web').spec.task.waitsFor, undefined);
});

test("an admin's Service does not give a deployer's waiting Ingress a host that needs a grant", async () => {
  const cluster = new KubernetesCluster();
  await cluster.put(ingress('*.example.com'), deployerOf('shop'));
  await cluster.put(web());
  await cluster.put(service);
  await cluster.put(login());
  assert.equal(cluster.service('shop_web-svc').spec.routes, undefined);
  assert.match(cluster.stored(ingress(''))?.pending?.join() ?? '', /needs host=/);
});

test('the loss of a Secret or a claim replaces no task', async () => {
  for (const [user, used] of [
    [web(fromSecret), [login()]],
    [withClaim, [claim(), nfs]],
  ] as const) {
    const cluster = new KubernetesCluster();
    for (const one of [...used.toReversed(), user]) await cluster.put(one);
    const { task } = cluster.service('shop_web').spec;
    for (const one of used) await cluster.delete(one);
    await cluster.put(service);
    await cluster.keep(60);
    assert.deepEqual(cluster.service('shop_web').spec.task, task);
    assert.match(cluster.stored(user)?.pending?.join() ?? '', /waits for/);
  }
});

test('a claim keeps its volume, and waits for one that it names', async () => {
  const mountOf = (cluster: KubernetesCluster) =>
    JSON.stringify(cluster.service('shop_web').spec.task.container.mounts);
  const local = new KubernetesCluster();
  for (const one of [claim(), withClaim, nfs, service]) await local.put(one);
  await local.keep();
  assert.doesNotMatch(mountOf(local), /10\.0\.0\.9/);
  assert.match((await local.delete(claim())).warnings.join(), /stays.*swarmd volume rm shop_data/);

  const named = new KubernetesCluster();
  for (const one of [withClaim, claim({ volumeName: 'nfs' })]) await named.put(one);
  assert.equal(named.service('shop_web').spec.task.waitsFor, 'waits for PersistentVolume nfs');
  await named.put(nfs);
  await named.keep();
  assert.match(mountOf(named), /10\.0\.0\.9/);
  const second = { ...claim({ volumeName: 'nfs' }), metadata: { name: 'data', namespace: 'blog' } };
  assert.match((await named.put(second)).warnings.join(), /waits for PersistentVolume nfs/);
});

test('`service scale` lasts until the workload itself is written', async () => {
  const cluster = new KubernetesCluster();
  await cluster.put(web({}, {}, { replicas: 2 }));
  await cluster.update('shop_web', (spec) => ({ ...spec, mode: { kind: 'replicated', replicas: 5 } }));
  await cluster.put(policy);
  assert.deepEqual(cluster.service('shop_web').spec.mode, { kind: 'replicated', replicas: 5 });
  await cluster.put(web({}, {}, { replicas: 2 }));
  assert.deepEqual(cluster.service('shop_web').spec.mode, { kind: 'replicated', replicas: 2 });
});

test('a rollback restores the objects, and keeps a later Secret', async () => {
  const cluster = new KubernetesCluster();
  for (const one of [web(), web({ image: 'app:2' }), service, login()]) await cluster.put(one);
  await cluster.rollBack(1);
  const stored = cluster.stored(web());
  assert.match(JSON.stringify(stored && documentOf(stored)), /app:1/);
  assert.deepEqual(
    stored?.templates?.map(({ revision }) => revision),
    [2, 3],
  );
  assert.equal(cluster.stored(service), undefined);
  assert.ok(cluster.stored(login()));
  await cluster.put(policy);
  assert.equal(cluster.service('shop_web').spec.task.container.image, 'app:1');
});

test('an object goes with its service, its namespace or its stack, and unused secrets follow', async () => {
  const cluster = new KubernetesCluster();
  const create = async () => {
    for (const one of [login(), web(fromSecret)]) await cluster.put(one);
  };
  await create();
  await cluster.call('service.remove', { ref: 'shop_web' });
  await cluster.keep();
  assert.equal(cluster.stored(web()), undefined);
  await cluster.run(2);
  await cluster.keep(60);
  assert.equal(cluster.store.count('secret'), 0);
  await cluster.rollBack(2);
  assert.equal(cluster.store.count('secret'), 1);
  for (const remove of [
    () => cluster.call('stack.remove', { stack: 'shop' }),
    () => cluster.delete(object('Namespace', 'shop')),
  ]) {
    await create();
    await remove();
    assert.deepEqual(
      (['kubernetesObject', 'part', 'secret', 'stack'] as const).map((one) => cluster.store.count(one)),
      [0, 0, 0, 0],
    );
  }
});

test("a namespace's removal and a new workload leave a compose service of the stack alone", async () => {
  const cluster = new KubernetesCluster();
  await cluster.apply(target('services: {web: {image: app}}'));
  for (const one of [login(), workload('Deployment', 'api'), object('Namespace', 'shop')])
    await cluster.denies(() => cluster.put(one), /stack shop, which is not from Kubernetes manifests/);
  await cluster.deployFiles('shop', [login()]);
  await assert.rejects(cluster.put(web()), { code: 'ALREADY_EXISTS' });
  await cluster.put(workload('Deployment', 'api'));
  await cluster.delete(object('Namespace', 'shop'));
  assert.ok(cluster.store.byName('service', 'shop_web'));
  assert.equal(cluster.store.byName('service', 'shop_api'), undefined);
});

test('a workload keeps its name when one of another kind gets the same', async () => {
  const cluster = new KubernetesCluster();
  for (const one of [web(), service, workload('StatefulSet', 'web'), workload('Deployment', 'web-svc')])
    await cluster.put(one);
  const names = [...cluster.store.all('kubernetesObject')].map((one) => one.service);
  assert.deepEqual(names, ['shop_web', 'shop_web-svc', 'shop_web-statefulset', 'shop_web-svc-deployment']);
});

test('imagePullSecrets become the credentials of the service', async () => {
  const cluster = new KubernetesCluster();
  const auths = {
    'https://registry.test/v1/': { auth: btoa('ann:a:b') },
    'other.test': { auth: btoa('bob:c') },
  };
  await cluster.put(web({ image: 'registry.test/app' }, { imagePullSecrets: [{ name: 'pull' }] }));
  await cluster.put(
    object('Secret', 'pull', { stringData: { '.dockerconfigjson': JSON.stringify({ auths }) } }),
  );
  const stored =
    cluster.store.get('credential', cluster.service('shop_web').id)?.auths['registry.test'] ?? '';
  assert.partialDeepStrictEqual(JSON.parse(Buffer.from(stored, 'base64url').toString()), {
    username: 'ann',
    password: 'a:b',
  });
  const warningsWith = async (image: string): Promise<string> => {
    const pod = { imagePullSecrets: [{ name: 'pull' }], initContainers: [{ name: 'init', image }] };
    return JSON.stringify((await cluster.put(web({ image: 'registry.test/app' }, pod))).warnings);
  };
  assert.doesNotMatch(await warningsWith('busybox'), /imagePullSecrets/);
  assert.match(await warningsWith('other.test/init'), /a credential helper for other\.test/);
});

test('a request above its limit is warned of, and a toleration of a lost node is not', async () => {
  const warningsOf = async (container: object, pod = {}): Promise<string> =>
    (await new KubernetesCluster().put(web(container, pod))).warnings.join();
  const resources = (cpu: string) => ({ resources: { requests: { cpu }, limits: { cpu: '1' } } });
  assert.match(await warningsOf(resources('1001m')), /requests\.cpu: it exceeds the limit/);
  const staying = (tolerationSeconds: number) => ({
    tolerations: [{ key: 'node.kubernetes.io/unreachable', operator: 'Exists', tolerationSeconds }],
  });
  assert.equal(await warningsOf(resources('1000m'), staying(6_000)), '');
});

test('bad writes change nothing', async () => {
  const cluster = new KubernetesCluster();
  const { document } = await cluster.put(web());
  await cluster.put(web({ image: 'app:2' }));
  const { index } = cluster.store;
  const hostPath = web(
    { volumeMounts: [{ name: 'a', mountPath: '/a' }], ...fromSecret },
    { volumes: [{ name: 'a', hostPath: { path: '/etc' } }] },
  );
  const deep = JSON.parse(`${'['.repeat(200)}${']'.repeat(200)}`);
  const cases: [code: string, call: () => Promise<unknown>][] = [
    [
      'CONFLICT',
      () => cluster.put(web(), undefined, { resourceVersion: Number(document.metadata.resourceVersion) }),
    ],
    ['CONFLICT', () => cluster.put(web(), undefined, { uid: 'another' })],
    ['ALREADY_EXISTS', () => cluster.put(web(), undefined, { verb: 'create' })],
    ['NOT_FOUND', () => cluster.delete(service)],
    ['INVALID_ARGUMENT', () => cluster.put(web({ image: 'NO IMAGE' }))],
    ['INVALID_ARGUMENT', () => cluster.put(object('Widget', 'a'))],
    ['INVALID_ARGUMENT', () => cluster.put(object('ConfigMap', 'a', { data: { a: MASK } }))],
    ['INVALID_ARGUMENT', () => cluster.put(object('Role', 'a', { rules: deep }))],
    ['RESOURCE_EXHAUSTED', () => cluster.put(login('x'.repeat(2_000_000)))],
    ['PERMISSION_DENIED', () => cluster.put(hostPath, deployerOf('shop'))],
    ['PERMISSION_DENIED', () => cluster.put(hostPath, deployerOf('shop'), { dryRun: true })],
    ['PERMISSION_DENIED', () => cluster.put(login(), deployerOf('blog'))],
    ['PERMISSION_DENIED', () => cluster.delete(web(), deployerOf('blog'))],
    ['PERMISSION_DENIED', () => cluster.put(nfs, deployerOf('*'))],
  ];
  for (const [code, call] of cases) await assert.rejects(call(), { code }, String(call));
  await cluster.put(login(), undefined, { dryRun: true });
  await cluster.put(web({ image: 'app:2' }));
  assert.equal(cluster.store.index, index);
});

test("the audit log has no Secret's value, and Helm's records make no revision", async () => {
  const cluster = new KubernetesCluster();
  for (const one of [login(), login('second-value'), object('Secret', 'sh.helm.release.v1.a.v1')])
    await cluster.put(one);
  const records = JSON.stringify(await cluster.call('audit.list', {} as never));
  assert.match(records, /Secret shop\/login/);
  assert.doesNotMatch(records, /(first|second)-value/);
  assert.equal((await cluster.history()).length, 2);
});

test('a newer build of a pushed image comes with a new template or with files, not with scaling', async () => {
  const cluster = new KubernetesCluster();
  const [node = assert.fail()] = cluster.store.all('node');
  const push = (digit: string) => {
    const build = { digest: `sha256:${digit.repeat(64)}`, name: 'app:1', sizeBytes: 1 };
    cluster.log.apply(
      registration(cluster.store, node.id, { ...build, platform: node.description.platform }, 0),
    );
  };
  const task = () => cluster.store.byName('service', 'shop_web')?.spec.task;
  push('a');
  await cluster.put(web());
  const first = task();
  push('b');
  await cluster.put(web({}, {}, { replicas: 2 }));
  assert.deepEqual(task(), first);
  await cluster.put(web({ args: ['x'] }));
  assert.match(task()?.container.image ?? '', /:b{64}$/);
  push('c');
  await cluster.deployFiles('shop', [
    { ...web({ args: ['x'] }), metadata: { name: 'web', namespace: 'shop' } },
  ]);
  assert.match(task()?.container.image ?? '', /:c{64}$/);
});
