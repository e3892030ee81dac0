/**
 * The files of the data-plane process in the data directory: its control socket and its process id.
 *
 * A new process listens on a socket named after its id, and renames it to the control socket once it serves. Invariant:
 * the process that owns the control socket is the directory's data plane; any other one exits by itself.
 */
import { closeSync, openSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { DATA_PLANE_ARGUMENT } from '../system/program.ts';
import { readOrEmpty } from '../system/read-or-empty.ts';

export const CONTROL_SOCKET = 'data-plane.sock';
export const PID_FILE = 'data-plane.pid';

/** Longest path of a unix socket on Linux, bytes. */
const SOCKET_PATH_BYTES_MAX = 107;

/** The socket of a process that does not serve yet. */
export function initialSocket(pid: number): string {
  return `data-plane.${pid}.sock`;
}

/** Calls `use` with a path to a socket in the data directory that is short enough to bind or connect to. */
export async function withSocketPath<T>(
  dataDir: string,
  name: string,
  use: (path: string) => Promise<T>,
): Promise<T> {
  const path = join(dataDir, name);
  if (Buffer.byteLength(path) <= SOCKET_PATH_BYTES_MAX) return await use(path);
  const directory = openSync(dataDir, 'r');
  try {
    return await use(`/proc/self/fd/${directory}/${name}`);
  } finally {
    closeSync(directory);
  }
}

/** Whether `pid` is a data-plane process of this directory: ids are reused, and a directory may be a copy. */
export function isPlaneOf(dataDir: string, pid: number): boolean {
  return readOrEmpty(`/proc/${pid}/cmdline`).endsWith(`\0${DATA_PLANE_ARGUMENT}\0${dataDir}\0`);
}

/** Id of the process that serves the directory; null if none runs. */
export function recordedPid(dataDir: string): number | null {
  const pid = Number(readOrEmpty(join(dataDir, PID_FILE)));
  return isPlaneOf(dataDir, pid) ? pid : null;
}

/** Removes the files, also those of processes that were killed while they started. */
export function removeFiles(dataDir: string): void {
  try {
    for (const name of readdirSync(dataDir)) {
      if (/^data-plane\.(pid|(\d+\.)?sock)$/.test(name)) rmSync(join(dataDir, name), { force: true });
    }
  } catch {
    // The directory is gone or read-only. Stale files do no harm.
  }
}
