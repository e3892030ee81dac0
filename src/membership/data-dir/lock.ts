/**
 * One process per data directory: `swarmd.pid` holds the owner's pid, and the owner keeps that file open.
 * Invariants: a lock is live exactly while the process that it names has this very file open, so a crash, a reused pid
 * or a copy of the directory leaves a stale lock, which is taken over. A stale file is removed only under the guard, an
 * abstract socket named after the directory, so of several contenders none removes the lock of another.
 *
 * Version 0.1.0 writes the pid and its start time, and considers a file with one number stale. It needs the guard to
 * remove that file, so the owner holds the guard for as long as the lock.
 */
import { closeSync, openSync, type Stats, writeFileSync } from 'node:fs';
import { link, readdir, readFile, rm, stat } from 'node:fs/promises';
import { createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { SwarmdError, systemErrorCode } from '../../base/errors.ts';
import { dataDirError } from './errors.ts';
import { createDirectory } from './create.ts';

/** A held lock. */
export interface DataDirLock {
  release(): Promise<void>;
}

/** Makes temporary file names unique within this process. */
let attempts = 0;

/** Limit on attempts while other processes compete for the same stale lock. */
const ATTEMPTS_MAX = 50;
/** Delay while another process removes a stale lock. */
const GUARD_WAIT_MS = 10;

/**
 * Creates the data directory and locks it. Its mode is 0700, or 0711 once tasks run as other users. Throws LOCKED while
 * another process holds the lock.
 */
export async function lockDataDir(dataDir: string): Promise<DataDirLock> {
  const path = join(dataDir, 'swarmd.pid');
  const own = `${path}.${process.pid}.${attempts++}`;
  const held: Held = { fd: null, guard: null };
  try {
    createDirectory(dataDir, 0o700);
    held.fd = openSync(own, 'w', 0o644);
    writeFileSync(held.fd, `${process.pid}\n`);
    await acquire(dataDir, own, path, held);
  } catch (error) {
    await close(held);
    throw dataDirError(dataDir, error);
  } finally {
    await rm(own, { force: true }).catch(() => {});
  }
  let released: Promise<void> | null = null;
  return {
    release: () => {
      // Remove the file only once: afterwards it may belong to another process.
      released ??= rm(path, { force: true }).finally(() => close(held));
      return released;
    },
  };
}

/** What the kernel releases when the owner dies. */
interface Held {
  fd: number | null;
  guard: Server | null;
}

async function close({ fd, guard }: Held): Promise<void> {
  if (fd !== null) closeSync(fd);
  if (guard !== null) await new Promise((resolve) => guard.close(resolve));
}

async function acquire(dataDir: string, own: string, path: string, held: Held): Promise<void> {
  for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt++) {
    held.guard ??= await takeGuard(dataDir);
    // Any user can bind the guard's name; that alone must not keep a daemon out of an unlocked directory.
    const mayLink = held.guard !== null || attempt === ATTEMPTS_MAX;
    if (mayLink && (await linkIfAbsent(own, path))) return;
    const owner = await liveOwner(path);
    if (owner !== null) {
      throw new SwarmdError(
        'LOCKED',
        `the data directory ${dataDir} is in use by another swarmd daemon (pid ${owner}); stop that one, or choose another directory with --data-dir`,
        { details: { pid: owner } },
      );
    }
    if (held.guard === null) await setTimeout(GUARD_WAIT_MS);
    else await rm(path, { force: true });
  }
  throw new SwarmdError(
    'LOCKED',
    `the data directory ${dataDir} is locked by a process that is starting, exiting or in another container; if no daemon uses it, remove ${path}`,
  );
}

/** A hard link appears atomically, so no process ever reads a partly written lock. */
function linkIfAbsent(own: string, path: string): Promise<boolean> {
  return link(own, path).then(
    () => true,
    (error: unknown) => {
      if (systemErrorCode(error) === 'EEXIST') return false;
      throw error;
    },
  );
}

/** Null while another process holds the guard. */
async function takeGuard(dataDir: string): Promise<Server | null> {
  const { dev, ino } = await stat(dataDir);
  const guard = createServer((socket) => socket.destroy()).unref();
  return await new Promise((resolve, reject) => {
    guard.on('error', (error) => (systemErrorCode(error) === 'EADDRINUSE' ? resolve(null) : reject(error)));
    guard.listen(`\0swarmd-lock-${dev}-${ino}`, () => resolve(guard));
  });
}

/** Pid of the live process that holds the lock file; null when there is none. */
export async function liveOwner(path: string): Promise<number | null> {
  const text = await readFile(path, 'utf8').catch(() => '');
  const [, pid, started] = /^(\d+)(?: (\d+))?$/.exec(text.trim()) ?? [];
  if (pid === undefined) return null;
  const isLive = started === undefined ? await hasOpen(pid, path) : (await startTime(pid)) === started;
  return isLive ? Number(pid) : null;
}

/** Whether a process has the file open. Where /proc does not show that, whether it runs as the file's owner. */
async function hasOpen(pid: string, path: string): Promise<boolean> {
  const file = await stat(path).catch(() => null);
  if (file === null) return false;
  try {
    // Threads share their descriptors, but a thread that has exited lists none while the others keep them open.
    for (const thread of await readdir(`/proc/${pid}/task`).catch(ifGone([]))) {
      const directory = `/proc/${pid}/task/${thread}/fd`;
      const descriptors = await readdir(directory).catch(ifGone([]));
      for (const fd of descriptors) {
        const open = await stat(join(directory, fd)).catch(ifGone(null));
        if (open?.dev === file.dev && open.ino === file.ino) return true;
      }
      if (descriptors.length > 0) return false;
    }
    return false;
  } catch {
    return await runsAsOwnerOf(pid, file);
  }
}

/** An error handler that returns `value` unless permission was denied. */
function ifGone<T>(value: T): (error: unknown) => T {
  return (error) => {
    if (['EACCES', 'EPERM'].includes(systemErrorCode(error) ?? '')) throw error;
    return value;
  };
}

async function runsAsOwnerOf(pid: string, file: Stats): Promise<boolean> {
  const status = await readFile(`/proc/${pid}/status`, 'utf8').catch(() => '');
  return /^Uid:\s+\d+\s+(\d+)/m.exec(status)?.[1] === String(file.uid) && (await startTime(pid)) !== '';
}

/** When a process started, in clock ticks since boot; '' if it does not exist or is a zombie. */
async function startTime(pid: string): Promise<string> {
  const stat = await readFile(`/proc/${pid}/stat`, 'utf8').catch(() => '');
  // Field 2 is the command in parentheses and may contain anything. Then come state (3), threads (20), start time (22).
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  // Its files stay open until its last thread has ended.
  const isOver = fields[0] === 'Z' && Number(fields[17]) <= 1;
  return isOver ? '' : (fields[19] ?? '');
}
