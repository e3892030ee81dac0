/** The agent's lease across restarts, stalls and reboots, and the leader's wait for it. */
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { ManualClock } from '../../../support/fakes/manual-clock.ts';
import { LEVEL_0_3, LEVEL_0_4 } from '../../../../src/base/feature-level.ts';
import { silentLogger } from '../../../../src/base/log.ts';
import { seededRandom } from '../../../support/fakes/seeded-random.ts';
import { statusOf } from '../../../../src/manager/cluster/dispatcher/responses.ts';
import { fenceEndsAt } from '../../../../src/manager/planning/orchestrator/fencing.ts';
import type { StateView } from '../../../../src/manager/state/view.ts';
import { defaultClusterSpec, FENCE_MARGIN_MS } from '../../../../src/model/defaults.ts';
import type { TaskId } from '../../../../src/model/ids.ts';
import type { Cluster, ClusterNode, NodeState } from '../../../../src/model/objects.ts';
import { stopTimeMs } from '../../../../src/model/pod.ts';
import { afterHeartbeatChange } from '../../../../src/model/session/lease.ts';
import { Agent } from '../../../../src/worker/agent.ts';
import { WorkerStore } from '../../../../src/worker/store.ts';
import { FakeManager } from '../../../support/fakes/manager.ts';
import { FakeRuntime, noTaskNetworks } from '../../../support/fakes/runtime.ts';
import { FakeWatchdog } from '../../../support/fakes/watchdog.ts';
import { makeNode } from '../../../support/fixtures/planner.ts';
import { makeTask, nodeId, plainDescription } from '../../../support/fixtures/worker.ts';

const task = makeTask({ spec: { whenCutOff: 'stop' } });

async function makeHost(t: TestContext) {
  const dataDir = await mkdtemp(join(tmpdir(), 'swarmd-lease-'));
  const clock = new ManualClock();
  const runtime = new FakeRuntime({ clock });
  const killed: TaskId[] = [];
  const watchdog = new FakeWatchdog(clock, (id) => killed.push(id));
  const leader = new FakeManager('m');
  leader.heartbeatMs = 1_000;
  leader.onSession = () => leader.assign('complete', [{ kind: 'task', id: task.id, value: task }]);
  let agent: Agent | undefined;
  const pass = async (ms: number): Promise<void> => {
    for (let passed = 0; passed < ms; passed += 50) {
      await setImmediate();
      clock.advance(50);
    }
  };
  const runDaemon = async (ms: number): Promise<Agent> => {
    await agent?.stop();
    agent = new Agent(
      { nodeId, dataDir, nodeAddress: '', hostname: 'w', initialManagers: ['m'] },
      {
        runtimes: [runtime],
        networks: noTaskNetworks,
        watchdog,
        clock,
        random: seededRandom(1),
        log: silentLogger,
        connect: (_, handlers, signal) => leader.connect(handlers, signal),
        describe: () => Promise.resolve(plainDescription),
        onRouting: () => Promise.resolve(),
        onManagers: () => {},
      },
    );
    await agent.start();
    await pass(ms);
    return agent;
  };
  t.after(async () => {
    await agent?.stop();
    await rm(dataDir, { recursive: true });
  });
  return { dataDir, clock, leader, killed, pass, runDaemon, runs: () => runtime.held('running').length > 0 };
}

test('the watchdog ends the task of a daemon that stays away', async (t) => {
  const { killed, pass, runDaemon } = await makeHost(t);
  await (await runDaemon(30_000)).stop();
  assert.deepEqual(killed, []);
  await pass(7_000 + stopTimeMs(task.spec));
  assert.deepEqual(killed, [task.id]);
});

test('an announced restart stops nothing, unless it is overdue', async (t) => {
  const { killed, pass, runDaemon, runs } = await makeHost(t);
  await (await runDaemon(2_000)).stop(true);
  await pass(28_000);
  await (await runDaemon(30_000)).stop(true);
  assert.deepEqual([runs(), killed], [true, []]);
  await pass(31_000 + stopTimeMs(task.spec));
  assert.deepEqual(killed, [task.id]);
});

