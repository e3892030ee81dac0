/** Parses `--auto-update`: `on`, `off` or `interval=DURATION`. */
import { AUTO_UPDATE_INTERVAL_MS } from '../../model/follow/auto-update.ts';
import { parseDurationMs } from '../../model/quantities.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { UsageError } from '../command.ts';
import { type FlagReader, unwrap } from './values.ts';

/** Applies `--auto-update` to `current`. Undefined means no automatic updates. */
export function autoUpdateOf(
  flags: FlagReader,
  current: ServiceSpec['autoUpdate'],
): ServiceSpec['autoUpdate'] {
  const given = flags.text('auto-update');
  if (given === undefined) return current;
  if (given === 'off') return undefined;
  if (given === 'on') return current ?? { intervalMs: AUTO_UPDATE_INTERVAL_MS };
  const interval = /^interval=(.*)$/.exec(given)?.[1];
  if (interval === undefined)
    throw new UsageError(
      `--auto-update: invalid option "${given}": must be one of on, off, interval=DURATION`,
    );
  return { intervalMs: unwrap('auto-update', parseDurationMs(interval)) };
}
