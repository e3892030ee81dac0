/** Every way to a new spec passes the same checks, and a spec that fails them stops no task. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ManualClock } from '../../../support/fakes/manual-clock.ts';
import { SUPPORTED_FEATURE_LEVEL } from '../../../../src/base/feature-level.ts';
import { silentLogger } from '../../../../src/base/log.ts';
import { CanaryAnalyzer } from '../../../../src/manager/controllers/canary/analyzer.ts';
import { updateImage } from '../../../../src/manager/controllers/follow/auto-updates.ts';
import { refuseUnstartable } from '../../../../src/manager/admission/startable.ts';
import { clusterReference, UNKNOWN_DIGEST } from '../../../../src/model/images/reference.ts';
import { registration } from '../../../../src/manager/controllers/images/records.ts';
import type { TrafficSample } from '../../../../src/manager/controllers/traffic/samples.ts';
import { LOCAL_ADMIN } from '../../../../src/model/access/caller.ts';
import type { NodeId } from '../../../../src/model/ids.ts';
import { NO_RESPONSES } from '../../../../src/model/routes/traffic.ts';
import type { ServiceSpec } from '../../../../src/model/spec.ts';
import { isServing } from '../../../../src/model/task-state.ts';
import { TeamCluster } from '../../../support/fixtures/team-cluster.ts';
import { DEPLOYER } from '../../../support/fixtures/ways-out.ts';

const ROLLS_BACK = 'update_config: {failure_action: rollback, order: start-first}';

class Cluster extends TeamCluster {
  constructor() {
    super(SUPPORTED_FEATURE_LEVEL);
  }

  async deploy(web: string, rest = '', caller = LOCAL_ADMIN): Promise<void> {
    const objects =
      'secrets: {key: {environment: VALUE}}, configs: {conf: {content: a}}, networks: {back: {}}';
    await this.deployAs(caller, `{services: {web: {${web}}, ${rest}}, ${objects}}`);
  }

  act(method: 'service.rollback' | 'service.promote'): Promise<unknown> {
    return this.call(method, { ref: 'shop_web', version: this.service('shop_web').meta.version });
  }

  async removeAll(table: 'secret' | 'config'): Promise<void> {
    for (const { id } of this.store.all(table)) await this.call(`${table}.remove`, { ref: id });
  }

  push(name: string, digit: string, architecture = 'amd64'): void {
    const image = {
      name,
      digest: `sha256:${digit.repeat(64)}`,
      platform: { os: 'linux', architecture },
      sizeBytes: 1,
    };
    this.log.apply(registration(this.store, 'n1' as NodeId, image, 0));
  }

  /** Lets time pass, and returns the ids of the tasks of `web` that serve then. */
  async settled(): Promise<string[]> {
    await this.run(15);
    const ids = [...this.store.tasksOfService(this.service('shop_web').id)]
      .filter(isServing)
      .map(({ id }) => id);
    assert.notEqual(ids.length, 0);
    return ids.sort();
  }
}

const withImage =
  (image: string) =>
  (spec: ServiceSpec): ServiceSpec => ({
    ...spec,
    task: { ...spec.task, container: { ...spec.task.container, image } },
  });

const losses: readonly [string, string, (cluster: Cluster) => Promise<unknown>, RegExp][] = [
  ['secret', 'secrets: [key]', (one) => one.removeAll('secret'), /its secret shop_key\S* was removed/],
  ['config', 'configs: [conf]', (one) => one.removeAll('config'), /its config shop_conf\S* was removed/],
  [
    'network',
    'networks: [back]',
    (one) => one.call('network.remove', { ref: 'shop_back' }),
    /its network \S+ was removed/,
  ],
  [
    'port',
    'ports: ["80:80"]',
    (one) => one.deployAs(LOCAL_ADMIN, 'services: {a: {image: a, ports: ["80:80"]}}', 'blog'),
    /port '?80/,
  ],
  [
    'quota',
    'deploy: {replicas: 2}',
    (one) => one.call('quota.set', { pattern: 'shop', tasks: 1 }),
    /quota shop exceeded/,
  ],
];

for (const [what, setting, lose, message] of losses) {
  test(`no rollback restores a spec that has lost its ${what}`, async () => {
    const cluster = new Cluster();
    await cluster.deploy(`image: v1, ${setting}`);
    const before = await cluster.settled();
    await cluster.deploy(`image: crash, deploy: {${ROLLS_BACK}}`);
    await cluster.run(0.25);
    await lose(cluster);
    assert.partialDeepStrictEqual(before, await cluster.settled());
    const { updateStatus } = cluster.service('shop_web');
    assert.equal(updateStatus?.state, 'paused');
    assert.match(updateStatus.message, message);
    await assert.rejects(cluster.act('service.rollback'), { code: 'FAILED_PRECONDITION', message });
  });
}

