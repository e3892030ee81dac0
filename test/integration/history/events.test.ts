/** `swarmd timeline` and `swarmd events` on real daemons, of which some are killed. */
import assert from 'node:assert/strict';
import { hostname } from 'node:os';
import { after, before, test } from 'node:test';
import type { HistoryEvent } from '../../../src/model/history/event.ts';
import type { Daemon } from '../../e2e/lib/daemon.ts';
import { waitFor } from '../../support/wait.ts';
import { LocalCluster } from '../lib/cluster.ts';

const PATIENT = { timeoutMs: 60_000 };
const cluster = new LocalCluster();
let m1: Daemon;
let m2: Daemon;
let m3: Daemon;

const nodeIdOf = async (daemon: Daemon): Promise<string> => (await daemon.call('info', {})).nodeId;

function eventsIn(output: string): HistoryEvent[] {
  // The last line may be incomplete, and warnings are in the same file.
  const lines = output.split('\n').slice(0, -1);
  return lines.filter((line) => line.startsWith('{')).map((line) => JSON.parse(line) as HistoryEvent);
}

before(async () => {
  m1 = await cluster.init('m1');
  m2 = await cluster.join('m2', m1, 'manager');
  m3 = await cluster.join('m3', m1, 'manager');
});
after(() => cluster.remove());

test('a killed node is told as the cause of a replacement, and alerts; one that leaves does not', async () => {
  const killed = await cluster.join('w1', m1, 'worker');
  const leaving = await cluster.join('w2', m1, 'worker');
  const [killedId, leavingId] = await Promise.all([nodeIdOf(killed), nodeIdOf(leaving)]);
  await leaving.run('leave');
  assert.equal((await m1.call('node.inspect', { ref: leavingId })).status.reason, 'Left');

  await m1.run(
    'service',
    'create',
    '-d',
    '--runtime',
    'process',
    '--name',
    'web',
    '--replicas',
    '4',
    'sleep',
    '600',
  );
  const lost = (await m1.waitForRunning('web', 4)).find(({ nodeId }) => nodeId === killedId) ?? assert.fail();
  await killed.kill();
  const host = RegExp.escape(hostname());
  const sentence = new RegExp(
    `^  [\\d:]{8}  ${host} silent for [\\d.]+ s → down → web\\.${lost.slot} replaced on ${host}`,
    'm',
  );
  await waitFor(
    'the replacement',
    async () => (await m2.tasks('web')).filter(({ status }) => status.state === 'running').length === 5,
    PATIENT,
  );
  assert.match(await m2.run('timeline', 'web'), sentence);

  await m1.call('node.remove', { ref: killedId, force: false });
  assert.match(await m2.run('timeline', killedId), sentence);
  const alerts = eventsIn(
    await m3.run('events', '--since=1h', '--until=0s', '-f', 'alert=true', '--format=json'),
  );
  assert.deepEqual(
    alerts.map(({ alert, nodeId }) => [alert, nodeId]),
    [['node-lost', killedId]],
  );
});

test('events are neither lost nor repeated when the leader is killed and the daemon that is read restarts', async (t) => {
  const { cursor } = await m1.call('event.list', { after: 'latest' });
  const readers = [m1, m2].map((daemon) =>
    daemon.follow(['events', '--after', cursor, '--format=json'], `${daemon.name}-events`),
  );
  t.after(() => Promise.all(readers.map((reader) => reader.stop())));
  const create = async (name: string): Promise<void> => {
    const params = { spec: { name, labels: {}, data: 'YQ==' }, once: name.padEnd(16, '_') };
    await waitFor(`config ${name}`, () => m3.call('config.create', params).then(() => true), PATIENT);
  };
  const seen = (name: string): Promise<unknown> =>
    waitFor(
      `${name} in both outputs`,
      () => readers.every((reader) => eventsIn(reader.output()).some((event) => event.name === name)),
      PATIENT,
    );

  await create('before');
  await seen('before');
  await m1.kill();
  await create('meanwhile');
  await m1.start('daemon');
  await create('after');
  await seen('after');

  const upToLast = (events: readonly HistoryEvent[]): HistoryEvent[] =>
    events.slice(0, events.findIndex(({ name }) => name === 'after') + 1);
  const recorded = upToLast((await m3.call('event.list', { after: cursor })).events);
  assert.deepEqual(
    recorded.filter(({ kind }) => kind === 'config').map(({ name, by }) => `${name} ${by}`),
    ['before local', 'meanwhile local', 'after local'],
  );
  for (const reader of readers) assert.deepEqual(upToLast(eventsIn(reader.output())), recorded);
});
