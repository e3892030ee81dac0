/**
 * Moves and backs up a busy PostgreSQL, each time with a process killed or a link cut at a random step. Afterwards it must
 * run on one node with every acknowledged commit, and each recorded backup must restore with right balances.
 *
 * `npm run test:slow -- volume-faults [--rounds 50] [--seed N]`. The seed fixes the faults, not the cluster's
 * timing. It builds the executable, unless SWARMD_TEST_BINARY names one.
 */
import assert from 'node:assert/strict';
import { randomInt } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { buildExecutable } from '../../../bench/lib/bed.ts';
import { randomBelow } from '../../../src/base/random.ts';
import { saveLogs, startEngineCluster } from '../../e2e/lib/engine-cluster.ts';
import { type Host, makeTestBed, type TestBed } from '../../e2e/lib/hosts.ts';
import { LOG_FLAGS, type LogEntry, logSince, STEP_BEGINS } from '../../e2e/lib/volume-watch.ts';
import { putVolumesOnXfs } from '../../e2e/lib/xfs.ts';
import { startS3 } from '../../support/backup-servers.ts';
import { seededRandom } from '../../support/fakes/seeded-random.ts';
import { missingFor, thisMachine } from '../../support/needs.ts';
import { makePostgresImage } from '../../support/postgres-image.ts';
import { IMAGE } from './bank.ts';
import { faults } from './faults.ts';
import { type Kind, type Nodes, Trial } from './trial.ts';

/** After 20 s a node counts as down. After 45 s its database has been stopped and must be replaced. */
const FAULT_DURATIONS_MS = [500, 500, 2_000, 2_000, 4_000, 4_000, 20_000, 45_000];

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '50' },
    seed: { type: 'string', default: String(randomInt(1e9)) },
  },
});
const [rounds, seed] = [Number(values.rounds), Number(values.seed)];
assert.ok(Number.isSafeInteger(rounds) && rounds > 0, '--rounds must be a positive integer');
assert.ok(Number.isSafeInteger(seed), '--seed must be an integer');
const random = seededRandom(seed);
/** By kind and source, the shortest time that each step has taken until the next. */
const stepTimesMs = new Map<string, number[]>();

function report(text: string): void {
  process.stdout.write(`${new Date().toISOString().slice(11, 19)} ${text}\n`);
}

function pick<T>(items: readonly T[]): T {
  return items[randomBelow(random, items.length)] as T;
}

/** Performs an operation while `disturb` runs, and checks the result. */
async function operate(
  trial: Trial,
  kind: Kind,
  disturb?: (steps: () => LogEntry[], timesMs: readonly number[], isOver: () => boolean) => Promise<void>,
): Promise<void> {
  const timesMs = stepTimesMs.getOrInsert(`${kind} ${trial.owner.id}`, []);
  const log = logSince(trial.nodes.slice(0, 2));
  const steps = (): LogEntry[] =>
    log().filter(({ message, step }) => message === STEP_BEGINS && step !== 'measure' && step !== 'discard');
  let isOver = false;
  const [operation] = await Promise.all([
    trial.perform(kind).finally(() => (isOver = true)),
    disturb?.(steps, timesMs, () => isOver),
  ]);
  report(`  ${kind} from ${operation.from}: ${operation.phase} ${operation.error}`);
  if (disturb === undefined) assert.equal(operation.phase, 'done');
  const begun = steps().filter(({ atMs }) => atMs < operation.phaseSince);
  // A step that was repeated says nothing about the usual course.
  if (
    operation.phase === 'done' &&
    begun.every(({ step }, i) => step !== begun[i + 1]?.step) &&
    (kind === 'backup' || begun.length === (timesMs.length || begun.length))
  )
    for (const [i, { atMs }] of begun.entries())
      timesMs[i] = Math.min(timesMs[i] ?? Infinity, (begun[i + 1]?.atMs ?? operation.phaseSince) - atMs);
  await trial.verify(operation);
}

/** Returns false if the operation ended before its fault. */
async function playRound(bed: TestBed, trial: Trial, round: number): Promise<boolean> {
  const kind = pick<Kind>(['move', 'move', 'move', 'backup', 'backup']);
  const [name, fault] = pick(
    Object.entries(faults).filter(([one]) => kind === 'move' || one !== 'kill the destination'),
  );
  const [durationMs, share] = [pick(FAULT_DURATIONS_MS), randomBelow(random, 1e6) / 1e6];
  const destination = kind === 'move' ? trial.other : trial.nodes[2];
  const scene = { bed, source: trial.owner, destination, leader: await trial.leader(), durationMs };
  let victim: string | null = null;
  await operate(trial, kind, async (steps, timesMs, isOver) => {
    // Short steps are as likely as long ones.
    const position = share * timesMs.length;
    const index = Math.floor(position);
    while (steps().length <= index && !isOver()) await setTimeout(30);
    await setTimeout((position - index) * (timesMs[index] ?? 0));
    const begun = steps();
    if (!isOver()) victim = await fault({ ...scene, isOver });
    if (victim !== null)
      report(
        `round ${round}: ${name} (${victim}, ${durationMs} ms) at step ${begun.length}, ${begun.at(-1)?.step}`,
      );
  });
  return victim !== null;
}

async function play(bed: TestBed, trial: Trial): Promise<void> {
  await trial.deploy();
  const done = new AbortController();
  const writers = [trial.owner, trial.other].map(({ host }) => trial.bank.write(host, done.signal));
  const withoutFaults = async (): Promise<void> => {
    for (const kind of ['backup', 'move', 'backup', 'move'] as const) await operate(trial, kind);
  };
  try {
    await withoutFaults();
    for (let round = 1, tries = 0; round <= rounds; tries++) {
      assert.ok(tries < 2 * rounds + 10, 'most operations ended before their fault');
      if (await playRound(bed, trial, round)) round++;
    }
    await trial.verifyKeptBackups();
    await withoutFaults();
  } finally {
    done.abort();
    await Promise.all(writers);
  }
  const commits = trial.bank.runs.reduce((sum, run) => sum + run.commits, 0);
  report(
    `passed ${rounds} rounds: ${commits} acknowledged commits kept, ${trial.restored.size} backups restored, one writer`,
  );
}

async function main(): Promise<void> {
  const needs = ['hosts', 'docker', 'postgres', 'restic', 's3', 'xfs'] as const;
  assert.deepEqual(
    needs.flatMap((need) => missingFor(need, thisMachine)),
    [],
    'this machine lacks what the test needs',
  );
  report(`seed ${seed}, ${rounds} rounds`);
  const bed = await makeTestBed({ hosts: 3 });
  try {
    const command = [process.env['SWARMD_TEST_BINARY'] || (await buildExecutable(bed.directory))];
    await putVolumesOnXfs(bed.hosts[1] as Host, 4_096);
    const [s3, nodes] = await Promise.all([
      startS3(bed.hosts[2] as Host),
      startEngineCluster(
        bed.hosts,
        bed.hosts.map(() => ({ role: 'manager', command, flags: LOG_FLAGS })),
      ),
    ]);
    await Promise.all(nodes.map(({ engine }) => makePostgresImage(engine, IMAGE)));
    await play(bed, new Trial(nodes as [...Nodes], s3)).catch(async (error: unknown) => {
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
