/**
 * Two PostgreSQL servers take numbered writes on three managers, through rounds of random operations and faults. After
 * each round both must take writes again, have every acknowledged row, and never have had a second writer.
 *
 * `npm run test:slow -- one-writer [--minutes 15] [--seed N]`. The seed fixes the disruptions, not the
 * cluster's timing. It builds the executable, unless SWARMD_TEST_BINARY names one.
 */
import assert from 'node:assert/strict';
import { randomInt } from 'node:crypto';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { buildExecutable } from '../../../bench/lib/bed.ts';
import { randomBelow } from '../../../src/base/random.ts';
import { seededRandom } from '../../support/fakes/seeded-random.ts';
import { type EngineNode, saveLogs, startEngineCluster } from '../../e2e/lib/engine-cluster.ts';
import { makeTestBed, type TestBed } from '../../e2e/lib/hosts.ts';
import { missingFor, thisMachine } from '../../support/needs.ts';
import { Database, makeWitnessedImage } from './database.ts';
import { deploy, disruptions, type Repair, type Scene } from './disruptions.ts';

const DISRUPTIONS_PER_ROUND_MAX = 3;
const GAP_MS_MAX = 4_000;
/** Faults end before, around and after the time at which a fenced task is replaced. */
const HOLD_MS_MAX = 70_000;

const { values } = parseArgs({
  options: {
    minutes: { type: 'string', default: '15' },
    seed: { type: 'string', default: String(randomInt(1e9)) },
  },
});
const [minutes, seed] = [Number(values.minutes), Number(values.seed)];
assert.ok(minutes > 0 && Number.isFinite(minutes), '--minutes must be a positive number');
assert.ok(Number.isSafeInteger(seed), '--seed must be an integer');
const random = seededRandom(seed);

function report(text: string): void {
  process.stdout.write(`${new Date().toISOString().slice(11, 19)} ${text}\n`);
}

function pick<T>(items: readonly T[]): T {
  return items[randomBelow(random, items.length)] as T;
}

function drawScene(bed: TestBed, nodes: readonly EngineNode[], database: Database, round: number): Scene {
  const any = pick(nodes);
  const home = nodes.find(({ host }) => host.name === database.hosts.at(-1)) ?? any;
  const victim = pick([home, home, home, any]);
  return { bed, database, victim, manager: pick(nodes.filter((node) => node !== victim)), round };
}

/** The disruptions of each round. Every kind is drawn once before any is repeated. */
function* rounds(): Generator<string[]> {
  for (;;) {
    const left = Object.keys(disruptions);
    while (left.length > 0) {
      const length = Math.min(left.length, 1 + randomBelow(random, DISRUPTIONS_PER_ROUND_MAX));
      yield Array.from({ length }).flatMap(() => left.splice(randomBelow(random, left.length), 1));
    }
  }
}

async function disrupt(scene: Scene, names: readonly string[]): Promise<void> {
  const repairs: Repair[] = [];
  for (const name of names) {
    report(`round ${scene.round}, ${scene.database.name}, ${scene.victim.host.name}: ${name}`);
    const repair = await disruptions[name]?.(scene);
    if (repair) repairs.unshift(repair);
    await setTimeout(randomBelow(random, GAP_MS_MAX));
  }
  if (repairs.length > 0) await setTimeout(randomBelow(random, HOLD_MS_MAX));
  for (const repair of repairs) await repair();
}

async function trial(bed: TestBed, nodes: readonly EngineNode[]): Promise<void> {
  const [local, fenced] = [new Database(bed, 'local', 5441), new Database(bed, 'fenced', 5442)];
  const databases = [local, fenced];
  let round = 0;
  await deploy(drawScene(bed, nodes, local, round));
  await Promise.all(databases.map((one) => one.createTable()));
  const done = new AbortController();
  const writers = databases.map((one) => one.write(done.signal));
  const verify = async (): Promise<void> => {
    await Promise.all(databases.map((one) => one.verify()));
    report(databases.map((one) => one.summary()).join('; '));
  };
  try {
    await verify();
    const endMs = performance.now() + minutes * 60_000;
    for (const names of rounds()) {
      await disrupt(drawScene(bed, nodes, pick([local, fenced, fenced]), ++round), names);
      await verify();
      if (performance.now() >= endMs) break;
    }
  } finally {
    done.abort();
    await Promise.all(writers);
  }
  assert.ok(fenced.moves > 0, 'the fenced database never moved, so the run shows nothing; let it run longer');
  report(`passed ${round} rounds: no acknowledged row lost, no second writer`);
}

async function main(): Promise<void> {
  const missing = [...missingFor('hosts', thisMachine), ...missingFor('postgres', thisMachine)];
  assert.deepEqual(missing, [], 'this machine lacks what the test needs');
  report(`seed ${seed}, ${minutes} minutes`);
  const bed = await makeTestBed({ hosts: 3 });
  try {
    for (const name of ['witness', 'shared']) mkdirSync(join(bed.directory, name));
    const command = [process.env['SWARMD_TEST_BINARY'] || (await buildExecutable(bed.directory))];
    const nodes = await startEngineCluster(
      bed.hosts,
      bed.hosts.map(() => ({ role: 'manager', command })),
    );
    await Promise.all(nodes.map(({ engine }) => makeWitnessedImage(engine)));
    await trial(bed, nodes).catch(async (error: unknown) => {
      report(`seed ${seed} failed; the logs are in ${await saveLogs(nodes, 'trial')}`);
      throw error;
    });
  } finally {
    bed.remove();
  }
}

// The bed is removed at exit.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));
await main();
