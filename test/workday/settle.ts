/** Waits after an act until every check holds, or has had its time. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Container } from './observation.ts';
import {
  ALERT_WITHIN_MS,
  type Check,
  releaseChecks,
  REPORT_WITHIN_MS,
  reportChecks,
  RULES,
  safetyChecks,
} from './promises.ts';
import type { Turn } from './turn.ts';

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
  // The reports are read, and their time counts, only once the right containers run.
  let runningMs: number | undefined;
  for (;;) {
    const lookedMs = Date.now();
    const isPending = (check: Check): boolean =>
      isNew(check) &&
      lookedMs <
        (RULES[check.rule].promise === 6 ? (runningMs ?? lookedMs) : startedMs) + patienceMs(check, turn);
    const now = await observer.observe();
    const checks = [...safetyChecks(model, turn.before, now, turn.touched), ...releaseChecks(model, now)];
    const isOver = checks.some((check) => isNew(check) && RULES[check.rule].ends && !isPending(check));
    if (!isOver && !checks.some(isPending)) {
      runningMs ??= lookedMs;
      checks.push(...reportChecks(model, now, await observer.reports(), turn.startedMs));
    }
    if (isOver || !checks.some(isPending)) {
      turn.checks.push(...checks.filter((check) => !isPending(check)));
      return now.containers;
    }
    await delay(Math.min(1_000 + (lookedMs - startedMs) / 3, 15_000));
  }
}
