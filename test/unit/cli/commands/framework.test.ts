import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SwarmdError } from '../../../../src/base/errors.ts';
import type { FrameworkView } from '../../../../src/model/frameworks/api.ts';
import { TestCli } from '../../../support/cli.ts';

function withFrameworks(): TestCli {
  const cli = new TestCli();
  const queue: FrameworkView = {
    id: 'q'.repeat(25),
    meta: cli.api.meta(),
    name: 'queue',
    roles: ['batch'],
    failoverTimeoutMs: 0,
    owner: 'ci',
    isConnected: true,
    isSuppressed: false,
    tasks: 3,
    used: { nanoCpus: 1.5e9, memoryBytes: 2 ** 30, generic: {} },
    dominantShare: 0.375,
    offers: 1,
    unacknowledged: 0,
  };
  const away = { ...queue, name: 'away', isConnected: false, expiresAt: cli.api.nowMs + 660_000 };
  const answers: Record<string, unknown> = {
    'framework.list': [queue, away],
    'framework.inspect': queue,
    'framework.roles': [{ role: 'batch', weight: 2, frameworks: ['away', 'queue'] }],
  };
  cli.api.call = (method, params) => {
    cli.api.calls.push({ method, params });
    if ('ref' in params && params.ref !== 'queue')
      return Promise.reject(new SwarmdError('NOT_FOUND', 'framework not found'));
    return Promise.resolve((answers[method] ?? null) as never);
  };
  return cli;
}

const cells = (table: string): string[] => table.trimEnd().replaceAll(/ {2,}/g, '|').split('\n');

test('framework ls and roles print tables', async () => {
  const cli = withFrameworks();
  assert.deepEqual(cells((await cli.run('framework', 'ls')).stdout), [
    'ID|NAME|ROLES|STATUS|TASKS|CPUS|MEMORY|SHARE|OFFERS',
    'qqqqqqqqqqqq|away|batch|disconnected, removed in 10 minutes|3|1.5|1GiB|37.5%|1',
    'qqqqqqqqqqqq|queue|batch|connected|3|1.5|1GiB|37.5%|1',
  ]);
  assert.deepEqual(cells((await cli.run('framework', 'roles')).stdout), [
    'ROLE|WEIGHT|FRAMEWORKS',
    'batch|2|away,queue',
  ]);
});

test('framework inspect and rm go on after an unknown name, and exit with 1', async () => {
  const cli = withFrameworks();
  const inspected = await cli.run('framework', 'inspect', '-f', '{{.owner}}', 'none', 'queue');
  assert.deepEqual([inspected.exitCode, inspected.stdout], [1, 'ci\n']);
  const removed = await cli.run('framework', 'rm', 'none', 'queue');
  assert.deepEqual([removed.exitCode, removed.stdout], [1, 'queue\n']);
});

test('framework weight takes only a positive number', async () => {
  const cli = withFrameworks();
  for (const text of ['0', 'two', '1e9', '', 'Infinity'])
    assert.equal((await cli.run('framework', 'weight', 'batch', text)).exitCode, 125, text);
  await cli.run('framework', 'weight', 'batch', '0.5');
  assert.deepEqual(cli.api.calls, [
    { method: 'framework.set-weight', params: { role: 'batch', weight: 0.5 } },
  ]);
});

test('the names of frameworks are completed', async () => {
  assert.equal(
    (await withFrameworks().run('__complete', 'swarmd framework rm q')).stdout,
    'queue\tframework\n',
  );
});
