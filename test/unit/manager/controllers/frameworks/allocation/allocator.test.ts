/** The allocator of offers: the paper's example, and each rule of offers, filters and timeouts. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  type Amount,
  NODES_PER_RUN,
  type Offer,
  OFFER_TIMEOUT_MS,
  OfferAllocator,
  REFUSE_DEFAULT_MS,
  REFUSE_MIN_MS,
} from '../../../../../../src/manager/controllers/frameworks/allocation/allocator.ts';
import {
  covers,
  minus,
  NOTHING,
  plus,
} from '../../../../../../src/manager/controllers/frameworks/allocation/amounts.ts';

const amount = (cpus: number, gigabytes: number, generic = {}): Amount => ({
  nanoCpus: cpus * 1e9,
  memoryBytes: gigabytes * 2 ** 30,
  generic,
});
const NODE = amount(4, 8);

/** Nodes `n0`, `n1`, … and connected frameworks, given as `name` or `name:role,role`. */
function allocatorOf(nodes: number, frameworks: readonly string[], size = NODE): OfferAllocator {
  const allocator = new OfferAllocator({ idPrefix: 'o' });
  for (let i = 0; i < nodes; i++) allocator.setNode(`n${i}`, size, size);
  for (const [id = '', roles = '*'] of frameworks.map((text) => text.split(':')))
    allocator.setFramework(id, { roles: roles.split(','), connected: true });
  return allocator;
}

function onlyOffer(allocator: OfferAllocator, now: number): Offer {
  const [offer, ...others] = allocator.allocate(now).offers;
  assert.ok(offer !== undefined, 'an offer is made');
  assert.deepEqual(others, []);
  return offer;
}

/** Frameworks launch one task for each offer on one node until nothing fits. Returns who launched, in order. */
function fill(allocator: OfferAllocator, total: Amount, needs: Record<string, Amount>): string {
  let free = total;
  let order = '';
  const used = new Map<string, Amount>();
  for (let offer; (offer = allocator.allocate(0).offers[0]) !== undefined;) {
    const { frameworkId, role, id } = offer;
    const need = needs[frameworkId] ?? NOTHING;
    if (!covers(offer.resources, need)) {
      allocator.decline(frameworkId, [id], 0);
      continue;
    }
    const result = allocator.accept(frameworkId, [id], need, 0, 0);
    assert.ok(result.ok);
    free = minus(free, need);
    used.set(frameworkId, plus(used.get(frameworkId) ?? NOTHING, need));
    allocator.setNode('n0', total, free);
    allocator.setUsage(frameworkId, role, used.get(frameworkId) ?? NOTHING);
    allocator.release(result.launch);
    order += frameworkId;
  }
  return order;
}

const sorted = (order: string): string => order.split('').toSorted().join('');
const PAPER = amount(9, 18);
const PAPER_NEEDS = { A: amount(1, 4), B: amount(3, 1) };

test('the example of the DRF paper: A gets 3 tasks and B 2, each with a dominant share of 2/3', () => {
  const allocator = allocatorOf(1, ['A', 'B'], PAPER);
  assert.equal(fill(allocator, PAPER, PAPER_NEEDS), 'ABABA');
  assert.deepEqual([allocator.shareOf('A'), allocator.shareOf('B')], [2 / 3, 2 / 3]);
});

test("the paper's example step by step, if the framework with the CPU-heavy tasks begins", () => {
  const needs = { b: PAPER_NEEDS.A, a: PAPER_NEEDS.B };
  assert.equal(fill(allocatorOf(1, ['a', 'b'], PAPER), PAPER, needs), 'abbab');
});

for (const [weight, tasks] of [
  [1, 'AAABB'],
  [2, 'AAABB'],
  [3, 'AAAAB'],
] as const) {
  test(`the paper's example with a weight of ${weight} for the role of A gives ${tasks}`, () => {
    const allocator = allocatorOf(1, ['A:a', 'B:b'], PAPER);
    allocator.setWeight('a', weight);
    assert.equal(sorted(fill(allocator, PAPER, PAPER_NEEDS)), tasks);
  });
}

test('roles share first, so a role gains nothing by more frameworks', () => {
  const total = amount(8, 8);
  const one = amount(1, 1);
  const allocator = allocatorOf(1, ['A:x', 'B:x', 'C:y'], total);
  assert.equal(sorted(fill(allocator, total, { A: one, B: one, C: one })), 'AABBCCCC');
});

