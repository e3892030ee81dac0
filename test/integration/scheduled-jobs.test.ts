/** Jobs with a schedule on real managers. The shortest schedule has a run a minute, so this waits for one. */
import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import type { Daemon } from '../e2e/lib/daemon.ts';
import { waitFor } from '../support/wait.ts';
import { LocalCluster } from './lib/cluster.ts';

describe('scheduled jobs', () => {
  let cluster: LocalCluster;
  let leader: Daemon;
  let others: readonly Daemon[];

  before(async () => {
    cluster = new LocalCluster();
    leader = await cluster.init('m1');
    others = [await cluster.join('m2', leader, 'manager'), await cluster.join('m3', leader, 'manager')];
  });
  after(() => cluster.remove());

  test('an indexed gang takes no node until all its tasks fit, and each gets its index', async () => {
    const job = '--runtime process --mode replicated-job --schedule @yearly --suspend --indexed --gang';
    const flags = `${job} --replicas 4 --replicas-max-per-node 1`.split(' ');
    await leader.run(
      'service',
      'create',
      '--name',
      'gang',
      ...flags,
      'sh',
      '-c',
      'echo index=$JOB_COMPLETION_INDEX',
    );
    await leader.call('service.run', { ref: 'gang', replace: false });
    const waiting = await waitFor('the reason', async () => {
      const tasks = await leader.tasks('gang');
      return tasks.some(({ status }) => status.error.includes('gang needs all 4 tasks at once')) && tasks;
    });
    assert.deepEqual(
      waiting.map(({ nodeId }) => nodeId),
      ['', '', '', ''],
    );
    await leader.run('service', 'scale', '-d', 'gang=3');
    await waitFor('the run to complete', async () => {
      const { scheduleStatus } = await leader.call('service.inspect', { ref: 'gang' });
      return scheduleStatus?.lastRun?.outcome === 'complete';
    });
    const output = await leader.run('service', 'logs', 'gang');
    assert.deepEqual(output.match(/index=\w*/g)?.sort(), ['index=0', 'index=1', 'index=2']);
  });

  test('a run is started once, by the leader at the time it is due, and not earlier', async () => {
    const flags = ['--runtime', 'process', '--mode', 'replicated-job', '--schedule', '* * * * *'];
    await waitFor('time enough before the next run', () => Date.now() % 60_000 < 40_000, {
      timeoutMs: 60_000,
    });
    const made = await leader.run('service', 'create', '--name', 'tick', ...flags, 'true');
    assert.match(made, /service tick runs next at .* UTC/);
    const { scheduleStatus } = await leader.call('service.inspect', { ref: 'tick' });
    const dueAt = scheduleStatus?.nextAt ?? 0;
    assert.equal(dueAt % 60_000, 0);
    assert.deepEqual(await leader.tasks('tick'), []);

    await leader.kill();
    const [next] = others as [Daemon];
    const ended = await waitFor(
      'the run to end',
      async () => {
        const { scheduleStatus: status, jobIteration } = await next.call('service.inspect', { ref: 'tick' });
        return status?.lastRun?.endedAt !== undefined && { ...status.lastRun, jobIteration };
      },
      { timeoutMs: 120_000, everyMs: 200 },
    );
    assert.deepEqual([ended.dueAt, ended.outcome, ended.jobIteration], [dueAt, 'complete', 1]);
    assert.ok(ended.startedAt >= dueAt);
    assert.match(await next.run('service', 'ls'), /tick +replicated job .* complete .* ago +in /);
    assert.match(await next.run('service', 'run', 'tick'), /1 out of 1 complete/);
  });
});
