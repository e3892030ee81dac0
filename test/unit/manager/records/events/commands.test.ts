/** `swarmd events` and `swarmd timeline` against the real methods, over a connection that the test can break. */
import assert from 'node:assert/strict';
import { Readable, Writable } from 'node:stream';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { SwarmdError } from '../../../../../src/base/errors.ts';
import type { DaemonConnection, CliEnv } from '../../../../../src/cli/context.ts';
import type { HistoryEvent } from '../../../../../src/model/history/event.ts';
import { TestCli } from '../../../../support/cli.ts';
import { waitFor } from '../../../../support/wait.ts';
import { EventCluster } from './event-cluster.ts';

class EventCli extends TestCli {
  readonly cluster = new EventCluster();
  /** The errors of the next calls; null lets one through. */
  readonly failures: (SwarmdError | null)[] = [];
  calls = 0;
  output = new Writable({ write: (_chunk, _encoding, done) => done() });

  override cliEnv(write?: Parameters<TestCli['cliEnv']>[0]): CliEnv {
    const call = async (
      method: 'event.list',
      params: object,
      { signal }: { signal: AbortSignal },
    ): Promise<unknown> => {
      this.calls++;
      const failure = this.failures.shift() ?? null;
      if (failure !== null) throw failure;
      return await this.cluster.read(
        method,
        { ...params, ...(method === 'event.list' && { limit: 2 }) },
        undefined,
        signal,
      );
    };
    return {
      ...super.cliEnv(write),
      connect: () => ({ call, close: () => {} }) as unknown as DaemonConnection,
      openStdio: () => ({ input: Readable.from([]), output: this.output }),
    };
  }
}

/** Everything up to two seconds after the epoch, when the cluster's clock is past that. */
const PAST = ['--since', '1970-01-01T00:00:01Z', '--until', '1970-01-01T00:00:02Z'];

async function withService(): Promise<EventCli> {
  const cli = new EventCli();
  await cli.cluster.create('web');
  cli.cluster.log.nowMs += 60_000;
  return cli;
}

test('events continues after a lost connection with one warning, and prints every event once', async () => {
  const cli = await withService();
  const locked = new SwarmdError('NOT_A_MANAGER', 'locked', { details: { isLocked: true } });
  cli.failures.push(
    null,
    new SwarmdError('UNAVAILABLE', 'gone'),
    locked,
    new SwarmdError('NO_LEADER', 'electing'),
  );
  const { exitCode, stdout, stderr } = await cli.run('events', ...PAST, '--format', 'json');
  assert.deepEqual([exitCode, stderr], [0, 'warning: gone; trying again, and nothing is skipped\n']);
  assert.deepEqual(
    stdout
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line) as HistoryEvent),
    cli.cluster.events,
  );
});

test('events fails if it cannot start, or if its token is revoked', async () => {
  for (const failures of [
    [new SwarmdError('UNAVAILABLE', 'no')],
    [null, new SwarmdError('UNAUTHENTICATED', 'no')],
  ]) {
    const cli = await withService();
    cli.failures.push(...failures);
    assert.equal((await cli.run('events', ...PAST)).exitCode, 1);
  }
});

test('without --since, events shows only new ones until it is interrupted', async () => {
  const cli = await withService();
  cli.onOutput = () => cli.interrupt.abort();
  const running = cli.run('events', '-f', 'type=node');
  await waitFor('the poll', () => cli.calls === 2);
  cli.cluster.setNode('n1', { state: 'down', silentMs: 3_000 });
  const { exitCode, stdout } = await running;
  assert.equal(exitCode, 0);
  assert.match(stdout, /^[\d-]{10} [\d:]{8} {2}node {5}n1 silent for 3 s → down {2}\[alert: node-lost\]\n$/);
});

test('events requests no page while its reader is behind, and ends when the reader is gone', async () => {
  const cli = await withService();
  cli.output = new Writable({ write: () => {} });
  const running = cli.run('events', ...PAST);
  await waitFor('the first page', () => cli.calls > 0);
  for (let turn = 0; turn < 10; turn++) await setImmediate();
  cli.output.destroy(new Error('EPIPE'));
  assert.deepEqual([(await running).exitCode, cli.calls], [0, 1]);
});

test('a bad filter or range is a usage error', async () => {
  const cli = new EventCli();
  for (const flags of [
    ['-f', 'kind=pod'],
    ['-f', 'alert=maybe'],
    ['-f', 'image=x'],
    ['--since', '1h', '--until', '2h'],
  ])
    assert.equal((await cli.run('events', ...flags)).exitCode, 125);
  assert.equal(cli.calls, 0);
});

test("a task's error stays text in both commands", async () => {
  const cli = await withService();
  cli.cluster.log.nowMs = 2_000;
  cli.cluster.report('web', { state: 'failed', error: 'a\u001b[2J\u009bb\nc' });
  cli.cluster.log.nowMs += 60_000;
  for (const args of [
    ['timeline', 'web'],
    ['events', ...PAST],
  ]) {
    for (const format of ['text', 'json']) {
      const { stdout } = await cli.run(...args, '--format', format);
      assert.match(stdout, /\[2J.*b c/);
      assert.ok(!stdout.includes('\u001b') && !stdout.includes('\u009b'));
    }
  }
});
