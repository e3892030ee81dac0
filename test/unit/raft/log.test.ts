/** The log's parts: what is durable, what is not yet, and what may be applied. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import * as fc from 'fast-check';
import { RaftLog } from '../../../src/raft/core/log.ts';
import { Replica } from '../../../src/raft/core/replica.ts';
import { StableLog } from '../../../src/raft/core/stable-log.ts';
import { EMPTY_BYTES, EMPTY_CONFIG, type Entry, limitEntries } from '../../../src/raft/core/types.ts';
import { entry } from '../../raft/network.ts';

const NO_LIMIT = Number.MAX_SAFE_INTEGER;

const indexes = (entries: readonly Entry[]): number[] => entries.map((each) => each.index);

function build(durable: number, committed: number, asyncStorage = true): { log: RaftLog; stable: StableLog } {
  const stable = StableLog.empty();
  stable.append(Array.from({ length: durable }, (_, i) => entry(1, i + 1)));
  const log = new RaftLog(stable, { asyncStorage, maxApplyingBytes: NO_LIMIT });
  log.commit(committed);
  return { log, stable };
}

describe('the volatile tail', () => {
  test('drops what became durable, but not an entry that replaced it meanwhile (append ABA)', () => {
    const { log, stable } = build(4, 4);
    log.takeEntriesToApply();
    log.append([entry(1, 5), entry(1, 6)]);
    stable.append(log.takeEntriesToWrite());
    assert.deepEqual(log.takeEntriesToWrite(), []);
    log.append([entry(2, 6)]);
    assert.deepEqual(log.takeEntriesToWrite(), [entry(2, 6)], 'the replacement must be written too');
    log.commit(6);
    log.markWritten(6, 1);
    assert.deepEqual(log.takeEntriesToApply(), []);
    log.markWritten(5, 1);
    assert.deepEqual(indexes(log.takeEntriesToApply()), [5]);
    log.markWritten(6, 2);
    assert.equal(log.isDurable, true);
  });

  test('hands each entry to the writer once', () => {
    const { log } = build(0, 0);
    const handed: number[] = [];
    for (let index = 1; index <= 6; index++) {
      log.append([entry(1, index)]);
      if (index % 2 === 1) handed.push(...indexes(log.takeEntriesToWrite()));
    }
    assert.deepEqual(handed, [1, 2, 3, 4, 5]);
  });
});

describe('the whole log', () => {
  test('never replaces what is committed', () => {
    const { log } = build(5, 3);
    assert.throws(() => log.append([entry(2, 3)]), /committed entry is never replaced/);
    assert.throws(() => log.append([entry(2, 7)]), /no gap/);
    assert.throws(() => log.commit(6), /the log was lost/);
  });

  test('applies only what is durable, unless the caller persists first', () => {
    const applicable = (asyncStorage: boolean): number[] => {
      const { log } = build(2, 2, asyncStorage);
      log.append([entry(2, 3), entry(2, 4)]);
      log.commit(4);
      return indexes(log.takeEntriesToApply());
    };
    assert.deepEqual(applicable(true), [1, 2]);
    assert.deepEqual(applicable(false), [1, 2, 3, 4]);
  });

  test('reads across the durable part and the tail, within the limit', () => {
    const { log } = build(3, 0);
    log.append([entry(2, 4, 'x'.repeat(100)), entry(2, 5)]);
    assert.deepEqual(
      log.read(1, 5, NO_LIMIT).map((each) => each.index),
      [1, 2, 3, 4, 5],
    );
    assert.equal(log.read(1, 5, 80).length, 3, 'a large entry does not ride on small ones');
    assert.equal(log.read(4, 5, 1).length, 1, 'one entry always goes');
  });

  test('applies nothing while a snapshot waits to be installed', () => {
    const { log, stable } = build(3, 1, false);
    const snapshot = { index: 9, term: 2, config: EMPTY_CONFIG, data: EMPTY_BYTES };
    log.replaceWith(snapshot);
    assert.deepEqual(log.takeEntriesToApply(), []);
    assert.equal(log.lastIndex(), 9);
    assert.equal(log.term(9), 2);
    assert.equal(log.term(3), null);
    stable.install(snapshot);
    log.markInstalled(9);
    log.markApplied(9, 0);
    assert.equal(log.firstIndex(), 10);
  });

  test('finds where logs may first agree, and never skips a place where they do', async () => {
    const terms = fc.array(fc.nat(3), { minLength: 1, maxLength: 12 });
    await fc.assert(
      fc.property(terms, terms, (ours, theirs) => {
        const logOf = (steps: readonly number[]): Entry[] => {
          let term = 1;
          return steps.map((step, i) => entry((term += step), i + 1));
        };
        const [mine, other] = [logOf(ours), logOf(theirs)];
        const stable = StableLog.empty();
        stable.append(mine);
        const last = other.length;
        const hint = new RaftLog(stable, {
          asyncStorage: true,
          maxApplyingBytes: NO_LIMIT,
        }).lastPossibleMatch(Math.min(mine.length, last), other[last - 1]?.term ?? 0);
        const agreeing = mine.filter((each, i) => other[i]?.term === each.term).map((each) => each.index);
        assert.ok(hint >= Math.max(0, ...agreeing));
      }),
    );
  });
});

describe('the durable mirror', () => {
  test('keeps the term before its first entry, and drops what is compacted', () => {
    const stable = StableLog.empty();
    stable.append([entry(1, 1), entry(2, 2), entry(3, 3)]);
    stable.compact(2);
    assert.equal(stable.firstIndex(), 3);
    assert.equal(stable.term(2), 2);
    assert.equal(stable.term(1), null);
    assert.throws(() => stable.entries(2, 3, NO_LIMIT), /where they are held/);
    assert.throws(() => stable.append([entry(3, 9)]), /no gap/);
  });
});

describe('limits', () => {
  test('the window of messages in flight is bounded in number and bytes', () => {
    const limits = { maxInflightMessages: 3, maxInflightBytes: 100 };
    const replica = new Replica(2, 1, true);
    const send = (bytes: number): void =>
      replica.onAppendSent([entry(1, replica.nextIndex, 'x'.repeat(bytes))], 0, limits);
    const inFlight = (): number => (replica.mode.kind === 'streaming' ? replica.mode.window.length : 0);
    replica.onAccepted(0, 1);
    send(10);
    assert.equal(replica.canSend, true);
    send(200);
    assert.deepEqual([replica.isWindowFull(limits), replica.canSend], [true, false], 'bytes');
    replica.onAccepted(2, 1);
    assert.equal(replica.isWindowFull(limits), false);
    for (const bytes of [1, 1, 1]) send(bytes);
    assert.deepEqual([replica.isWindowFull(limits), replica.canSend], [true, false], 'messages');
    replica.onAccepted(3, 1);
    assert.equal(inFlight(), 2);
    replica.onStreamBroken();
    assert.deepEqual([inFlight(), replica.nextIndex], [0, 4]);
  });

  test('a prefix within a limit has at least one entry and is as long as it can be', async () => {
    await fc.assert(
      fc.property(fc.array(fc.nat(50), { minLength: 1 }), fc.nat(500), (sizes, max) => {
        const all = sizes.map((size, i) => entry(1, i + 1, 'x'.repeat(size)));
        const cost = (list: readonly Entry[]): number =>
          list.reduce((sum, each) => sum + each.data.length + 24, 0);
        const taken = limitEntries(all, max);
        assert.ok(taken.length === 1 || cost(taken) <= max);
        if (taken.length < all.length) assert.ok(cost(all.slice(0, taken.length + 1)) > max);
      }),
    );
  });
});

test('a probe is not repeated at once for a member that has lost acknowledged entries', () => {
  const replica = new Replica(2, 1, true);
  replica.onAccepted(46, 1);
  assert.equal(replica.onRejected(51, 42), true);
  assert.equal(replica.nextIndex, 47);
  assert.equal(replica.onRejected(46, 42), false);
});
