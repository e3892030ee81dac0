/** The rows of stacks, and their graphs. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { type GraphLayout, layOut } from '../../../../src/dashboard/browser/pages/stacks/graph-layout.ts';
import { type GraphEdge, stackGraph } from '../../../../src/dashboard/browser/pages/stacks/graph-model.ts';
import { stackRows } from '../../../../src/dashboard/browser/pages/stacks/stack-rows.ts';
import type { HistoryEvent } from '../../../../src/model/history/event.ts';
import { NEW_META } from '../../../../src/model/meta.ts';
import type { ServiceSpec } from '../../../../src/model/spec.ts';
import type { StackView } from '../../../../src/model/stack/api.ts';
import type { ServiceSummary } from '../../../../src/model/summary/api.ts';

function summary(stack: string, more: Partial<ServiceSummary> = {}): ServiceSummary {
  const texts = { id: '', name: '', reason: '', state: '', work: '', ports: '' };
  const numbers = { revision: 1, specVersion: 1, running: 1, desired: 1, completed: 0, changedAt: 7 };
  return { ...texts, ...numbers, stack, mode: 'replicated', severity: 'fine', problems: [], ...more };
}

function stored(id: string, revision: number): StackView {
  return {
    id,
    revision,
    meta: NEW_META,
    drifted: [],
    objects: { services: [], networks: [], secrets: [], configs: [] },
  };
}

function deployed(name: string, revision: number, by: string): HistoryEvent {
  const attributes = { revision: `${revision}` };
  return {
    id: '',
    atMs: revision,
    kind: 'stack',
    action: 'deployed',
    objectId: name,
    name,
    message: '',
    attributes,
    by,
  };
}

it('lists stored stacks and those that are only labels, worst first', () => {
  const rows = stackRows(
    [
      summary(''),
      summary('labels'),
      summary('shop', { severity: 'broken', running: 0 }),
      summary('shop', { mode: 'replicated-job' }),
    ],
    [stored('shop', 2), stored('empty', 1)],
    [deployed('shop', 1, 'ann'), deployed('shop', 2, 'bob')],
  );
  assert.deepEqual(
    rows.map(({ name, state, running, desired, deployedAt, by }) => [
      name,
      state,
      running,
      desired,
      deployedAt,
      by,
    ]),
    [
      ['shop', '1 service failing', 1, 2, 2, 'bob'],
      ['empty', 'no services', 0, 0, 0, ''],
      ['labels', 'healthy', 1, 1, 7, ''],
    ],
  );
});

it('connects routes, selectors and dependencies, also to other stacks', () => {
  const spec = (name: string, ...needed: string[]): ServiceSpec =>
    ({ name, task: {}, dependsOn: needed.map((service) => ({ service, condition: 'healthy' })) }) as never;
  const { nodes, edges } = stackGraph(
    [
      { spec: spec('web', 'other_db') },
      { spec: spec('front'), selection: { services: ['web'], selected: 1, ready: 1 } },
    ],
    [{ key: 'a.test/', service: 'front', targetPort: 80 }],
  );
  assert.deepEqual(nodes, ['route a.test/', 'front', 'web', 'other_db']);
  assert.deepEqual(
    edges.map(({ from, text }) => `${from} ${text}`),
    ['route a.test/ leads to port 80 of front', 'front selects web', 'web waits until other_db is healthy'],
  );
});

function assertApart({ boxes, width, height }: GraphLayout): void {
  const all = [...boxes.values()];
  for (const a of all) {
    assert.ok(a.x >= 0 && a.y >= 0 && a.x + a.width <= width && a.y + a.height <= height);
    assert.equal(
      all.filter((b) => Math.abs(a.x - b.x) < a.width && Math.abs(a.y - b.y) < a.height).length,
      1,
    );
  }
}

const needs = (from: string, to: string): GraphEdge => ({ from, to, kind: 'needs', text: '' });
const HUNDRED = ['constructor', ...Array.from({ length: 99 }, (_, index) => `s${index}`)];

for (const room of [340, 1_100])
  it(`places 100 services without overlap in ${room} pixels`, () => {
    const edges = HUNDRED.slice(1, 60).map((name, index) => needs(name, HUNDRED[index >> 2] ?? ''));
    const layout = layOut({ nodes: HUNDRED, edges }, room);
    assert.equal(layout.boxes.size, 100);
    assertApart(layout);
    const along = (name: string): number => layout.boxes.get(name)?.[room < 500 ? 'y' : 'x'] ?? Number.NaN;
    for (const { from, to, path } of layout.edges)
      assert.ok(along(from) < along(to) && !path.includes('NaN'));
  });

it('fills rows with the services if there are too many edges to draw', () => {
  const edges = HUNDRED.slice(4).flatMap((name) => HUNDRED.slice(0, 4).map((to) => needs(name, to)));
  const layout = layOut({ nodes: HUNDRED, edges }, 1_100);
  assert.deepEqual([layout.edges.length, layout.boxes.size, layout.width <= 1_100], [0, 100, true]);
  assertApart(layout);
});

it('does not call a stack healthy while a service awaits promotion', () => {
  const canary = summary('blog', { reason: 'AwaitingPromotion', state: 'awaiting promotion', running: 2 });
  const [row] = stackRows([summary('blog', { running: 0 }), canary], [], []);
  assert.deepEqual(
    [row?.severity, row?.state, row?.running, row?.desired],
    ['notice', 'awaiting promotion', 2, 3],
  );
});
