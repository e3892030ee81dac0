/** Validation rules for job schedules. */
import { nearestName } from '../../base/nearest-name.ts';
import { isTimeZone, parseCron } from '../cron.ts';
import type { Problems } from './schema.ts';
import type { ScheduleConfig } from '../spec.ts';

/** The shortest start deadline: long enough for a new leader to start a run that came due during the election. */
export const START_DEADLINE_MIN_MS = 10_000;

/** Checks the cron expression, start deadline and time zone. */
export function checkSchedule(schedule: ScheduleConfig, path: string, problems: Problems): void {
  const { cron, timeZone, startDeadlineMs = START_DEADLINE_MIN_MS } = schedule;
  const read = parseCron(cron);
  if (!read.ok) problems.push(`${path}.cron: ${read.reason}`);
  if (startDeadlineMs < START_DEADLINE_MIN_MS) {
    const leastS = START_DEADLINE_MIN_MS / 1_000;
    problems.push(
      `${path}.startDeadlineMs: must be ${leastS} s or more, so that a new leader can begin a run that is due`,
    );
  }
  const problem = timeZoneProblem(timeZone);
  if (problem !== null) problems.push(`${path}.timeZone: ${problem}`);
}

export function timeZoneProblem(timeZone: string): string | null {
  if (isTimeZone(timeZone)) return null;
  const near = nearZone(timeZone);
  const help = near === null ? 'write a name such as Europe/Paris, or UTC' : `did you mean ${near}?`;
  return `unknown time zone "${timeZone}"; ${help}`;
}

/** Suggests the zone closest to a misspelled zone or city name. */
function nearZone(name: string): string | null {
  const zones = Intl.supportedValuesOf('timeZone');
  const cityOf = (zone: string): string => zone.slice(zone.lastIndexOf('/') + 1);
  const city = nearestName(cityOf(name.replaceAll(' ', '_')), zones.map(cityOf));
  return nearestName(name, zones) ?? zones.find((zone) => cityOf(zone) === city) ?? null;
}
