/** What holds for the allocator of offers after any sequence of changes and answers. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import {
  type Amount,
  type Launch,
  type Offer,
  OfferAllocator,
} from '../../../../../../src/manager/controllers/frameworks/allocation/allocator.ts';
import {
  covers,
  minus,
  NOTHING,
  plus,
  same,
} from '../../../../../../src/manager/controllers/frameworks/allocation/amounts.ts';
import { Deadlines } from '../../../../../../src/manager/controllers/frameworks/allocation/deadlines.ts';

const TOTAL: Amount = { nanoCpus: 4e9, memoryBytes: 4e9, generic: { gpu: 4 } };
const amounts = fc.tuple(fc.nat(4), fc.nat(4), fc.nat(1)).map(
  ([cpus, memory, gpu]): Amount => ({
    nanoCpus: cpus * 1e9,
    memoryBytes: memory * 1e9,
    generic: gpu === 0 ? {} : { gpu },
  }),
);
const steps = fc.record({
  kind: fc.constantFrom(
    ...([
      'node',
      'node',
      'lose',
      'connect',
      'connect',
      'disconnect',
      'remove',
      'suppress',
      'revive',
    ] as const),
    ...(['accept', 'accept', 'decline', 'release', 'wait', 'use'] as const),
  ),
  node: fc.constantFrom('n0', 'n1', 'n2'),
  framework: fc.constantFrom('A', 'B', 'C'),
  roles: fc.subarray(['x', 'y'], { minLength: 1 }),
  amount: amounts,
  pick: fc.nat(5),
  ms: fc.constantFrom(0, 1_000, 5_000, 31_000),
  runs: fc.boolean(),
});
type Step = typeof steps extends fc.Arbitrary<infer Value> ? Value : never;

/** The allocator, and what an observer of its inputs and outputs knows. */
class Observed {
  readonly allocator = new OfferAllocator({ idPrefix: 'o' });
  readonly free = new Map<string, Amount>();
  readonly roles = new Map<string, readonly string[]>();
  readonly suppressed = new Set<string>();
  /** Offers that were sent and neither answered nor rescinded. */
  readonly offers = new Map<string, Offer>();
  readonly launches = new Set<Launch>();
  readonly #ids = new Set<string>();
  now = 0;

  apply(step: Step): void {
    const { allocator } = this;
    const { kind, node, framework, roles, amount, pick, ms } = step;
    if (kind === 'node') {
      this.free.set(node, amount);
      allocator.setNode(node, TOTAL, amount);
    } else if (kind === 'lose') {
      this.free.delete(node);
      allocator.removeNode(node);
      for (const launch of this.launches) if (launch.nodeId === node) this.release(launch);
    } else if (kind === 'connect') {
      this.roles.set(framework, roles);
      allocator.setFramework(framework, { roles, connected: true });
    } else if (kind === 'disconnect' || kind === 'remove') this.leave(framework, kind === 'remove');
    else if (kind === 'suppress' && this.roles.has(framework)) {
      this.suppressed.add(framework);
      allocator.suppress(framework);
    } else if (kind === 'revive') {
      this.suppressed.delete(framework);
      allocator.revive(framework);
    } else if (kind === 'accept' || kind === 'decline') this.answer(step);
    else if (kind === 'release') for (const launch of [...this.launches].slice(0, pick)) this.release(launch);
    else if (kind === 'use') allocator.setUsage(framework, 'x', amount);
    else if (kind === 'wait') this.now += ms;
    if (step.runs) this.run();
  }

  leave(framework: string, isRemoved: boolean): void {
    this.roles.delete(framework);
    this.suppressed.delete(framework);
    for (const { id, frameworkId } of this.offers.values())
      if (frameworkId === framework) this.offers.delete(id);
    this.allocator.setFramework(framework, { roles: [], connected: false });
    if (!isRemoved) return;
    this.allocator.removeFramework(framework);
    for (const launch of this.launches) if (launch.frameworkId === framework) this.release(launch);
  }

