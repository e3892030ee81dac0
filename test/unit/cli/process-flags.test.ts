/** The user and the API access of process services, on the command line and in compose files. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TestCli } from '../../support/cli.ts';

async function create(cli: TestCli, name: string, ...flags: string[]): Promise<string> {
  const result = await cli.run(
    'service',
    'create',
    '-d',
    '--name',
    name,
    '--runtime',
    'process',
    ...flags,
    'true',
  );
  assert.equal(result.exitCode, 0, result.stderr);
  return result.stderr;
}

test('create warns when processes would run as root', async () => {
  const cli = new TestCli();
  assert.match(
    await create(cli, 'a'),
    /^warning: service a names no user.* as root .*--default-process-user/,
  );
  assert.match(await create(cli, 'b', '--user', '0:5'), /^warning: the processes of service b run as root/);
  assert.equal(await create(cli, 'c', '--user', 'rooted'), '');
  await cli.run('swarm', 'update', '--default-process-user', 'nobody');
  await cli.run('swarm', 'update', '--task-history-limit', '3');
  assert.equal(await create(cli, 'd'), '');
  assert.match(await create(cli, 'e', '--user', 'root'), /run as root/);
  await cli.run('swarm', 'update', '--default-process-user', '');
  assert.equal('defaultProcessUser' in cli.api.clusterSpec, false);
});

test('--api-access stays through updates until it is turned off', async () => {
  const cli = new TestCli();
  await create(cli, 'a', '--api-access');
  await cli.run('service', 'update', '-d', '--env-add', 'A=1', 'a');
  assert.equal(cli.api.service('a').spec.task.apiAccess, true);
  await cli.run('service', 'update', '-d', '--api-access=false', 'a');
  assert.equal('apiAccess' in cli.api.service('a').spec.task, false);
});

test('a deploy reads x-api-access, and warns about the services without a user', async () => {
  const cli = new TestCli();
  cli.api.featureLevel = 2;
  cli.stdin = `services:
  a: { runtime: process, command: sleep 9, x-api-access: true }
  b: { runtime: process, command: sleep 9, user: app, x-api-access: false }
  c: { image: nginx }
`;
  const { exitCode, stderr } = await cli.run('stack', 'deploy', '-d', '-c', '-', 's');
  assert.equal(exitCode, 0, stderr);
  assert.deepEqual(stderr.match(/service \S+ names no user/g), ['service s_a names no user']);
  const access = ['s_a', 's_b'].map((name) => cli.api.service(name).spec.task.apiAccess);
  assert.deepEqual(access, [true, undefined]);
});