for (const [caller, state] of [
  [DEPLOYER, 'paused'],
  [LOCAL_ADMIN, 'rollback_completed'],
] as const) {
  test(`without its grant, the failed update of the role ${caller.role} ends as ${state}`, async () => {
    const cluster = new Cluster();
    await cluster.grant('privileged');
    await cluster.deploy('image: v1, privileged: true', '', DEPLOYER);
    const before = await cluster.settled();
    await cluster.deploy(`image: crash, deploy: {${ROLLS_BACK}}`, '', caller);
    await cluster.call('grant.remove', { stack: 'shop', allows: [] });
    assert.deepEqual(await cluster.settled(), before);
    assert.equal(cluster.service('shop_web').updateStatus?.state, state);
  });
}

test('a service that runs is not updated to a platform, an image or a provider that the cluster lacks', async () => {
  const cluster = new Cluster();
  await cluster.deploy('image: v0, platform: linux/riscv64');
  await cluster.deploy('image: v1, platform: linux/amd64');
  const before = await cluster.settled();
  const foreign = /is for the platform linux\/riscv64, but the nodes have linux\/amd64/;
  cluster.push('app:1', '1', 'riscv64');
  await assert.rejects(cluster.deploy('image: v2, platform: linux/riscv64'), foreign);
  await assert.rejects(cluster.update('shop_web', withImage('app:1')), foreign);
  await assert.rejects(cluster.act('service.rollback'), foreign);
  await assert.rejects(cluster.rollBack(1), foreign);
  await assert.rejects(
    cluster.update('shop_web', withImage(`swarmd.internal/app:2@sha256:${'2'.repeat(64)}`)),
    /push it again/,
  );
  const shares = [{ kind: 'pid', service: 'shop_gone' }] as const;
  await assert.rejects(
    cluster.update('shop_web', (spec) => ({ ...spec, task: { ...spec.task, shares } })),
    /shop_gone, which does not exist/,
  );
  assert.deepEqual(await cluster.settled(), before);
});

test('a dry run may name an image that is yet to be built or shared, but a deployment may not', async () => {
  const cluster = new Cluster();
  await cluster.deploy('image: v1');
  await cluster.settled();
  const before = cluster.store.byName('service', 'shop_web') ?? assert.fail();
  const after = { ...before, spec: withImage(clusterReference('app', UNKNOWN_DIGEST))(before.spec) };
  const proposal = { view: cluster.store, changes: [{ table: 'service', before, after }] };
  assert.equal(refuseUnstartable({ ...proposal, isPreview: true } as never), null);
  assert.match(refuseUnstartable(proposal as never)?.message ?? '', /push it again/);
});

