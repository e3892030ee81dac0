/** Files that are deployed as several stacks into one namespace. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { memberOf } from '../../../../../src/manager/cluster/dispatcher/core/members.ts';
import { offerOf } from '../../../../../src/manager/state/reach-index.ts';
import { type Caller, LOCAL_ADMIN } from '../../../../../src/model/access/caller.ts';
import { defaultNetwork } from '../../../../../src/stacks/compose/declarations.ts';
import { object, podSpec, workload } from '../../../../support/fixtures/kubernetes.ts';
import { deployerOf, KubernetesCluster } from '../../../../support/fixtures/kubernetes-cluster.ts';
import { startManifestCli } from '../../../../support/fixtures/manifest-cli.ts';

const app = (name: string, host = 'none') =>
  workload('Deployment', name, {}, podSpec({ env: [{ name: 'HOST', value: host }] }));
const service = (port: number) =>
  object('Service', 'db', { spec: { selector: { app: 'db' }, ports: [{ port }] } });
const closed = object('NetworkPolicy', 'closed', {
  apiVersion: 'networking.k8s.io/v1',
  spec: { podSelector: {} },
});

test('a deployment says where a policy misses the pods of another stack, in either order', async (t) => {
  const { deploy } = await startManifestCli(t);
  await deploy([app('web')], 'web');
  assert.match(
    (await deploy([app('db'), closed], 'db')).stderr,
    /does not apply to the pods that stack web has/,
  );
  assert.match((await deploy([app('job')], 'job')).stderr, /NetworkPolicy closed of stack db does not apply/);
  await deploy([closed], 'web');
  assert.doesNotMatch((await deploy([app('job'), closed], 'job')).stderr, /does not apply/);
});

test('a deployment names the grant that a bare name needs', async (t) => {
  const { deploy, run } = await startManifestCli(t);
  await deploy([app('db'), service(80)], 'db');
  assert.doesNotMatch((await deploy([app('web', 'db')], 'web')).stderr, /resolve/);
  await run('grant rm web reach=*');
  assert.match((await deploy([app('web', 'db:80')], 'web')).stderr, /swarmd grant add web reach=db/);
});

test("a deployer's stacks keep its Service in a foreign namespace after an admin has edited it", async () => {
  const cluster = new KubernetesCluster();
  const deployer = deployerOf('team-*');
  const documents = [app('db'), service(80)].map((document) => ({ document, file: '-', lines: 1 }));
  const target = { stack: 'team-db', definition: null, revision: null, prune: false, digest: null };
  await cluster.as(deployer, 'stack.apply', { ...target, manifests: { documents } });
  await cluster.put({ ...service(81), metadata: { name: 'db', namespace: 'default' } });
  const stored = cluster.store.get('kubernetesObject', 'team-db/default/Service/db') ?? assert.fail();
  assert.match(stored.json, /81/);
  assert.deepEqual(offerOf(stored).onlyTo, ['team-*']);
});

function apply(cluster: KubernetesCluster, caller: Caller, stack: string, ...objects: object[]) {
  const documents = objects.map((document) => ({ document, file: '-', lines: 1 }));
  const target = { stack, definition: null, revision: null, prune: false, digest: null };
  return cluster.as(caller, 'stack.apply', { ...target, manifests: { documents } });
}

const within = (namespace: string, one: object): object => ({
  ...one,
  metadata: { ...(one as { metadata: object }).metadata, namespace },
});

test('a policy admits the pods of another stack, and tells no reader of its own stack their names', async () => {
  const cluster = new KubernetesCluster();
  const deployer = deployerOf('shop');
  const from = [{ namespaceSelector: {}, podSelector: { matchLabels: { tier: 'all' } } }];
  await apply(cluster, LOCAL_ADMIN, 'bank', app('ledger'));
  await cluster.put(app('db'), deployer);
  await cluster.put({ ...closed, spec: { podSelector: {}, ingress: [{ from }] } }, deployer);
  await apply(cluster, LOCAL_ADMIN, 'bank', app('vault'));
  await cluster.keep();
  await cluster.run(5);
  for (const [method, params] of [
    ['service.inspect', { ref: 'shop_db' }],
    ['service.list', {}],
    ['stack.revision', { stack: 'shop', revision: 2 }],
  ] as const) {
    const shown = JSON.stringify(await cluster.as(deployer, method, params));
    assert.match(shown, /networkPolicy/, method);
    assert.doesNotMatch(shown, /bank|ledger|vault/, method);
  }
  // Nothing else can show them either.
  const { spec, previousSpec } = cluster.service('shop_db');
  const objects = [...cluster.store.all('kubernetesObject')].filter(({ stack }) => stack === 'shop');
  assert.doesNotMatch(JSON.stringify([spec, previousSpec, objects]), /bank|ledger|vault/);
  for (const name of ['bank_ledger', 'bank_vault']) {
    const [task = null] = cluster.store.tasksOfService(cluster.service(name).id);
    assert.equal(memberOf(cluster.store, task)?.kind, 'member', name);
  }
});

test("a deployer's Service is offered under no name that reads as another namespace's, or as a pod's", async () => {
  const cluster = new KubernetesCluster();
  const named = (name: string): object => ({ ...service(80), metadata: { name } });
  const services = [
    within('team-a', named('db')),
    within('team-db.prod', named('db-0')),
    within('team-B', named('cache')),
    within('team-a', named('web-0.web')),
  ];
  await apply(cluster, deployerOf('team-*'), 'team-a', ...services);
  const offers = [...cluster.store.all('kubernetesObject')].map(offerOf);
  assert.equal(offers.length, services.length);
  assert.deepEqual(
    offers.flatMap(({ name, onlyTo }) => (onlyTo === undefined ? name : [])),
    ['db.team-a.svc.cluster.local'],
  );
});

test("a deployer's older namesake does not stand in for an admin's object, whoever edits it", async () => {
  const cluster = new KubernetesCluster();
  const settings = (host: string) => within('shop', object('ConfigMap', 'settings', { data: { host } }));
  await apply(cluster, deployerOf('shop'), 'shop', settings('theirs'), within('shop', service(80)));
  await apply(cluster, LOCAL_ADMIN, 'shop', within('shop', service(81)));
  await apply(cluster, LOCAL_ADMIN, 'tools', settings('ours'));
  const pod = podSpec({ envFrom: [{ configMapRef: { name: 'settings' } }] });
  await apply(cluster, LOCAL_ADMIN, 'web', within('shop', workload('Deployment', 'web', {}, pod)));
  assert.match(JSON.stringify(cluster.service('web_web').spec.task.container), /tools|ours/);
  assert.deepEqual(offerOf(cluster.stored(service(81)) ?? assert.fail()).creatorStacks, ['shop']);
});

test('a stack keeps the encrypted network that was created for it, and is not told to remove it', async () => {
  const cluster = new KubernetesCluster();
  const [node = assert.fail()] = cluster.store.all('node');
  const able = { ...node, description: { ...node.description, wireguardKey: 'key' } };
  cluster.log.apply([{ kind: 'update', table: 'node', object: able, expect: node.meta.version }]);
  const spec = { ...defaultNetwork('shop'), name: 'shop_default', encrypted: true };
  const { id } = await cluster.call('network.create', { spec });
  const settings = object('ConfigMap', 'settings');
  const warnings = [...(await cluster.put(settings)).warnings, ...(await cluster.put(app('db'))).warnings];
  for (const one of [app('db'), settings]) await cluster.delete(one);
  await cluster.run(5);
  await cluster.keep(60);
  warnings.push(...(await cluster.put(app('db'))).warnings);
  assert.equal(cluster.service('shop_db').spec.task.networks[0]?.target, id);
  assert.deepEqual(warnings, []);
  assert.doesNotMatch(
    JSON.stringify(await apply(cluster, LOCAL_ADMIN, 'shop', app('web'))),
    /different options/,
  );
});
