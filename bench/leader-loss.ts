/**
 * The leader's machine is lost without a packet, again and again: no task on a healthy node may be replaced.
 *
 * `npm run bench -- leader-loss [--simulated 100] [--real 20] [--all]`. The simulated losses need nothing but
 * Node; they take the six orders of node ids in turn. `--all` runs every script of the simulator that often,
 * also with nodes of 0.1.0 and with the heartbeats of a large cluster. The real losses need root: three
 * managers and a worker in network namespaces, each with one process task. Exits with 1 if a healthy node was
 * marked down or lost its task.
 */
import { parseArgs } from 'node:util';
import { FailoverBed } from '../test/e2e/lib/failover-bed.ts';
import type { FailoverOptions } from '../test/sim/failover-cluster.ts';
import { idOrders, runScript, type ScriptName, scripts } from '../test/sim/failover-scripts.ts';
import { releasedLink } from '../test/sim/released-link.ts';
import { msText, print, printHeading, spreadOf } from './lib/results.ts';

const { values } = parseArgs({
  options: {
    simulated: { type: 'string', default: '100' },
    real: { type: 'string', default: '20' },
    all: { type: 'boolean', default: false },
  },
});

/** Past the longest grace period of the new leader, counted from the moment the old one is down. */
const OBSERVE_MS = 8_000;

type Variant = Omit<FailoverOptions, 'seed' | 'ranks'>;

function report(what: string, runs: number, failures: readonly string[], downMs: readonly number[]): void {
  const down = downMs.length === 0 ? '' : `; the leader was down after ${msText(spreadOf(downMs))}`;
  print(`${what}: healthy nodes were affected in ${failures.length} of ${runs} runs${down}`);
  for (const failure of failures) print(`  ${failure}`);
  if (failures.length > 0) process.exitCode = 1;
}

async function simulate(name: ScriptName, runs: number, label: string, variant: Variant): Promise<void> {
  const orders = idOrders(scripts[name].managers);
  const failures: string[] = [];
  const downMs: number[] = [];
  for (let seed = 1; seed <= runs; seed++) {
    const ranks = orders[seed % orders.length] ?? [];
    const { problems, leaderDownMs } = await runScript(name, { ...variant, seed, ranks });
    if (problems.length > 0) failures.push(`seed ${seed}: ${problems.join('; ')}`);
    if (leaderDownMs !== null) downMs.push(leaderDownMs);
  }
  report(`${name} (${label})`, runs, failures, downMs);
}

async function simulateAll(runs: number): Promise<void> {
  const Link = await releasedLink();
  for (const name of Object.keys(scripts) as ScriptName[]) {
    await simulate(name, runs, 'simulated', {});
    await simulate(name, runs, 'large', { isLarge: true });
    // Nodes of 0.1.0 do not request a relay (ADR 34).
    if ('needsRelay' in scripts[name]) continue;
    await simulate(name, runs, '0.1.0', { Link });
    await simulate(name, runs, '0.1.0, large', { Link, isLarge: true });
  }
}

async function loseRealLeaders(runs: number): Promise<void> {
  const bed = await FailoverBed.create();
  const failures: string[] = [];
  const downMs: number[] = [];
  try {
    for (let run = 1; run <= runs; run++) {
      const before = await bed.untilHealthy();
      const leader = await bed.leader();
      const cutMs = performance.now();
      await bed.cut(leader);
      await bed.untilDown(leader);
      downMs.push(performance.now() - cutMs);
      await new Promise((resolve) => setTimeout(resolve, OBSERVE_MS));
      const changed = (await bed.changedSince(before)).filter((name) => name !== leader.host.name);
      if (changed.length > 0) failures.push(`run ${run}: ${changed.join(', ')}`);
      await bed.reconnect(leader);
    }
  } finally {
    bed.remove();
  }
  report("the leader's machine is lost (real daemons)", runs, failures, downMs);
}

printHeading("losses of the leader's machine");
const [simulated, real] = [Number(values.simulated), Number(values.real)];
if (values.all) await simulateAll(simulated);
else if (simulated > 0) await simulate("the leader's machine is lost", simulated, 'simulated', {});
if (real > 0) await loseRealLeaders(real);
