/** Runs one phase, waits until the workers have seen its effects, and prints what it cost. */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { errorMessage } from '../../src/base/errors.ts';
import type { Daemon } from '../../test/e2e/lib/daemon.ts';
import type { ProcessFleet } from '../lib/process-fleet.ts';
import { cpuSeconds, mebibytes, memoryOf, print } from '../lib/results.ts';
import type { Counts, Question } from './observer.ts';

export type Fleet = ProcessFleet<Question, Counts>;

/** The running processes of a cluster. */
export interface Bed {
  managers: readonly Daemon[];
  fleets: readonly Fleet[];
}

export interface Phase {
  readonly name: string;
  /** The count that shows the phase's progress, and its value at the end. */
  readonly until: readonly [keyof Counts, number];
  /** How long the workers must receive nothing before the phase's effects count as over. */
  readonly quietMs?: number;
  start(): Promise<unknown>;
}

export interface Cost {
  readonly isFinished: boolean;
  /** Until the workers had received the last record. */
  readonly seconds: number;
  readonly leaderSeconds: number;
  /** The most resident memory that the leader has had since its start. */
  readonly peakBytes: number;
  readonly counts: Counts;
}

const POLL_MS = 100;
const REPORT_MS = 30_000;
const QUIET_MS = 3_000;
/** A phase is given up when it makes no progress for this long, or when its effects do not end within it. */
const STUCK_MS = 120_000;

async function ask({ fleets }: Bed, kind: 'count' | 'reset'): Promise<Counts> {
  const answers = (await Promise.all(fleets.map((fleet) => fleet.ask({ kind })))).flat();
  const sum = (key: keyof Counts): number => answers.reduce((total, one) => total + one[key], 0);
  return {
    synced: sum('synced'),
    sessions: sum('sessions'),
    tasks: sum('tasks'),
    started: sum('started'),
    records: sum('records'),
  };
}

/** The manager that leads, or else the first. It is read from the logs, since a busy manager answers late. */
export function leaderOf({ managers }: Bed): Daemon {
  const termOf = (manager: Daemon): number =>
    Number([...manager.log().matchAll(/\bleading\b.*?term\D+(\d+)/g)].at(-1)?.[1] ?? 0);
  return managers.reduce((best, one) => (termOf(one) > termOf(best) ? one : best));
}

function peakBytesOf(pid: number): number {
  return Number(/^VmHWM:\s+(\d+) kB/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1] ?? 0) * 1024;
}

/** Returns the last counts, when the last record arrived, and why the phase did not finish, if it did not. */
async function follow(
  bed: Bed,
  { name, until: [key, goal], quietMs = QUIET_MS, start }: Phase,
): Promise<{ counts: Counts; endMs: number; problem: string | null }> {
  let counts = await ask(bed, 'reset');
  let problem: string | null = null;
  let isStarted = false;
  start().then(
    () => (isStarted = true),
    (error: unknown) => (problem = errorMessage(error)),
  );
  let endMs = performance.now();
  let progressMs = endMs;
  let reportedMs = endMs;
  while (problem === null) {
    await sleep(POLL_MS);
    const before = counts;
    counts = await ask(bed, 'count');
    const nowMs = performance.now();
    if (counts[key] !== before[key]) endMs = progressMs = nowMs;
    if (counts.records !== before.records) endMs = nowMs;
    // A new leader opens sessions before it sends much else. Sessions that are opened over and over are no progress.
    if (counts.sessions !== before.sessions && counts.sessions <= goal) progressMs = nowMs;
    if (nowMs - reportedMs >= REPORT_MS) {
      reportedMs = nowMs;
      print(`  ${name}: ${counts[key]} of ${goal} (${key})`);
    }
    if (isStarted && counts[key] >= goal && nowMs - endMs >= quietMs) break;
    if (nowMs - progressMs > STUCK_MS + quietMs) problem = `no progress for ${STUCK_MS / 1_000} s`;
    const ended = bed.managers.find(({ running }) => !running);
    if (ended !== undefined) problem = `manager ${ended.name} ended:\n${ended.log().slice(-2_000)}`;
  }
  return { counts, endMs, problem };
}

export async function measure(bed: Bed, phase: Phase): Promise<Cost> {
  const pids = (): number[] => [
    ...bed.managers.map(({ pid }) => pid),
    ...bed.fleets.flatMap((one) => one.pids),
  ];
  const before = new Map(pids().map((pid) => [pid, cpuSeconds(pid)]));
  const startMs = performance.now();
  const { counts, endMs, problem } = await follow(bed, phase);
  bed.managers = bed.managers.filter(({ running }) => running);
  const used = (pid: number): number => cpuSeconds(pid) - (before.get(pid) ?? 0);
  const leader = leaderOf(bed);
  const follower = bed.managers.find((one) => one !== leader);
  const cost = {
    isFinished: problem === null,
    seconds: (endMs - startMs) / 1_000,
    leaderSeconds: used(leader.pid),
    peakBytes: peakBytesOf(leader.pid),
    counts,
  };
  const workerSeconds = bed.fleets.flatMap((one) => one.pids).reduce((sum, pid) => sum + used(pid), 0);
  print(
    `${phase.name}: ${cost.seconds.toFixed(1)} s; leader ${leader.name} ${cost.leaderSeconds.toFixed(1)} s CPU, ` +
      `${mebibytes(memoryOf(leader.pid).rss)} (peak ${mebibytes(cost.peakBytes)}); ` +
      `follower ${follower === undefined ? '-' : used(follower.pid).toFixed(1)} s; workers ${workerSeconds.toFixed(1)} s; ` +
      `${counts.records.toLocaleString('en')} records, ${counts.sessions} sessions, ${counts.started} tasks started`,
  );
  const [key, goal] = phase.until;
  if (problem !== null) print(`  NOT FINISHED, at ${counts[key]} of ${goal} (${key}): ${problem}`);
  return cost;
}
