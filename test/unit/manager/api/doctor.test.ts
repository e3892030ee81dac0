import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SwarmdError } from '../../../../src/base/errors.ts';
import { LEVEL_0_4, LEVEL_0_5 } from '../../../../src/base/feature-level.ts';
import { runMethod } from '../../../../src/manager/api/methods.ts';
import { type ClusterExamination, DOCTOR_NODES_MAX } from '../../../../src/model/doctor.ts';
import type { ClusterNode } from '../../../../src/model/objects.ts';
import type { RpcConnection } from '../../../../src/rpc/types.ts';
import { aCluster, aNode } from '../../../support/fixtures/builders.ts';
import { anExamination } from '../../../support/fixtures/doctor.ts';
import { aConnection, apiContext, MemoryLog } from '../../../support/fixtures/manager.ts';

const signal = AbortSignal.timeout(30_000);

/** A leader `n0` and workers `n1`...; `respond` replaces a node's response unless it returns undefined. */
async function setUp(count: number, respond: (nodeId: string, method: string) => unknown = () => {}) {
  const log = new MemoryLog();
  const nodes = Array.from(
    { length: count },
    (_, index): ClusterNode =>
      aNode(`n${index}`, {
        status: { state: 'ready', message: '', address: `10.0.0.${index + 1}` },
        ...(index === 0 ? { manager: { raftId: 1, address: '10.0.0.1:2377' } } : {}),
      }),
  );
  await log.propose(
    nodes.toReversed().map((object) => ({ kind: 'create', table: 'node', object })),
    signal,
  );
  const calls: { readonly nodeId: string; readonly method: string; readonly params: unknown }[] = [];
  const connectionOf = (nodeId: string): RpcConnection => ({
    ...aConnection(null),
    call: async (method, params, { timeoutMs }) => {
      assert.ok(timeoutMs !== undefined, `${method} has a timeout`);
      calls.push({ nodeId, method, params });
      const usual: Record<string, unknown> = {
        'doctor.clock': log.nowMs,
        'doctor.examine': { ...anExamination(nodeId), addedLater: true },
        'doctor.vxlan.close': { mtu: 1500, received: {} },
      };
      return respond(nodeId, method) ?? usual[method] ?? null;
    },
  });
  const context = { ...apiContext(log), connectionOf };
  const run = (...refs: unknown[]): Promise<ClusterExamination> =>
    runMethod(context, 'cluster.doctor', { nodes: refs }, signal) as Promise<ClusterExamination>;
  return { log, calls, run };
}

test('old, hanging and garbling nodes are reported, and the others are examined', async () => {
  const { run, calls } = await setUp(4, (nodeId, method) => {
    if (nodeId === 'n1') throw new SwarmdError('INVALID_ARGUMENT', 'this node serves no such call');
    if (nodeId === 'n2') throw new SwarmdError('TIMEOUT', 'timed out');
    return nodeId === 'n3' && method === 'doctor.examine' ? { checks: 7 } : undefined;
  });
  const { nodes } = await run();
  assert.deepEqual(nodes.map(({ nodeId, kind }) => `${nodeId} ${kind}`).toSorted(), [
    'n0 examined',
    'n1 unsupported',
    'n2 failed',
    'n3 failed',
  ]);
  assert.equal(calls.filter(({ nodeId }) => nodeId === 'n1' || nodeId === 'n2').length, 2);
});

test('a large cluster is cut to the limit, managers first', async () => {
  const { run } = await setUp(DOCTOR_NODES_MAX + 20);
  const { nodes, omitted } = await run();
  assert.deepEqual([nodes.length, omitted, nodes[0]?.nodeId], [DOCTOR_NODES_MAX, 20, 'n0']);
});

test('named nodes are examined with the leader; an address is not a name', async () => {
  const { run, calls } = await setUp(5);
  for (const refs of [['192.0.2.1'], [{ address: '192.0.2.1' }], Array<string>(DOCTOR_NODES_MAX).fill('n1')])
    await assert.rejects(run(...refs), ({ code }: SwarmdError) =>
      ['NOT_FOUND', 'INVALID_ARGUMENT'].includes(code),
    );
  assert.equal(calls.length, 0);
  assert.deepEqual(
    (await run('n3', 'n3')).nodes.map(({ nodeId }) => nodeId),
    ['n3', 'n0'],
  );
});

test('every node listens before any sends, and two runs do not overlap', async () => {
  const { run, calls } = await setUp(2);
  await Promise.all([run(), run()]);
  const steps = calls.flatMap(({ method }) => /^doctor\.vxlan\.(.*)/.exec(method)?.[1] ?? []);
  const once = ['open', 'open', 'send', 'send', 'close', 'close'];
  assert.deepEqual(steps, [...once, ...once]);
});

test("a clock is measured against the leader's", async () => {
  const { run, log } = await setUp(2, (nodeId, method) =>
    nodeId === 'n1' && method === 'doctor.clock' ? 1234 : undefined,
  );
  const result = (await run('n1')).nodes[0];
  assert.deepEqual(result?.kind === 'examined' && result.clock, { offsetMs: 1234 - log.nowMs, errorMs: 0 });
});

test('the steps of an upgrade are checked', async () => {
  const { run, log } = await setUp(1);
  const object = { ...aCluster(), firstLevel: LEVEL_0_4, featureLevel: LEVEL_0_5 };
  log.apply([{ kind: 'create', table: 'cluster', object }]);
  assert.deepEqual(
    (await run()).checks?.map(({ id, status }) => `${id} ${status}`),
    ['cluster.upgrade ok'],
  );
});
