/** Formats a service's canaries. */
import { canaryHealth } from '../model/canary/conditions.ts';
import type { CanaryAnalysis } from '../model/canary/config.ts';
import type { Service } from '../model/objects.ts';
import { formatDuration } from '../model/quantities.ts';

/** The settings and the state as labelled lines; none if the service has no canaries. */
export function canaryFacts(service: Service): readonly (readonly [string, string | undefined])[] {
  const { canary } = service.spec;
  if (canary === undefined) return [];
  const { replicas, weight, analysis } = canary;
  return [
    [
      'Canaries:',
      weight === undefined ? String(replicas) : `${replicas}, with ${weight}% of the routed requests`,
    ],
    ['Canary analysis:', analysis && analysisText(analysis)],
    ['Canary status:', canaryHealth(service)?.message],
  ];
}

function analysisText({
  periodMs,
  requestsMin,
  errorMarginPercent,
  latencyRatioMax,
}: CanaryAnalysis): string {
  return `period ${formatDuration(periodMs)}, ${requestsMin} requests or more, error margin ${errorMarginPercent}%, latency ratio ${latencyRatioMax}`;
}

/** What a user can do about canaries that are ready. */
export function promotionHint({ spec: { name, canary } }: Service): string {
  const commands = `swarmd service promote ${name}; to go back: swarmd service rollback ${name}`;
  return canary?.analysis === undefined
    ? `The update of ${name} waits. To finish it: ${commands}`
    : `The managers will promote or roll back ${name} by its requests. To finish now: ${commands}`;
}
