/**
 * Preemption with a real daemon and process tasks.
 * @needs git
 */
import assert from 'node:assert/strict';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { TestRepository } from '../../support/git-repository.ts';
import { waitFor } from '../../support/wait.ts';
import { LocalCluster, waitUntilReady } from '../lib/cluster.ts';

const cluster = new LocalCluster();
after(() => cluster.remove());

test('a preemptor starts only when its victim has stopped, and the victim returns after it', async () => {
  const manager = await cluster.init();
  // Until its first session, the node has no resources.
  await waitUntilReady(manager, manager);
  const [node] = await manager.call('node.list', {});
  const whole = [
    '--runtime',
    'process',
    '--reserve-cpu',
    String((node?.description.resources.nanoCpus ?? 0) / 1e9),
  ];
  const [ready, release] = [join(cluster.place.directory, 'ready'), join(cluster.place.directory, 'release')];
  const script = `trap 'until [ -e "$1" ]; do sleep 0.1; done; exit 3' TERM; touch "$0"; while :; do sleep 0.1; done`;
  await manager.run(
    'service',
    'create',
    '-d',
    '--name',
    'low',
    '--stop-grace-period',
    '10m',
    ...whole,
    'sh',
    '-c',
    script,
    ready,
    release,
  );
  await waitFor('the victim to handle signals', async () => existsSync(ready));
  const runs = (name: string) => async (): Promise<boolean> =>
    (await manager.tasks(name)).some(({ status }) => status.state === 'running');
  await waitFor('low to run', runs('low'));

  const top = ['--name', 'top', '--priority', '10', ...whole, 'sleep', '600'];
  const cause = /preempted by service top \(priority 10\)/;
  assert.match(await manager.run('service', 'create', '--dry-run', ...top), cause);
  await manager.run('service', 'create', '-d', ...top);
  await waitFor(
    'the nomination',
    async () => (await manager.tasks('top'))[0]?.status.nominatedNodeId === node?.id,
  );
  assert.match(await manager.run('service', 'explain', 'top'), /pending +waiting for other tasks to stop/);

  writeFileSync(release, '');
  await waitFor('top to run', runs('top'));
  const states = (await manager.tasks('low')).map(({ status }) => status.state);
  assert.deepEqual(states.sort(), ['pending', 'shutdown']);
  const { conditions } = await manager.call('service.inspect', { ref: 'low' });
  assert.match(conditions?.[0].cause ?? '', cause);
  await manager.run('service', 'rm', 'top');
  await waitFor('low to run again', runs('low'));

  const repository = new TestRepository(join(cluster.place.directory, 'shop'));
  const server = await repository.serve(null);
  after(() => server.close());
  const deploy = `{ x-priority: 10, resources: { reservations: { cpus: '${whole.at(-1)}' } } }`;
  repository.commit('Start', {
    'compose.yaml': `services:\n  top: { runtime: process, command: sleep 600, deploy: ${deploy} }\n`,
  });
  assert.match(
    await manager.run('stack', 'deploy', '--follow', server.url, '--dry-run', 'shop'),
    /task low\.1 would stop on \S+: preempted by service shop_top \(priority 10\)/,
  );
});
