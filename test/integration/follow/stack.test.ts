/**
 * A stack that follows a git repository, on three managers with process tasks.
 * @needs git
 */
import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import type { SourceView } from '../../../src/model/follow/source.ts';
import type { Daemon } from '../../e2e/lib/daemon.ts';
import { TestRepository } from '../../support/git-repository.ts';
import { waitFor } from '../../support/wait.ts';
import { LocalCluster } from '../lib/cluster.ts';

const PASSWORD = 's3cret pa:ss$word';
const cluster = new LocalCluster();
const leader = await cluster.init();
const manager = await cluster.join('m2', leader, 'manager');
const third = await cluster.join('m3', leader, 'manager');
// The leader is killed later, and could not stop a task of its own.
const { nodeId } = await leader.call('info', {});
await manager.run('node', 'update', '--availability', 'drain', nodeId);
const repository = new TestRepository(join(cluster.place.directory, 'shop'));
const server = await repository.serve(`deploy:${PASSWORD}`);
after(async () => {
  cluster.remove();
  await server.close();
});

function files(version: string, more = '', command = 'sleep 3600'): Record<string, string> {
  const web = `runtime: process\n    command: ${command}\n    environment: [VERSION=${version}, "COLOR=\${COLOR}"]`;
  const update = 'deploy: { update_config: { monitor: 200ms }, restart_policy: { delay: 100ms } }';
  return { 'deploy/stack.yml': `services:\n  web:\n    ${web}\n    ${update}\n${more}` };
}

async function sourceWhere(
  what: string,
  accept: (source: SourceView) => boolean,
  at: Daemon = manager,
): Promise<SourceView> {
  return await waitFor(what, async () => {
    const { source } = await at.call('stack.inspect', { stack: 'shop' });
    assert.ok(source !== undefined && accept(source), JSON.stringify(source));
    return source;
  });
}

const applied = (id: string): Promise<SourceView> =>
  sourceWhere(`commit ${id}`, (source) => source.applied.id === id && source.problem === undefined);
const failed = (reason: string): Promise<SourceView> =>
  sourceWhere(reason, ({ problem }) => problem?.reason === reason);
const sync = (force = false) => manager.call('source.sync', { stack: 'shop', force });
const revision = async (): Promise<number> =>
  (await manager.call('stack.inspect', { stack: 'shop' })).revision;

async function runs(version: string): Promise<string> {
  const [task] = await manager.waitForTasks(
    'shop_web',
    (tasks) => tasks.length === 1 && tasks[0]?.spec.container.env.includes(`VERSION=${version}`) === true,
    60_000,
  );
  return task?.id ?? '';
}

const FOLLOW = [
  'stack',
  'deploy',
  '--follow',
  server.url,
  '--branch',
  'main',
  '-c',
  'deploy/stack.yml',
  '--env-file',
  'prod.env',
  '--interval',
  '1s',
  '--prune',
  '--git-credentials',
  'git',
  'shop',
];

test('a first commit that fails is reported, and nothing is deployed or followed', async () => {
  repository.commit('Start', { ...files('1', '    ports: [nonsense]\n'), 'prod.env': 'COLOR=blue\n' });
  const lacking = await manager.cli(FOLLOW);
  assert.match(lacking.stderr, /secret git, the credentials for git, does not exist/);
  const data = Buffer.from(`deploy:${PASSWORD}\n`).toString('base64');
  await manager.call('secret.create', { spec: { name: 'git', labels: {}, data } });
  const invalid = await manager.cli(FOLLOW);
  assert.equal(invalid.code, 1);
  assert.match(
    invalid.stderr,
    /commit [0-9a-f]{12} is not deployed: deploy\/stack\.yml:7: services\.web\.ports/,
  );
  assert.deepEqual(await manager.call('stack.list', {}), []);
});

test('each commit that changes the stack becomes a revision; another restarts nothing', async () => {
  const first = repository.commit('Fix the ports', files('1'));
  assert.match(
    await manager.run(...FOLLOW),
    /Fix the ports\nCreating service shop_web\nStack shop follows http:/,
  );
  await runs('1');
  const second = repository.commit('Release 2', files('2'));
  const task = await runs('2');
  const { spec } = await manager.call('service.inspect', { ref: 'shop_web' });
  assert.ok(spec.task.container.env.includes('COLOR=blue'));
  assert.equal((await applied(repository.commit('Write a README', { README: 'shop' }))).state, 'synced');
  assert.deepEqual(
    (await manager.call('stack.history', { stack: 'shop' })).map(({ note }) => note),
    [`commit ${first.slice(0, 12)}: Fix the ports`, `commit ${second.slice(0, 12)}: Release 2`],
  );
  assert.equal(await runs('2'), task);
});

