/** A service that finds its number of tasks, on a real daemon: its processes are busy while a file is there. */
import assert from 'node:assert/strict';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import type { Daemon } from '../e2e/lib/daemon.ts';
import { waitFor } from '../support/wait.ts';
import { LocalCluster } from './lib/cluster.ts';

describe('autoscaling', () => {
  let cluster: LocalCluster;
  let leader: Daemon;
  let directory: string;

  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'swarmd-load-'));
    cluster = new LocalCluster();
    leader = await cluster.init('m1');
  });
  after(async () => {
    cluster.remove();
    await rm(directory, { recursive: true });
  });

  /** The number of tasks once `isThere` holds for it. */
  async function replicas(what: string, isThere: (replicas: number) => boolean): Promise<number> {
    return await waitFor(
      what,
      async () => {
        const { mode } = (await leader.call('service.inspect', { ref: 'work' })).spec;
        return mode.kind === 'replicated' && isThere(mode.replicas) && mode.replicas;
      },
      { timeoutMs: 300_000, everyMs: 500 },
    );
  }

  test('a busy service is scaled up, and scaled down again when it is idle', async () => {
    const load = join(directory, 'load');
    await writeFile(load, '');
    const work = `while :; do if [ -e ${load} ]; then i=0; while [ $i -lt 9999 ]; do i=$((i+1)); done; sleep 0.1; else sleep 1; fi; done`;
    const flags = ['--runtime', 'process', '--autoscale', 'max=3,cpu=0.02,shrink-max=2,shrink-after=30s'];
    await leader.run('service', 'create', '--name', 'work', ...flags, 'sh', '-c', work);
    assert.equal(await replicas('the first number', () => true), 1);

    assert.ok((await replicas('more tasks', (count) => count > 1)) <= 3);
    await waitFor('the new tasks to run', async () => {
      const { taskCounts } = await leader.call('service.inspect', { ref: 'work' });
      return taskCounts.running > 1;
    });
    const explained = await leader.run('service', 'explain', 'work');
    assert.match(explained, /Last scaled: .* ago from 1 to [23]: cpu .* \(target 0\.02\)\n/);

    await rm(load);
    await replicas('the least again', (count) => count === 1);
    const { autoscaleStatus, previousSpec } = await leader.call('service.inspect', { ref: 'work' });
    assert.match(autoscaleStatus?.reason ?? '', /below target for 30 s$/);
    assert.equal(previousSpec, undefined, 'there is nothing to roll back to');
  });
});
