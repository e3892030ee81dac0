/** What a program costs before it has work: an idle manager's memory, and the time of a short command. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Daemon } from '../../test/e2e/lib/daemon.ts';
import { execChecked } from '../../test/e2e/lib/processes.ts';
import { waitFor } from '../../test/support/wait.ts';
import type { BenchBed } from './bed.ts';
import { memoryOf, type Spread, spreadOf } from './results.ts';

/** The lower bound of a command's time. */
export const EMPTY_NODE: readonly string[] = [process.execPath, '-e', '0'];

/** A manager's start, and its bytes of memory after a rest. */
export interface Start {
  readonly readyMs: number;
  readonly rss: number;
  readonly anonymous: number;
}

async function timed(work: () => Promise<unknown>): Promise<number> {
  const startedMs = performance.now();
  await work();
  return performance.now() - startedMs;
}

export async function initReady(bed: BenchBed, daemon: Daemon): Promise<void> {
  await daemon.start('init', ...bed.initFlags);
  const isReady = async (): Promise<boolean> =>
    (await daemon.call('node.list', {}))[0]?.status.state === 'ready';
  await waitFor('the node to be ready', isReady, { everyMs: 10, timeoutMs: 30_000 });
}

export async function measureStart(
  init: () => Promise<unknown>,
  pid: () => number,
  idleMs: number,
): Promise<Start> {
  const readyMs = await timed(init);
  await delay(idleMs);
  return { readyMs, ...memoryOf(pid()) };
}

/** Milliseconds by name. The commands alternate, so that a change in the machine's load affects all equally. */
export async function timeCommands(
  commands: ReadonlyMap<string, readonly string[]>,
  count: number,
): Promise<Map<string, Spread>> {
  const samples = new Map([...commands.keys()].map((name) => [name, [] as number[]]));
  for (let round = 0; round <= count; round++) {
    for (const [name, argv] of commands) {
      const ms = await timed(() => execChecked(argv));
      // The first round fills the caches.
      if (round > 0) samples.get(name)?.push(ms);
    }
  }
  return new Map([...samples].map(([name, times]) => [name, spreadOf(times)]));
}