test('an invalid commit leaves the revision, and inspect and ls say why', async () => {
  repository.commit('Mount the sources', {
    'deploy/stack.yml': 'services:\n  web:\n    image: web\n    volumes: [../src:/src]\n',
  });
  await failed('InvalidFiles');
  const reason =
    /deploy\/stack\.yml:4: services\.web\.volumes\[0\]: a followed stack cannot bind a relative path/;
  assert.match(await manager.run('stack', 'inspect', '--pretty', 'shop'), reason);
  const listed = await manager.cli(['stack', 'ls']);
  assert.match(listed.stdout, /^NAME +SERVICES\nshop +1\n$/);
  assert.match(listed.stderr, reason);
  assert.equal(await revision(), 2);
});

test('a refused plan is applied once the cluster allows it', async () => {
  const id = repository.commit(
    'Use a key',
    files('3', '    secrets: [key]\nsecrets:\n  key: { external: true }\n'),
  );
  assert.match((await failed('Refused')).problem?.message ?? '', /secret.*key/);
  await manager.call('secret.create', { spec: { name: 'key', labels: {}, data: 'a2V5' } });
  await applied(id);
  await runs('3');
});

test('drift is reported, and a rollback lasts until the files change', async () => {
  await manager.run('service', 'scale', '--detach', 'shop_web=2');
  assert.deepEqual((await sourceWhere('drift', ({ state }) => state === 'drifted')).drift, [
    'service shop_web was changed or removed by hand',
  ]);
  const { stderr } = await manager.cli(['stack', 'rollback', '--to', '2', 'shop']);
  assert.match(stderr, /warning: stack shop follows http:/);
  assert.equal(
    (await applied(repository.commit('Extend the README', { README: 'the shop' }))).state,
    'rolled-back',
  );
  assert.equal((await sync()).changes, null);
  await runs('2');
  assert.match(await manager.run('stack', 'sync', '--force', 'shop'), /Updating service shop_web/);
  await sourceWhere('no drift', ({ state }) => state === 'synced');
  await runs('3');
});

test('a force-push and a deleted branch deploy nothing', async () => {
  const before = await revision();
  const id = repository.commit('Rewrite history', files('4'), '--amend');
  await failed('HistoryRewritten');
  repository.git('branch', '--move', 'main', 'trunk');
  await assert.rejects(sync(), /has no branch main/);
  repository.git('branch', '--move', 'trunk', 'main');
  assert.equal(await revision(), before);
  await sync(true);
  await applied(id);
  await runs('4');
});

test('a new leader goes on, and does not repeat a commit that --atomic rolled back', async () => {
  await manager.run(...FOLLOW, '--atomic', '--detach');
  await leader.kill();
  const id = repository.commit('Break the command', files('5', '', '/no/such/program'));
  await sourceWhere(
    'the rollback',
    (source) => source.applied.id === id && source.state === 'rolled-back',
    third,
  );
  const rolledBack = await revision();
  assert.equal((await sync()).changes, null);
  assert.equal(await revision(), rolledBack);
  repository.commit('Release 6', files('6'));
  await runs('6');
});

test('the password is in no log or view, and no copy of the repository stays', async () => {
  const view = JSON.stringify(await manager.call('stack.inspect', { stack: 'shop' }));
  for (const text of [view, leader.log(), manager.log(), third.log()]) assert.ok(!text.includes(PASSWORD));
  await manager.run('stack', 'unfollow', 'shop');
  assert.equal((await manager.call('stack.inspect', { stack: 'shop' })).source, undefined);
  await runs('6');
  const copies = (): string[] =>
    [manager, third].flatMap(({ dataDir }) =>
      readdirSync(dataDir, { recursive: true, encoding: 'utf8' }).filter((path) => path.startsWith('git/')),
    );
  await waitFor('the last poll to end', () => copies().length === 0);
});

test('removing a stack ends the following', async () => {
  await manager.run('stack', 'deploy', '--follow', repository.path, '-c', 'deploy/stack.yml', 'shop');
  await manager.call('stack.remove', { stack: 'shop' });
  await assert.rejects(sync(), /stack shop follows no repository/);
});
