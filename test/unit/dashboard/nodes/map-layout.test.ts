/** The cards and tiles of the map. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  type Highlight,
  layOut,
  type MapCard,
  type MapInput,
  phaseOf,
  TILES_MAX,
} from '../../../../src/dashboard/browser/pages/nodes/map-layout.ts';
import type { NodeSummary, ServiceSummary, TaskSummary } from '../../../../src/model/summary/api.ts';

const NONE: Highlight = { stack: '', service: '', text: '', hidesOthers: false };

function task(id: string, fields: Partial<TaskSummary> = {}): TaskSummary {
  return {
    id,
    serviceId: 'shop_web',
    nodeId: 'n0',
    slot: 1,
    state: 'running',
    desiredState: 'running',
    since: 0,
    severity: 'fine',
    reason: '',
    isCurrent: true,
    ...fields,
  };
}

function input(tasks: readonly TaskSummary[], nodeCount = 2, highlight: Partial<Highlight> = {}): MapInput {
  const service = (name: string, stack: string, mode: string): [string, ServiceSummary] => [
    name,
    { id: name, name, stack, mode, desired: 3, reason: 'Running' } as ServiceSummary,
  ];
  return {
    nodes: Array.from(
      { length: nodeCount },
      (_, index) => ({ id: `n${index}`, name: `host-${index}` }) as NodeSummary,
    ),
    services: new Map([service('shop_web', 'shop', 'replicated'), service('report', '', 'replicated-job')]),
    tasks: new Map(tasks.map((one) => [one.id, one])),
    highlight: { ...NONE, ...highlight },
  };
}

function idsOf(cards: ReadonlyMap<string, MapCard>): [string, string[]][] {
  return Array.from(cards, ([id, { tiles }]) => [id, tiles.map((tile) => tile.task.id)]);
}

test('tiles stand by slot, a replacement after the old task, and tasks without a node come first', () => {
  const tasks = [
    task('ten', { slot: 10 }),
    task('new', { slot: 2 }),
    task('old', { slot: 2, isCurrent: false }),
    task('waits', { nodeId: '' }),
  ];
  for (const order of [tasks, tasks.toReversed()])
    assert.deepEqual(idsOf(layOut(input(order), new Map())), [
      ['', ['waits']],
      ['n0', ['old', 'new', 'ten']],
      ['n1', []],
    ]);
});

test('of 1,000 cards with 10,000 tasks, only the one with a change is new', () => {
  const first = input(
    Array.from({ length: 10_000 }, (_, slot) => task(`t${slot}`, { slot, nodeId: `n${slot % 1_000}` })),
    1_000,
  );
  const before = layOut(first, new Map());
  const tasks = new Map(first.tasks).set('t7', task('t7', { slot: 7, nodeId: 'n7', state: 'starting' }));
  const after = layOut({ ...first, tasks }, before);
  assert.deepEqual(
    [...after.keys()].filter((id) => after.get(id) !== before.get(id)),
    ['n7'],
  );
});

test('tiles get their names when the services arrive after the tasks', () => {
  const all = input([task('a')]);
  const before = layOut({ ...all, services: new Map() }, new Map());
  assert.equal(layOut(all, before).get('n0')?.tiles[0]?.stack, 'shop');
});

test('a highlight marks tiles, or hides the others with their empty cards', () => {
  const tasks = [task('web'), task('job', { serviceId: 'report', nodeId: 'n1' })];
  const shown = (highlight: Partial<Highlight>): unknown =>
    idsOf(layOut(input(tasks, 3, { ...highlight, hidesOthers: true }), new Map()));
  assert.deepEqual(shown({ stack: 'shop' }), [['n0', ['web']]]);
  assert.deepEqual(shown({ service: 'report' }), [['n1', ['job']]]);
  assert.deepEqual(shown({ text: 'HOST-1 running' }), [['n1', ['job']]]);
  assert.deepEqual(shown({ text: 'host-2' }), [['n2', []]]);
  assert.equal(layOut(input(tasks, 3, { stack: 'shop' }), new Map()).get('n1')?.tiles[0]?.isMatch, false);
});

test('a crowded card keeps the tasks that fail', () => {
  const tasks = Array.from({ length: 2 * TILES_MAX }, (_, slot) => task(`t${slot}`, { slot }));
  const card = layOut(input([...tasks, task('sick', { slot: 9_999, severity: 'troubled' })]), new Map()).get(
    'n0',
  );
  assert.equal(card?.tiles.length, TILES_MAX);
  assert.equal(card.tiles.at(-1)?.task.id, 'sick');
});

test('a running task that is told to stop is stopping', () => {
  assert.equal(phaseOf(task('a', { desiredState: 'shutdown' })), 'stopping');
});

test('a task that waits to start again in a crash loop is failing', () => {
  assert.equal(phaseOf(task('a', { state: 'ready' })), 'starting');
  assert.equal(phaseOf(task('a', { state: 'ready' }), true), 'failing');
});
