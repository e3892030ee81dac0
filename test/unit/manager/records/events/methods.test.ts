/** `event.list` and `event.timeline`: paging, filters, waiting, names, and what a caller sees. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { deriveEvents } from '../../../../../src/manager/records/events/core/derive.ts';
import { Story } from '../../../../../src/manager/records/events/core/story.ts';
import type { StateView } from '../../../../../src/manager/state/view.ts';
import { type Caller, LOCAL_ADMIN } from '../../../../../src/model/access/caller.ts';
import { type EventListParams, TIMELINE_LINES_MAX } from '../../../../../src/model/history/event-api.ts';
import type { HistoryEvent } from '../../../../../src/model/history/event.ts';
import { target } from '../../../../support/fixtures/stack-cluster.ts';
import { EventCluster, replicas } from './event-cluster.ts';

const deployer: Caller = { ...LOCAL_ADMIN, name: 'ci', role: 'deployer', stacks: ['shop'] };

/** The stacks shop and bank, the service loose and a secret outside stacks, and a lost node. */
async function neighbours(): Promise<EventCluster> {
  const cluster = new EventCluster();
  cluster.addNode('n2');
  cluster.setNode('n2', { state: 'down' });
  for (const stack of ['shop', 'bank'])
    await cluster.apply(target('services: {web: {image: web}}', {}, stack));
  await cluster.call('secret.create', { spec: { name: 'key', labels: {}, data: 'YQ==' } });
  await cluster.create('loose');
  return cluster;
}

test('pages of any size give every event once', async () => {
  const cluster = await neighbours();
  for (const limit of [1, 4, 1_000]) {
    let page = await cluster.read('event.list', { limit });
    const events = [...page.events];
    while (page.more) {
      page = await cluster.read('event.list', { limit, after: page.cursor });
      events.push(...page.events);
    }
    assert.deepEqual(events, cluster.events);
  }
});

test('pages from the newest backwards give every event once', async () => {
  const cluster = await neighbours();
  for (const limit of [1, 4, 1_000]) {
    let page = await cluster.read('event.list', { limit, newest: true });
    assert.deepEqual((await cluster.read('event.list', { after: page.cursor })).events, []);
    const events = [...page.events];
    while (page.more) {
      page = await cluster.read('event.list', { limit, newest: true, before: events[0]?.id ?? '' });
      events.unshift(...page.events);
    }
    assert.deepEqual(events, cluster.events);
  }
  await assert.rejects(cluster.read('event.list', { before: 'x' }), { code: 'INVALID_ARGUMENT' });
});

test('the notable events are all but the routine steps of tasks', async () => {
  const cluster = await neighbours();
  const { events } = await cluster.read('event.list', { notableOnly: true });
  assert.ok(events.length < cluster.events.length);
  assert.deepEqual(
    events,
    cluster.events.filter(({ kind }) => kind !== 'task'),
  );
});

test('filters select by kind, action, stack, service, node and alert', async () => {
  const cluster = await neighbours();
  const names = async (params: EventListParams): Promise<string[]> => [
    ...new Set((await cluster.read('event.list', params)).events.map(({ name }) => name)),
  ];
  assert.deepEqual(await names({ kinds: ['stack', 'secret'] }), ['shop', 'bank', 'key']);
  assert.deepEqual(await names({ stacks: ['bank'], actions: ['running'] }), ['bank_web.1']);
  assert.deepEqual(await names({ services: ['loose'] }), ['loose', 'loose.1']);
  assert.deepEqual(await names({ services: [cluster.service('loose').id.slice(0, 12)] }), [
    'loose',
    'loose.1',
  ]);
  assert.deepEqual(await names({ nodes: ['n2'] }), ['n2']);
  assert.deepEqual(await names({ alertsOnly: true }), ['n2']);
});

test('bad parameters are refused', async () => {
  const cluster = new EventCluster();
  const bad = [
    { limit: 0 },
    { limit: 1_001 },
    { waitMs: 1e9 },
    { kinds: ['pod'] },
    { nodes: [1] },
    { after: 'x' },
    { sinceMs: 2, untilMs: 1 },
  ];
  for (const params of bad)
    await assert.rejects(cluster.read('event.list', params as EventListParams), { code: 'INVALID_ARGUMENT' });
});

test('a poll waits past events that do not match, and ends with its time or its caller', async () => {
  const cluster = await neighbours();
  const poll = { after: 'latest', waitMs: 10_000, alertsOnly: true };
  const waiting = cluster.read('event.list', poll);
  cluster.setNode('n2', { state: 'ready' });
  await setImmediate();
  cluster.setNode('n2', { state: 'down' });
  assert.deepEqual((await waiting).events, cluster.events.slice(-1));

  const idle = cluster.read('event.list', poll);
  await setImmediate();
  cluster.clock.advance(10_000);
  assert.deepEqual((await idle).events, []);

  const abort = new AbortController();
  const abandoned = cluster.read('event.list', poll, LOCAL_ADMIN, abort.signal);
  abort.abort();
  await assert.rejects(abandoned, { code: 'CANCELLED' });
});

