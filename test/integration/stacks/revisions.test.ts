/**
 * Revisions of stacks and packages as a user sees them, on one manager that starts as 0.1.0 and is upgraded.
 * @needs release
 */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { commandOf, releaseTree } from '../../support/release.ts';
import { swarmdCommand } from '../../support/swarmd-command.ts';
import { waitFor } from '../../support/wait.ts';
import { LocalCluster, NODE_FLAGS, publishedPort, waitUntilReady } from '../lib/cluster.ts';

const cluster = new LocalCluster();
after(() => cluster.remove());
const manager = cluster.daemon('m1');

const QUICK = { update_config: { monitor: '100ms' }, restart_policy: { delay: '50ms' } };
/** A failure counts however late a busy machine reports it. */
const WATCHED = { deploy: { update_config: { monitor: '10m' } } };
const runs = (script: string, more: object = {}): object => ({
  runtime: 'process',
  command: ['sh', '-c', script],
  deploy: QUICK,
  ...more,
});
const sleeps = (version: number, more: object = {}): object =>
  runs('exec sleep 600', { environment: { VERSION: version }, ...more });

let files = 0;
function fileOf(content: object): string {
  const path = join(cluster.place.directory, `compose-${++files}.yml`);
  writeFileSync(path, JSON.stringify(content, null, 2));
  return path;
}

const deploy = (name: string, services: object, ...flags: string[]): string[] => [
  ...['stack', 'deploy', '-c', fileOf({ services }), ...flags, name],
];
const history = async (stack: string): Promise<string[]> =>
  (await manager.run('stack', 'history', stack, '--format', '{{.Revision}} {{.Cause}}')).trim().split('\n');

async function runningVersion(service: string): Promise<string | undefined> {
  const [task] = await manager.waitForRunning(service, 1);
  return task?.spec.container.env.join();
}

const PACKAGE = fileOf({
  'x-package': {
    name: 'db',
    version: '1',
    options: { SIZE: { default: '1' }, KEY: { type: 'secret', generate: true } },
  },
  services: { main: runs('exec sleep 600', { environment: { SIZE: '$SIZE' }, secrets: ['key'] }) },
  secrets: { key: { environment: 'KEY' } },
});

before(async () => {
  manager.command = commandOf(releaseTree('0.1.0'));
  await manager.start('init', ...NODE_FLAGS);
  await manager.run(...deploy('old', { web: sleeps(1), db: sleeps(1) }));
  await manager.run('package', 'install', PACKAGE);
  await manager.run('package', 'upgrade', 'db', '--set', 'SIZE=2');
  manager.command = swarmdCommand;
});

test('a daemon of 0.1.0 still takes stacks and packages, and the new commands say what to upgrade', async () => {
  const { code, stdout, stderr } = await manager.cli(
    deploy('old', { web: sleeps(1, { depends_on: ['db'] }), db: sleeps(1) }),
  );
  assert.deepEqual(
    [code, stdout],
    [0, 'Service old_db is up to date\nService old_web is up to date\n'],
    stderr,
  );
  assert.match(stderr, /old_web: depends_on is ignored until/);
  const idle = (keys: object) => ({ web: sleeps(1, { ...keys, deploy: { replicas: 0 } }) });
  const bound = await manager.cli(
    deploy('bound', idle({ ports: [`127.0.0.1:${await publishedPort()}:80`] })),
  );
  assert.equal(bound.code, 1, bound.stderr);
  assert.match(bound.stderr, /would be published on all addresses; upgrade all managers first/);
  const access = await manager.cli(deploy('access', idle({ 'x-api-access': true })));
  assert.equal(access.code, 0, access.stderr);
  assert.match(access.stderr, /x-api-access is ignored/);
  await manager.run('package', 'upgrade', 'db', '--set', 'SIZE=3');
  assert.match(
    (await manager.cli(['stack', 'history', 'old'])).stderr,
    /upgrade swarmd on these managers first: \S+/,
  );
});

