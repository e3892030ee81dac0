import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ManualClock } from '../../support/fakes/manual-clock.ts';
import { silentLogger } from '../../../src/base/log.ts';
import {
  applyDiffs,
  diffRouting,
  type RoutingDiff,
  splitDiff,
} from '../../../src/data-plane/routing-diff.ts';
import { NameTable } from '../../../src/dns/table.ts';
import { routerLimits } from '../../../src/ingress/http/limits.ts';
import { Upstreams } from '../../../src/ingress/http/tasks/upstreams.ts';
import { RouteTable } from '../../../src/ingress/routing/table.ts';
import { Traffic } from '../../../src/ingress/traffic/traffic.ts';
import { endpoint, network, routing, service } from '../../support/fixtures/routing.ts';

const tasks = Array.from({ length: 50 }, (_, index) => endpoint('web', index + 1));
const before = routing({ networks: [network('app', 1)], services: [service('web')], endpoints: tasks });

function overTheWire(diffs: readonly RoutingDiff[]): RoutingDiff[] {
  return JSON.parse(JSON.stringify(diffs)) as RoutingDiff[];
}

test('a difference holds only what changed, and leaves the rest the same objects', () => {
  const moved = endpoint('web', 2, { nodeId: 'node-b' });
  const after = { ...before, endpoints: routing({ endpoints: [moved, ...tasks.slice(2)] }).endpoints };
  const diff = diffRouting(before, after);
  assert.deepEqual(diff.changes, [
    ['endpoints', 'task-web-1', null],
    ['endpoints', 'task-web-2', moved],
  ]);
  const applied = applyDiffs(before, overTheWire([diff]));
  assert.deepEqual(applied, after);
  assert.equal(applied.services, before.services);
  assert.equal(applied.endpoints.get('task-web-3'), tasks[2]);
  assert.equal(before.endpoints.size, 50);
});

test('a complete state replaces what the receiver had, however it is split', () => {
  const stale = routing({ services: [service('old')], endpoints: [endpoint('old', 1)] });
  for (const state of [before, routing({})]) {
    for (const size of [1, 7, 52, 1_000]) {
      const parts = splitDiff(diffRouting(null, state), size);
      assert.ok(parts.every(({ changes }) => changes.length <= size));
      assert.deepEqual(applyDiffs(stale, overTheWire(parts)), state);
    }
  }
});

test('the router, the name table and the next difference follow a change without reading the other records', (t) => {
  const clock = new ManualClock();
  const routed = (host: string): unknown => {
    const routes = [{ scheme: 'http', host, path: '/', targetPort: 80 }];
    return { id: 'svc-web', name: 'web', stack: '', routes };
  };
  const first = applyDiffs(routing({ services: [service('web')], endpoints: tasks }), [
    { isComplete: false, changes: [['routedServices', 'svc-web', routed('a.test')]] },
  ]);
  const table = new RouteTable({ clock, logger: silentLogger });
  const upstreams = new Upstreams({ nodeId: 'node-a', overlay: true }, routerLimits, clock);
  const followers = [table, upstreams, new Traffic({ clock }), new NameTable()];
  for (const follower of followers) follower.update(first);
  const changes: RoutingDiff['changes'] = [
    ['endpoints', 'task-web-1', null],
    ['routedServices', 'svc-web', routed('b.test')],
  ];
  const second = applyDiffs(first, [{ isComplete: false, changes }]);
  for (const records of [first, second].flatMap((one) => [one.endpoints, one.routedServices ?? new Map()]))
    for (const method of ['keys', 'values', 'entries', Symbol.iterator])
      Object.defineProperty(records, method, { value: () => assert.fail('a whole table was read') });
  t.after(() => upstreams.close());
  for (const follower of followers) follower.update(second);
  assert.deepEqual(diffRouting(first, second).changes, changes);
  assert.equal(table.routesOf('svc-web')[0]?.record.host, 'b.test');
});

test('a difference across several versions has the changes of all of them', () => {
  const without = (state: typeof before, id: string): typeof before =>
    applyDiffs(state, [{ isComplete: false, changes: [['endpoints', id, null]] }]);
  const after = without(without(without(before, 'task-web-1'), 'task-web-2'), 'unknown');
  assert.deepEqual(
    diffRouting(before, after).changes.map(([, id]) => id),
    ['task-web-1', 'task-web-2'],
  );
});
