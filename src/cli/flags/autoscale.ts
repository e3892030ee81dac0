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
const KNOWN =
  'min=N, max=N, cpu=70%, memory=300M, rps=N, concurrency=N, grow-max=N, shrink-max=N, shrink-after=5m, idle-after=15m';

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
      return { min: value === '0' ? 0 : count(part, value, 0) };
    case 'max':
      return { max: count(part, value) };
    case 'cpu':
      return { cpu: isOff ? undefined : unwrap(FLAG, parseUtilizationTarget(value, parseNanoCpus)) };
    case 'memory':
      return { memory: isOff ? undefined : unwrap(FLAG, parseUtilizationTarget(value, parseBytes)) };
    case 'rps':
      return { rps: isOff ? undefined : amount(part, value) };
    case 'concurrency':
      return { concurrency: isOff ? undefined : amount(part, value) };
    case 'idle-after':
      return { idleAfterMs: unwrap(FLAG, parseDurationMs(value)) };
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

function count(part: string, text: string, least = 1): number {
  if (/^[1-9][0-9]{0,5}$/.test(text)) return Number(text);
  throw new UsageError(`--${FLAG}: "${part}" needs a whole number of ${least} or more`);
}

function amount(part: string, text: string): number {
  if (/^[0-9]{1,7}(\.[0-9]{1,3})?$/.test(text)) return Number(text);
  throw new UsageError(`--${FLAG}: "${part}" needs a number for each task, such as 100, or off`);
}

/** Clamps the replica count to the autoscaling limits, unless `--replicas` sets it. `before` is the earlier setting. */
export function withinAutoscale(
  flags: FlagReader,
  mode: ServiceMode,
  config: AutoscaleConfig | undefined,
  before?: AutoscaleConfig,
): ServiceMode {
  if (mode.kind !== 'replicated' || flags.has('replicas')) return mode;
  // Without autoscaling, no request would start a service that happens to be idle.
  if (config === undefined) return before?.min === 0 && mode.replicas === 0 ? { ...mode, replicas: 1 } : mode;
  return { ...mode, replicas: withinBounds(config, mode.replicas) };
}
