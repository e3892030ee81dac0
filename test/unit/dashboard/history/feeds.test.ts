/** Feeds that read from a cursor give what one whole read gives. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  EventFeed,
  foldedLines,
  type ListEvents,
  TimelineFeed,
  type TimelineSource,
  unsettledFrom,
} from '../../../../src/dashboard/browser/pages/history/feeds.ts';
import type { TimelineLine } from '../../../../src/model/history/event-api.ts';
import type { HistoryEvent } from '../../../../src/model/history/event.ts';
import { EventCluster, replicas } from '../../manager/records/events/event-cluster.ts';

test('a feed has the last events, and reads only those that it lacks', async () => {
  const cluster = new EventCluster();
  let transferred = 0;
  const list: ListEvents = async (params) => {
    const page = await cluster.read('event.list', params);
    transferred += page.events.length;
    return page;
  };
  const feed = new EventFeed();
  for (const [name, count] of [
    ['a', 2],
    ['b', 2],
    ['c', 7],
    ['d', 100],
    ['e', 100],
  ] as const) {
    await cluster.create(name);
    const { events, hasOlder } = await feed.read(list, {}, count);
    assert.deepEqual(events, cluster.events.slice(-count));
    assert.equal(hasOlder, cluster.events.length > count);
  }
  transferred = 0;
  await feed.read(list, {}, 100);
  assert.equal(transferred, 0);
  const { events } = await feed.read(list, { kinds: ['service'] }, 100);
  assert.deepEqual(
    events.map(({ name }) => name),
    ['a', 'b', 'c', 'd', 'e'],
  );
});

test('a timeline is read again only after an event of its own, and equals a whole read', async () => {
  const cluster = new EventCluster();
  await cluster.create('web');
  const { id } = cluster.service('web');
  const starts: (number | undefined)[] = [];
  const source: TimelineSource = {
    list: (params) => cluster.read('event.list', params),
    timeline: (params) => {
      starts.push(params.sinceMs);
      return cluster.read('event.timeline', params);
    },
  };
  const feed = new TimelineFeed();
  await feed.read(source, { kind: 'service', id }, {});
  await cluster.create('other');
  await feed.read(source, { kind: 'service', id }, {});
  assert.equal(starts.length, 1);
  for (const count of [2, 3, 1]) {
    cluster.log.nowMs += 3_600_000;
    await cluster.update('web', (spec) => ({ ...spec, ...replicas(count) }));
    await feed.read(source, { kind: 'service', id }, {});
    await cluster.run(2);
    const story = await feed.read(source, { kind: 'service', id }, {});
    assert.deepEqual(story, await cluster.read('event.timeline', { ref: id }));
  }
  assert.equal(starts.at(-1), cluster.events.findLast(({ action }) => action === 'scaled')?.atMs);
});

test('the unsettled part of a timeline begins where no line spans', () => {
  const lines = (...minutes: [number, number][]): TimelineLine[] =>
    minutes.map(([from, to]) => ({ fromMs: from * 60_000, toMs: to * 60_000 }) as TimelineLine);
  assert.equal(unsettledFrom([]), undefined);
  assert.equal(unsettledFrom(lines([0, 1], [95, 95], [100, 100])), 95 * 60_000);
  assert.equal(unsettledFrom(lines([0, 1], [10, 30], [20, 99], [50, 50], [100, 100])), 10 * 60_000);
});

test('equal failures of a service take one line, at the place of the last', () => {
  const event = (id: string, action: string, error = ''): HistoryEvent => ({
    id,
    atMs: 0,
    kind: 'task',
    action,
    objectId: id,
    name: '',
    serviceId: 'web',
    message: '',
    attributes: { error },
  });
  const lines = foldedLines([
    event('1', 'failed', 'x'),
    event('2', 'replaced'),
    event('3', 'failed', 'y'),
    event('4', 'failed', 'x'),
  ]);
  assert.deepEqual(
    lines.map(({ eventId, count }) => [eventId, count]),
    [
      ['2', 1],
      ['3', 1],
      ['4', 2],
    ],
  );
});
