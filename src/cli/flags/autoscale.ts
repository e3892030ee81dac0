/** Parses `--autoscale`: `off`, or the limits and targets to change. */
import { withinBounds } from '../../model/autoscale.ts';
import { defaultAutoscaleConfig } from '../../model/defaults.ts';
import type { AutoscaleConfig, ServiceMode, UseTarget } from '../../model/spec.ts';
import {
  parseBytes,
  parseDurationMs,
  parseNanoCpus,
  parseUtilizationTarget,
} from '../../model/quantities.ts';
import { UsageError } from '../command.ts';
import { type FlagReader, unwrap } from './values.ts';

const FLAG = 'autoscale';
const KNOWN = 'min=N, max=N, cpu=70%, memory=300M, grow-max=N, shrink-max=N, shrink-after=5m';

type Change = Partial<Record<keyof AutoscaleConfig, number | UseTarget | undefined>>;

/** Applies `--autoscale` to `current`. Undefined means no autoscaling. */
export function autoscaleOf(
  flags: FlagReader,
  current: AutoscaleConfig | undefined,
): AutoscaleConfig | undefined {
  const given = flags.text(FLAG);
  if (given === undefined) return current;
  if (given === 'off') return undefined;
  let config: Change = current ?? defaultAutoscaleConfig;
  for (const part of given.split(',')) config = { ...config, ...changeOf(part) };
  if (config.max === undefined) throw new UsageError(`--${FLAG} needs max=N, the maximum number of tasks`);
  // Omit targets and step limits that were turned off.
  return Object.fromEntries(
    Object.entries(config).filter(([, value]) => value !== undefined),
  ) as unknown as AutoscaleConfig;
}

function changeOf(part: string): Change {
  const [key = '', value = ''] = part.split('=');
  const isOff = value === 'off';
  switch (key.trim()) {
    case 'min':
      return { min: count(part, value) };
    case 'max':
      return { max: count(part, value) };
    case 'cpu':
      return { cpu: isOff ? undefined : unwrap(FLAG, parseUtilizationTarget(value, parseNanoCpus)) };
    case 'memory':
      return { memory: isOff ? undefined : unwrap(FLAG, parseUtilizationTarget(value, parseBytes)) };
    case 'grow-max':
      return { growMax: isOff ? undefined : count(part, value) };
    case 'shrink-max':
      return { shrinkMax: isOff ? undefined : count(part, value) };
    case 'shrink-after':
      return { shrinkAfterMs: unwrap(FLAG, parseDurationMs(value)) };
    default:
      throw new UsageError(`--${FLAG}: invalid option "${part}": must be one of off, ${KNOWN}`);
  }
}

function count(part: string, text: string): number {
  if (/^[1-9][0-9]{0,5}$/.test(text)) return Number(text);
  throw new UsageError(`--${FLAG}: "${part}" needs a whole number of 1 or more`);
}

/** Clamps the replica count to the autoscaling limits, unless `--replicas` sets it. */
export function withinAutoscale(
  flags: FlagReader,
  mode: ServiceMode,
  config: AutoscaleConfig | undefined,
): ServiceMode {
  if (config === undefined || mode.kind !== 'replicated' || flags.has('replicas')) return mode;
  return { ...mode, replicas: withinBounds(config, mode.replicas) };
}
