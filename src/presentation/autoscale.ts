/** Formats the autoscaling state of a service: limits, usage, the last change and what blocks the next. */
import { SwarmdError } from '../base/errors.ts';
import type { ApiClient, ScaledView, ServiceView } from '../model/api.ts';
import {
  IDLE_AFTER_MS,
  isAsleep,
  scaledResources,
  targetText,
  timeText,
  trafficMeasures,
  trafficText,
  usageText,
} from '../model/autoscale.ts';
import { humanDuration } from './format.ts';

type Scaled = Pick<ScaledView, 'spec' | 'autoscaleStatus' | 'autoscaling'>;

/** Adds the leader's measurements to autoscaled services. Makes no call if there are none. */
export async function withAutoscaling(
  api: ApiClient,
  services: readonly ServiceView[],
  signal: AbortSignal,
): Promise<readonly ScaledView[]> {
  if (services.every(({ spec }) => spec.autoscale === undefined)) return services;
  try {
    const views = await api.call('service.autoscaling', {}, { signal });
    return services.map((service) => {
      const autoscaling = views[service.id];
      return autoscaling === undefined ? service : { ...service, autoscaling };
    });
  } catch (error) {
    // Services can be listed without a leader, and an older leader lacks the method.
    if (error instanceof SwarmdError) return services;
    throw error;
  }
}

/** `2 to 10, cpu 43% (target 70%)`; empty without autoscaling. */
export function autoscaleText({ spec, autoscaling }: Scaled): string {
  const { autoscale, task } = spec;
  if (autoscale === undefined) return '';
  const used = { cpu: autoscaling?.nanoCpus, memory: autoscaling?.memoryBytes };
  const uses = scaledResources.flatMap((resource) => {
    const target = autoscale[resource];
    if (target === undefined) return [];
    const now = used[resource];
    return now === undefined
      ? targetText(resource, target)
      : usageText(resource, now, target, task.resources);
  });
  const traffic = trafficMeasures.flatMap((measure) => {
    const target = autoscale[measure];
    return target === undefined ? [] : trafficText(measure, autoscaling?.[measure], target);
  });
  const state = isAsleep(spec) ? ['idle'] : [];
  return [`${autoscale.min} to ${autoscale.max}`, ...uses, ...traffic, ...state].join(', ');
}

/** Mentions the needed replicas if they differ from the current ones. Without measurements they are equal. */
function otherNumber({ spec: { mode } }: Scaled, needed: number): string {
  return mode.kind === 'replicated' && mode.replicas === needed ? '' : `; its tasks need ${needed}`;
}

/** The autoscaling state as labelled lines. */
export function autoscaleFacts(service: Scaled, nowMs: number): readonly (readonly [string, string])[] {
  const { autoscaleStatus: last, autoscaling } = service;
  const { autoscale } = service.spec;
  if (autoscale === undefined) return [];
  const idle = `after ${timeText(autoscale.idleAfterMs ?? IDLE_AFTER_MS)} without a request`;
  return [
    ['Autoscale:', autoscaleText(service)],
    ...(autoscale.min === 0 ? [['Scale to 0:', idle] as const] : []),
    ...(last === undefined
      ? []
      : [
          [
            'Last scaled:',
            `${humanDuration(nowMs - last.at)} ago from ${last.from} to ${last.to}: ${last.reason}`,
          ] as const,
        ]),
    ...(autoscaling === undefined || autoscaling.held === ''
      ? []
      : [['Held back:', `${autoscaling.held}${otherNumber(service, autoscaling.needed)}`] as const]),
  ];
}
