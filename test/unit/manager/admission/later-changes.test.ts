/** What the leader does later for a non-admin: commits of a repository, atomic rollbacks and image updates. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { ok } from '../../../../src/base/result.ts';
import type { Repositories } from '../../../../src/manager/calls/repositories.ts';
import { syncSource } from '../../../../src/manager/controllers/follow/sources.ts';
import { type Caller, LOCAL_ADMIN, OWN_CALLER } from '../../../../src/model/access/caller.ts';
import { target } from '../../../support/fixtures/stack-cluster.ts';
import { TeamCluster } from '../../../support/fixtures/team-cluster.ts';
import { aSpec, DEPLOYER, labelsOf, OPERATOR } from '../../../support/fixtures/ways-out.ts';

const PLAIN = 'services: {web: {image: web:1}}';
const PRIVILEGED = 'services: {web: {image: web:1, privileged: true}}';

/** The repository is scripted; nothing connects to its URL. */
function aRepository() {
  const cluster = new TeamCluster();
  const remote = { text: PLAIN, commits: 1, requests: 0 };
  const id = (): string => String(remote.commits).repeat(40);
  const repositories: Repositories = {
    head: async () => {
      remote.requests++;
      return ok(id());
    },
    load: async () =>
      ok({
        commit: { id: id(), subject: 'Change' },
        definition: target(remote.text).definition ?? assert.fail(),
        warnings: [],
      }),
  };
  cluster.overrides = { repositories };
  const meta = { version: 0, createdAt: 0, updatedAt: 0 };
  const identity = {
    id: 'ci',
    meta,
    name: 'ci',
    kind: 'token',
    role: 'deployer',
    stacks: ['shop'],
    expiresAt: 100_000,
  } as const;
  cluster.log.apply([{ kind: 'create', table: 'identity', object: identity }]);
  const source = () => cluster.store.get('source', 'shop') ?? assert.fail('no source');
  return {
    cluster,
    remote,
    source,
    follow: (caller: Caller, spec: object = {}, more: object = {}) =>
      cluster.as(caller, 'source.follow', {
        stack: 'shop',
        spec: { url: 'https://git.invalid/shop', resolveImage: 'never', ...spec },
        ...more,
      }),
    push: (text: string) => Object.assign(remote, { text, commits: remote.commits + 1 }),
    poll: () =>
      syncSource(
        { ...cluster.context, repositories, caller: OWN_CALLER },
        source(),
        'poll',
        new AbortController().signal,
      ),
    container: () => cluster.service('shop_web').spec.task.container,
  };
}

describe('a followed repository', () => {
  test("its commits have the follower's rights, whoever syncs", async () => {
    const { cluster, follow, push, poll, source, container } = aRepository();
    await follow(DEPLOYER);
    push(PLAIN.replace('web:1', 'web:2'));
    await poll();
    push(PRIVILEGED);
    await cluster.denies(() => cluster.as(LOCAL_ADMIN, 'source.sync', { stack: 'shop' }), /^ci \(deployer\)/);
    await poll();
    assert.match(source().problem?.message ?? '', /swarmd grant add shop privileged$/);
    assert.deepEqual([container().image, container().privileged], ['web:2', undefined]);
    await cluster.grant('privileged');
    await poll();
    assert.deepEqual([container().privileged, source().problem], [true, undefined]);
  });

  test('a dry run gives the same refusal', async () => {
    const { cluster, follow, push } = aRepository();
    push(PRIVILEGED);
    const planned = await cluster.denies(() => follow(DEPLOYER, {}, { dryRun: true }), /needs privileged/);
    assert.equal(await cluster.denies(() => follow(DEPLOYER), /./), planned);
  });

  for (const end of ['revoked', 'expired']) {
    test(`it stops when the follower's identity is ${end}`, async () => {
      const { cluster, remote, follow, push, poll, source, container } = aRepository();
      await follow(DEPLOYER);
      if (end === 'expired') cluster.log.nowMs = 100_000;
      else cluster.log.apply([{ kind: 'delete', table: 'identity', id: 'ci', expect: null }]);
      push(PLAIN.replace('web:1', 'web:2'));
      await poll();
      assert.match(
        source().problem?.message ?? '',
        /the identity of ci, who followed it, was revoked or has expired/,
      );
      assert.deepEqual([container().image, remote.requests], ['web:1', 1]);
      await follow(LOCAL_ADMIN);
      assert.deepEqual([container().image, source().by], ['web:2', undefined]);
    });
  }

  test("the leader reads no path, and sends no neighbour's secret", async () => {
    const { cluster, remote, follow } = aRepository();
    for (const caller of [DEPLOYER, OPERATOR])
      for (const url of ['/srv/repository', 'file:///srv/repository'])
        await cluster.denies(() => follow(caller, { url }), /url is only for admins/);
    await cluster.as(LOCAL_ADMIN, 'secret.create', {
      spec: { name: 'blog_git', labels: labelsOf('blog'), data: 'eA==' },
    });
    await cluster.denies(
      () => follow({ ...DEPLOYER, stacks: ['shop', 'blog'] }, { credentials: 'blog_git' }),
      /secret=blog_git$/,
    );
    assert.equal(remote.requests, 0);
  });

  test("a secret that later has the credentials' name is checked too", async () => {
    const { cluster, remote, follow, poll, source } = aRepository();
    const create = (caller: Caller, stack: string) =>
      cluster.as(caller, 'secret.create', {
        spec: { name: 'shop_git', labels: labelsOf(stack), data: 'eA==' },
      });
    await create(DEPLOYER, 'shop');
    await follow(DEPLOYER, { credentials: 'shop_git' });
    await cluster.as(DEPLOYER, 'secret.remove', { ref: 'shop_git' });
    await create(LOCAL_ADMIN, '');
    await poll();
    assert.match(source().problem?.message ?? '', /secret=shop_git$/);
    assert.equal(remote.requests, 1);
  });

  test("a deployer gains nothing from an admin's source", async () => {
    const { cluster, follow, push, poll, source, container } = aRepository();
    await cluster.as(LOCAL_ADMIN, 'secret.create', {
      spec: { name: 'shop_git', labels: labelsOf('shop'), data: 'eA==' },
    });
    const registryAuth = {
      'registry.invalid': Buffer.from('{"username":"a","password":"b"}').toString('base64url'),
    };
    await follow(LOCAL_ADMIN, { credentials: 'shop_git' }, { registryAuth });
    await cluster.denies(
      () => cluster.as(DEPLOYER, 'source.sync', { stack: 'shop', force: true }),
      /only an admin can force/,
    );
    await cluster.denies(
      () => cluster.as(DEPLOYER, 'secret.remove', { ref: 'shop_git' }),
      /repository that an admin follows/,
    );
    await follow(DEPLOYER);
    assert.deepEqual(source().registryAuth, {});
    push(PRIVILEGED);
    await poll();
    assert.equal(container().privileged, undefined);
  });
});

