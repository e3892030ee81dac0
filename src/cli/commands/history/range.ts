/** The flags `--since` and `--until` of `events`, `timeline` and `audit`. */
import type { TimeRange } from '../../../model/history/event-api.ts';
import { fullName, type SwarmdCommand, UsageError } from '../../command.ts';
import type { CliEnv } from '../../context.ts';
import { parseTime } from '../../flags/time.ts';

export interface RangeFlags {
  readonly since?: string;
  readonly until?: string;
}

export function withRangeFlags(command: SwarmdCommand): SwarmdCommand {
  return command
    .value('--since <time>', "from this time ('2026-03-01 14:05') or this long ago (2h)")
    .value('--until <time>', 'up to this time or this long ago; 0s is now');
}

export function rangeOf(command: SwarmdCommand, cli: CliEnv): TimeRange {
  const { since, until } = command.opts<RangeFlags>();
  const nowMs = cli.clock.nowMs();
  const range = {
    ...(since !== undefined && { sinceMs: parseTime(command, '--since', since, nowMs) }),
    ...(until !== undefined && { untilMs: parseTime(command, '--until', until, nowMs) }),
  };
  if ((range.sinceMs ?? -Infinity) > (range.untilMs ?? Infinity))
    throw new UsageError('--until is before --since', fullName(command));
  return range;
}
