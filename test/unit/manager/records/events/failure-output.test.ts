/** A failed task's output, from a node's report through the log to the history of a manager and its readers. */
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { LEVEL_0_3, LEVEL_0_5 } from '../../../../../src/base/feature-level.ts';
import { silentLogger } from '../../../../../src/base/log.ts';
import { timelineText } from '../../../../../src/cli/output/events.ts';
import { runMethod } from '../../../../../src/manager/api/methods.ts';
import { theCluster } from '../../../../../src/manager/calls/lookup.ts';
import { KeptOutputs } from '../../../../../src/manager/cluster/dispatcher/kept-outputs.ts';
import { parseReports } from '../../../../../src/manager/cluster/dispatcher/requests.ts';
import { openHistory } from '../../../../../src/manager/records/history/assembly.ts';
import { encodeBatch, encodeCheckpoint } from '../../../../../src/manager/state/codec.ts';
import { StoreStateMachine } from '../../../../../src/manager/state/state-machine.ts';
import { type Caller, LOCAL_ADMIN } from '../../../../../src/model/access/caller.ts';
import { contracts } from '../../../../../src/model/access/permissions.ts';
import type { LeaderMethod } from '../../../../../src/model/api.ts';
import type { EventListResult, Timeline } from '../../../../../src/model/history/event-api.ts';
import { OUTPUT_WINDOW_MS, OUTPUTS_PER_WINDOW } from '../../../../../src/model/history/failure-output.ts';
import type { NodeId } from '../../../../../src/model/ids.ts';
import { createCertificateAuthority } from '../../../../../src/pki/certificate-authority.ts';
import type { RaftMember } from '../../../../../src/raft/types.ts';
import { TestCli } from '../../../../support/cli.ts';
import { ManualClock } from '../../../../support/fakes/manual-clock.ts';
import { StackCluster, target } from '../../../../support/fixtures/stack-cluster.ts';
import { Sealer } from '../../../../../src/raft/storage/encryption.ts';

const FILE = `
services:
  web:
    image: web
    environment: { DB_PASSWORD: hunter2-of-env }
    secrets: [key]
secrets:
  key: { environment: KEY }
`;

/** The leader runs `shop_web`. A follower applies its log, and records the history. */
async function setUp(t: TestContext, level: number = LEVEL_0_3) {
  const [leader, follower, clock] = [
    new StackCluster(level),
    new StoreStateMachine(silentLogger),
    new ManualClock(),
  ];
  const dataDir = await mkdtemp(join(tmpdir(), 'swarmd-output-'));
  const dependencies = {
    pool: { get: () => assert.fail() },
    clock,
    log: silentLogger,
    historyCipher: new Sealer(),
  };
  const history = await openHistory(
    { dataDir, self: { id: 1 } as RaftMember },
    dependencies,
    follower,
    () => [],
  );
  t.after(async () => {
    await history?.stop();
    await rm(dataDir, { recursive: true });
  });
  follower.restore(encodeCheckpoint(leader.store.contents()), leader.store.index);
  leader.log.onApplied = () => {
    const batch = { at: leader.log.nowMs, actions: leader.log.batches.at(-1) ?? [] };
    follower.apply(leader.store.index, encodeBatch(batch));
  };
  await leader.apply(target(FILE, { KEY: 'value-of-the-secret' }));
  const outputs = new KeptOutputs(leader.store, clock);
  const read = (method: LeaderMethod, params: object, caller: Caller) =>
    runMethod(
      { ...leader.context, caller, events: history, history },
      method,
      params,
      new AbortController().signal,
    );
  return {
    clock,
    leader,
    follower,
    async crash(output: unknown, exitCode = 1): Promise<void> {
      await leader.run(7);
      const task = [...leader.store.all('task')].find(({ status }) => status.state === 'running');
      const container = { containerId: 'c', pid: 0, exitCode };
      const status = {
        state: 'failed',
        at: 0,
        message: '',
        error: `task: non-zero exit (${exitCode})`,
        container,
      };
      const reports = parseReports('n1' as NodeId, { updates: [{ taskId: task?.id, status, output }] });
      leader.log.apply(await Promise.all(reports.map((one) => outputs.admit(one))));
    },
    async outputs(caller: Caller = LOCAL_ADMIN): Promise<unknown[]> {
      const { events } = (await read('event.list', { actions: ['failed'] }, caller)) as EventListResult;
      return events.map(({ output }) => output);
    },
    timeline: async (caller: Caller = LOCAL_ADMIN) =>
      (await read('event.timeline', { ref: 'shop_web' }, caller)) as Timeline,
    read,
  };
}

