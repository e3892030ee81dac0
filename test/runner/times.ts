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

/** Seconds by path. Files that share a process have one entry, under the first of them. */
export type Times = Readonly<Record<string, number>>;

const TIMES_PATH = join(import.meta.dirname, 'times.json');
export const recordedTimes = JSON.parse(readFileSync(TIMES_PATH, 'utf8')) as Times;

export function timeLine(title: string, ms: number): string {
  return `took ${Math.ceil(ms / 1000)} s: ${title}`;
}

export function parseTimes(log: string): Times {
  const lines = log.matchAll(/took (\d+) s: (test\/\S+\.test\.ts)/g);
  return Object.fromEntries(lines.map(([, seconds, path = '']) => [path, Number(seconds)]));
}

function secondsOf(group: Group, times: Times): number {
  return Math.max(...group.map(({ path }) => times[path] ?? 0)) || group[0].suite.assumedSeconds;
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
