/** Replaces bind mounts inside a running container. The system calls run in a thread of their own: remount-thread.ts. */
import { once } from 'node:events';
import { startThread } from './program.ts';

export interface Remount {
  /** A process of the container. */
  readonly pid: number;
  /** Must be part of that process's cgroup path, which proves that `pid` means the same process here as in the engine. */
  readonly containerId: string;
  /** Path on the host. */
  readonly source: string;
  /** Existing mount points in the container. */
  readonly targets: readonly { readonly path: string; readonly readOnly: boolean }[];
}

/** Mounts `source` in place of each target. Needs root and Linux 5.2; rejects with the call that failed. */
export async function remount(request: Remount): Promise<void> {
  const [exitCode] = await once(startThread('system/remount-thread', { workerData: request }), 'exit');
  if (exitCode !== 0) throw new Error(`the thread that mounts exited with code ${exitCode}`);
}
