/** Finds the changes that restic, which compares a file's size and times with an earlier snapshot's, would miss. */
import { rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { runTool } from '../disk.ts';

/** In wall-clock milliseconds. */
export interface Period {
  readonly fromMs: number;
  readonly toMs: number;
}

/** Some file systems store whole seconds. */
const TIMESTAMP_SLACK_MS = 1_050;

function between(time: 'm' | 'c', fromMs: number, toMs: number): string[] {
  const at = (ms: number): string => `@${(ms / 1_000).toFixed(3)}`;
  return [`-newer${time}t`, at(fromMs), '!', `-newer${time}t`, at(toMs)];
}

function succeeds(work: Promise<unknown>, signal: AbortSignal): Promise<boolean> {
  return work.then(
    () => true,
    () => {
      signal.throwIfAborted();
      return false;
    },
  );
}

/**
 * A write through `mmap` to a page that is already dirty changes no timestamp. So a file that was modified between a flush
 * and the end of a snapshot may have changed again unseen. Setting its access time raises its ctime, and restic reads it.
 * Returns false if not all could be marked.
 */
export function markModified(
  directory: string,
  { fromMs, toMs }: Period,
  signal: AbortSignal,
): Promise<boolean> {
  const modified = between('m', fromMs - TIMESTAMP_SLACK_MS, toMs + 1);
  const touch = ['-execdir', 'touch', '-a', '-c', '-h', '{}', '+'];
  return succeeds(
    runTool(
      ['find', directory, '-ignore_readdir_race', '-xdev', '-type', 'f', ...modified, ...touch],
      signal,
    ),
    signal,
  );
}

/** Whether anything was written in the period. If not, `listing` gets a line for each file. */
export async function wasWritten(
  directory: string,
  { fromMs, toMs }: Period,
  listing: string | null,
  signal: AbortSignal,
): Promise<boolean> {
  const written = [...between('c', fromMs, toMs), '!', '-type', 'p', '-printf', 'written', '-quit'];
  const list =
    listing === null ? [] : ['-o', '-type', 'f', '-fprintf', listing, String.raw`%i:%C@ %s:%T@:%P\0`];
  return (
    (await runTool(['find', directory, '-ignore_readdir_race', '-xdev', ...written, ...list], signal)) !== ''
  );
}

/**
 * A clone has new inodes and ctimes, so restic goes by path, size and mtime. That is enough unless two listings of the
 * original have a file that agrees in those, and differs in the others.
 */
export async function timesShowAllChanges(
  before: string,
  now: string,
  signal: AbortSignal,
): Promise<boolean> {
  const merged = `${now}.merged`;
  const compare = async (): Promise<void> => {
    await runTool(
      ['sort', '-zu', '-S32M', '-T', dirname(now), '-k2', '-k1,1', '-o', merged, before, now],
      signal,
    );
    await runTool(['sort', '-zuC', '-k2', merged], signal);
  };
  return await succeeds(compare(), signal).finally(() => rm(merged, { force: true }));
}
