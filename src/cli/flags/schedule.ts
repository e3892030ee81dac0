/** The flags of schedules: when a job runs, and what holds a run up. */
import { defaultScheduleConfig } from '../../model/defaults.ts';
import type { ScheduleConfig } from '../../model/spec.ts';
import { type SwarmdCommand, UsageError } from '../command.ts';
import type { FlagReader } from './values.ts';

/** Adds the flags to `service create` or `update`. */
export function addScheduleFlags(command: SwarmdCommand, update: boolean): void {
  command
    .value(
      '--schedule <cron>',
      `when a job runs: "0 3 * * *" (minute hour day month weekday) or @daily${update ? '; off: at updates' : ''}`,
    )
    .value('--time-zone <zone>', 'zone of the schedule, such as Europe/Paris (UTC)')
    .value('--when-running <what>', 'a run due while the last one goes on: forbid it, or replace that one')
    .value('--start-deadline <duration>', 'how late a run may begin (none: as late as it must)')
    .flag('--suspend', 'no scheduled runs until --resume');
  if (update) command.flag('--resume', 'scheduled runs again; none is made up for');
  else command.flag('--run-now', 'run a job with a schedule at once, too');
}

/** What the flags ask for; `current` where none is given. Absent: no schedule. */
export function scheduleOf(
  flags: FlagReader,
  current: ScheduleConfig | undefined,
): ScheduleConfig | undefined {
  const given = ['time-zone', 'when-running', 'start-deadline', 'suspend', 'resume', 'run-now'].filter(
    (flag) => flags.has(flag),
  );
  const cron = flags.text('schedule') ?? current?.cron;
  if (cron === undefined || cron === 'off') {
    if (given.length > 0) throw new UsageError(`--${given[0]} goes with --schedule "0 3 * * *"`);
    return undefined;
  }
  if (flags.has('suspend') && flags.has('resume'))
    throw new UsageError('--suspend and --resume contradict each other');
  const { startDeadlineMs: before, ...schedule } = current ?? { ...defaultScheduleConfig, cron };
  const hasNone = flags.text('start-deadline') === 'none';
  const startDeadlineMs = hasNone ? undefined : (flags.durationMs('start-deadline') ?? before);
  return {
    ...schedule,
    cron,
    timeZone: flags.text('time-zone') ?? schedule.timeZone,
    whenRunning: flags.oneOf('when-running', ['forbid', 'replace']) ?? schedule.whenRunning,
    ...(startDeadlineMs === undefined ? {} : { startDeadlineMs }),
    suspended: flags.has('suspend') || (schedule.suspended && !flags.has('resume')),
  };
}
