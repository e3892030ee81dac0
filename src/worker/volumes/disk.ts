/** Work on disks and whole directory trees. It follows no link, and needs no variant of a tool (ADR 147). */
import { spawn } from 'node:child_process';
import { lstat, opendir, realpath, statfs } from 'node:fs/promises';
import { type Clock, sleep } from '../../base/clock.ts';
import { compact } from '../../base/compact.ts';
import { ignoreMissing, SwarmdError } from '../../base/errors.ts';
import { formatBytes } from '../../model/quantities.ts';
import type { FileAges } from '../../model/volumes/objects.ts';
import { RESERVED_BYTES } from '../verified-files.ts';
import { loadLibc } from '../../system/libc.ts';
import { checkoutFiles, NO_CHECKOUT } from './paths/git-index.ts';
import { mountPoints, readsBirthTimes } from './paths/identity.ts';
import { runJob } from './trees/run-job.ts';

export const TOOLS_PATH = '/usr/sbin:/usr/bin:/sbin:/bin:/usr/local/bin:/run/current-system/sw/bin';
/** For cleaning up, which an aborted step must still do. */
export const NEVER: AbortSignal = new AbortController().signal;
export const BTRFS_MAGIC = 0x9123683e;
const OUTPUT_MAX = 4_096;
const ROOM_POLL_MS = 100;

/** Settles only when the program has exited. `isLenient` accepts any exit code. */
export async function runTool(
  [program, ...args]: readonly [string, ...string[]],
  signal: AbortSignal,
  isLenient = false,
): Promise<string> {
  signal.throwIfAborted();
  const env = { PATH: TOOLS_PATH, LC_ALL: 'C' };
  const child = spawn(program, args, { cwd: '/', env, signal, stdio: ['ignore', 'pipe', 'pipe'] });
  let [output, errors] = ['', ''];
  child.stdout.on('data', (chunk) => (output = (output + String(chunk)).slice(0, OUTPUT_MAX)));
  child.stderr.on('data', (chunk) => (errors = (errors + String(chunk)).slice(0, OUTPUT_MAX)));
  child.on('error', ({ message }) => (errors = message));
  const code = await new Promise((resolve) => child.on('close', resolve));
  signal.throwIfAborted();
  if (code === 0 || isLenient) return output;
  throw new SwarmdError('RUNTIME', `${program} failed: ${errors.split('\n')[0]}`);
}

/** Null if nothing is there. */
export async function inodeOf(path: string): Promise<string | null> {
  return (await lstat(path, { bigint: true }).catch(ignoreMissing))?.ino.toString() ?? null;
}

export async function isEmpty(path: string): Promise<boolean> {
  await using directory = await opendir(path).catch(ignoreMissing);
  return directory === undefined || (await directory.read()) === null;
}

/** A mount point below the directory, relative to it. The mounts of tasks are in other namespaces, and do not count. */
export async function mountBelow(directory: string): Promise<string | undefined> {
  const prefix = `${(await realpath(directory).catch(ignoreMissing)) ?? directory}/`;
  return (await mountPoints()).find((point) => point.startsWith(prefix))?.slice(prefix.length);
}

/** A btrfs subvolume below the directory, relative to it. A walk takes one for another file system. */
export async function subvolumeBelow(directory: string, signal: AbortSignal): Promise<string | undefined> {
  if ((await statfs(directory)).type >>> 0 !== BTRFS_MAGIC) return undefined;
  return await runJob('findSubvolume', directory, [], signal);
}

export async function removeTree(path: string): Promise<void> {
  if ((await inodeOf(path)) !== null) await runJob('remove', path, [], NEVER);
}

export async function syncFileSystem(path: string, signal: AbortSignal): Promise<void> {
  await (loadLibc() === null ? runTool(['sync'], signal) : runJob('sync', path, [path], signal));
}

/** Rejects unless every file has become a reflink. Tasks are paused meanwhile, and GNU's cp is the fastest. */
export async function cloneTree(from: string, to: string, signal: AbortSignal): Promise<void> {
  const isGnu = (await runTool(['cp', '--version'], signal, true)).startsWith('cp (GNU coreutils)');
  if (isGnu) await runTool(['cp', '-axT', '--preserve=xattr', '--reflink=always', from, to], signal);
  else await runJob('copy', from, [to, true], signal);
}

export async function copyTree(from: string, to: string, signal: AbortSignal): Promise<void> {
  await runJob('copy', from, [to, false], signal);
}

/** Files may vanish meanwhile, and a missing directory has no bytes. */
export async function usedBytes(path: string, signal: AbortSignal): Promise<number> {
  return await runJob('measure', path, [], signal);
}

/** Larger volumes get no digest, because every capture reads them for it. */
const DIGEST_ENTRIES_MAX = 2_000;
const DIGEST_BYTES_MAX = 16 * 2 ** 20;

/**
 * Of the files in the top three levels, where databases keep those that they never replace.
 * @param hostPath the path of the machine that `path` leads to, if the volume is a bound directory.
 */
export async function fileAges(
  path: string,
  hostPath: string | undefined,
  signal: AbortSignal,
): Promise<{ files?: FileAges }> {
  const files = await runJob('date', path, [3], signal);
  if (files.count === 0 || files.oldestAt === 0 || !(await readsBirthTimes())) return {};
  const { tracked, pushed } = hostPath === undefined ? NO_CHECKOUT : await checkoutFiles(hostPath);
  const untracked = tracked.size === 0 ? undefined : await runJob('date', path, [Infinity, tracked], signal);
  const digest = await runJob('digest', path, [pushed, DIGEST_ENTRIES_MAX, DIGEST_BYTES_MAX], signal);
  return { files: { ...files, ...compact({ untracked, digest }) } };
}

/** The free bytes, less a reserve for the tasks, which is a tenth of a small file system. */
export async function roomBytes(path: string): Promise<number> {
  const { bavail, blocks, bsize } = await statfs(path);
  return Math.max(0, bavail * bsize - Math.min(RESERVED_BYTES, Math.ceil((blocks * bsize) / 10)));
}

export async function requireRoom(path: string, neededBytes: number, purpose: string): Promise<void> {
  const room = await roomBytes(path);
  if (room > Math.max(0, neededBytes)) return;
  const amount =
    neededBytes > 0
      ? `has ${formatBytes(room)} to spare, and ${formatBytes(neededBytes)} are needed`
      : 'is nearly full';
  throw new SwarmdError(
    'RESOURCE_EXHAUSTED',
    `not enough room ${purpose}: the disk of ${await realpath(path)} ${amount}; free some space there`,
  );
}

/** Aborts `work` before it fills a disk. */
export async function withinRoom<T>(
  paths: readonly string[],
  purpose: string,
  { clock, signal }: { readonly clock: Clock; readonly signal: AbortSignal },
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const abort = new AbortController();
  const watch = async (): Promise<void> => {
    for (;;) {
      for (const path of paths) await requireRoom(path, 0, purpose);
      await sleep(clock, ROOM_POLL_MS, abort.signal);
    }
  };
  watch().catch((error: unknown) => abort.abort(error));
  try {
    return await work(AbortSignal.any([signal, abort.signal]));
  } catch (error) {
    throw abort.signal.aborted ? abort.signal.reason : error;
  } finally {
    abort.abort();
  }
}
