import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { ManualClock } from '../../support/fakes/manual-clock.ts';
import { PortBackends } from '../../../src/ingress/backends.ts';
import {
  backendKey,
  chooseBackend,
  chooseSticky,
  initialBalancer,
  retainBackends,
  ejectBackend,
  type BalancerState,
  restoreBackend,
} from '../../../src/ingress/balancer.ts';
import type { Backend } from '../../../src/ingress/table.ts';

function backends(count: number): Backend[] {
  return Array.from({ length: count }, (_, index) => ({
    taskId: `t${index}`,
    nodeId: 'n',
    host: '10.0.0.1',
    port: 1000 + index,
    local: false,
  }));
}

function chooseMany(turn: BalancerState, list: readonly Backend[], count: number, nowMs: number): string[] {
  let current = turn;
  return Array.from({ length: count }, () => {
    const result = chooseBackend(current, list, new Set(), nowMs);
    current = result.state;
    return result.backend?.taskId ?? 'none';
  });
}

test('backends are chosen round robin', () => {
  assert.deepEqual(chooseMany(initialBalancer, backends(3), 7, 0), [
    't0',
    't1',
    't2',
    't0',
    't1',
    't2',
    't0',
  ]);
});

test('a failed backend is ejected until its time is up', () => {
  const list = backends(3);
  const turn = ejectBackend(initialBalancer, list[1] as Backend, 1_000);
  assert.deepEqual(chooseMany(turn, list, 4, 999), ['t0', 't2', 't0', 't2']);
  assert.deepEqual(chooseMany(turn, list, 3, 1_000), ['t0', 't1', 't2']);
  assert.deepEqual(chooseMany(restoreBackend(turn, list[1] as Backend), list, 3, 0), ['t0', 't1', 't2']);
});

test('when all failed the one whose failure is oldest is tried first', () => {
  const list = backends(3);
  let turn = ejectBackend(initialBalancer, list[0] as Backend, 300);
  turn = ejectBackend(turn, list[1] as Backend, 100);
  turn = ejectBackend(turn, list[2] as Backend, 200);
  const tried = new Set<string>();
  const order: string[] = [];
  for (;;) {
    const { backend, state: after } = chooseBackend(turn, list, tried, 50);
    if (backend === null) break;
    turn = after;
    tried.add(backendKey(backend));
    order.push(backend.taskId);
  }
  assert.deepEqual(order, ['t1', 't2', 't0']);
});

test('failures of backends that are gone are forgotten', () => {
  const list = backends(2);
  const turn = ejectBackend(initialBalancer, list[1] as Backend, 1_000);
  assert.equal(retainBackends(turn, list.slice(0, 1)).ejectedUntilMs.size, 0);
  assert.equal(retainBackends(turn, list).ejectedUntilMs.size, 1);
});

test('one connection tries a backend that failed before; the others wait for what comes of it', () => {
  const clock = new ManualClock();
  const port = new PortBackends({ ejectMs: 1_000 }, { clock });
  const [one, two] = backends(2) as [Backend, Backend];
  port.set([one, two]);
  const next = (): string | undefined => port.choose(new Set(), { remote: { address: '', port: 0 } })?.taskId;
  port.failed(one);
  assert.deepEqual([next(), next()], ['t1', 't1']);
  clock.advance(1_000);
  assert.deepEqual([next(), next(), next()], ['t0', 't1', 't1']);
  port.succeeded(one);
  assert.deepEqual([next(), next(), next()], ['t0', 't1', 't0']);
});

test('property: a connection tries every backend once, whatever has failed', async () => {
  await fc.assert(
    fc.property(
      fc.integer({ min: 0, max: 12 }),
      fc.array(fc.nat({ max: 11 })),
      fc.nat(),
      (count, failed, next) => {
        const list = backends(count);
        let turn: BalancerState = { ...initialBalancer, next };
        for (const [order, index] of failed.entries()) {
          const backend = list[index];
          if (backend !== undefined) turn = ejectBackend(turn, backend, 100 + order);
        }
        const tried = new Set<string>();
        for (let step = 0; step < count; step++) {
          const result = chooseBackend(turn, list, tried, 50);
          assert.ok(result.backend !== null);
          assert.ok(!tried.has(backendKey(result.backend)));
          tried.add(backendKey(result.backend));
          turn = result.state;
        }
        assert.equal(chooseBackend(turn, list, tried, 50).backend, null);
      },
    ),
  );
});

test('property: without failures no backend is ahead of another by more than one', async () => {
  await fc.assert(
    fc.property(
      fc.integer({ min: 1, max: 9 }),
      fc.integer({ min: 0, max: 100 }),
      fc.nat(),
      (count, picks, next) => {
        const counts = new Map<string, number>();
        for (const id of chooseMany({ ...initialBalancer, next }, backends(count), picks, 0)) {
          counts.set(id, (counts.get(id) ?? 0) + 1);
        }
        const values = backends(count).map(({ taskId }) => counts.get(taskId) ?? 0);
        assert.ok(Math.max(...values) - Math.min(...values) <= 1);
      },
    ),
  );
});

test('a client keeps its task, whichever node it calls; a task that goes moves only its own clients', () => {
  const list = backends(5);
  const taskOf = (client: number, from: readonly Backend[], turn = initialBalancer): string =>
    chooseSticky(turn, from, new Set(), 0, `10.1.${client >> 8}.${client & 255}`).backend?.taskId ?? '';
  const clients = Array.from({ length: 1_000 }, (_, index) => index);
  const before = clients.map((client) => taskOf(client, list));
  for (const { taskId } of list) {
    const share = before.filter((chosen) => chosen === taskId).length;
    assert.ok(share > 120 && share < 280, `${taskId} has ${share} of 1,000 clients`);
  }
  const left = list.filter(({ taskId }) => taskId !== 't2').toReversed();
  for (const client of clients) {
    if (before[client] !== 't2') assert.equal(taskOf(client, left), before[client]);
    else assert.notEqual(taskOf(client, left), 't2');
  }
  // A failed backend is ejected for a while, and none is tried twice.
  const [first] = before;
  const own = list.find(({ taskId }) => taskId === first) as Backend;
  assert.notEqual(taskOf(0, list, ejectBackend(initialBalancer, own, 100)), first);
  assert.equal(taskOf(0, [own], ejectBackend(initialBalancer, own, 100)), first);
  assert.equal(chooseSticky(initialBalancer, [own], new Set([backendKey(own)]), 0, 'x').backend, null);
});
