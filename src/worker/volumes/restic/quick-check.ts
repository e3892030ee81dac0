/**
 * The check that follows every backup (ADR 147): `restic check` with an empty cache. It reads the snapshots,
 * indexes and directories from the target, and compares the size of every pack.
 * Invariant: it vouches only for the snapshots that it leaves in that cache. restic lists the snapshots first,
 * so everything that it looked at is later than they are.
 *
 * Most of its time goes into deriving the key. So it may start together with the backup, and wait: restic reads
 * its cache's file `version` between opening the repository and listing it, and that file is a pipe here.
 * A restic that does not wait misses the new snapshot, and the caller checks again.
 */
import {
  constants,
  mkdir,
  mkdtempDisposable,
  open,
  readdir,
  readFile,
  rm,
  writeFile,
} from 'node:fs/promises';
import { basename, join } from 'node:path';
import { sleep } from '../../../base/clock.ts';
import { ignoreMissing, systemErrorCode } from '../../../base/errors.ts';
import { runTool } from '../disk.ts';
import { type CallOptions, ID, type Runner } from './command.ts';
import type { Repository } from './repository.ts';

const CACHE_VERSION = '1';
const POLL_MS = 10;

/** The snapshots that are whole; null if the check has failed, for whatever reason. It waits for `written`. */
export async function quickCheck(
  { run, clock, withCache }: Runner,
  repository: Repository,
  options: CallOptions,
  written?: Promise<unknown>,
): Promise<string[] | null> {
  const abort = new AbortController();
  const signal = AbortSignal.any([options.signal, abort.signal]);
  let snapshots: string[] | null = null;
  await withCache(repository, async (home) => {
    await using cache = await mkdtempDisposable(join(home, 'check-'));
    // The cache's directory is named after the repository's id, which the last check has noted.
    const noted = await readFile(join(home, 'id'), 'utf8').catch(() => '');
    const pipe = written !== undefined && ID.test(noted) ? join(cache.path, noted, 'version') : null;
    if (pipe === null) await written;
    else {
      await mkdir(join(cache.path, noted));
      await runTool(['mkfifo', pipe], signal);
    }
    const command = { args: ['check', '--with-cache'], access: 'read', cache: cache.path } as const;
    const checked = run(repository, command, { signal }).finally(() => abort.abort());
    const release = async (): Promise<void> => {
      await written;
      if (pipe !== null) while (!(await answer(pipe))) await sleep(clock, POLL_MS, signal);
    };
    await Promise.allSettled([checked, release().catch((error: unknown) => abort.abort(error))]);
    await checked;
    const found: string[] = [];
    for (const id of (await readdir(cache.path)).filter((name) => ID.test(name))) {
      const files = await readdir(join(cache.path, id, 'snapshots'), { recursive: true }).catch(
        ignoreMissing,
      );
      found.push(...(files ?? []).map((path) => basename(path)).filter((name) => ID.test(name)));
      if (id !== noted) await writeFile(join(home, 'id'), id);
    }
    if (found.length > 0) snapshots = found;
  }).catch(() => {});
  return snapshots;
}

/** False if restic has not opened the pipe yet. */
async function answer(pipe: string): Promise<boolean> {
  await using file = await open(pipe, constants.O_WRONLY | constants.O_NONBLOCK).catch((error: unknown) => {
    if (systemErrorCode(error) === 'ENXIO') return null;
    throw error;
  });
  if (file === null) return false;
  await rm(pipe);
  await file.write(CACHE_VERSION);
  return true;
}
