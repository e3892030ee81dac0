/**
 * A node that can reach a quorum never loses a task: real agents and managers under silent loss, in every order of node ids.
 *
 * @needs release
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FailoverCluster, type FailoverOptions } from './failover-cluster.ts';
import { idOrders, runScript, type ScriptName, scripts } from './failover-scripts.ts';
import { releasedLink } from './released-link.ts';

const Link = await releasedLink();
const LOSS = "the leader's machine is lost";
/**
 * The scripts in which dialing one address at a time takes longest. `npm run bench -- leader-loss --all` runs
 * the others, too.
 */
const SLOW_FOR_RELEASE: ReadonlySet<ScriptName> = new Set([
  'the leader and another of five managers are lost',
  'the only manager stalls, twice',
  'every manager is lost and replaced in turn',
  'a new cluster is forced on the last manager',
]);

async function assertKeepsTasks(name: ScriptName, options: FailoverOptions): Promise<number | null> {
  const { problems, leaderDownMs } = await runScript(name, options);
  assert.deepEqual(problems, [], `seed ${options.seed}, ids in the order ${options.ranks.join(' ')}`);
  return leaderDownMs;
}

for (const [index, name] of (Object.keys(scripts) as ScriptName[]).entries()) {
  const orders = idOrders(scripts[name].managers);
  const run = (seed: number): FailoverOptions => ({
    seed,
    ranks: orders[(index + 41 * seed) % orders.length] ?? [],
  });

  test(`healthy nodes keep their tasks when ${name}`, async () => {
    await assertKeepsTasks(name, run(1));
  });

  if (!SLOW_FOR_RELEASE.has(name)) continue;

  test(`so do nodes of 0.1.0, with heartbeats far apart, when ${name}`, async () => {
    await assertKeepsTasks(name, { ...run(2), Link, isLarge: true });
  });
}

test('in every order of ids, only the lost leader is down, soon, and tasks that stop when cut off keep running', async () => {
  for (const [seed, ranks] of idOrders(3).entries()) {
    const downMs = await assertKeepsTasks(LOSS, { seed, ranks, isFenced: true });
    // An election, then two periods.
    assert.ok(downMs !== null && downMs < 4_500, `the leader was down after ${downMs} ms`);
  }
});

for (const name of (Object.keys(scripts) as ScriptName[]).filter((each) => 'needsRelay' in scripts[each])) {
  test(`with heartbeats far apart, even tasks that stop when cut off keep running when ${name}`, async () => {
    const orders = idOrders(scripts[name].managers);
    for (const [seed, ranks] of orders.slice(0, 6).entries())
      await assertKeepsTasks(name, { seed, ranks, isLarge: true, isFenced: true });
  });
}

test('a lost path to the leader costs no task at the heartbeat rates of 100, 200 and 500 nodes', async () => {
  const name = 'a worker and a follower lose their path to the leader only';
  // The script has five nodes.
  for (const heartbeatsPerSecond of [5, 2.5, 1])
    for (const [seed, ranks] of idOrders(3).slice(0, 3).entries())
      await assertKeepsTasks(name, { seed, ranks, heartbeatsPerSecond, isFenced: true });
});

/** Simulated times from the loss of a worker's machine until it is down, in ascending order. */
async function workerDownMs(isLarge: boolean): Promise<number[]> {
  const times: number[] = [];
  for (const [seed, ranks] of idOrders(3).entries()) {
    const cluster = new FailoverCluster({ seed, ranks, isLarge });
    await cluster.time.rule(async () => {
      await cluster.start();
      const lostMs = cluster.time.nowMs;
      cluster.network.unplugged.add('w1');
      await cluster.until('it to be down', () => cluster.downAtMs.has('w1'));
      times.push(cluster.time.nowMs - lostMs);
    });
  }
  return times.sort((a, b) => a - b);
}

test("a worker's lost machine is down after 3 s; with heartbeats far apart mostly after 6 s, and always after 11 s", async () => {
  const commitMs = 300;
  const [small, large] = [await workerDownMs(false), await workerDownMs(true)];
  assert.ok(Math.max(...small) < 3_000 + commitMs, small.join(', '));
  assert.ok(Math.max(...large.slice(0, 4)) < 6_000 + commitMs, large.join(', '));
  // The leader's kernel sends no keepalive probe while its response to a keepalive byte is unacknowledged.
  assert.ok(Math.max(...large) < 11_000 + commitMs, large.join(', '));
});

test('a leader that hangs is down after an election and about ten periods', async () => {
  const downMs = await assertKeepsTasks('the leader hangs', { seed: 1, ranks: [0, 1, 2] });
  assert.ok(downMs !== null && downMs < 15_000, `the leader was down after ${downMs} ms`);
});

test('the check catches 0.1.0, which dials one manager at a time within a grace period of five heartbeats', async () => {
  for (let seed = 1; seed <= 20; seed++) {
    const { problems } = await runScript(LOSS, { seed, ranks: [2, 0, 1], Link, skipsProbes: true });
    if (problems.some((problem) => problem.endsWith('was marked down'))) return;
  }
  assert.fail('no healthy node was marked down in 20 seeds');
});