test('the first crash of a loop stays readable, and the loop adds nothing to the state and little to the history', async (t) => {
  const cluster = await setUp(t);
  const texts = Array.from({ length: OUTPUTS_PER_WINDOW + 3 }, (_, at) => [`crash ${at}\u0007`]);
  for (const text of texts) await cluster.crash(text);
  await cluster.crash(['another cause'], 2);
  cluster.clock.advance(OUTPUT_WINDOW_MS);
  await cluster.crash(['later']);
  assert.deepEqual(await cluster.outputs(), [
    ...texts.map((text, at) => (at < OUTPUTS_PER_WINDOW ? text : undefined)),
    ['another cause'],
    ['later'],
  ]);
  assert.doesNotMatch(JSON.stringify(cluster.follower.store.contents()), /crash \d|later/);
  const text = timelineText(new TestCli().cliEnv(), (await cluster.timeline()).lines);
  assert.match(text, /failed 14 times.*\n {4}Last output of shop_web\.1, .*:\n {4}\| crash 0\\u0007\n/);
});

test('an output is masked, and reaches those who may read the log of its stack', async (t) => {
  const cluster = await setUp(t);
  await cluster.crash(['key value-of-\u001b[1mthe-secret', 'login hunter2-of-env refused']);
  const masked = [['key <hidden by swarmd>', 'login <hidden by swarmd> refused']];
  const viewer = (stack: string): Caller => ({ ...LOCAL_ADMIN, role: 'viewer', stacks: [stack] });
  assert.deepEqual([await cluster.outputs(), await cluster.outputs(viewer('shop'))], [masked, masked]);
  assert.deepEqual(await cluster.outputs(viewer('other')), []);
  for (const method of ['event.list', 'event.timeline'] as const)
    assert.equal(contracts[method].role, contracts['service.logs'].role);
});

test("a team that gets a removed stack's name reads none of its history, and the former team reads all", async (t) => {
  const cluster = await setUp(t, LEVEL_0_5);
  const { leader, read } = cluster;
  const { certificatePem: rootCertificatePem } = await createCertificateAuthority({
    clusterId: 'c',
    nowMs: 0,
  });
  const object = { ...theCluster(leader.store), rootCertificatePem };
  leader.log.apply([{ kind: 'update', table: 'cluster', object, expect: object.meta.version }]);
  const token = async (name: string): Promise<Caller> => {
    await leader.run(1);
    const authority = { role: 'deployer', stacks: ['sh*'] } as const;
    const { identity } = await leader.call('identity.create', { name, ...authority });
    return { ...LOCAL_ADMIN, ...authority, name, identityId: identity.id };
  };
  const file = (value: string) => target(`services: {web: {image: web, environment: {TEAM: ${value}}}}`);
  await leader.apply(file('former'));
  await cluster.crash(['former']);
  const [former, at] = [await token('a'), leader.log.nowMs];
  await leader.run(1);
  await leader.call('stack.remove', { stack: 'shop' });
  await leader.run(7);
  const successor = await token('b');
  await assert.rejects(cluster.timeline(successor), { code: 'NOT_FOUND' });
  await leader.apply(file('present'));
  await cluster.crash(['present']);
  assert.deepEqual(await cluster.outputs(former), [['former'], ['present']]);
  assert.deepEqual(await cluster.outputs(successor), [['present']]);
  cluster.clock.advance(leader.log.nowMs);
  for (const [method, params, trace] of [
    ['event.timeline', { ref: 'shop_web' }, /former/],
    ['service.list', { at }, /former/],
    ['task.list', { at }, /former/],
    ['audit.list', {}, /stack\.remove/],
    ['history.diff', { sinceMs: at }, /"remove"|"stopped":1/],
  ] as const) {
    assert.match(JSON.stringify(await read(method, params, former)), trace, method);
    assert.doesNotMatch(JSON.stringify(await read(method, params, successor)), trace, method);
  }
  await assert.rejects(
    read('service.inspect', { ref: 'shop_web', at }, successor),
    /at that time it had access to no stack/,
  );
  const now = await read('service.inspect', { ref: 'shop_web', at: leader.log.nowMs - 1 }, successor);
  assert.match(JSON.stringify(now), /present/);
});

test('a failure is recorded without an output that is malformed, or that older managers would get', async (t) => {
  for (const [level, output] of [
    [LEVEL_0_3, [7]],
    [LEVEL_0_3 - 1, ['text']],
  ] as const) {
    const cluster = await setUp(t, level);
    await cluster.crash(output);
    assert.deepEqual(await cluster.outputs(), [undefined]);
  }
});
