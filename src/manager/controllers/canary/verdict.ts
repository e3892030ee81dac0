/**
 * Compares the errors and latency of canaries with those of the old tasks in the same time.
 * Invariants:
 * 1. There is no verdict before both groups have answered the minimum number of requests.
 * 2. Canaries are promoted only after the whole period, and only if both are within the limits.
 * 3. They are rolled back as soon as either is beyond its limit by more than chance explains. One that is beyond it
 *    by less means waiting for more requests.
 */
import type { CanaryAnalysis } from '../../../model/canary/config.ts';
import { formatDuration } from '../../../model/quantities.ts';
import { LATENCY_BOUNDS_MS, latencyQuantileMs, type Responses } from '../../../model/routes/traffic.ts';

export interface Observation {
  readonly stable: Responses;
  readonly canary: Responses;
  readonly elapsedMs: number;
}

/** The reason of a wait has no running counts, because each change of it is stored. */
export interface Verdict {
  readonly kind: 'promote' | 'rollback' | 'wait';
  readonly reason: string;
}

const QUANTILE = 0.95;
/** A smaller increase does not cause a rollback, however fast the old tasks are. */
const LATENCY_SLACK_MS = 10;
/** Standard deviations of the confidence intervals. They are wide because the test is repeated at every poll. */
const Z = 3;

type Finding = 'within' | 'unclear' | 'beyond';

export function analyzeCanaries(config: CanaryAnalysis, observation: Observation): Verdict {
  const { stable, canary, elapsedMs } = observation;
  const wait = (reason: string): Verdict => ({ kind: 'wait', reason });
  if (canary.requests === 0) return wait('no request has reached the canaries yet');
  if (Math.min(canary.requests, stable.requests) < config.requestsMin)
    return wait(`the canaries and the old tasks must each answer ${config.requestsMin} requests`);
  const [errors, latency] = [errorFinding(config, observation), latencyFinding(config, observation)];
  const summary = `canaries: ${summaryOf(canary)}; old tasks: ${summaryOf(stable)}`;
  if (errors === 'beyond') return { kind: 'rollback', reason: `too many errors (${summary})` };
  if (latency === 'beyond') return { kind: 'rollback', reason: `too slow (${summary})` };
  if (elapsedMs < config.periodMs)
    return wait(`the period of ${formatDuration(config.periodMs)} has not passed`);
  if (errors === 'unclear' || latency === 'unclear')
    return wait('the canaries do worse than allowed, but more requests must show that this is not chance');
  return { kind: 'promote', reason: `within the limits (${summary})` };
}

function errorFinding({ errorMarginPercent }: CanaryAnalysis, { stable, canary }: Observation): Finding {
  const margin = errorMarginPercent / 100;
  if (canary.errors / canary.requests <= stable.errors / stable.requests + margin) return 'within';
  const allowed = shareBound(stable.errors, stable.requests, 1) + margin;
  return shareBound(canary.errors, canary.requests, -1) > allowed ? 'beyond' : 'unclear';
}

/** A percentile exceeds a limit if too large a share of the requests does, so the test of errors serves here too. */
function latencyFinding({ latencyRatioMax }: CanaryAnalysis, { stable, canary }: Observation): Finding {
  const usualMs = latencyQuantileMs(stable, QUANTILE) ?? 0;
  const limitMs = Math.max(usualMs * latencyRatioMax, usualMs + LATENCY_SLACK_MS);
  const slow = slowerThan(canary, limitMs);
  if (slow / canary.requests <= 1 - QUANTILE) return 'within';
  const allowed = Math.max(1 - QUANTILE, shareBound(slowerThan(stable, limitMs), stable.requests, 1));
  return shareBound(slow, canary.requests, -1) > allowed ? 'beyond' : 'unclear';
}

/** The requests in the buckets that lie wholly above the limit. */
function slowerThan({ latency }: Responses, limitMs: number): number {
  return latency.reduce(
    (sum, count, at) => ((LATENCY_BOUNDS_MS[at - 1] ?? 0) >= limitMs ? sum + count : sum),
    0,
  );
}

/** The upper (1) or lower (-1) end of Wilson's score interval, which holds for few requests and for shares near 0. */
function shareBound(count: number, total: number, side: 1 | -1): number {
  const spread = Z * Math.sqrt((count * (total - count)) / total + Z ** 2 / 4);
  return (count + Z ** 2 / 2 + side * spread) / (total + Z ** 2);
}

function summaryOf(responses: Responses): string {
  const { requests, errors } = responses;
  const percent = Number(((100 * errors) / requests).toFixed(1));
  const latencyMs = Number((latencyQuantileMs(responses, QUANTILE) ?? 0).toPrecision(2));
  return `${percent}% errors in ${requests} requests, p95 ${latencyMs} ms`;
}
