/**
 * Probes of all kinds on a live cluster: an unready task gets no traffic and holds up an update, and a dead one is
 * replaced.
 */
import assert from 'node:assert/strict';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import type { Daemon } from '../e2e/lib/daemon.ts';
import type { Task } from '../../src/model/objects.ts';
import { waitFor } from '../support/wait.ts';
import { ANSWER, ask, LocalCluster, publishedPort } from './lib/cluster.ts';

const cluster = new LocalCluster();
after(() => cluster.remove());

const slow = { timeoutMs: 60_000 };
const OFTEN = 'interval=100ms,timeout=10s';
const PROBES = [
  ...['--startup-probe', `${OFTEN},failures=1000,tcp:80`],
  ...['--readiness-probe', `${OFTEN},failures=1,exec:test -e ready`],
  ...['--liveness-probe', `${OFTEN},failures=2,http:80/unless/sick`],
];

test('readiness gates requests and updates; a liveness failure replaces the task', async () => {
  const manager = await cluster.init('m1');
  const worker = await cluster.join('w1', manager, 'worker');
  const port = await publishedPort();
  const nodes = new Map<string, Daemon>();
  for (const node of [manager, worker]) nodes.set((await node.call('info', {})).nodeId, node);
  const fileOf = (task: Task, name: string): string =>
    join(nodes.get(task.nodeId)?.dataDir ?? '', 'tasks', task.id, 'work', name);
  /** The wanted task of a slot, once it is as asked. */
  const taskOf = (slot: number, what: string, accept: (task: Task) => boolean): Promise<Task> =>
    waitFor(
      `slot ${slot} ${what}`,
      async () =>
        (await manager.tasks('web')).find(
          (task) => task.slot === slot && task.desiredState === 'running' && accept(task),
        ),
      slow,
    );
  const isUnready = ({ status }: Task): boolean => status.error.startsWith('not ready');
  const isUp = ({ status }: Task): boolean => status.state === 'running' && !isUnready({ status } as Task);
  const answering = async (): Promise<string> => {
    const slots = new Set<string>();
    for (let i = 0; i < 6; i++) slots.add((await ask(port)).env['SWARMD_SLOT'] ?? '');
    return [...slots].toSorted().join();
  };
  const becomeReady = async (slot: number, version: string): Promise<Task> => {
    const isOf = ({ spec }: Task): boolean => spec.container.env.includes(`VERSION=${version}`);
    const task = await taskOf(slot, 'to start', (one) => isOf(one) && one.status.state === 'starting');
    writeFileSync(fileOf(task, 'ready'), '');
    return await taskOf(slot, 'to be ready', (one) => one.id === task.id && isUp(one));
  };

  const flags = ['--name', 'web', '--replicas', '2', '-p', `${port}:80`, '-e', 'VERSION=1'];
  const times = ['--restart-delay', '0s', '--update-monitor', '100ms', '--stop-grace-period', '1s'];
  const create = ['service', 'create', '-d', '--runtime', 'process', ...flags, ...times, ...PROBES];
  await manager.run(...create, ...ANSWER);
  const first = await becomeReady(1, '1');
  await waitFor('requests to the first alone', async () => (await answering()) === '1', slow);
  const second = await becomeReady(2, '1');
  await waitFor('requests to both', async () => (await answering()) === '1,2', slow);

  rmSync(fileOf(first, 'ready'));
  await taskOf(1, 'not to be ready', (task) => task.id === first.id && isUnready(task));
  await waitFor('requests to the second alone', async () => (await answering()) === '2', slow);
  writeFileSync(fileOf(first, 'ready'), '');
  await waitFor('requests to both again', async () => (await answering()) === '1,2', slow);

  await manager.run('service', 'update', '-d', '--env-add', 'VERSION=2', 'web');
  const isNew = ({ id }: Task): boolean => id !== first.id && id !== second.id;
  const held = await waitFor(
    'the first new task, which is not ready',
    async () => (await manager.tasks('web')).find((task) => isNew(task) && isUnready(task)),
    slow,
  );
  const other = held.slot === 1 ? 2 : 1;
  const waiting = (await manager.tasks('web')).filter((task) => task.slot === other);
  assert.deepEqual(
    waiting.map(({ id }) => id),
    [(other === 1 ? first : second).id],
  );
  await waitFor('requests to the old one alone', async () => (await answering()) === String(other), slow);
  await becomeReady(held.slot, '2');
  const last = await becomeReady(other, '2');

  writeFileSync(fileOf(last, 'sick'), '');
  await taskOf(other, 'to be replaced', ({ id }) => id !== last.id);
  const ended = (await manager.tasks('web')).find(({ id }) => id === last.id);
  assert.equal(ended?.status.state, 'failed');
  assert.match(ended.status.error, /liveness probe failed: GET :80\/unless\/sick.*503/);
});
