/** Kills data-plane processes from outside, whatever state they are in. */
import { setTimeout } from 'node:timers/promises';
import { readOrEmpty } from '../system/read-or-empty.ts';
import { isPlaneOf, recordedPid, removeFiles } from './files.ts';

const POLL_MS = 10;
const POLLS_MAX = 500;

/** Kills a data-plane process of the directory, and waits until its ports are free. Other processes are left alone. */
export async function killPlane(dataDir: string, pid: number | null): Promise<void> {
  if (pid === null) return;
  try {
    if (isPlaneOf(dataDir, pid)) process.kill(pid, 'SIGKILL');
  } catch {
    // It has exited meanwhile.
  }
  for (let poll = 0; poll < POLLS_MAX && isDying(pid); poll++) await setTimeout(POLL_MS);

  // A process loses its command line before it closes its sockets, and those stay open until its last thread has ended.
  function isDying(id: number): boolean {
    const status = readOrEmpty(`/proc/${id}/status`);
    const isOver = status === '' || (/^State:\s+Z/m.test(status) && /^Threads:\s+1$/m.test(status));
    return !isOver && (isPlaneOf(dataDir, id) || readOrEmpty(`/proc/${id}/cmdline`) === '');
  }
}

/**
 * Stops the directory's data plane while no daemon runs. Replaced processes that are still draining exit within a
 * second.
 */
export async function stopDataPlane(dataDir: string): Promise<void> {
  await killPlane(dataDir, recordedPid(dataDir));
  removeFiles(dataDir);
}