test('after the upgrade, a stack of 0.1.0 is adopted and can be rolled back to what ran', async () => {
  await manager.stop();
  await manager.start('daemon');
  await waitUntilReady(manager, manager);
  await waitFor('level 3', async () => ((await manager.call('cluster.inspect', {})).featureLevel ?? 1) >= 3);
  await manager.waitForRunning('old_web', 1);
  const file = fileOf({ services: { web: sleeps(2) } });
  const diff = await manager.run('stack', 'diff', '-c', file, '--prune', 'old');
  assert.match(
    diff,
    /^- service old_db\n +stops old_db\.1\n~ service old_web\n +environment\.VERSION: 1 -> 2\n +restarts old_web\.1\n/,
  );
  const plan = /^Plan: (\w+)$/m.exec(diff)?.[1] ?? '';
  await manager.run('stack', 'deploy', '-c', file, '--prune', '--plan', plan, '--detach=false', 'old');
  assert.equal(await runningVersion('old_web'), 'VERSION=2');
  assert.match(await manager.run('stack', 'rollback', '--detach=false', 'old'), /old_db: running/);
  assert.equal(await runningVersion('old_web'), 'VERSION=1');
  assert.deepEqual(await history('old'), ['1 adopted', '2 deploy', '3 rollback']);
});

test('a package of 0.1.0 keeps its history, its numbers and its generated secret', async () => {
  const secrets = await manager.call('secret.list', { stack: 'db' });
  assert.match(await manager.run('package', 'ls'), /\ndb +3 +db +1 /);
  await manager.run('package', 'upgrade', 'db', '--set', 'SIZE=4');
  await manager.run('package', 'rollback', 'db', '2', '--detach=false');
  assert.equal(await runningVersion('db_main'), 'SIZE=2');
  assert.equal(
    await manager.run('package', 'history', 'db', '--format', '{{.Revision}}:{{.Options}}'),
    '1:\n2:SIZE=2\n3:SIZE=3\n4:SIZE=4\n5:SIZE=2\n',
  );
  assert.deepEqual(await manager.call('secret.list', { stack: 'db' }), secrets);
  await manager.run('package', 'uninstall', 'db');
  assert.equal(await manager.run('package', 'ls', '--format', '{{.Name}}'), '');
  assert.deepEqual(await manager.call('config.list', { stack: 'db' }), []);
});

test('the wait names what a service waits for, and a migration that completed', async () => {
  const done = join(cluster.place.directory, 'migrated');
  const services = {
    migrate: runs(`until test -e ${done}; do sleep 0.05; done`),
    web: sleeps(1, { depends_on: { migrate: { condition: 'service_completed_successfully' } } }),
  };
  const client = manager.follow(deploy('app', services, '--detach=false'), 'waiting');
  await waitFor('the reason', () => /app_web: waiting for dependency app_migrate/.test(client.output()));
  writeFileSync(done, '');
  assert.equal((await client.ended).code, 0, client.output());
  assert.match(client.output(), /app_migrate: completed\n/);
  assert.match(client.output(), /app_web: running\n/);
});

test('--atomic rolls every service back when one fails, and names it', async () => {
  await manager.run(...deploy('shop', { web: sleeps(1), db: sleeps(1) }, '--atomic'));
  const failing = { web: sleeps(2), db: runs('exit 3', WATCHED), extra: sleeps(2) };
  const { code, stdout, stderr } = await manager.cli(deploy('shop', failing, '--atomic'), {
    timeoutMs: 60_000,
  });
  assert.equal(code, 1, stdout + stderr);
  assert.match(stderr, /^Error: .*shop_db.*\nStack shop was rolled back/m);
  assert.deepEqual(
    [await runningVersion('shop_web'), await runningVersion('shop_db')],
    ['VERSION=1', 'VERSION=1'],
  );
  assert.match(await manager.run('stack', 'ls'), /\nshop +2\n/);
  assert.match(
    (await manager.cli(['stack', 'rollback', 'shop'])).stderr,
    /revision 2 of stack shop failed and is already/,
  );
  assert.deepEqual(await history('shop'), ['1 deploy', '2 deploy', '3 rollback']);
});

