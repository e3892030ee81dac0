/** A change that stops tasks which nothing replaces says so. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_3, SUPPORTED_FEATURE_LEVEL } from '../../../../../src/base/feature-level.ts';
import type { Warned } from '../../../../../src/model/api.ts';
import type { NodeSpec } from '../../../../../src/model/spec.ts';
import { object, podSpec, workload } from '../../../../support/fixtures/kubernetes.ts';
import { ReadCluster } from '../../../../support/fixtures/kubernetes-reader.ts';
import { makeNode } from '../../../../support/fixtures/planner.ts';
import { StackCluster, target } from '../../../../support/fixtures/stack-cluster.ts';

const agent = (role: string) =>
  target(
    `services: {agent: {image: a, deploy: {mode: global, placement: {constraints: [node.labels.x${role}]}}}}`,
  );

test('a constraint that turns a global service off warns once, in a deploy and in an update', async () => {
  const cluster = new StackCluster(SUPPORTED_FEATURE_LEVEL);
  const deploy = async (condition: string): Promise<string> => {
    const { warnings } = await cluster.apply(agent(condition));
    await cluster.run(2);
    return warnings.join();
  };
  const warning = /global service shop_agent, so all its tasks stop\. Check its constraints$/;
  await deploy('!=a');
  assert.equal(await deploy('!=b'), '');
  assert.match(await deploy('==a'), warning);
  assert.equal(await deploy('==b'), '');
  const { spec } = cluster.service('shop_agent');
  await deploy('!=a');
  const { id, meta } = cluster.service('shop_agent');
  const { warnings = [] } = await cluster.call('service.update', { ref: id, version: meta.version, spec });
  assert.match(warnings.join(), warning);
});

for (const [managers, workers, level, warns] of [
  [1, 0, LEVEL_0_3, false],
  [1, 1, LEVEL_0_3, true],
  [2, 0, LEVEL_0_3, true],
  [3, 1, LEVEL_0_3, false],
  [1, 1, SUPPORTED_FEATURE_LEVEL, false],
] as const)
  test(`with ${managers} managers and ${workers} workers at level ${level}, a new fence ${warns ? 'warns once' : 'does not warn'}`, async () => {
    const cluster = new StackCluster(level);
    for (const { id, meta } of Array.from(cluster.store.all('node')))
      cluster.log.apply([{ kind: 'delete', table: 'node', id, expect: meta.version }]);
    for (let i = 0; i < managers + workers; i++) {
      const object = makeNode(`host${i}`, {
        spec: { role: i < managers ? 'manager' : 'worker' },
        description: { featureLevel: SUPPORTED_FEATURE_LEVEL },
      });
      cluster.log.apply([{ kind: 'create', table: 'node', object }]);
    }
    const says = ({ warnings = [] }: Warned): boolean =>
      /without a leader.*tasks of \w*db /.test(warnings.join());
    const latest = () => ({ ref: 'shop_db', version: cluster.service('shop_db').meta.version });
    const unfenced = target('services: {db: {image: a}}');
    assert.equal(
      says(await cluster.apply(target('services: {db: {image: a, deploy: {x-when-cut-off: stop}}}'))),
      warns,
    );
    const { spec } = cluster.service('shop_db');
    assert.equal(says(await cluster.call('service.update', { ...latest(), spec })), false);
    assert.equal(says(await cluster.apply(unfenced)), false);
    assert.equal(says(await cluster.call('service.rollback', latest())), warns);
    await cluster.apply(unfenced);
    assert.equal(says(await cluster.call('service.update', { ...latest(), spec })), warns);
    assert.equal(
      says(await cluster.call('service.create', { spec: { ...spec, name: 'db', labels: {} } })),
      warns,
    );
  });

const changes: [string, Partial<NodeSpec>, string | undefined][] = [
  ['a harmless label', { labels: { y: 'a' } }, undefined],
  ['a label', { labels: { x: 'a' } }, 'shop_agent, shop_picky'],
  ['a drain', { availability: 'drain' }, 'shop_agent, shop_db, shop_picky'],
  [
    'a taint',
    { taints: [{ key: 'k', value: 'v', effect: 'no-execute' }] },
    'shop_agent, shop_db, shop_picky',
  ],
];

for (const [what, change, names] of changes)
  test(`${what} names the services that no other node can take`, async () => {
    const cluster = new StackCluster(SUPPORTED_FEATURE_LEVEL);
    const placement = 'placement: {constraints: [node.labels.x!=a]}';
    await cluster.apply(
      target(`
volumes: {data: {}}
services:
  web: {image: a}
  logs: {image: a, deploy: {mode: global}}
  agent: {image: a, deploy: {mode: global, ${placement}}}
  picky: {image: a, deploy: {${placement}}}
  db: {image: a, volumes: ["data:/d"], deploy: {placement: {x-volume-affinity: required}}}`),
    );
    await cluster.run(2);
    const object = makeNode('n2', {
      spec: { labels: { x: 'a' } },
      description: { featureLevel: SUPPORTED_FEATURE_LEVEL },
    });
    cluster.log.apply([{ kind: 'create', table: 'node', object }]);
    const { meta, spec } = cluster.store.get('node', 'n1') ?? assert.fail();
    const { warnings } = await cluster.call('node.update', {
      ref: 'n1',
      version: meta.version,
      spec: { ...spec, ...change },
    });
    assert.equal(warnings?.join().replace(/^tasks of (.*) have to leave .*/, '$1'), names);
  });

