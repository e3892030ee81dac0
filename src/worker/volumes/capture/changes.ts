/** Finds the changes that restic, which compares a file's size and times with an earlier snapshot's, would miss. */
import { open } from 'node:fs/promises';
import type { Listed } from '../trees/jobs.ts';
import { runJob } from '../trees/run-job.ts';

/** In wall-clock milliseconds. */
export interface Period {
  readonly fromMs: number;
  readonly toMs: number;
}

/** Some file systems store whole seconds. */
export const TIMESTAMP_SLACK_MS = 1_050;

async function orFalse(work: Promise<boolean>, signal: AbortSignal): Promise<boolean> {
  const result = await work.catch(() => false);
  signal.throwIfAborted();
  return result;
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
  const touched = runJob('touchModified', directory, [fromMs - TIMESTAMP_SLACK_MS, toMs + 1], signal);
  return orFalse(
    touched.then(() => true),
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
  return await runJob('findWritten', directory, [fromMs, toMs, listing], signal);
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
  const compare = async (): Promise<boolean> => {
    await using earlier = linesOf(before, signal);
    let { value: old } = await earlier.next();
    for await (const [path, looks, identity] of linesOf(now, signal)) {
      while (old !== undefined && old[0] < path) ({ value: old } = await earlier.next());
      if (old?.[0] === path && old[1] === looks && old[2] !== identity) return false;
    }
    return true;
  };
  return await orFalse(compare(), signal);
}

/** It rejects a listing of version 0.3, which is not JSON. */
async function* linesOf(listing: string, signal: AbortSignal): AsyncGenerator<Listed, undefined> {
  await using file = await open(listing);
  for await (const line of file.readLines()) {
    signal.throwIfAborted();
    yield JSON.parse(line) as Listed;
  }
}