describe('an atomic deployment', () => {
  const CRASH = 'services: {web: {image: crash}}';

  test('is rolled back for a deployer, whom the stack does not show', async () => {
    const cluster = new TeamCluster();
    await cluster.elect();
    await cluster.deployAs(DEPLOYER, PLAIN);
    await cluster.deployAs(DEPLOYER, CRASH, 'shop', { atomicTimeoutMs: 2_000 });
    await cluster.run(5);
    const { atomic } = await cluster.call('stack.inspect', { stack: 'shop' });
    assert.deepEqual([atomic?.state, atomic?.by], ['rolled-back', undefined]);
  });

  test('does not bring back a service that the deployer could not create', async () => {
    const cluster = new TeamCluster();
    await cluster.elect();
    await cluster.deployAs(
      LOCAL_ADMIN,
      'services: {agent: {image: agent:1, privileged: true, network_mode: none}}',
    );
    await cluster.deployAs(DEPLOYER, CRASH, 'shop', { atomicTimeoutMs: 2_000, prune: true });
    await cluster.run(5);
    const { atomic } = await cluster.call('stack.inspect', { stack: 'shop' });
    assert.equal(atomic?.state, 'rollback-failed');
    assert.match(atomic.message, /needs privileged/);
    assert.equal(cluster.store.byName('service', 'shop_agent'), undefined);
  });
});

test('removing a grant ends the automatic updates of the services that need it, and restarts no task', async () => {
  const cluster = new TeamCluster();
  const autoUpdate = { intervalMs: 60_000 };
  await cluster.grant('privileged', 'gpu');
  await cluster.as(DEPLOYER, 'service.create', { spec: aSpec({ autoUpdate }, {}, { privileged: true }) });
  await cluster.as(DEPLOYER, 'service.create', { spec: aSpec({ name: 'shop_plain', autoUpdate }) });
  await cluster.updateAs(DEPLOYER, 'shop_web', (spec) => ({ ...spec, labels: { ...spec.labels, a: 'b' } }));
  await cluster.run(1);
  const tasks = cluster.store.all('task');
  const { allows, warnings } =
    (await cluster.call('grant.remove', { stack: 'shop', allows: ['privileged'] })) ?? assert.fail();
  assert.deepEqual([allows, warnings.length], [['gpu'], 1]);
  assert.match(warnings[0] ?? '', /^service shop_web keeps running.*automatic image updates are turned off$/);
  const { spec, previousSpec } = cluster.service('shop_web');
  assert.deepEqual(
    [spec.autoUpdate, previousSpec?.autoUpdate, cluster.service('shop_plain').spec.autoUpdate],
    [undefined, undefined, autoUpdate],
  );
  await cluster.run(2);
  const states = (all: typeof tasks): string[] =>
    all.map(({ id, desiredState }) => `${id} ${desiredState}`).sort();
  assert.deepEqual(states(cluster.store.all('task')), states(tasks));
  await cluster.denies(
    () => cluster.updateAs(DEPLOYER, 'shop_web', (one) => ({ ...one, autoUpdate })),
    /needs privileged/,
  );
});
