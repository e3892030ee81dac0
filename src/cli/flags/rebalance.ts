/** Parses `--rebalance`: `on`, `off`, or the settings to change. */
import { defaultRebalanceConfig } from '../../model/defaults.ts';
import type { RebalanceConfig } from '../../model/spec.ts';
import { parseDurationMs } from '../../model/quantities.ts';
import { UsageError } from '../command.ts';
import { type FlagReader, unwrap } from './values.ts';

/** Applies `--rebalance` to `current`. Undefined means no rebalancing. */
export function rebalanceOf(
  flags: FlagReader,
  current: RebalanceConfig | undefined,
): RebalanceConfig | undefined {
  if (!flags.has('rebalance')) return current;
  const given = flags.text('rebalance') ?? '';
  if (given === 'off') return undefined;
  let config = current ?? defaultRebalanceConfig;
  if (given === 'on') return config;
  for (const part of given.split(',')) {
    const [key = '', value = ''] = part.split('=');
    if (key === 'cooldown') config = { ...config, cooldownMs: unwrap('rebalance', parseDurationMs(value)) };
    else if (key === 'max-moves') config = { ...config, maxMoves: wholeNumber(part, value, 1) };
    else if (key === 'margin') config = { ...config, margin: wholeNumber(part, value, 2) };
    else {
      throw new UsageError(
        `--rebalance: invalid option "${part}": must be one of on, off, max-moves=N, margin=N, cooldown=DURATION`,
      );
    }
  }
  return config;
}

function wholeNumber(part: string, text: string, min: number): number {
  const value = /^[0-9]{1,6}$/.test(text) ? Number(text) : -1;
  if (value < min) throw new UsageError(`--rebalance: "${part}" needs a whole number of ${min} or more`);
  return value;
}