  release(launch: Launch): void {
    this.launches.delete(launch);
    this.allocator.release(launch);
  }

  answer({ kind, pick, amount, ms }: Step): void {
    const offer = [...this.offers.values()][pick % this.offers.size];
    if (offer === undefined) return;
    const { id, frameworkId } = offer;
    this.offers.delete(id);
    if (kind === 'decline') this.allocator.decline(frameworkId, [id], this.now, ms);
    else {
      const result = this.allocator.accept(frameworkId, [id], amount, this.now, ms);
      if (result.ok) {
        this.launches.add(result.launch);
        assert.ok(covers(offer.resources, amount), 'no more is launched than was offered');
        const free = this.free.get(offer.nodeId) ?? NOTHING;
        assert.ok(covers(free, amount), 'no more is launched than is free');
      }
    }
    assert.equal(
      this.allocator.accept(frameworkId, [id], NOTHING, this.now).ok,
      false,
      'an offer is used once',
    );
  }

  run(): void {
    const due = this.allocator.nextRunAt(this.now);
    const { offers, rescinded } = this.allocator.allocate(this.now);
    if (offers.length + rescinded.length > 0) assert.equal(due, this.now, 'it says when it has work');
    assert.notEqual(this.allocator.nextRunAt(this.now), this.now, 'it does not spin');
    for (const { offer } of rescinded) this.offers.delete(offer.id);
    for (const offer of offers) {
      assert.ok(!this.#ids.has(offer.id), 'ids are unique');
      assert.ok(this.roles.get(offer.frameworkId)?.includes(offer.role), 'it is subscribed in that role');
      assert.ok(!this.suppressed.has(offer.frameworkId), 'it wants offers');
      this.#ids.add(offer.id);
      this.offers.set(offer.id, offer);
    }
    for (const { id, nodeId, frameworkId, expiresAt } of this.offers.values()) {
      assert.ok(this.allocator.offer(frameworkId, id) !== undefined, 'no offer ends silently');
      assert.ok(expiresAt > this.now, 'no offer outlives its timeout');
      const free = this.free.get(nodeId);
      assert.ok(free !== undefined, 'its node exists');
      const left = minus(free, sumOn(nodeId, this.launches));
      assert.ok(covers(left, sumOn(nodeId, this.offers.values())), 'no resource is offered twice');
    }
  }
}

function sumOn(node: string, promises: Iterable<Offer | Launch>): Amount {
  return [...promises]
    .filter(({ nodeId }) => nodeId === node)
    .reduce((sum, { resources }) => plus(sum, resources), NOTHING);
}

test('nothing is offered twice, and nothing leaks: in the end a newcomer is offered all that is free', async () => {
  await fc.assert(
    fc.property(fc.array(steps, { maxLength: 120, size: 'max' }), (sequence) => {
      const observed = new Observed();
      for (const step of sequence) observed.apply(step);
      for (const framework of ['A', 'B', 'C']) observed.leave(framework, false);
      for (const launch of observed.launches) observed.release(launch);
      observed.roles.set('new', ['x']);
      observed.allocator.setFramework('new', { roles: ['x'], connected: true });
      observed.run();
      for (const [node, free] of observed.free)
        assert.ok(same(sumOn(node, observed.offers.values()), free), node);
    }),
    { numRuns: 300 },
  );
});

test('deadlines come out in order, each key once and at its last time', async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.tuple(fc.nat(20), fc.option(fc.nat(50))), { maxLength: 100, size: 'max' }),
      (changes) => {
        const deadlines = new Deadlines<number>();
        for (const [key, at] of changes) deadlines.set(key, at ?? Infinity);
        const last = new Map(changes);
        const times = [];
        for (let key; (key = deadlines.takeDue(50)) !== undefined;) times.push(last.get(key));
        assert.deepEqual(
          times,
          [...last.values()].filter((at) => at !== null).toSorted((a, b) => a - b),
        );
      },
    ),
  );
});
