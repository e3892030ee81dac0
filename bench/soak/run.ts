/**
 * A soak: deploys and changes of leader on three managers with engines, under traffic, beside a crash loop and a
 * scheduled job. From the first third of the deploys to the last, no figure may grow by more than 10 %.
 *
 * `npm run bench -- soak [--deploys 3000] [--leader-changes 100] [--warm-up 200] [--lanes 6] [--minutes N]
 * [--samples FILE]`. The deploys of the warm-up come first and are not counted: they fill the stores that have a limit.
 * `--minutes` ends the run early, and judges what was done. Samples are appended to the file as lines of JSON, and
 * `--judge FILE` prints the result of such a file. Needs root. Exits with 1 if a figure grows, a process ends or the
 * counts are not reached. Cleans up after itself, also on a signal.
 *
 * With SWARMD_TEST_BINARY the nodes run that executable, which shows their real memory. Its limits cannot be
 * shortened, so its stores grow throughout the run.
 */
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { saveLogs } from '../../test/e2e/lib/engine-cluster.ts';
import { canRunEngine, endOnSignals } from '../lib/bed.ts';
import { print, printHeading, printTable } from '../lib/results.ts';
import { SoakCluster } from './cluster.ts';
import { takeFigures } from './sample.ts';
import { GROWTH_MAX, type Sample, trendsOf } from './verdict.ts';
import { Lane, startBackground } from './workload.ts';

const { values: flags } = parseArgs({
  options: {
    deploys: { type: 'string', default: '3000' },
    'leader-changes': { type: 'string', default: '100' },
    'warm-up': { type: 'string', default: '200' },
    lanes: { type: 'string', default: '6' },
    minutes: { type: 'string', default: '10000' },
    samples: { type: 'string', default: join(tmpdir(), `swarmd-soak-${process.pid}.jsonl`) },
    judge: { type: 'string' },
  },
});

function count(flag: 'deploys' | 'leader-changes' | 'warm-up' | 'lanes' | 'minutes', min: number): number {
  const value = Number(flags[flag]);
  if (Number.isInteger(value) && value >= min) return value;
  print(`invalid --${flag} '${flags[flag]}': must be a whole number, at least ${min}`);
  return process.exit(2);
}

const wanted = { deploys: count('deploys', 30), leaderChanges: count('leader-changes', 0) };
const [warmUp, laneCount, minutes] = [count('warm-up', 0), count('lanes', 1), count('minutes', 1)];
const SAMPLES = 90;
const AUDITED_READS = 60;
/** Fewer deploys between two samples would make sampling most of the work. */
const SAMPLE_DEPLOYS_MIN = 10;

/** Prints the figures of each third. Returns whether all stay within the limit. */
function judge(path: string): boolean {
  const lines = readFileSync(path, 'utf8').split('\n');
  const samples = lines.filter((line) => line !== '').map((line) => JSON.parse(line) as Sample);
  const trends = trendsOf(samples);
  const last = samples.at(-1);
  if (last === undefined || trends.length === 0) {
    print('too few samples for a verdict');
    return false;
  }
  print(`${last.deploys} deploys and ${last.leaderChanges} changes of leader in ${last.seconds} s`);
  printTable([
    ['mean of the sum over the nodes', 'first third', 'second', 'last', 'growth', ''],
    ...trends.map(({ name, thirds, growth, verdict }) => [
      name,
      ...thirds.map((mean) => mean.toFixed(mean < 100 ? 1 : 0)),
      `${(100 * growth).toFixed(1)} %`,
      verdict === 'detail' ? '' : verdict,
    ]),
  ]);
  const growing = trends.filter(({ verdict }) => verdict === 'GROWS').map(({ name }) => name);
  const what = growing.length === 0 ? 'PASSED: nothing' : `FAILED: ${growing.join('; ')}`;
  print(`${what} grew by more than ${100 * GROWTH_MAX} %`);
  return growing.length === 0;
}