test('a rollback skips the releases that failed, unless it would undo other changes with them', async () => {
  const fail = async (code: number, db: number): Promise<void> => {
    const services = { web: runs(`exit ${code}`, WATCHED), db: sleeps(db) };
    assert.equal((await manager.cli(deploy('twice', services, '--detach=false'))).code, 1);
  };
  await manager.run(...deploy('twice', { web: sleeps(1), db: sleeps(1) }, '--detach=false'));
  await fail(2, 1);
  await fail(3, 1);
  const { code, stdout, stderr } = await manager.cli(['stack', 'rollback', '--detach=false', 'twice']);
  assert.equal(code, 0, stdout + stderr);
  assert.match(
    stderr,
    /Returning to revision 1, since the update of twice_web to the previous revision did not succeed/,
  );
  assert.equal(await runningVersion('twice_web'), 'VERSION=1');

  await fail(5, 1);
  await fail(5, 6);
  await fail(7, 6);
  assert.match(
    (await manager.cli(['stack', 'rollback', 'twice'])).stderr,
    /a return to revision 4 would undo other changes too; run "swarmd service rollback twice_web"/,
  );
  await manager.run('service', 'rollback', 'twice_web');
  assert.deepEqual(
    [await runningVersion('twice_web'), await runningVersion('twice_db')],
    ['VERSION=1', 'VERSION=6'],
  );
  await manager.run('stack', 'rm', 'twice');
});

test('the rollback of --atomic does not need the client', async () => {
  const fails = join(cluster.place.directory, 'fails');
  const db = runs(`until test -e ${fails}; do sleep 0.05; done; exit 3`, WATCHED);
  const client = manager.follow(deploy('shop', { web: sleeps(3), db }, '--atomic'), 'killed');
  await waitFor('the deployment', () => client.output().includes('Updating service shop_web'));
  await manager.waitForTasks('shop_db', ([task]) => task?.spec.container.env.length === 0);
  client.kill('SIGKILL');
  await client.ended;
  writeFileSync(fails, '');
  for (const service of ['shop_db', 'shop_web'])
    await manager.waitForTasks(service, ([task]) => task?.spec.container.env.join() === 'VERSION=1');
  assert.equal((await history('shop')).at(-1), '5 rollback');
});

test('two deployments at once both succeed, one after the other', async () => {
  const both = [4, 5].map((version) => deploy('shop', { web: sleeps(version), db: sleeps(version) }));
  await Promise.all(both.map((args) => manager.run(...args)));
  const services = await manager.call('service.list', { stack: 'shop' });
  assert.equal(new Set(services.map(({ spec }) => spec.task.container.env.join())).size, 1);
  assert.deepEqual((await history('shop')).slice(-2), ['6 deploy', '7 deploy']);
});

test('a rollback to a revision whose external secret is gone names its line, and changes nothing', async () => {
  await manager.call('secret.create', { spec: { name: 'outer', labels: {}, data: 'eA==' } });
  const file = fileOf({
    services: { web: sleeps(1, { secrets: ['outer'] }) },
    secrets: { outer: { external: true } },
  });
  await manager.run('stack', 'deploy', '-c', file, 'ext');
  await manager.run(...deploy('ext', { api: sleeps(1) }, '--prune'));
  await waitFor('the secret to be unused', () =>
    manager.call('secret.remove', { ref: 'outer' }).then(() => true),
  );
  const { code, stderr } = await manager.cli(['stack', 'rollback', 'ext']);
  assert.equal(code, 1);
  assert.match(stderr, /compose-\d+\.yml:\d+: .*secret not found: outer/);
  assert.equal(await manager.run('stack', 'services', 'ext', '--format', '{{.Name}}'), 'ext_api\n');
  assert.deepEqual(await history('ext'), ['1 deploy', '2 deploy']);
});
