/** Atomic deployments, concluded by the leader without a client. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { LEVEL_0_3 } from '../../../../../src/base/feature-level.ts';
import type { PortFault } from '../../../../../src/model/routes/port-faults.ts';
import { isUp } from '../../../../../src/model/task-state.ts';
import { StackCluster, target } from '../../../../support/fixtures/stack-cluster.ts';

const ATOMIC = { atomicTimeoutMs: 30_000 };
const GOOD = 'services: {web: {image: "web:1"}, db: {image: db}}';
const next = (db: string, more = ''): string => `services: {web: {image: "web:2"}, db: ${db}, ${more}}`;

async function deployed(text = GOOD): Promise<StackCluster> {
  const cluster = new StackCluster();
  await cluster.elect();
  await cluster.apply(target(text));
  await cluster.run(1);
  return cluster;
}

const atomicOf = ({ store }: StackCluster) => store.get('stack', 'shop')?.atomic;
const images = ({ store }: StackCluster): string[] =>
  store
    .all('service')
    .flatMap(({ spec, pendingDelete }) => (pendingDelete ? [] : [spec.task.container.image]))
    .sort();

const failures: readonly [name: string, text: string, seconds: number, message: RegExp][] = [
  ['an update pauses', next('{image: crash}'), 3, /^service shop_db: update paused.*non-zero exit/],
  ['a server exits', next('{image: once}'), 3, /^service shop_db: update paused.*exit code 0$/],
  [
    'an update rolls back',
    next('{image: crash, deploy: {update_config: {failure_action: rollback}}}'),
    3,
    /^service shop_db: its update was rolled back/,
  ],
  [
    'a new service crash-loops',
    next('{image: db}', 'x: {image: crash}'),
    15,
    /^service shop_x: its tasks keep exiting/,
  ],
  [
    'a job fails',
    next(
      '{image: db}',
      'x: {image: crash, deploy: {mode: replicated-job, restart_policy: {condition: none}}}',
    ),
    3,
    /^service shop_x: a task failed and is not restarted/,
  ],
  [
    'a task finds no node',
    next('{image: db}', 'x: {image: x, deploy: {placement: {constraints: [node.id==none]}}}'),
    31,
    /^service shop_x: not up in time: no suitable node/,
  ],
];

for (const [name, text, seconds, message] of failures) {
  it(`the whole stack is rolled back by a new leader when ${name}`, async () => {
    const cluster = await deployed();
    await cluster.apply(target(text), ATOMIC);
    await cluster.elect();
    await cluster.run(seconds);
    assert.deepEqual([atomicOf(cluster)?.state, images(cluster)], ['rolled-back', ['db', 'web:1']]);
    assert.match(atomicOf(cluster)?.message ?? '', message);
    assert.deepEqual(await cluster.history(), ['1 deploy', '2 deploy', '3 rollback']);
    const history = await cluster.call('stack.history', { stack: 'shop' });
    assert.equal(history.at(-1)?.note, `to revision 1: ${atomicOf(cluster)?.message}`);
  });
}

it('succeeds once the changed services have been up for their monitor time, whatever the others do', async () => {
  const cluster = await deployed('services: {web: {image: "web:1"}, db: {image: crash}}');
  const more =
    'g: {image: g, deploy: {mode: global}}, j: {image: j, deploy: {mode: replicated-job}}, z: {image: z, deploy: {replicas: 0}}';
  await cluster.apply(target(next('{image: crash}', more)), ATOMIC);
  await cluster.run(4);
  assert.equal(atomicOf(cluster)?.state, 'watching');
  await cluster.run(4);
  assert.equal(atomicOf(cluster)?.state, 'succeeded');
});

it('succeeds only once the new tasks have settled, if that takes longer than the monitor time', async () => {
  const cluster = new StackCluster(LEVEL_0_3);
  await cluster.elect();
  const deploy = '{x-rollout: {strategy: rolling}, update_config: {delay: 40s}}';
  await cluster.apply(target(`services: {web: {image: web, deploy: ${deploy}}}`), ATOMIC);
  // The timeout of 30 s has passed by then, but it applies only to tasks that are not up.
  await cluster.run(35);
  assert.equal(atomicOf(cluster)?.state, 'watching');
  await cluster.run(10);
  assert.equal(atomicOf(cluster)?.state, 'succeeded');
});

it('a first deployment waits for dependencies until the deadline, blames the cause, and removes its services', async () => {
  const cluster = new StackCluster();
  await cluster.elect();
  await cluster.apply(target('services: {app: {image: app, depends_on: [db]}, db: {image: stuck}}'), ATOMIC);
  await cluster.run(29);
  assert.equal(atomicOf(cluster)?.state, 'watching');
  await cluster.run(3);
  assert.match(atomicOf(cluster)?.message ?? '', /^service shop_db \(and 1 more\): not up in time/);
  assert.deepEqual([images(cluster), await cluster.history()], [[], ['1 deploy', '2 rollback']]);
});

it('a rollback that is impossible is reported, and changes nothing', async () => {
  const cluster = new StackCluster();
  await cluster.elect();
  await cluster.call('secret.create', { spec: { name: 'tls', labels: {}, data: 'eA==' } });
  await cluster.apply(
    target('services: {web: {image: a, secrets: [tls]}}\nsecrets: {tls: {external: true}}'),
  );
  await cluster.run(1);
  await cluster.apply(target('services: {web: {image: crash}}'), ATOMIC);
  await cluster.call('secret.remove', { ref: 'tls' });
  await cluster.run(3);
  assert.deepEqual([atomicOf(cluster)?.state, images(cluster)], ['rollback-failed', ['crash']]);
  assert.match(atomicOf(cluster)?.message ?? '', /update paused.*the rollback failed.*secret not found: tls/);
});

it('a newer deployment ends the watch', async () => {
  const cluster = await deployed();
  await cluster.apply(target(next('{image: stuck}')), ATOMIC);
  await cluster.apply(target(next('{image: crash}')));
  await cluster.run(3);
  assert.deepEqual([atomicOf(cluster), images(cluster)], [undefined, ['crash', 'web:2']]);
});

for (const link of ['depends_on: {db: {restart: true}}', 'volumes_from: [db]']) {
  const linked = (db: string): string => `services: {web: {image: web, ${link}}, db: {image: ${db}}}`;

  it(`watches an unchanged service that it restarts through ${link}`, async () => {
    const cluster = await deployed(linked('db'));
    await cluster.run(1);
    await cluster.apply(target(linked('db2')), ATOMIC);
    cluster.crashes = ({ spec, meta }) => spec.container.image === 'web' && meta.createdAt > 2_900;
    await cluster.run(25);
    assert.deepEqual([atomicOf(cluster)?.state, images(cluster)], ['rolled-back', ['db', 'web']]);
    assert.match(atomicOf(cluster)?.message ?? '', /^service shop_web: /);
    cluster.crashes = () => false;
    await cluster.apply(target(linked('db3')), ATOMIC);
    await cluster.run(25);
    assert.equal(atomicOf(cluster)?.state, 'succeeded');
  });

  it(`ignores that service, with ${link}, if the change replaces no task`, async () => {
    const cluster = await deployed(linked('db'));
    cluster.crashes = ({ spec }) => spec.container.image === 'web';
    await cluster.apply(target(linked('db, deploy: {labels: {a: b}}')), ATOMIC);
    await cluster.run(1);
    assert.equal(atomicOf(cluster)?.state, 'succeeded');
  });
}

it('one that supersedes an undecided one returns to the revision before both', async () => {
  const cluster = await deployed();
  await cluster.apply(target(next('{image: stuck}')), ATOMIC);
  await cluster.apply(target(next('{image: crash}')), ATOMIC);
  await cluster.run(3);
  assert.deepEqual([atomicOf(cluster)?.state, images(cluster)], ['rolled-back', ['db', 'web:1']]);
});

it('the update of a data container succeeds although it exits', async () => {
  const text = (data: string): string =>
    `services: {web: {image: web, volumes_from: [data]}, data: {image: ${data}}}`;
  const cluster = await deployed(text('once1'));
  await cluster.apply(target(text('once2')), ATOMIC);
  await cluster.run(10);
  assert.deepEqual(
    [atomicOf(cluster)?.state, cluster.service('shop_data').updateStatus?.state],
    ['succeeded', 'completed'],
  );
});

it('the earlier run of a migration does not count when its spec returns', async () => {
  const text = (job: string, db = 'db'): string =>
    `services: {web: {image: web, depends_on: {job: {condition: service_completed_successfully}}}, job: {image: ${job}, depends_on: [db]}, db: {image: ${db}}}`;
  const cluster = await deployed(text('once1'));
  await cluster.run(2);
  await cluster.apply(target(text('once2')));
  await cluster.run(10);
  await cluster.apply(target(text('once2', 'stuck')));
  await cluster.apply(target(text('once1', 'stuck')), ATOMIC);
  await cluster.run(2);
  assert.equal(atomicOf(cluster)?.state, 'watching');
});

for (const condition of ['none', 'on-failure']) {
  const text = (image: string): string =>
    `services: {w: {image: ${image}, deploy: {replicas: 2, restart_policy: {condition: ${condition}}}}}`;

  for (const [first, others, state, image] of [
    ['crash', ['once'], 'succeeded', 'once'],
    ['once', ['crash'], 'rolled-back', 'once'],
    ['once', ['crash', 'once2'], 'succeeded', 'once2'],
    ['server', ['once', 'once'], 'rolled-back', 'server'],
  ] as const) {
    it(`${first}, then ${others.join(' and ')}, with restart condition ${condition}: ${state}`, async () => {
      const cluster = await deployed(text(first));
      for (const other of others) {
        await cluster.apply(target(text(other)), ATOMIC);
        await cluster.run(20);
      }
      assert.deepEqual(
        [atomicOf(cluster)?.state, images(cluster), cluster.service('shop_w').updateStatus?.state],
        [state, [image], 'completed'],
      );
    });
  }
}

it('the earlier run of a one-shot service does not count when its spec returns', async () => {
  const text = (image: string): string =>
    `services: {w: {image: ${image}, deploy: {restart_policy: {condition: none}}}}`;
  const cluster = await deployed(text('once1'));
  await cluster.apply(target(text('once2')));
  await cluster.run(10);
  cluster.crashes = () => true;
  await cluster.apply(target(text('once1')), ATOMIC);
  await cluster.run(3);
  assert.deepEqual([atomicOf(cluster)?.state, images(cluster)], ['rolled-back', ['once2']]);
});

it('a global service may have no node, but not lose all that it had', async () => {
  const text = (constraint: string): string =>
    `services: {g: {image: g, deploy: {mode: global, placement: {constraints: [${constraint}]}}}}`;
  for (const [before, state, running] of [
    ['', 'rolled-back', 1],
    ['node.labels.a==c', 'succeeded', 0],
  ] as const) {
    const cluster = await deployed(text(before));
    await cluster.apply(target(text('node.labels.a==b')), ATOMIC);
    await cluster.run(10);
    const tasks = cluster.store.all('task').filter(({ status }) => status.state === 'running');
    assert.deepEqual([atomicOf(cluster)?.state, tasks.length], [state, running]);
  }
});

/** Deploys a route to port 81, and lets the node report `fault` of the running task. */
async function routedBadly(fault: Partial<PortFault>, atomicTimeoutMs = 600_000) {
  const cluster = new StackCluster(LEVEL_0_3);
  const routed = (port: number) =>
    target(`services: {web: {image: web, x-routes: ["http://a.test=${port}"]}}`);
  await cluster.elect();
  await cluster.apply(routed(80));
  await cluster.run(1);
  await cluster.apply(routed(81), { atomicTimeoutMs });
  await cluster.run(2);
  const { id, nodeId, status } = cluster.store.all('task').find(isUp) ?? assert.fail();
  const report = (more: object) =>
    cluster.log.apply([{ kind: 'report-task', id, nodeId, status: { ...status, ...more } }]);
  report({ portFaults: [{ port: 81, cause: 'wrong-port', listensOn: ['0.0.0.0:80'], ...fault }] });
  await cluster.run(10);
  return { cluster, report };
}