for (const [change, warns, restored] of [
  ['image: crash, deploy: {replicas: 3}', true, 'good'],
  ['image: crash, deploy: {replicas: 2, labels: {a: b}}', true, 'good'],
  ['image: fixed, deploy: {replicas: 2}', false, 'good'],
] as const)
  test(`"${change}" during a paused update ${warns ? 'warns' : 'does not warn'}, and rolls back to ${restored}`, async () => {
    const cluster = new StackCluster(SUPPORTED_FEATURE_LEVEL);
    const deploy = (keys: string) => cluster.apply(target(`services: {web: {${keys}}}`));
    await deploy('image: good, deploy: {replicas: 2}');
    await cluster.run(2);
    await deploy('image: crash, deploy: {replicas: 2}');
    await cluster.run(10);
    assert.equal(cluster.service('shop_web').updateStatus?.state, 'paused');
    const { warnings } = await deploy(change);
    assert.equal(/resumes the failed update of shop_web/.test(warnings.join()), warns);
    assert.equal(cluster.service('shop_web').previousSpec?.task.container.image.split(':')[0], restored);
  });

test('scaling during a paused rollback warns too, and names the task that it replaces', async () => {
  const cluster = new StackCluster(SUPPORTED_FEATURE_LEVEL);
  const deploy = (image: string, replicas = 2) =>
    cluster.apply(target(`services: {web: {image: '${image}', deploy: {replicas: ${replicas}}}}`));
  for (const image of ['good', 'crash']) {
    await deploy(image);
    await cluster.run(10);
  }
  const service = cluster.service('shop_web');
  const updateStatus = { ...(service.updateStatus ?? assert.fail()), state: 'rollback_paused' } as const;
  cluster.log.apply([
    { kind: 'update', table: 'service', object: { ...service, updateStatus }, expect: service.meta.version },
  ]);
  const { warnings, changes } = await deploy('crash', 3);
  assert.match(warnings.join(), /resumes the failed rollback of shop_web/);
  assert.equal(changes.flatMap(({ restarts = [] }) => restarts).length, 1);
});

const mounting = { volumeMounts: [{ name: 'data', mountPath: '/data' }] };
const claimed = { volumes: [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }] };
const onHost = { ports: [{ containerPort: 80, hostPort: 8080 }] };
const waits = { strategy: { rollingUpdate: { maxUnavailable: 0 } } };

for (const [what, spec, container, pod, expected] of [
  ['beside a claim', {}, mounting, claimed, /only pod .* both would write its claim/],
  ['without room', {}, onHost, {}, /only pod .* no node has room for both/],
  ['with room', {}, {}, {}, /^$/],
  ['that may not be unavailable', waits, onHost, {}, /^$/],
  ['that asks to be recreated', { strategy: { type: 'Recreate' } }, mounting, claimed, /^$/],
] as const)
  test(`an update says whether it stops the only pod of a Deployment ${what}`, async () => {
    const cluster = new ReadCluster();
    await cluster.put(object('PersistentVolumeClaim', 'data', { spec: { accessModes: ['ReadWriteOnce'] } }));
    const put = async (image: string): Promise<string> => {
      const { warnings } = await cluster.put(
        workload('Deployment', 'web', spec, podSpec({ ...container, image }, pod)),
      );
      await cluster.run(10);
      return warnings.filter((one) => one.includes('only pod')).join();
    };
    assert.deepEqual([await put('app:1'), await put('app:1')], ['', '']);
    assert.match(await put('app:2'), expected);
  });
