/**
 * A node that can reach a quorum never loses a task: real agents and managers under silent loss, in every order of node ids.
 *
 * @needs release
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { FailoverOptions } from './failover-cluster.ts';
import { idOrders, runScript, type ScriptName, scripts } from './failover-scripts.ts';
import { releasedLink } from './released-link.ts';

const Link = await releasedLink();
const LOSS = "the leader's machine is lost";
/** The scripts in which dialing one address at a time takes longest. `npm run bench:leader-loss -- --all` runs the others, too. */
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
    // An election, then five periods.
    assert.ok(downMs !== null && downMs < 9_000, `the leader was down after ${downMs} ms`);
  }
});

test('a leader that hangs is down after an election and about ten periods', async () => {
  const downMs = await assertKeepsTasks('the leader hangs', { seed: 1, ranks: [0, 1, 2] });
  assert.ok(downMs !== null && downMs < 15_000, `the leader was down after ${downMs} ms`);
});

test('the check catches 0.1.0, which dials one manager at a time within a grace period of five heartbeats', async () => {
  for (let seed = 1; seed <= 20; seed++) {
    const { problems } = await runScript(LOSS, { seed, ranks: [2, 0, 1], Link, skipsProbes: true });
    if (problems.some((problem) => problem.endsWith('lost its task'))) return;
  }
  assert.fail('no healthy node lost its task in 20 seeds');
});