test('a service that runs moves to a pushed image of another architecture that its node executes', async () => {
  const cluster = new Cluster();
  await cluster.deploy('image: v1, platform: linux/amd64');
  const node = cluster.store.get('node', 'n1') ?? assert.fail();
  const object = { ...node, description: { ...node.description, emulates: ['aarch64'] } };
  cluster.log.apply([{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
  for (const [at, architecture] of ['386', 'arm64'].entries()) {
    const before = await cluster.settled();
    cluster.push(`app:${at}`, String(at), architecture);
    await cluster.update('shop_web', withImage(`app:${at}`));
    assert.notDeepEqual(await cluster.settled(), before);
  }
});

test('a held update is checked again at its release, and continues once it passes', async () => {
  const cluster = new Cluster();
  await cluster.grant('privileged');
  await cluster.deploy('image: v1, depends_on: [db]', 'db: {image: v1}', DEPLOYER);
  const before = await cluster.settled();
  await cluster.deploy('image: v2, privileged: true, depends_on: [db]', 'db: {image: v2}', DEPLOYER);
  await cluster.call('grant.remove', { stack: 'shop', allows: [] });
  assert.deepEqual(await cluster.settled(), before);
  assert.match(cluster.service('shop_web').dependencyStatus?.wait?.problem ?? '', /restore the grant/);
  await cluster.grant('privileged');
  assert.notDeepEqual(await cluster.settled(), before);
});

test('an automatic image update that exceeds a quota waits, and says why', async (t) => {
  const cluster = new Cluster();
  cluster.push('app:1', '1');
  await cluster.deploy('image: v1');
  await cluster.update('shop_web', withImage('app:1'));
  await cluster.settled();
  await cluster.update('shop_web', (spec) => ({
    ...spec,
    canary: { replicas: 1 },
    autoUpdate: { intervalMs: 60_000 },
  }));
  await cluster.call('quota.set', { pattern: 'shop', tasks: 1 });
  cluster.push('app:1', '2');
  await updateImage(cluster.context, [cluster.service('shop_web')], t.signal);
  assert.match(cluster.service('shop_web').autoUpdateStatus?.problem ?? '', /quota shop exceeded/);
  assert.equal((await cluster.settled()).length, 1);
});

test('canaries are not promoted once no node has their platform, and can still be rolled back', async () => {
  const cluster = new Cluster();
  await cluster.deploy('image: v1');
  const before = await cluster.settled();
  await cluster.deploy('image: v2, platform: linux/amd64, deploy: {update_config: {x-canary: 1}}');
  await cluster.settled();
  const node = cluster.store.get('node', 'n1') ?? assert.fail();
  const description = { ...node.description, platform: { os: 'linux', architecture: 'arm64' } };
  cluster.log.apply([
    { kind: 'update', table: 'node', object: { ...node, description }, expect: node.meta.version },
  ]);
  await assert.rejects(cluster.act('service.promote'), /is for the platform linux\/amd64/);
  await cluster.act('service.rollback');
  assert.deepEqual(await cluster.settled(), before);
});

for (const [verdict, errors, state, message] of [
  ['promotion', 0, 'updating', /restore the grant/],
  ['rollback', 500, 'paused', /^cannot roll back \(quota shop exceeded.*too many errors/],
] as const) {
  test(`the ${verdict} that an analysis asks for is checked too`, async (t) => {
    const cluster = new Cluster();
    const route = 'x-routes: ["http://shop.test=80"]';
    await cluster.grant('privileged', 'host=shop.test');
    await cluster.deploy(`image: v1, ${route}, deploy: {replicas: 3}`, '', DEPLOYER);
    await cluster.settled();
    const trial = 'deploy: {replicas: 1, update_config: {x-canary: 1, x-canary-analysis: true}}';
    await cluster.deploy(`image: v2, privileged: true, ${route}, ${trial}`, '', DEPLOYER);
    const before = await cluster.settled();
    await cluster.call('grant.remove', { stack: 'shop', allows: ['privileged'] });
    await cluster.call('quota.set', { pattern: 'shop', tasks: 2 });
    const stable = { ...NO_RESPONSES, requests: 1_000 };
    const sample = { stable, canary: { ...stable, errors } } as TrafficSample;
    const clock = new ManualClock();
    const analyzer = new CanaryAnalyzer({
      ...cluster.context,
      sampler: { sample: async () => new Map([[cluster.service('shop_web').id, sample]]) },
      clock,
      log: silentLogger,
    });
    t.after(() => analyzer.stop());
    for (let poll = 0; poll < 4; poll++) {
      clock.advance(3_600_000);
      await cluster.run(0.25);
    }
    assert.deepEqual(await cluster.settled(), before);
    const { updateStatus, canaryStatus } = cluster.service('shop_web');
    assert.equal(updateStatus?.state, state);
    assert.match(
      canaryStatus?.state === 'ready' ? `${canaryStatus.waitsFor}` : updateStatus.message,
      message,
    );
  });
}

test('a failed update that was scaled meanwhile rolls back to the version before it', async () => {
  const cluster = new Cluster();
  await cluster.deploy('image: v1, deploy: {replicas: 2}');
  await cluster.settled();
  await cluster.deploy(`image: crash, deploy: {replicas: 2, ${ROLLS_BACK}}`);
  await cluster.run(0.25);
  await cluster.update('shop_web', (spec) => ({ ...spec, mode: { kind: 'replicated', replicas: 3 } }));
  assert.equal((await cluster.settled()).length, 3);
  assert.equal(cluster.service('shop_web').spec.task.container.image, 'v1');
});

test('no update makes a running service share with a process', async () => {
  const shares = [{ kind: 'pid', service: 'shop_db' }] as const;
  const share = (cluster: Cluster) =>
    cluster.update('shop_web', (spec) => ({ ...spec, task: { ...spec.task, shares } }));
  const toProcess = (cluster: Cluster) =>
    cluster.update('shop_db', ({ task, ...spec }) => ({
      ...spec,
      task: { ...task, runtime: 'process', container: { ...task.container, image: '', command: ['db'] } },
    }));
  for (const [first, second] of [
    [share, toProcess],
    [toProcess, share],
  ] as const) {
    const cluster = new Cluster();
    await cluster.deploy('image: v1', 'db: {image: v1}');
    await cluster.settled();
    await first(cluster);
    await assert.rejects(second(cluster), /only containers share/);
  }
});
