/**
 * When health checks run. That of a process task is expressed as a readiness probe with a start period.
 *
 * Checks run one at a time. Failures during the start period do not count, and a success ends that period. After
 * `retries` consecutive failures the task is unhealthy.
 */
import { ok, type Result, refuse } from '../../base/result.ts';
import type { HealthCheck, Probe } from '../../model/spec.ts';
import { initialProbes, probeHealth, type ProbesState } from './probes.ts';

const HEALTH_INTERVAL_MS = 30_000;
const HEALTH_START_INTERVAL_MS = 5_000;
export const HEALTH_TIMEOUT_MS = 30_000;
export const HEALTH_RETRIES = 3;

/** The command of a health check; null if it is disabled. Refuses a test of unknown form. */
export function healthCommand(
  check: HealthCheck | undefined,
  shell: readonly string[] = ['/bin/sh', '-c'],
): Result<readonly string[] | null> {
  const [kind, ...rest] = check?.test ?? [];
  if (kind === undefined || kind === 'NONE') return ok(null);
  if (kind === 'CMD' && rest.length > 0) return ok(rest);
  if (kind === 'CMD-SHELL' && rest.length === 1) return ok([...shell, ...rest]);
  return refuse(
    `invalid health check test ${JSON.stringify(check?.test)}: must be NONE, CMD argv... or CMD-SHELL command`,
  );
}

function positive(value: number | undefined, fallback: number): number {
  return value === undefined || value <= 0 ? fallback : value;
}

/** The state before the first check of a task that started at `startedAtMs`; null if there is nothing to check. */
export function initialHealth(check: HealthCheck | undefined, startedAtMs: number): ProbesState | null {
  const command = healthCommand(check);
  if (check === undefined || !command.ok || command.value === null) return null;
  const intervalMs = positive(check.intervalMs, HEALTH_INTERVAL_MS);
  const periodMs = positive(check.startPeriodMs, 0);
  // Checks are more frequent in the start period, so that a long interval does not delay readiness.
  const startIntervalMs = positive(
    check.startIntervalMs,
    Math.min(intervalMs, HEALTH_START_INTERVAL_MS, periodMs),
  );
  const readiness: Probe = {
    action: { kind: 'exec', command: command.value },
    initialDelayMs: periodMs > 0 ? startIntervalMs : intervalMs,
    intervalMs,
    timeoutMs: positive(check.timeoutMs, HEALTH_TIMEOUT_MS),
    failureThreshold: Math.floor(positive(check.retries, HEALTH_RETRIES)),
  };
  const startPeriod = { endsAtMs: startedAtMs + periodMs, intervalMs: startIntervalMs };
  return { ...initialProbes({ readiness }, startedAtMs), startPeriod };
}

/** Unlike a readiness probe, a health check that fails makes its task unhealthy. */
export function checkedHealth(state: ProbesState): 'starting' | 'healthy' | 'unhealthy' {
  const { health } = probeHealth(state);
  return health === 'unready' ? 'unhealthy' : health;
}

/** A check that runs at once can race with the entrypoint, and create files that the server cannot read. */
const FIRST_EARLY_CHECK_MS = 2_000;

/**
 * The early checks in a row that must pass. Images of databases briefly run a temporary server to set up
 * their data, and frequent checks are likely to meet it once.
 */
export const EARLY_PASSES = 2;

/** The pause before a container's next early check; null if the engine checks at least as often. */
export function earlyDelayMs(check: HealthCheck, waitedMs: number): number | null {
  const growingMs = waitedMs === 0 ? FIRST_EARLY_CHECK_MS : Math.min(waitedMs / 2, HEALTH_START_INTERVAL_MS);
  const delayMs = Math.max(growingMs, check.startIntervalMs ?? 0);
  return delayMs < positive(check.intervalMs, HEALTH_INTERVAL_MS) ? delayMs : null;
}
