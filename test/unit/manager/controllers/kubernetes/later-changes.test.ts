/** What a later change, or one in another stack, may do to the services of stored objects. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NEW_META } from '../../../../../src/model/meta.ts';
import { object, podSpec, workload } from '../../../../support/fixtures/kubernetes.ts';
import { deployerOf, KubernetesCluster } from '../../../../support/fixtures/kubernetes-cluster.ts';

const SHOP = { namespace: 'shop' };
const login = (password: string) => object('Secret', 'login', { stringData: { password } }, SHOP);
const usesLogin = { env: [{ name: 'P', valueFrom: { secretKeyRef: { name: 'login', key: 'password' } } }] };
const app = (name: string, container: object = {}) =>
  workload('Deployment', name, {}, podSpec(container), SHOP);
const withDisk = (name: string, metadata: object) =>
  workload(
    'Deployment',
    name,
    {},
    podSpec(
      { ...usesLogin, volumeMounts: [{ name: 'd', mountPath: '/d' }] },
      { volumes: [{ name: 'd', persistentVolumeClaim: { claimName: 'data' } }] },
    ),
    metadata,
  );
const claim = (spec: object, metadata: object) => object('PersistentVolumeClaim', 'data', { spec }, metadata);
const disk = object('PersistentVolume', 'disk', { spec: { hostPath: { path: '/srv/db' } } });
const policy = (peer: object) =>
  object(
    'NetworkPolicy',
    'only',
    { apiVersion: 'networking.k8s.io/v1', spec: { podSelector: {}, ingress: [{ from: [peer] }] } },
    SHOP,
  );
const valuesIn = (cluster: KubernetesCluster, stack: string) =>
  [...cluster.store.all('secret')]
    .filter(({ spec }) => spec.name.startsWith(`${stack}_`))
    .map(({ spec }) => atob(spec.data));
const sourceOf = (cluster: KubernetesCluster, service: string) =>
  cluster.service(service).spec.task.container.mounts[0]?.source;

test('a second copy of an application does not get the Secret of the first', async () => {
  const cluster = new KubernetesCluster();
  for (const stack of ['prod', 'staging'])
    await cluster.deployFiles(stack, [app('web', usesLogin), login(stack)]);
  await cluster.deployFiles('staging', [app('web', usesLogin)], { prune: true });
  await cluster.keep();
  assert.deepEqual(valuesIn(cluster, 'staging'), ['staging']);
});

test('a Secret is lent only to a stack whose deployers may all see it', async () => {
  const cluster = new KubernetesCluster();
  await cluster.deployFiles('db', [login('one')]);
  for (const stacks of [['blog'], ['db', 'shop']]) {
    const identity = {
      id: stacks[0],
      meta: NEW_META,
      name: stacks[0],
      kind: 'token',
      role: 'deployer',
      stacks,
    };
    cluster.log.apply([{ kind: 'create', table: 'identity', object: identity }]);
  }
  await cluster.deployFiles('shop', [app('web', usesLogin)]);
  const { manifests } = await cluster.deployFiles('blog', [app('blog', usesLogin)]);
  assert.deepEqual([valuesIn(cluster, 'shop'), valuesIn(cluster, 'blog')], [['one'], []]);
  assert.match(
    JSON.stringify(manifests?.warnings),
    /Secret login of stack db is not used, because some who may deploy/,
  );
});

test("another stack cannot choose the password that a chart's Secret keeps", async () => {
  const cluster = new KubernetesCluster();
  await cluster.deployFiles('db', [login('lent')]);
  await cluster.deployFiles('team', [withDisk('x', SHOP)]);
  const [{ name }] = cluster.service('team_x').spec.task.container.secrets;
  assert.match(name, /^team_db\.login\./);
  await cluster.call('stack.remove', { stack: 'db' });
  const rendered = { ...login('drawn'), metadata: { name: 'login', ...SHOP, labels: { heritage: 'Helm' } } };
  const { warnings } = await cluster.deployFiles('db', [withDisk('db', SHOP), rendered]);
  assert.match(warnings.join(), /changes, but a workload of stack team may have the old value/);
  assert.deepEqual(valuesIn(cluster, 'db'), ['drawn']);
});

test("a pull Secret that kubectl creates later serves a stack's pods", async () => {
  const cluster = new KubernetesCluster();
  const pod = podSpec({ image: 'registry.test/app' }, { imagePullSecrets: [{ name: 'pull' }] });
  await cluster.deployFiles('blog', [workload('Deployment', 'web', {}, pod, SHOP)]);
  const config = JSON.stringify({ auths: { 'registry.test': { auth: btoa('ann:a') } } });
  await cluster.put(object('Secret', 'pull', { stringData: { '.dockerconfigjson': config } }));
  await cluster.keep();
  const stored = cluster.store.get('credential', cluster.service('blog_web').id);
  assert.deepEqual(Object.keys(stored?.auths ?? {}), ['registry.test']);
});

test('only an admin writes what the pods of all stacks can get', async () => {
  const cluster = new KubernetesCluster();
  const deployer = { ...deployerOf(), stacks: null };
  const priority = object('PriorityClass', 'top', {
    apiVersion: 'scheduling.k8s.io/v1',
    value: 9,
    globalDefault: true,
  });
  for (const one of [disk, priority]) {
    await cluster.denies(() => cluster.put(one, deployer), /ask an admin/);
    await cluster.put(one);
    await cluster.denies(() => cluster.delete(one, deployer), /ask an admin/);
  }
});

test('following another stack ends no atomic deployment, makes no revision and is no drift', async () => {
  const cluster = new KubernetesCluster();
  await cluster.deployFiles('db', [login('one')]);
  const files = (image: string) => [app('web', { ...usesLogin, image }), policy({ podSelector: {} })];
  await cluster.deployFiles('shop', files('app:1'));
  await cluster.deployFiles('shop', files('app:2'), { atomicTimeoutMs: 600_000 });
  await cluster.deployFiles('db', [app('db')]);
  for (const value of ['two', 'three', 'four']) {
    await cluster.deployFiles('db', [login(value)]);
    await cluster.keep(60);
  }
  const follows = () => {
    const { networkPolicy, task } = cluster.service('shop_web').spec;
    assert.match(JSON.stringify(networkPolicy), new RegExp(cluster.service('db_db').id));
    assert.equal(atob(cluster.store.get('secret', task.container.secrets[0].id).spec.data), 'four');
  };
  follows();
  const { revision, atomic, drifted } = await cluster.call('stack.inspect', { stack: 'shop' });
  assert.deepEqual([revision, atomic?.state, drifted], [2, 'watching', []]);

  await cluster.rollBack(1);
  await cluster.keep();
  assert.equal(cluster.service('shop_web').spec.task.container.image, 'app:1');
  follows();
});

test('a policy follows the pods of another namespace that it selects', async () => {
  const cluster = new KubernetesCluster();
  const peer = { namespaceSelector: {}, podSelector: { matchLabels: { app: 'job' } } };
  await cluster.deployFiles('shop', [app('web'), policy(peer)]);
  await cluster.keep();
  await cluster.put(workload('Deployment', 'job', {}, podSpec(), { namespace: 'batch' }));
  await cluster.keep();
  assert.match(
    JSON.stringify(cluster.service('shop_web').spec.networkPolicy),
    new RegExp(cluster.service('batch_job').id),
  );
});

test('a policy for all pods names its own stack in a way that 0.2.0 knows', async () => {
  const cluster = new KubernetesCluster();
  await cluster.deployFiles('shop', [app('web'), policy({ namespaceSelector: {} })]);
  assert.match(JSON.stringify(cluster.service('shop_web').spec.networkPolicy), /"service":"\*"/);
});

test('a claim that is only named keeps its volume when a namesake comes', async () => {
  const cluster = new KubernetesCluster();
  const [a, b] = [{ namespace: 'a' }, { namespace: 'b' }];
  await cluster.deployFiles('shop', [withDisk('db', a)]);
  await cluster.deployFiles('shop', [withDisk('other', b), claim({}, b)]);
  await cluster.deployFiles('shop', [claim({}, a)]);
  assert.deepEqual(
    [sourceOf(cluster, 'shop_db'), sourceOf(cluster, 'shop_other')],
    ['shop_data', 'shop_b-data'],
  );
});

test('a workload whose claim had a PersistentVolume never moves to an empty volume', async () => {
  const cluster = new KubernetesCluster();
  const bound = claim({ volumeName: 'disk' }, SHOP);
  await cluster.deployFiles('shop', [withDisk('db', SHOP), disk, bound, login('one')]);
  await cluster.delete(bound);
  await cluster.put(login('two'));
  await cluster.deployFiles('shop', [withDisk('db', SHOP)]);
  assert.equal(sourceOf(cluster, 'shop_db'), '/srv/db');
  assert.deepEqual(cluster.stored(withDisk('db', SHOP))?.pending, ['waits for PersistentVolumeClaim data']);
});

test('pruning a claim holds back no other change', async () => {
  const cluster = new KubernetesCluster();
  const web = app('web', { envFrom: [{ configMapRef: { name: 'settings' } }] });
  const settings = (V: string) => object('ConfigMap', 'settings', { data: { V } }, SHOP);
  await cluster.deployFiles('shop', [web, settings('1'), claim({}, SHOP)]);
  await cluster.deployFiles('shop', [web, settings('2')], { prune: true });
  assert.deepEqual(cluster.service('shop_web').spec.task.container.env, ['V=2']);
});

test("reinstalling a stack's only workload does not undo its isolation", async () => {
  const cluster = new KubernetesCluster();
  await cluster.put(app('web'));
  await cluster.call('grant.remove', { stack: 'shop', allows: ['reach=*'] });
  await cluster.delete(app('web'));
  await cluster.put(app('web'));
  assert.equal(cluster.store.count('grant'), 0);
});

test('a large ConfigMap from files can be changed through the API, and the files still drop their keys', async () => {
  const cluster = new KubernetesCluster();
  const large = (data: object, metadata: object = {}) =>
    object('ConfigMap', 'large', { data: { a: 'x'.repeat(900_000), ...data } }, { ...SHOP, ...metadata });
  await cluster.deployFiles('shop', [large({ old: '1' })]);
  await cluster.put(large({ old: '1', added: '2' }, { labels: { a: 'b' } }));
  await cluster.deployFiles('shop', [large({})]);
  assert.deepEqual(Object.keys(JSON.parse(cluster.stored(large({})).json).data), ['a', 'added']);
});

test("a rollback names what it undoes of kubectl's work, and leaves Helm's alone", async () => {
  const cluster = new KubernetesCluster();
  await cluster.put(app('api'));
  await cluster.deployFiles('shop', [app('web')]);
  for (const one of [policy({ podSelector: {} }), app('api', { image: 'app:2' })]) await cluster.put(one);
  assert.deepEqual((await cluster.rollBack(2)).warnings, [
    'this removes what kubectl wrote: NetworkPolicy only',
    'this reverts what kubectl wrote: Deployment api',
  ]);
  const annotations = { 'meta.helm.sh/release-name': 'blog' };
  await cluster.put(workload('Deployment', 'blog', {}, podSpec(), { annotations }));
  await assert.rejects(cluster.rollBack(2), /Helm release "blog"; use helm rollback/);
  assert.ok(cluster.store.byName('service', 'shop_blog'));
});

test('a write says that it ends the watch of an atomic deployment', async () => {
  const cluster = new KubernetesCluster();
  await cluster.deployFiles('shop', [app('web')], { atomicTimeoutMs: 600_000 });
  assert.match((await cluster.put(app('api'))).warnings.join(), /ends the watch of an atomic deployment/);
  assert.deepEqual((await cluster.put(app('job'))).warnings, []);
});

test("a Pod's labels cannot change before the upgrade, and one that never gets the end of its input is warned of", async () => {
  const cluster = new KubernetesCluster();
  const pod = (metadata: object) =>
    object('Pod', 'once', { spec: podSpec({ stdin: true, stdinOnce: true }) }, metadata);
  assert.match((await cluster.put(pod({}))).warnings.join(), /stdinOnce: ignored: the input stays open/);
  const { task } = cluster.service('shop_once').spec;
  await assert.rejects(cluster.put(pod({ labels: { a: 'b' } })), { code: 'FAILED_PRECONDITION' });
  assert.deepEqual(cluster.service('shop_once').spec.task, task);
});

test('a Pod that has finished does not run again when its node is removed', async () => {
  const cluster = new KubernetesCluster();
  await cluster.put(object('Pod', 'once', { spec: podSpec({}, { restartPolicy: 'Never' }) }));
  await cluster.run(5);
  const tasks = () => [...cluster.store.tasksOfService(cluster.service('shop_once').id)];
  const [{ id, nodeId, status }] = tasks();
  cluster.log.apply([{ kind: 'report-task', id, nodeId, status: { ...status, state: 'complete' } }]);
  await cluster.run(5);
  cluster.log.apply([{ kind: 'delete', table: 'node', id: nodeId, expect: null }]);
  await cluster.run(60);
  assert.deepEqual(
    tasks().map((one) => one.id),
    [id],
  );
});
