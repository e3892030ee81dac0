/**
 * The check that follows every backup (ADR 147). Two restics with empty caches look at the target:
 * - `check` compares the indexes with the packs and their sizes. It is stopped before it walks every snapshot.
 * - `stats` walks the new snapshot, and fails unless the indexes have all of its data.
 *
 * Most of their time goes into deriving the key. So they start together with the backup, and wait: restic reads
 * its cache's file `version` between opening the repository and listing it, and that file is a pipe here.
 * Invariant: a restic that behaves otherwise only takes longer, or fails this check, which has a thorough one follow.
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
import { systemErrorCode } from '../../../base/errors.ts';
import { runTool } from '../disk.ts';
import { type CallOptions, type Command, ID, type Message, type Runner } from './command.ts';
import type { Repository } from './repository.ts';

const CACHE_VERSION = '1';
const POLL_MS = 10;
/** Two headings of `check`. Between them it would mention packs without an index. */
const PACKS_AGREE = 'check all packs\ncheck snapshots, trees and blobs';

/** Once `written` resolves, checks the snapshots with the tag. Returns the ids of all, or null if it has failed. */
export async function quickCheck(
  runner: Runner,
  repository: Repository,
  options: CallOptions,
  { tag, written }: { readonly tag: Promise<string>; readonly written: Promise<unknown> },
): Promise<string[] | null> {
  let [previous, count] = ['', 0];
  const isEnough = (line: string): boolean => {
    const lines = `${previous}\n${line}`;
    previous = line;
    return lines === PACKS_AGREE;
  };
  const onMessage = ({ snapshots_count = 0 }: Message): void => void (count = snapshots_count);
  const walk = (name: string): Promise<string[] | null> => {
    const args = ['stats', '--mode=raw-data', '--json', `--tag=${name}`];
    return readAfresh(runner, repository, { args, onMessage }, options, written);
  };
  const [packs, snapshots] = await Promise.all([
    readAfresh(runner, repository, { args: ['check', '--with-cache'], isEnough }, options, written),
    tag.then(walk, () => null),
  ]);
  return packs !== null && count > 0 ? snapshots : null;
}

/** Runs a command with an empty cache, after `written`. Returns the snapshots that it has loaded; null if it failed. */
export async function readAfresh(
  { run, clock, withCache }: Runner,
  repository: Repository,
  command: Omit<Command, 'access'>,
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
    const release = async (): Promise<void> => {
      await written;
      if (pipe !== null) while (!(await answer(pipe))) await sleep(clock, POLL_MS, signal);
    };
    const [ended, released] = [
      run(repository, { ...command, access: 'read', cache: cache.path }, { signal }),
      release(),
    ];
    await Promise.allSettled([ended.finally(() => abort.abort()), released.catch(() => abort.abort())]);
    await Promise.all([ended, released]);
    const id = (await readdir(cache.path)).find((name) => ID.test(name)) ?? '';
    const files = await readdir(join(cache.path, id, 'snapshots'), { recursive: true });
    if (id !== noted) await writeFile(join(home, 'id'), id);
    snapshots = files.map((path) => basename(path)).filter((name) => ID.test(name));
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