test('a range is done only once its end has passed', async () => {
  const cluster = await neighbours();
  const { nowMs } = cluster.log;
  assert.equal((await cluster.read('event.list', { untilMs: nowMs })).done, false);
  assert.equal((await cluster.read('event.list', { untilMs: nowMs - 1, limit: 1 })).done, false);
  assert.equal((await cluster.read('event.list', { untilMs: nowMs - 1 })).done, true);
});

test('a scoped caller sees nodes and its own stacks, and a viewer no secrets', async () => {
  const cluster = await neighbours();
  const { events } = await cluster.read('event.list', {}, deployer);
  assert.deepEqual(
    events,
    cluster.events.filter(({ kind, stack }) => kind === 'node' || stack === 'shop'),
  );
  assert.deepEqual(await cluster.story('n1', deployer), [
    'shop_web: 1 replica desired → shop_web.1 running on n1',
  ]);
  await cluster.call('service.remove', { ref: 'loose' });
  for (const ref of ['bank_web', 'loose'])
    await assert.rejects(cluster.story(ref, deployer), {
      code: 'NOT_FOUND',
      message: /^there is no service or node/,
    });
  const viewed = await cluster.read('event.list', {}, { ...LOCAL_ADMIN, role: 'viewer' });
  assert.deepEqual(
    viewed.events,
    cluster.events.filter(({ kind }) => kind !== 'secret'),
  );
});

test("an error that names a neighbour's service does not show it to a scoped caller", async () => {
  const cluster = await neighbours();
  cluster.report('shop_web', { state: 'failed', error: 'port in use by service bank_web' });
  await cluster.run(1);
  assert.match(JSON.stringify(await cluster.story('shop_web')), /bank_web/);
  const seen = [
    await cluster.read('event.list', {}, deployer),
    await cluster.story('shop_web', deployer),
    await cluster.read('task.list', { service: 'shop_web', node: null, stack: null }, deployer),
  ];
  assert.doesNotMatch(JSON.stringify(seen), /bank/);
});

test('a removed service is found by name, id and short id; its name also finds its successor', async () => {
  const cluster = new EventCluster();
  await cluster.create('web');
  const { id } = cluster.service('web');
  await cluster.call('service.remove', { ref: 'web' });
  await cluster.run(1);
  const first = ['web created with 1 replica → web.1 running on n1', 'web removed → web.1 stopped'];
  for (const ref of ['web', id, id.slice(0, 12)]) assert.deepEqual(await cluster.story(ref), first);
  await cluster.create('web');
  assert.deepEqual(await cluster.story('web'), [...first, first[0]]);
  assert.deepEqual(await cluster.story(id), first);
});

test('a name that is both a service and a node, or neither, is an error that says what to do', async () => {
  const cluster = new EventCluster();
  cluster.addNode('build');
  await cluster.create('build');
  await cluster.call('node.remove', { ref: 'build', force: true });
  await assert.rejects(cluster.story('build'), {
    code: 'AMBIGUOUS',
    message: /give service\/build or node\/build/,
  });
  assert.ok((await cluster.story('node/build')).includes('build removed'));
  assert.match((await cluster.story('service/build'))[0] ?? '', /^build created/);
  await assert.rejects(cluster.story('buidl'), { code: 'NOT_FOUND' });
  await assert.rejects(cluster.story('buil'), { message: /did you mean build\?/ });
  await assert.rejects(cluster.story('node/'), { code: 'INVALID_ARGUMENT' });
});

test('a long story keeps its newest lines', () => {
  const story = new Story();
  const node = { kind: 'node', action: 'updated', objectId: 'n1', name: 'n1', attributes: {} } as const;
  for (let at = 1; at <= 2_500; at++)
    story.add({ ...node, id: `${at}.0`, atMs: at, message: `change ${at}` });
  const { lines, truncated } = story.result();
  assert.deepEqual(
    [lines.length, lines.at(-1)?.message, truncated],
    [TIMELINE_LINES_MAX, 'change 2500', true],
  );
});

test('the events of tasks are derived without reading other tasks or nodes', async () => {
  const cluster = new EventCluster();
  cluster.addNode('n2');
  await cluster.create('web', replicas(50));
  const { store } = cluster;
  const view = {
    get: store.get.bind(store),
    all: (table: string) => (table === 'cluster' ? store.all(table) : assert.fail(`a scan of ${table}`)),
  } as unknown as StateView;
  const derived: HistoryEvent[] = [];
  const notify = cluster.log.onApplied;
  cluster.log.onApplied = (changes) => {
    derived.push(...deriveEvents(view, changes, { index: store.index, at: 0 }));
    notify(changes);
  };
  cluster.setNode('n2', { state: 'down' });
  await cluster.update('web', (spec) => ({ ...spec, ...replicas(60) }));
  await cluster.run(1);
  assert.equal(derived.filter(({ action }) => action === 'running').length, 35);
});
