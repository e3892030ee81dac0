/** `--at` and `diff` on three real managers: across a killed leader, a lost history, autolock and a demotion. */
import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { decodeFrames } from '../../../src/manager/records/history/frames.ts';
import type { Daemon } from '../../e2e/lib/daemon.ts';
import { waitFor } from '../../support/wait.ts';
import { addressOf, LocalCluster, NODE_FLAGS, waitUntilReady } from '../lib/cluster.ts';

describe('the time machine', () => {
  let cluster: LocalCluster;
  let first: Daemon;
  let second: Daemon;
  let third: Daemon;
  /** A moment at which `web` had two running tasks. */
  let then: string;
  let tasksThen: string[];

  before(async () => {
    cluster = new LocalCluster();
    first = await cluster.init();
    const flags = ['-d', '--runtime', 'process', '--replicas', '2', '-e', 'COLOR=ochre'];
    const label = ['--label', 'com.docker.stack.namespace=shop'];
    await first.run('service', 'create', '--name', 'web', ...flags, ...label, 'sleep', '600');
    tasksThen = (await first.waitForRunning('web', 2)).map(({ id }) => id).sort();
    then = new Date().toISOString();
    await first.run('service', 'update', '-d', '--replicas', '1', '--env-add', 'COLOR=mauve', 'web');
    second = await cluster.join('m2', first, 'manager');
    third = await cluster.join('m3', first, 'manager');
    await waitFor('three voters', async () => {
      const infos = await Promise.all([second, third].map((daemon) => daemon.call('info', {})));
      return infos.every(({ raft }) => raft?.role === 'follower');
    });
  });
  after(() => cluster.remove());

  async function assertKnowsThen(daemon: Daemon): Promise<void> {
    const tasks = await daemon.call('task.list', {
      service: 'web',
      node: null,
      stack: null,
      at: Date.parse(then),
    });
    assert.deepEqual(
      tasks.map(({ id, status }) => `${id} ${status.state}`).sort(),
      tasksThen.map((id) => `${id} running`),
    );
  }

  const directoryOf = (daemon: Daemon): string => join(daemon.dataDir, 'history');

  test('the commands show the cluster as it was, also on a manager that joined later', async () => {
    const { stdout, stderr } = await second.cli(['service', 'ls', '--at', then]);
    assert.match(stdout, /web +replicated +2\/2/);
    assert.match(stderr, /^As of \d{4}-\d\d-\d\d \d\d:\d\d:\d\d [+-]\d\d:\d\d\n$/);
    assert.match(await second.run('service', 'inspect', '--at', then, 'web'), /COLOR=ochre/);
    for (const command of [
      ['service', 'ps', 'web'],
      ['stack', 'ps', 'shop'],
    ]) {
      const ids = await second.run(...command, '-q', '--no-trunc', '--at', then);
      assert.deepEqual(ids.trim().split('\n').sort(), tasksThen);
    }
    assert.equal(
      (await second.run('node', 'ls', '--at', then, '--format', '{{.ManagerStatus}}')).trim(),
      'Manager',
    );
    await assert.rejects(
      second.run('node', 'ls', '--at', '1d'),
      /the history does not have .*: it begins at \d{4}-/,
    );
  });

  test('diff shows what changed since', async () => {
    const text = await third.run('diff', '--since', then);
    assert.match(
      text,
      /~ service web\n {4}deploy.replicas: 2 -> 1\n {4}environment.COLOR: ochre -> mauve\n {4}tasks: 2 -> /,
    );
    assert.match(text, /2 created, 1 changed, 0 removed/);
  });

  test('it outlives a killed leader, which records on after its restart', async () => {
    const address = await addressOf(first);
    await first.kill();
    await second.run('service', 'rm', 'web');
    const whileDown = Date.now();
    await assertKnowsThen(third);
    await first.start('daemon', '--engine-host', 'none');
    assert.equal(await addressOf(first), address);
    await waitUntilReady(first, second);
    await assertKnowsThen(first);
    assert.deepEqual(await first.call('service.list', { stack: null, at: whileDown }), []);
  });

  test('a manager whose files were damaged copies them from the others', async () => {
    for (const name of readdirSync(directoryOf(first)))
      if (name.endsWith('.segment')) rmSync(join(directoryOf(first), name));
    const { meta } = await first.call('cluster.inspect', {});
    assert.equal((await first.call('node.list', { at: meta.createdAt })).length, 1);
    assert.match(first.log(), /a file of the history is damaged/);
  });

  test('autolock encrypts what was recorded before, and the history survives a new key', async () => {
    await second.run(
      'swarm',
      'update',
      '--autolock',
      '--history-max-age',
      '30d',
      '--history-max-size',
      '64MiB',
    );
    const { spec } = await second.call('cluster.inspect', {});
    assert.deepEqual([spec.historyMaxAgeMs, spec.historyMaxBytes], [30 * 86_400_000, 64 * 2 ** 20]);
    await waitFor('the history to be encrypted', () => {
      const names = readdirSync(directoryOf(third)).filter((name) => /^\d/.test(name));
      const frames = names.flatMap((name) => decodeFrames(readFileSync(join(directoryOf(third), name))));
      return frames.length > 0 && frames.every(({ isSealed }) => isSealed);
    });
    const keyFile = (): string => readFileSync(join(third.dataDir, 'node.key'), 'utf8');
    const locked = keyFile();
    const { unlockKey } = await second.call('cluster.unlock-key', { rotate: true });
    await waitFor('the new key', () => keyFile() !== locked);
    await third.stop();
    await third.start('daemon', ...NODE_FLAGS);
    await third.call('node.unlock', { key: unlockKey ?? '' });
    await waitUntilReady(third, second);
    await assertKnowsThen(third);
    assert.doesNotMatch(third.log(), /of the history/);
  });

  test('a demoted manager keeps no history', async () => {
    await second.run('node', 'demote', (await third.call('info', {})).nodeId);
    await waitFor('the history to be removed', () => !existsSync(directoryOf(third)));
  });
});
