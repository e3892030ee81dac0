/** How people are told of a service that finds its number of tasks: bounds, figures, the last change, what holds it up. */
import { SwarmdError } from '../../base/errors.ts';
import type { ApiClient, AutoscaleView, ServiceView } from '../../model/api.ts';
import { scaledResources, targetText, usageText } from '../../model/autoscale.ts';
import { humanDuration } from './format.ts';

/** A service with what its tasks need, where it scales itself and the leader has looked. */
export interface ScaledView extends ServiceView {
  readonly autoscaling?: AutoscaleView;
}

type Scaled = Pick<ScaledView, 'spec' | 'autoscaleStatus' | 'autoscaling'>;

/** The services with what only the leader knows of those that scale themselves; it is not asked where there is none. */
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
    // What is in the state can be told without a leader, and an older one does not know the method.
    if (error instanceof SwarmdError) return services;
    throw error;
  }
}

/** `2 to 10, cpu 43% (target 70%)`; '' where users alone change the number. */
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
  return [`${autoscale.min} to ${autoscale.max}`, ...uses].join(', ');
}

/** What the tasks need, where that is not what there is: so it is, too, as long as nobody knows. */
function otherNumber({ spec: { mode } }: Scaled, needed: number): string {
  return mode.kind === 'replicated' && mode.replicas === needed ? '' : `; its tasks need ${needed}`;
}

/** What there is to say of autoscaling, by label. */
export function autoscaleFacts(service: Scaled, nowMs: number): readonly (readonly [string, string])[] {
  const { autoscaleStatus: last, autoscaling } = service;
  if (service.spec.autoscale === undefined) return [];
  return [
    ['Autoscale:', autoscaleText(service)],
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
