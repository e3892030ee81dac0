/** Waits after an act until every check holds, or has had its time. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Container } from './observation.ts';
import {
  ALERT_WITHIN_MS,
  type Check,
  keyOf,
  releaseChecks,
  REPORT_WITHIN_MS,
  reportChecks,
  RULES,
  safetyChecks,
} from './promises.ts';
import type { Turn } from './turn.ts';

/** Ends the wait for checks that fail by turns. */
const WAIT_MAX_MS = 360_000;

function patienceMs({ rule }: Check, turn: Turn): number {
  if (rule === 'no alert') return ALERT_WITHIN_MS;
  const { promise } = RULES[rule];
  if (promise === 6) return REPORT_WITHIN_MS;
  return promise === 3 ? turn.patienceMs : 0;
}

/** Adds the checks to the turn, and returns what runs. `isNew` tells a breach that the day has not reported yet. */
export async function settle(turn: Turn, isNew: (check: Check) => boolean): Promise<readonly Container[]> {
  const { model, observer } = turn.stage;
  const startedMs = Date.now();
  // A busy machine may miss one answer, so a check's time counts from the first of its failures in a row.
  let failingSince = new Map<string, number>();
  for (;;) {
    const lookedMs = Date.now();
    const sinceMs = (check: Check): number => failingSince.get(keyOf(check)) ?? lookedMs;
    const isPending = (check: Check): boolean =>
      isNew(check) && lookedMs < Math.min(sinceMs(check) + patienceMs(check, turn), startedMs + WAIT_MAX_MS);
    const now = await observer.observe();
    const checks = [
      ...safetyChecks(model, turn.before, now, turn.touched),
      ...releaseChecks(model, now),
      ...turn.outcomes.map((check) => check(now.containers)),
    ];
    const isOver = checks.some(
      (check) => isNew(check) && RULES[check.rule].after === 'ends' && !isPending(check),
    );
    // The reports are read only once the right containers run.
    if (!isOver && !checks.some(isPending))
      checks.push(...reportChecks(model, now, await observer.reports(), turn.startedMs));
    if (isOver || !checks.some(isPending)) {
      turn.checks.push(...checks.filter((check) => !isPending(check)));
      return now.containers;
    }
    failingSince = new Map(checks.filter(isNew).map((check) => [keyOf(check), sinceMs(check)]));
    await delay(Math.min(1_000 + (lookedMs - startedMs) / 3, 15_000));
  }
}