test('a generic resource can be dominant, whatever its name', () => {
  const total = amount(6, 60, { constructor: 2 });
  const needs = { A: amount(1, 1, { constructor: 1 }), B: amount(1, 1) };
  assert.equal(fill(allocatorOf(1, ['A', 'B'], total), total, needs), 'ABBBAB');
});

test('offers count as held, so the nodes of one run are spread over the frameworks', () => {
  const { offers } = allocatorOf(4, ['A', 'B']).allocate(0);
  assert.equal(offers.map(({ frameworkId }) => frameworkId).join(''), 'ABAB');
});

test('crumbs are not offered', () => {
  assert.deepEqual(allocatorOf(1, ['A'], amount(0.005, 1 / 64)).allocate(0).offers, []);
});

test('a filter lasts for its time, but does not hold back more than was declined', () => {
  const allocator = allocatorOf(1, ['A']);
  allocator.setNode('n0', NODE, amount(1, 1));
  allocator.decline('A', [onlyOffer(allocator, 0).id], 0);
  assert.deepEqual(allocator.allocate(0).offers, []);
  assert.equal(allocator.nextRunAt(0), REFUSE_DEFAULT_MS);
  allocator.decline('A', [onlyOffer(allocator, REFUSE_DEFAULT_MS).id], REFUSE_DEFAULT_MS);
  allocator.setNode('n0', NODE, amount(2, 1));
  assert.deepEqual(onlyOffer(allocator, REFUSE_DEFAULT_MS).resources, amount(2, 1));
});

test('an answer that launches nothing cannot make offers spin', () => {
  const allocator = allocatorOf(1, ['A']);
  allocator.decline('A', [onlyOffer(allocator, 0).id], 0, 0);
  assert.deepEqual(allocator.allocate(0).offers, []);
  assert.ok(allocator.accept('A', [onlyOffer(allocator, REFUSE_MIN_MS).id], NOTHING, REFUSE_MIN_MS, 0).ok);
  assert.deepEqual(allocator.allocate(REFUSE_MIN_MS).offers, []);
});

test('suppress stops offers, and revive resumes them and clears filters', () => {
  const allocator = allocatorOf(1, ['A']);
  allocator.decline('A', [onlyOffer(allocator, 0).id], 0, 1e9);
  allocator.suppress('A');
  allocator.setNode('n1', NODE, NODE);
  assert.deepEqual(allocator.allocate(0).offers, []);
  assert.equal(allocator.nextRunAt(0), undefined);
  allocator.revive('A');
  assert.equal(allocator.allocate(0).offers.length, 2);
});

test('an offer is rescinded when a service takes its resources, its node is lost or its role is given up', () => {
  const allocator = allocatorOf(1, ['A']);
  const first = onlyOffer(allocator, 0);
  allocator.setNode('n0', NODE, amount(3, 8));
  const { rescinded, offers } = allocator.allocate(0);
  assert.deepEqual(rescinded, [{ offer: first, reason: 'taken' }]);
  assert.deepEqual(offers[0]?.resources, amount(3, 8));
  allocator.setFramework('A', { roles: ['other'], connected: true });
  assert.equal(allocator.allocate(0).rescinded[0]?.reason, 'role-removed');
  allocator.removeNode('n0');
  assert.equal(allocator.allocate(0).rescinded[0]?.reason, 'node-lost');
});

test('the offers of a framework that disconnects go to the next', () => {
  const allocator = allocatorOf(1, ['A', 'B']);
  assert.equal(onlyOffer(allocator, 0).frameworkId, 'A');
  allocator.setFramework('A', { roles: ['*'], connected: false });
  assert.equal(onlyOffer(allocator, 0).frameworkId, 'B');
});

