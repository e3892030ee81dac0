/** How followers learn of a commit: with the next message, or after a short wait. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Message } from '../../../src/raft/core/types.ts';
import { decodeFrame } from '../../../src/raft/transport/codec.ts';
import { COMMIT_WAIT_MS } from '../../../src/raft/transport/message-sender.ts';
import { SimCluster } from '../../raft/cluster.ts';

const forever = new AbortController().signal;
/** Of the simulated network. */
const HOP_MS = 1;

/** Three idle members, led by member 1, whose heartbeats are too rare to announce anything. */
async function quietCluster(): Promise<{ cluster: SimCluster; sent: Message[] }> {
  const cluster = new SimCluster(1, { tickMs: 1_000 });
  await cluster.form([1, 2, 3]);
  await cluster.run(50);
  const sent: Message[] = [];
  cluster.onFrame = (bytes) => {
    const frame = decodeFrame(bytes);
    if (frame?.kind === 'message') sent.push(frame.message);
  };
  return { cluster, sent };
}

async function write(cluster: SimCluster, text: string): Promise<void> {
  const outcome = await cluster.whilePumping(cluster.nodeOf(1).propose(Buffer.from(text), forever));
  assert.equal(outcome.kind, 'committed');
}

test('consecutive writes take one append and one response per follower', async () => {
  const { cluster, sent } = await quietCluster();
  const texts = Array.from({ length: 20 }, (_, n) => `write ${n}`);
  for (const text of texts) await write(cluster, text);
  const counts = Map.groupBy(sent, ({ type }) => type).entries();
  assert.deepEqual(
    [...counts].map(([type, { length }]) => [type, length]),
    [
      ['append', 40],
      ['append-response', 40],
    ],
  );
  await cluster.run(COMMIT_WAIT_MS + HOP_MS);
  for (const id of [1, 2, 3]) assert.deepEqual(cluster.get(id).machine.commands, texts);
});

test("a follower's read shows the last write after one round to the leader and one of heartbeats", async () => {
  const { cluster } = await quietCluster();
  await write(cluster, 'a');
  const beganMs = cluster.clock.nowMs();
  await cluster.whilePumping(cluster.nodeOf(2).readIndex(forever));
  assert.deepEqual(cluster.get(2).machine.commands, ['a']);
  assert.ok(cluster.clock.nowMs() - beganMs <= 4 * HOP_MS + 1);
});

test('a leader that stops announces its last commit', async () => {
  const { cluster } = await quietCluster();
  await write(cluster, 'a');
  await cluster.whilePumping(cluster.nodeOf(1).stop());
  await cluster.run(HOP_MS);
  for (const id of [2, 3]) assert.deepEqual(cluster.get(id).machine.commands, ['a']);
});

test('the commit of a configuration change is announced at once', async () => {
  const { cluster, sent } = await quietCluster();
  await cluster.whilePumping(cluster.nodeOf(1).removeMember(3, forever));
  const { commitIndex } = cluster.nodeOf(1).status();
  const told = sent.filter(({ type, commit }) => type === 'append' && commit === commitIndex);
  assert.deepEqual(new Set(told.map(({ to }) => to)), new Set([2, 3]));
});
