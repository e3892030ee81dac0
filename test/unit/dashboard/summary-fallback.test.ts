import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { ManualClock } from '../../support/fakes/manual-clock.ts';
import { SwarmdError } from '../../../src/base/errors.ts';
import { POLL_MS, withSummaries } from '../../../src/compat/dashboard/summary-fallback.ts';
import type { ApiClient } from '../../../src/model/api.ts';
import { topics, type WatchMessage } from '../../../src/model/summary/api.ts';
import { aNode } from '../../support/fixtures/builders.ts';

const NODES = { nodes: true, services: false, tasks: null };

/** A daemon that words its errors as 0.1.0 does, and the client with the fallback. */
function olderDaemon(signal: AbortSignal) {
  const raft = { appliedIndex: 1, leaderNodeId: 'n1' as string | null };
  const daemon = { raft, nodes: [aNode('n1'), aNode('n2')], lists: [] as unknown[] };
  const missing = (method: string): never => {
    throw new SwarmdError('NOT_FOUND', `there is no API method ${method}`);
  };
  const call = async (method: string, params: unknown): Promise<unknown> => {
    if (method === 'info') return { raft };
    if (!method.endsWith('.list')) return missing(method);
    daemon.lists.push(params);
    return method === 'node.list' ? daemon.nodes : [];
  };
  const clock = new ManualClock();
  const older = { call, watch: () => missing('cluster.watch') } as unknown as ApiClient;
  return { daemon, clock, api: withSummaries(older, clock, signal) };
}

test('the caller is an admin, without which no page would open', async ({ signal }) => {
  const { role, stacks } = await olderDaemon(signal).api.call('whoami', {}, { signal });
  assert.deepEqual([role, stacks], ['admin', null]);
});

test('a summary is built from the lists, which never stand in for the past', async ({ signal }) => {
  const { api } = olderDaemon(signal);
  const { nodes } = await api.call('cluster.summary', NODES, { signal });
  assert.deepEqual(
    nodes.map(({ name }) => name),
    ['n1', 'n2'],
  );
  await assert.rejects(api.call('cluster.summary', { ...NODES, at: 5 }, { signal }), /no API method/);
});

test('a watch reads the lists when the applied index moves, and sends the difference', async ({ signal }) => {
  const { daemon, clock, api } = olderDaemon(signal);
  const messages = api.watch(NODES, { signal })[Symbol.asyncIterator]();
  const afterPolls = async (polls: number): Promise<WatchMessage> => {
    const next = messages.next();
    for (let i = 0; i < polls; i++) {
      await setImmediate();
      clock.advance(POLL_MS);
    }
    return (await next).value;
  };
  assert.equal((await afterPolls(0)).reset, true);
  daemon.nodes = [aNode('n1'), aNode('n3')];
  daemon.raft.appliedIndex = 2;
  const { nodes, removed, changed } = await afterPolls(1);
  assert.deepEqual([nodes.map(({ id }) => id), removed, changed], [['n3'], ['n2'], topics]);
  daemon.lists.length = 0;
  daemon.raft.leaderNodeId = null;
  assert.partialDeepStrictEqual(await afterPolls(1), { hasLeader: false });
  daemon.raft.leaderNodeId = 'n1';
  const back = await afterPolls(1);
  assert.deepEqual([back.hasLeader, back.nodes, back.changed, daemon.lists], [true, [], [], []]);
});
