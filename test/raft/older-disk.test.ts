/** A member whose disk is put back to an older copy (ADR 138). */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { imageOf } from '../sim/world/disk.ts';
import { SimCluster } from './cluster.ts';
import { bytes, entry, from, group } from './network.ts';

const never = new AbortController().signal;

/** Members 1 and 3 commit `later` while 2 is down. Then 3 stops, and its disk loses that entry. */
async function putBack(seed: number): Promise<SimCluster> {
  const cluster = new SimCluster(seed);
  await cluster.form([1, 2, 3]);
  await cluster.run(500);
  const copy = imageOf(cluster.get(3).disk);
  cluster.crash(2);
  await cluster.whilePumping(cluster.nodeOf(1).propose(bytes('later'), never));
  cluster.crash(3);
  Object.assign(cluster.get(3).disk, copy);
  return cluster;
}

async function caughtUp(cluster: SimCluster): Promise<void> {
  await cluster.until(() => cluster.get(3).machine.commands.includes('later'), '3 catches up');
  assert.deepEqual(cluster.violations, []);
}

test('it catches up without an election', async () => {
  const cluster = await putBack(1);
  const { term } = cluster.nodeOf(1).status();
  await cluster.start(3, 'restart');
  await caughtUp(cluster);
  assert.equal(cluster.nodeOf(1).status().term, term);
});

test('it catches up from a leader that joined after the copy', async () => {
  const cluster = new SimCluster(1);
  await cluster.form([1, 3]);
  const copy = imageOf(cluster.get(3).disk);
  const { member } = cluster.define(2);
  await cluster.start(2, 'join');
  await cluster.whilePumping(cluster.nodeOf(1).addMember(member, never));
  await cluster.whilePumping(cluster.nodeOf(1).transferLeadership(2, never));
  await cluster.whilePumping(cluster.nodeOf(2).propose(bytes('later'), never));
  await cluster.run(500);
  cluster.crash(3);
  Object.assign(cluster.get(3).disk, copy);
  await cluster.start(3, 'restart');
  await caughtUp(cluster);
});

test('it and a lagging member do not outvote the one that has the entry, after any restart', async () => {
  for (let seed = 1; seed <= 5; seed++) {
    const cluster = await putBack(seed);
    await cluster.run(3_000);
    // Member 1 is heard, but cannot win.
    cluster.passes = (_, to) => to !== 1;
    await cluster.start(2, 'restart');
    for (let life = 0; life < 2; life++) {
      await cluster.start(3, 'restart');
      await cluster.run(6_000);
      assert.equal(cluster.leader(), null);
      cluster.crash(3);
    }
    cluster.passes = () => true;
    await cluster.start(3, 'restart');
    await caughtUp(cluster);
  }
});

test('a heartbeat does not commit an entry that was replaced after the copy', () => {
  const core = group(3).core(3);
  core.receive(from(1, 'append', 3, { term: 1, index: 1, logTerm: 1, entries: [entry(1, 2, 'replaced')] }));
  core.receive(from(2, 'heartbeat', 3, { term: 2, commit: 2, rejectHint: 2 }));
  assert.equal(core.state.log.committed, 1);
});
