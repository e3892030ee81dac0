/** Published ports on labelled nodes only. The daemons share a kernel, so one of them at a time can have the port. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { waitFor } from '../../support/wait.ts';
import { type Answer, ANSWER, LocalCluster, publishedPort } from '../lib/cluster.ts';

const cluster = new LocalCluster();
after(() => cluster.remove());

test('only a labelled node opens a published port, and it reaches the tasks of all nodes', async () => {
  const manager = await cluster.init();
  const worker = await cluster.join('w1', manager, 'worker');
  const { nodeId } = await worker.call('info', {});
  const port = await publishedPort();
  const constrain = (how: string, text = 'node.labels.edge==true'): Promise<string> =>
    manager.run('swarm', 'update', `--ingress-constraint-${how}`, text);
  const ask = (): Promise<unknown> =>
    fetch(`http://127.0.0.1:${port}/`, { headers: { connection: 'close' } }).then(
      async (response) => ((await response.json()) as Answer).env['SWARMD_SLOT'],
      (error: Error) => (error.cause as NodeJS.ErrnoException).code,
    );

  await assert.rejects(constrain('add', 'edge'), /ingress-constraint/);
  assert.match(await constrain('add'), /Published ports are open on 0 of 2 nodes: node.labels.edge==true/);
  const flags = ['--runtime', 'process', '--name', 'web', '--replicas', '2', '-p', `${port}:80`];
  await manager.run('service', 'create', '-d', ...flags, ...ANSWER);
  await manager.waitForRunning('web', 2);
  assert.equal(await ask(), 'ECONNREFUSED');

  await manager.run('node', 'update', '--label-add', 'edge=true', nodeId);
  const seen = new Set<unknown>();
  await waitFor('both tasks to answer', async () => seen.add(await ask()).isSupersetOf(new Set(['1', '2'])));
  assert.equal(manager.dataPlanePid(), null);

  await manager.run('node', 'update', '--label-rm', 'edge', nodeId);
  await waitFor('the port to close', async () => (await ask()) === 'ECONNREFUSED');
  assert.match(await constrain('rm'), /Published ports are open on all nodes/);
  await waitFor('the port to open', async () => ['1', '2'].includes(String(await ask())));
});