test('restarts without a leader do not extend the lease', async (t) => {
  const { leader, runDaemon, runs } = await makeHost(t);
  await runDaemon(2_000);
  leader.down = true;
  await runDaemon(3_500);
  assert.equal(runs(), true);
  await runDaemon(3_500);
  assert.equal(runs(), false);
});

test('a daemon that was frozen past its lease stops the task, although the leader responds', async (t) => {
  const { clock, leader, pass, runDaemon } = await makeHost(t);
  await runDaemon(2_000);
  clock.stall(6_500);
  await pass(2_000);
  assert.match(leader.status(task.id)?.error ?? '', /lost all managers/);
});

test('a stored task starts only when a leader has assigned it again', async (t) => {
  const { dataDir, leader, pass, runDaemon, runs } = await makeHost(t);
  const store = new WorkerStore(dataDir, silentLogger);
  await store.load();
  store.putTask({ task, status: task.status });
  await store.flush();
  const assign = leader.onSession;
  leader.onSession = () => {};
  await runDaemon(3_000);
  assert.equal(runs(), false);
  assign(leader);
  await pass(6_000);
  assert.equal(runs(), true);
});

const cluster = { spec: defaultClusterSpec } as Cluster;
const entered = (node: ClusterNode, state: NodeState, atMs: number): ClusterNode => ({
  ...node,
  status: statusOf(node, state, '', '', atMs),
});

/** The latest end of a node's lease, according to a leader that marks it down at `downMs`. */
function leaseEnd(node: ClusterNode, downMs: number, own = cluster): number | null {
  const view = { all: () => [own] } as unknown as StateView;
  const endMs = fenceEndsAt(view, entered(node, 'down', downMs), task, {
    nowMs: downMs,
    random: seededRandom(1),
  });
  return endMs === null ? null : endMs - stopTimeMs(task.spec) - FENCE_MARGIN_MS;
}

test('the leader relies only on a node that says it enforces the fence', () => {
  assert.equal(leaseEnd(makeNode('n'), 0), 13_000);
  assert.equal(leaseEnd(makeNode('n', { description: { fencedRuntimes: [] } }), 0), null);
});

test('the floor applies once no older manager can lead, and neither stretches nor multiplies a set period', () => {
  const waits = (featureLevel: number) =>
    [200, 1_000, 5_000].map((heartbeatMs) =>
      leaseEnd(makeNode('n'), 0, { ...cluster, featureLevel, spec: { ...cluster.spec, heartbeatMs } }),
    );
  assert.deepEqual(waits(LEVEL_0_3), [2_600, 13_000, 65_000]);
  assert.deepEqual(waits(LEVEL_0_4), [2_600, 30_000, 65_000]);
});

test("the leader waits for a restart's lease, even if the node had a session since", () => {
  const node = entered(entered(makeNode('n'), 'disconnected', 0), 'ready', 1_000);
  assert.equal(leaseEnd(node, 4_000), 30_000);
  assert.equal(leaseEnd(node, 100_000), 113_000);
});

test('the leader waits for leases that are based on a former heartbeat period', () => {
  const slow = { ...cluster, spec: { ...cluster.spec, heartbeatMs: 10_000 } };
  const changed = { ...cluster, ...afterHeartbeatChange(slow, 1_000, 0) };
  assert.equal(leaseEnd(makeNode('n'), 3_000, changed), 133_000);
  assert.equal(leaseEnd(makeNode('n'), 600_000, changed), 613_000);
  const unaware = entered(makeNode('n'), 'disconnected', 80_000);
  assert.ok(
    Number(leaseEnd(unaware, 300_000, changed)) >= 380_000,
    'it restarted before it knew of the change',
  );
});
