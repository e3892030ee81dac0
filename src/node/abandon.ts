/**
 * Ends the tasks of a node that cannot enter its cluster any more: its certificate has ended, or its keys are locked and
 * the unlock key is lost.
 */
import { hostname } from 'node:os';
import { systemClock } from '../base/clock.ts';
import { SwarmdError } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import { systemRandom } from '../base/random.ts';
import { forgetIdentity, readLockedIdentity } from './identity.ts';
import { rejectNewerData } from './newer-data.ts';
import type { NodeOptions } from './types.ts';
import { WorkerSide } from './worker-side.ts';

/** Stops and removes every task and network of the node, and what the folder says of it. */
export async function abandonMembership(options: NodeOptions, log: Logger): Promise<void> {
  await rejectNewerData(options.dataDir);
  const identity = await readLockedIdentity(options.dataDir);
  const alone = new SwarmdError('UNAVAILABLE', 'the node leaves its cluster');
  const worker = await WorkerSide.create(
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
  await forgetIdentity(options.dataDir);
}