for (const [cause, timeoutMs, seconds] of [
  ['wrong-port', 600_000, 120],
  ['loopback-only', 30_000, 30],
] as const)
  it(`rolls back a release whose route cannot reach its task: ${cause}`, async () => {
    const { cluster } = await routedBadly({ cause }, timeoutMs);
    await cluster.skip(seconds);
    assert.equal(atomicOf(cluster)?.state, 'rolled-back');
    assert.match(atomicOf(cluster)?.message ?? '', /^service shop_web: .*port 81.*bound to 0\.0\.0\.0:80/);
    assert.equal(cluster.service('shop_web').spec.routes?.[0]?.targetPort, 80);
  });

it('accepts a task that opens its routed port late', async () => {
  const { cluster, report } = await routedBadly({});
  assert.equal(atomicOf(cluster)?.state, 'watching');
  report({});
  await cluster.run(10);
  assert.equal(atomicOf(cluster)?.state, 'succeeded');
});

it("ignores a port that no route needs, or that the node's own router reaches", async () => {
  for (const fault of [{ port: 82 }, { isOnHost: true }] as const)
    assert.equal(atomicOf((await routedBadly(fault)).cluster)?.state, 'succeeded');
});

for (const [ports, state] of [
  [[81], 'succeeded'],
  [[80, 81], 'rolled-back'],
] as const)
  it(`a release with two unchanged routes, of which those to ${ports.join(' and ')} are dead: ${state}`, async () => {
    const cluster = new StackCluster(LEVEL_0_3);
    const file = (version: number) =>
      target(
        `services: {web: {image: "web:${version}", x-routes: ["http://a.test=80", "http://b.test=81"]}}`,
      );
    await cluster.elect();
    await cluster.apply(file(1));
    await cluster.run(2);
    await cluster.apply(file(2), { atomicTimeoutMs: 600_000 });
    await cluster.run(3);
    const { id, nodeId, status } = cluster.store.all('task').find(isUp) ?? assert.fail();
    const portFaults = ports.map((port) => ({ port, cause: 'wrong-port', listensOn: ['0.0.0.0:82'] }));
    cluster.log.apply([{ kind: 'report-task', id, nodeId, status: { ...status, portFaults } }]);
    await cluster.run(10);
    await cluster.skip(120);
    assert.equal(atomicOf(cluster)?.state, state);
  });
