/**
 * Ends the tasks of a node that cannot enter its cluster any more: its certificate has expired, its keys are locked and
 * the unlock key is lost, its log is damaged, or its data directory is a copy.
 */
import { rm } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { systemClock } from '../../base/clock.ts';
import { SwarmdError } from '../../base/errors.ts';
import { createLogger, type Logger } from '../../base/log.ts';
import { systemRandom } from '../../base/random.ts';
import { removeIdentity, type Identity, readLockedIdentity } from '../identity/identity.ts';
import { liveNodes } from './live-nodes.ts';
import { lockDataDir } from '../data-dir/lock.ts';
import { rejectNewerData } from '../data-dir/newer-data.ts';
import type { NodeOptions } from '../types.ts';
import { WorkerAssembly } from '../worker-assembly.ts';

const ALONE = 'the node leaves its cluster';

/** Stops and removes every task and network of the node, and what the directory says of it. */
export async function abandonMembership(options: NodeOptions, log: Logger): Promise<void> {
  await rejectNewerData(options.dataDir);
  // Without a readable identity the tasks stay until the next node of this directory removes them.
  const identity = await readLockedIdentity(options.dataDir).catch(() => null);
  // If this directory is a copy, the tasks belong to the original.
  if (identity !== null && (await liveNodes([identity.nodeId])).size === 0)
    await removeTasks(options, identity, log);
  await removeIdentity(options.dataDir);
}

/** `leave --force` where no daemon runs. Throws LOCKED while one does. */
export async function leaveWithoutDaemon(options: NodeOptions, write: (line: string) => void): Promise<void> {
  const lock = await lockDataDir(options.dataDir);
  try {
    const nowMs = (): number => systemClock().nowMs();
    // It dials no manager, so warnings of that would mislead.
    const warn = (line: string): void => {
      if (!line.includes(ALONE)) write(line);
    };
    await abandonMembership(
      options,
      createLogger({ level: 'warn', format: options.logFormat, write: warn, nowMs }),
    );
    await rm(join(options.dataDir, 'daemon.json'), { force: true });
  } finally {
    await lock.release();
  }
}

async function removeTasks(options: NodeOptions, identity: Identity, log: Logger): Promise<void> {
  const alone = new SwarmdError('UNAVAILABLE', ALONE);
  const worker = await WorkerAssembly.create(
    options,
    { ...identity, managers: [] },
    {
      clock: systemClock(),
      random: systemRandom(),
      log,
      connect: () => Promise.reject(alone),
      openWatch: () => Promise.reject(alone),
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
