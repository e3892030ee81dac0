/** restic for the cluster's own backups. It shares its program with that of the node's volumes. */
import { join } from 'node:path';
import { systemClock } from '../../base/clock.ts';
import { Restic } from '../../worker/volumes/restic/restic.ts';
import type { NodeOptions } from '../options.ts';

export function resticOf({ dataDir, engineHost }: NodeOptions): Restic {
  return new Restic({ directory: join(dataDir, 'restic'), dockerHost: engineHost, clock: systemClock() });
}
