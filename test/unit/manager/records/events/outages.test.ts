/** The events and timelines of an outage, its stand-ins and a recall. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_4 } from '../../../../../src/base/feature-level.ts';
import type { TaskSpec } from '../../../../../src/model/spec.ts';
import { EventCluster, replicas } from './event-cluster.ts';

/** n2, which runs web.2, is down for that long. */
async function outage(seconds: number, task: Partial<TaskSpec> = {}): Promise<EventCluster> {
  const cluster = new EventCluster(LEVEL_0_4);
  cluster.addNode('n2');
  await cluster.create('web', replicas(2), task);
  cluster.setNode('n2', { state: 'down' });
  await cluster.run(seconds);
  cluster.setNode('n2', { state: 'ready' });
  await cluster.run(7);
  return cluster;
}

test('a stand-in that never ran has replaced nothing', async () => {
  const cluster = await outage(5, { whenCutOff: 'stop' });
  assert.deepEqual(cluster.messages('replaced'), []);
  assert.deepEqual(cluster.messages('stopping'), ['web.2 stopping (stand-in)']);
  assert.deepEqual((await cluster.story('web')).slice(1), [
    'n2 down → web.2 unreachable',
    'n2 is back → web.2 kept',
  ]);
  assert.doesNotMatch((await cluster.story('n2')).join(), /replaced|stop/);
});

test('only the stand-in stops when the original is recalled', async () => {
  const cluster = await outage(5);
  assert.deepEqual(cluster.messages('replaced'), ['n2 down → web.2 replaced on n1 (stand-in)']);
  assert.deepEqual(cluster.messages('stopped'), ['web.2 stopped on n1 (stand-in)']);
  assert.deepEqual(
    cluster.events.filter(({ action }) => action === 'stopping').map(({ attributes }) => attributes),
    [{ standsInFor: cluster.running('web')[1]?.id }],
  );
  assert.deepEqual((await cluster.story('web')).slice(1), [
    'n2 down → web.2 replaced on n1',
    'n2 is back → web.2 kept',
  ]);
});

test('the original is stopping once it is given up', async () => {
  const cluster = await outage(40);
  assert.deepEqual(cluster.messages('stopping'), ['n2 down → web.2 stopping']);
  assert.deepEqual((await cluster.story('web')).slice(1), ['n2 down → web.2 replaced on n1']);
});
