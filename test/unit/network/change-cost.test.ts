import assert from 'node:assert/strict';
import { test } from 'node:test';
import { journalLine } from '../../../src/worker/core/routing-journal.ts';
import { LoadedNode } from '../../support/kernel/loaded-node.ts';

type Method = (this: unknown, ...args: unknown[]) => unknown;

/** The accesses to maps and sets during `work`, and the steps of iterators. Copies count for each entry. */
async function countAccesses(work: () => unknown): Promise<number> {
  const iterators = [new Map().keys(), new Set().keys(), [].keys()];
  const methods = [
    ...['get', 'set', 'has'].map((name) => [Map.prototype, name]),
    ...['add', 'has'].map((name) => [Set.prototype, name]),
    ...iterators.map((iterator) => [Object.getPrototypeOf(iterator), 'next']),
  ] as [Record<string, Method>, string][];
  const originals = methods.map(([owner, name]) => [owner, name, owner[name] ?? assert.fail()] as const);
  let count = 0;
  for (const [owner, name, original] of originals) {
    owner[name] = function (...args) {
      count++;
      return Reflect.apply(original, this, args);
    };
  }
  try {
    await work();
    return count;
  } finally {
    for (const [owner, name, original] of originals) owner[name] = original;
  }
}

/** The cost of a task that stops and of one that starts. */
async function costsAmong(endpoints: number) {
  const node = new LoadedNode(endpoints);
  // Indexes are built when they are first used.
  for (let message = 0; message < 3; message++) await node.passMessage();
  Object.assign(node.sent, { planeBytes: 0, nftBytes: 0, operations: 0 });
  const accesses = new Map<string, number>();
  for (let message = 0; message < 2; message++) {
    const before = node.routing;
    const steps = { ...node.steps, store: () => journalLine('', before, node.routing) };
    for (const [name, step] of Object.entries(steps))
      accesses.set(name, (accesses.get(name) ?? 0) + (await countAccesses(step)));
  }
  await node.close();
  return { accesses, sent: node.sent };
}

test('one changed endpoint costs each step about as much among 5,000 as among 500', async () => {
  // The large node first: counting leaves the engine's fast paths off.
  const [many, few] = [await costsAmong(5_000), await costsAmong(500)];
  for (const [step, count] of many.accesses) {
    const base = few.accesses.get(step) ?? 0;
    assert.ok(count < 2 * base, `${step}: ${count} accesses instead of ${base}`);
  }
  assert.deepEqual(many.sent, few.sent);
  // Two FDB entries and a route, removed and added.
  assert.equal(many.sent.operations, 6);
  assert.ok(many.sent.nftBytes > 0);
});
