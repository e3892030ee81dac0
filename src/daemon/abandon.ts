/**
 * Cleans up a node that can no longer rejoin its cluster: its certificate has expired, its unlock key is lost, its log
 * is damaged, or its data directory is a copy.
 */
import { rm } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { systemClock } from '../base/clock.ts';
import { SwarmdError } from '../base/errors.ts';
import { createLogger, type Logger } from '../base/log.ts';
import { systemRandom } from '../base/random.ts';
import { removeIdentity, type Identity, readLockedIdentity } from '../membership/identity/identity.ts';
import { liveNodes } from '../membership/recovery/live-nodes.ts';
import { lockDataDir } from '../membership/data-dir/lock.ts';
import { rejectNewerData } from '../membership/data-dir/newer-data.ts';
import type { NodeOptions } from '../membership/options.ts';
import { WorkerAssembly } from './worker-assembly.ts';

/** Stops and removes the node's tasks and networks, and deletes its identity. */
export async function abandonMembership(options: NodeOptions, log: Logger): Promise<void> {
  await rejectNewerData(options.dataDir);
  // Without a readable identity the tasks stay until the next node of this directory removes them.
  const identity = await readLockedIdentity(options.dataDir).catch(() => null);
  // If this directory is a copy, the tasks belong to the original.
  if (identity !== null && (await liveNodes([identity.nodeId])).size === 0)
    await removeTasks(options, identity, log);
  await removeIdentity(options.dataDir);
}

/** Implements `leave --force` without a daemon. Throws LOCKED if one is running. */
export async function leaveWithoutDaemon(options: NodeOptions, write: (line: string) => void): Promise<void> {
  const lock = await lockDataDir(options.dataDir);
  try {
    const nowMs = (): number => systemClock().nowMs();
    await abandonMembership(
      options,
      createLogger({ level: 'warn', format: options.logFormat, write, nowMs }),
    );
    await rm(join(options.dataDir, 'images'), { recursive: true, force: true });
    await rm(join(options.dataDir, 'daemon.json'), { force: true });
  } finally {
    await lock.release();
  }
}

async function removeTasks(options: NodeOptions, identity: Identity, log: Logger): Promise<void> {
  const alone = new SwarmdError('UNAVAILABLE', 'the node is leaving its cluster', {
    details: { reason: 'leaving' },
  });
  const worker = await WorkerAssembly.create(
    options,
    { ...identity, managers: [] },
    {
      clock: systemClock(),
      random: systemRandom(),
      log,
      connect: () => Promise.reject(alone),
      openKeepalive: () => Promise.reject(alone),
      onManagers: () => {},
      onRole: () => {},
      onTrust: () => {},
      certificateAuthority: () => null,
    },
    { path: process.env['PATH'] ?? '', hostname: hostname() },
  );
  await worker.start();
  await worker.leave();
}
