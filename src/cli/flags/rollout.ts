/** Parses `--identity`, `--disruption-budget`, `--restart-backoff`, priorities and the limits of updates. */
import { parseDurationMs } from '../../model/quantities.ts';
import { parseTaskCount } from '../../model/workload/rollout-limits.ts';
import {
  defaultRestartBackoff,
  type DisruptionBudget,
  type IdentityConfig,
  type RestartBackoff,
  type TaskCount,
} from '../../model/workload/rollout.ts';
import { UsageError } from '../command.ts';
import { type FlagReader, unwrap } from './values.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { PRIORITY_MAX, PRIORITY_MIN } from '../../model/placement/priority.ts';

function invalid(flag: string, given: string, expected: string): never {
  throw new UsageError(`--${flag}: invalid value "${given}": must be ${expected}`);
}

function countOf(flag: string, given: string): TaskCount {
  return parseTaskCount(given) ?? invalid(flag, given, 'a whole number or a percentage such as 25%');
}

/** Applies each `key=value` of a flag's text in turn. */
function withOptions<T>(given: string, start: T, apply: (config: T, key: string, value: string) => T): T {
  return given.split(',').reduce((config, part) => {
    const [key = '', ...value] = part.split('=');
    return apply(config, key.trim(), value.join('='));
  }, start);
}

export function limitOf(
  flags: FlagReader,
  flag: string,
  current: TaskCount | undefined,
): TaskCount | undefined {
  const given = flags.text(flag);
  if (given === undefined) return current;
  return given === 'off' ? undefined : countOf(flag, given);
}

export function identityOf(
  flags: FlagReader,
  current: IdentityConfig | undefined,
): IdentityConfig | undefined {
  const given = flags.text('identity');
  if (given === undefined) return current;
  if (given === 'off') return undefined;
  return withOptions<IdentityConfig>(given, current ?? { start: 'ordered' }, (config, key, value) => {
    const start = key === 'start' ? value : key;
    if (start === 'ordered' || start === 'parallel') return { ...config, start };
    if (/^\d{1,9}$/.test(value) && key === 'first-ordinal') return { ...config, firstOrdinal: Number(value) };
    if (/^\d{1,9}$/.test(value) && key === 'partition') return { ...config, partition: Number(value) };
    return invalid('identity', given, 'off, or a list of ordered, parallel, first-ordinal=N and partition=N');
  });
}

export function budgetOf(
  flags: FlagReader,
  current: DisruptionBudget | undefined,
): DisruptionBudget | undefined {
  const flag = 'disruption-budget';
  const given = flags.text(flag);
  if (given === undefined) return current;
  if (given === 'off') return undefined;
  return withOptions<DisruptionBudget>(given, {}, (config, key, value) => {
    if (key === 'min-available') return { ...config, minAvailable: countOf(flag, value) };
    if (key === 'max-unavailable') return { ...config, maxUnavailable: countOf(flag, value) };
    if (key === 'group') return { ...config, group: value };
    return invalid(
      flag,
      given,
      'off, or a list of min-available=COUNT, max-unavailable=COUNT and group=NAME',
    );
  });
}

export function backoffOf(
  flags: FlagReader,
  current: RestartBackoff | undefined,
): RestartBackoff | undefined {
  const flag = 'restart-backoff';
  const given = flags.text(flag);
  if (given === undefined) return current;
  if (given === 'off') return undefined;
  return withOptions(given, current ?? defaultRestartBackoff, (config, key, value) => {
    if (key === 'on') return config;
    if (key === 'factor' && /^\d{1,4}(\.\d{1,6})?$/.test(value)) return { ...config, factor: Number(value) };
    if (key === 'max-delay') return { ...config, maxDelayMs: unwrap(flag, parseDurationMs(value)) };
    if (key === 'reset-after') return { ...config, resetAfterMs: unwrap(flag, parseDurationMs(value)) };
    return invalid(
      flag,
      given,
      'on, off, or a list of factor=N, max-delay=DURATION and reset-after=DURATION',
    );
  });
}

/** The default is stored as absent. */
export function priorityFlag(flags: FlagReader, current: number | undefined): number | undefined {
  const priority = flags.integer('priority', PRIORITY_MIN, PRIORITY_MAX) ?? current;
  return priority === 0 ? undefined : priority;
}

export function preemptionFlag(
  flags: FlagReader,
  current: ServiceSpec['preemption'],
): ServiceSpec['preemption'] {
  const given = flags.text('preemption') ?? current ?? 'lower';
  if (given !== 'lower' && given !== 'never') invalid('preemption', given, 'lower or never');
  return given === 'never' ? given : undefined;
}
