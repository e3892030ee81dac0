import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { ManualClock } from '../../../../support/fakes/manual-clock.ts';
import { KeepaliveResponder } from '../../../../../src/manager/cluster/dispatcher/keepalives.ts';
import type { NodeId } from '../../../../../src/model/ids.ts';
import { aWatch } from '../../../../support/fixtures/manager.ts';

const PERIOD_MS = 1_000;
const n1 = 'n1' as NodeId;

describe('keepalive bytes', () => {
  /** Node `n1`, which sends a keepalive byte every eight periods from 8 s on, until `silent`. */
  function setUp() {
    const clock = new ManualClock();
    const heard: number[] = [];
    const looks: number[] = [];
    const node = { silent: false, nextMs: 8_000, periods: 8 };
    const answer = (): boolean => {
      looks.push(clock.monotonicMs());
      if (node.silent || clock.monotonicMs() < node.nextMs) return false;
      node.nextMs += 8_000;
      return true;
    };
    const beats = new KeepaliveResponder(clock, (_, nowMs) => {
      heard.push(nowMs);
      return node.periods;
    });
    const pass = (ms: number): void => {
      for (let left = ms; left > 0; left -= 100) clock.advance(100);
    };
    beats.expect(n1, { ...aWatch(), echoPings: answer }, 8_000, PERIOD_MS);
    return { beats, heard, looks, node, pass };
  }

  it('get a response within a period, and are polled for only when due', () => {
    const { heard, looks, pass } = setUp();
    pass(80_000);
    assert.equal(heard.length, 10);
    for (const [index, atMs] of heard.entries()) {
      const askedMs = 8_000 * (index + 1);
      assert.ok(atMs >= askedMs && atMs <= askedMs + PERIOD_MS, `asked at ${askedMs}, answered at ${atMs}`);
    }
    assert.deepEqual(looks, heard);
  });

  it('are allowed in long runs only once the interval is stable', () => {
    const { beats } = setUp();
    const watch = { ...aWatch(), echoPings: () => true };
    const allowed = [2_000, 5_000, 5_000].map((everyMs) => beats.expect(n1, watch, everyMs, PERIOD_MS));
    assert.deepEqual(allowed, [8, 8, 64]);
    assert.equal(beats.expect(n1, null, 5_000, PERIOD_MS), 0);
  });

  it('are followed when they slip into a later round', () => {
    const { heard, node, pass } = setUp();
    node.nextMs = 8_010;
    pass(26_000);
    assert.deepEqual(heard, [9_000, 17_000, 25_000]);
    node.nextMs = 32_000;
    pass(7_000);
    assert.equal(heard.at(-1), 32_000, 'and back');
  });

  it('end for a node that must send much more often, as after its promotion', () => {
    const { heard, node, pass } = setUp();
    node.periods = 1;
    pass(30_000);
    assert.deepEqual(heard, [8_000]);
  });

  it("are counted from the last full heartbeat, on the node's current connection", () => {
    const { beats, heard, looks, pass } = setUp();
    pass(2_500);
    beats.expect(n1, { ...aWatch(), echoPings: () => true }, 8_000, PERIOD_MS);
    pass(17_000);
    assert.deepEqual([looks, heard], [[], [11_000, 19_000]]);
  });

  it('are waited for no longer than three periods, and not after the end of the term', () => {
    const { beats, heard, looks, node, pass } = setUp();
    node.silent = true;
    pass(20_000);
    assert.equal(looks.at(-1), 11_000);
    assert.deepEqual(heard, []);
    beats.expect(n1, { ...aWatch(), echoPings: () => true }, 8_000, PERIOD_MS);
    beats.clear();
    pass(20_000);
    assert.deepEqual(heard, []);
  });
});