/** Runs the deploys, and samples and changes the leader as their count advances. Returns whether all were done. */
async function drive(cluster: SoakCluster, lanes: readonly Lane[]): Promise<boolean> {
  const startMs = performance.now();
  const isLate = (): boolean => performance.now() > minutes * 60_000;
  const done = { deploys: -warmUp, leaderChanges: 0 };
  let started = -warmUp;
  const deploy = async (lane: Lane): Promise<void> => {
    while (!isLate() && started++ < wanted.deploys) {
      await lane.deploy();
      done.deploys++;
    }
  };
  // In the warm-up too, so that every manager has loaded the code of a leader.
  const disturb = async (): Promise<void> => {
    const interval = wanted.deploys / wanted.leaderChanges;
    for (let change = -Math.floor(warmUp / interval); change < wanted.leaderChanges; change++) {
      while (!isLate() && done.deploys < change * interval) await pause(100);
      if (isLate()) return;
      await cluster.changeLeader(change % 4 === 0 ? 'suspend' : 'partition');
      if (change >= 0) done.leaderChanges++;
    }
  };
  const record = async (): Promise<void> => {
    const figures = await takeFigures(cluster);
    const sample: Sample = { seconds: Math.round((performance.now() - startMs) / 1_000), ...done, figures };
    appendFileSync(flags.samples, `${JSON.stringify(sample)}\n`);
    print(`${sample.seconds} s: ${sample.deploys} deploys, ${sample.leaderChanges} changes of leader`);
  };
  const observe = async (): Promise<void> => {
    const interval = Math.max(SAMPLE_DEPLOYS_MIN, wanted.deploys / SAMPLES);
    for (let due = interval; due < wanted.deploys && !isLate(); due = done.deploys + interval) {
      while (!isLate() && done.deploys < due) await pause(100);
      await record();
    }
  };
  await Promise.all([...lanes.map(deploy), disturb(), observe()]);
  await record();
  return done.deploys === wanted.deploys && done.leaderChanges === wanted.leaderChanges;
}

async function soak(cluster: SoakCluster): Promise<boolean> {
  // Each sample adds a record to the audit log, whose share for those would otherwise fill during the run.
  for (let i = 0; i < AUDITED_READS; i++) await cluster.call('cluster.snapshot', {});
  const traffic = await startBackground(cluster);
  const planes = (): string => cluster.nodes.map(({ daemon }) => daemon.dataPlanePid()).join();
  const planesBefore = planes();
  const lanes = Array.from({ length: laneCount }, (_, index) => new Lane(cluster, index));
  const isComplete = await drive(cluster, lanes);
  await traffic.stop(30_000);
  const logs = cluster.nodes.map(({ daemon }) => daemon.log()).join('');
  print(`requests, those to a partitioned node included: ${traffic.output().trim()}`);
  print(`requests to changed routes and ports: ${JSON.stringify(lanes.map(({ probes }) => probes))}`);
  print(`repeated calls: ${JSON.stringify(cluster.retries)}`);
  print(`renewals of node certificates: ${logs.split('node certificate renewed').length - 1}`);
  print(`Raft term: ${(await cluster.call('info', {})).raft?.term}`);
  const isFlat = judge(flags.samples);
  if (!isComplete) print(`FAILED: the counts were not reached in ${minutes} minutes`);
  if (planes() !== planesBefore) print('FAILED: a data plane was replaced, which hides its growth');
  return isFlat && isComplete && planes() === planesBefore;
}

if (flags.judge !== undefined) process.exit(judge(flags.judge) ? 0 : 1);
printHeading('soak');
if (!canRunEngine('nothing is measured')) process.exit(1);
endOnSignals();
writeFileSync(flags.samples, '');
const cluster = await SoakCluster.start();
print(`nodes in ${cluster.bed.directory}, samples in ${flags.samples}`);
const hasPassed = await soak(cluster).catch((error: unknown) => {
  console.error(error);
  return false;
});
if (!hasPassed) print(`logs in ${await saveLogs(cluster.nodes, 'steady')}`);
// The exit removes the bed, and ends the lanes that a failure has left running.
process.exit(hasPassed ? 0 : 1);