test('a bad accept is refused with its reason, and returns the offers that it names', () => {
  const refusal = (ids: string[], resources = amount(1, 1), framework = 'A'): [string, number] => {
    const allocator = allocatorOf(2, ['A']);
    allocator.allocate(0);
    const result = allocator.accept(framework, ids, resources, 0);
    return [result.ok ? 'accepted' : result.reason, allocator.offersOf('A').length];
  };
  assert.deepEqual(refusal(['o-1']), ['accepted', 1]);
  assert.deepEqual(refusal([]), ['unknown-offer', 2]);
  assert.deepEqual(refusal(['o-1', 'o-9']), ['unknown-offer', 1]);
  assert.deepEqual(refusal(['o-1'], NOTHING, 'B'), ['unknown-offer', 2]);
  assert.deepEqual(refusal(['o-1', 'o-1']), ['repeated-offer', 1]);
  assert.deepEqual(refusal(['o-1', 'o-2']), ['several-nodes', 0]);
  assert.deepEqual(refusal(['o-1'], amount(5, 1)), ['exceeds-offer', 1]);
  assert.deepEqual(refusal(['o-1'], amount(1, 1, { gpu: 1 })), ['exceeds-offer', 1]);
});

test('an offer is used once, and what is being launched is not offered until it is released', () => {
  const allocator = allocatorOf(1, ['A']);
  const { id } = onlyOffer(allocator, 0);
  const result = allocator.accept('A', [id], amount(3, 6), 0, 0);
  assert.ok(result.ok);
  assert.equal(allocator.accept('A', [id], amount(1, 1), 0).ok, false);
  const rest = onlyOffer(allocator, 0);
  assert.deepEqual(rest.resources, amount(1, 2));
  allocator.release(result.launch);
  assert.ok(allocator.accept('A', [rest.id, onlyOffer(allocator, 0).id], NODE, 0).ok);
});

test('an accept is refused if a service took the resources since the last run', () => {
  const allocator = allocatorOf(1, ['A']);
  const { id } = onlyOffer(allocator, 0);
  allocator.setNode('n0', NODE, amount(1, 8));
  assert.equal(allocator.accept('A', [id], amount(2, 1), 0).ok, false);
  assert.deepEqual(onlyOffer(allocator, 0).resources, amount(1, 8));
});

test('a launch that is refused counts as a decline', () => {
  const allocator = allocatorOf(1, ['A', 'B']);
  allocator.setUsage('B', '*', amount(1, 1));
  const result = allocator.accept('A', [onlyOffer(allocator, 0).id], amount(1, 1), 0, 0);
  assert.ok(result.ok);
  allocator.abandon(result.launch, 0);
  assert.equal(onlyOffer(allocator, 0).frameworkId, 'B');
});

test('a hoarder loses its offers and pauses twice as long each time, although it revives', () => {
  const allocator = allocatorOf(1, ['A']);
  const offeredAt: number[] = [];
  for (let now = 0; offeredAt.length < 4; now = allocator.nextRunAt(now) ?? assert.fail('it stalls')) {
    allocator.revive('A');
    if (allocator.allocate(now).offers.length > 0) offeredAt.push(now / OFFER_TIMEOUT_MS);
  }
  assert.deepEqual(offeredAt, [0, 2, 5, 10]);
});

test('frameworks with low shares that decline slowly cannot keep a node from one with a high share', () => {
  const allocator = allocatorOf(1, ['A', 'B', 'C']);
  allocator.setUsage('C', '*', amount(3, 1));
  let order = '';
  for (let now = 0; order.length < 6; now += OFFER_TIMEOUT_MS - 1) {
    const { frameworkId, id } = onlyOffer(allocator, now);
    order += frameworkId;
    allocator.decline(frameworkId, [id], now, 0);
  }
  assert.equal(order, 'ABCABC');
});

test('with 10,000 nodes that 20 frameworks have declined, a freed resource costs one examination', () => {
  const names = Array.from({ length: 20 }, (_, i) => `f${i}`);
  const allocator = allocatorOf(10_000, names);
  let made = 0;
  while (allocator.nextRunAt(0) === 0) {
    for (const { frameworkId, id } of allocator.allocate(0).offers) {
      made++;
      allocator.decline(frameworkId, [id], 0);
    }
  }
  assert.deepEqual([made, allocator.examined], [200_000, 210_000]);
  allocator.setNode('n7', amount(5, 8), amount(5, 8));
  allocator.setUsage('f3', '*', amount(1, 1));
  assert.equal(onlyOffer(allocator, 1).nodeId, 'n7');
  assert.equal(allocator.examined, 210_001);
  // When all filters end at once, a run is bounded, and a freed resource is still first.
  allocator.setNode('n9999', amount(5, 8), amount(5, 8));
  const { offers } = allocator.allocate(REFUSE_DEFAULT_MS);
  assert.deepEqual([offers.length, offers[0]?.nodeId], [NODES_PER_RUN, 'n9999']);
});
