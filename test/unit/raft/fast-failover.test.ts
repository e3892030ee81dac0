import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { ManualClock } from '../../support/fakes/manual-clock.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { seededRandom } from '../../support/fakes/seeded-random.ts';
import type { Role } from '../../../src/raft/core/types.ts';
import { FastFailover } from '../../../src/raft/fast-failover.ts';

/** A follower of member 1; `campaigns` records the times at which it campaigned. */
function aFollower(onCampaign: (state: { role: Role; leader: number }) => void = () => {}) {
  const clock = new ManualClock();
  const state = { role: 'follower' as Role, leader: 1 };
  const campaigns: number[] = [];
  const core = { state, forgetLeader: () => (state.leader = 0) };
  const failover = new FastFailover(
    core as unknown as ConstructorParameters<typeof FastFailover>[0],
    { clock, random: seededRandom(1), log: silentLogger },
    () => {
      campaigns.push(clock.monotonicMs());
      state.role = 'pre-candidate';
      onCampaign(state);
    },
  );
  return { clock, state, campaigns, failover };
}

describe('fast failover after the leader process exits', () => {
  it('campaigns soon, and again while there is no leader; then the usual timeout decides', () => {
    const { clock, state, campaigns, failover } = aFollower();
    failover.onProcessExit(1);
    assert.equal(state.leader, 0);
    clock.advance(19);
    assert.deepEqual(campaigns, []);
    clock.advance(101);
    assert.equal(campaigns.length >= 1, true);
    clock.advance(10_000);
    assert.equal(campaigns.length, 5);
  });

  it('stops as soon as somebody leads', () => {
    const { clock, campaigns, failover } = aFollower((state) => (state.leader = 3));
    failover.onProcessExit(1);
    clock.advance(10_000);
    assert.equal(campaigns.length, 1);
  });

  it('does not concern who follows another, leads, or stops', () => {
    for (const [change, stops] of [
      [{ leader: 2 }, false],
      [{ role: 'leader' as const }, false],
      [{}, true],
    ] as const) {
      const { clock, state, campaigns, failover } = aFollower();
      Object.assign(state, change);
      failover.onProcessExit(1);
      if (stops) failover.stop();
      clock.advance(10_000);
      assert.deepEqual(campaigns, []);
    }
  });
});
