/**
 * How long the test files take, which decides their order and their shards.
 *
 * `node test/runner/times.ts < LOG` updates times.json from the output of any runs, such as that of `.ci/run`.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { projectRoot } from '../../tools/imports/check.ts';
import type { Group } from './files.ts';

/** Seconds by path. */
export type Times = Readonly<Record<string, number>>;

const TIMES_PATH = join(import.meta.dirname, 'times.json');
export const recordedTimes = JSON.parse(readFileSync(TIMES_PATH, 'utf8')) as Times;

export function timeLine(title: string, ms: number): string {
  return `took ${Math.ceil(ms / 1000)} s: ${title}`;
}

export function parseTimes(log: string): Times {
  const alone = [...log.matchAll(/took (\d+) s: (test\/\S+\.test\.ts)(?! and)/g)];
  // A file in a shared process is reported as a suite.
  const shared = [...log.matchAll(/✔ (test\/\S+\.test\.ts) \(([\d.]+)ms\)/g)];
  return Object.fromEntries([
    ...shared.map(([, path = '', ms]) => [path, Math.ceil(Number(ms) / 100) / 10] as const),
    ...alone.map(([, seconds, path = '']) => [path, Number(seconds)] as const),
  ]);
}

function secondsOf(group: Group, times: Times): number {
  return group.reduce((sum, { path, suite }) => sum + (times[path] ?? suite.assumedSeconds), 0);
}

/**
 * Divides the groups into parts of about the same time. Each has its longest first, so that the short ones keep
 * the processors busy until the end.
 */
export function shardsOf(groups: readonly Group[], count: number, times: Times): Group[][] {
  const shards = Array.from({ length: count }, () => ({ seconds: 0, members: [] as Group[] }));
  for (const group of groups.toSorted((a, b) => secondsOf(b, times) - secondsOf(a, times))) {
    const shortest = shards.reduce((a, b) => (b.seconds < a.seconds ? b : a));
    shortest.members.push(group);
    shortest.seconds += secondsOf(group, times);
  }
  return shards.map(({ members }) => members);
}

if (import.meta.main) {
  const measured = parseTimes(await text(process.stdin));
  const entries = Object.entries({ ...recordedTimes, ...measured })
    .filter(([path]) => existsSync(join(projectRoot, path)))
    .toSorted(([a], [b]) => (a < b ? -1 : 1));
  writeFileSync(TIMES_PATH, `${JSON.stringify(Object.fromEntries(entries), null, 2)}\n`);
  console.log(`recorded ${Object.keys(measured).length} times`);
}
