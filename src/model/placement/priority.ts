/** The priority of a service: its place in the scheduler's queue, and whose tasks yield to whose (ADR 84). */

/** The range of a 32-bit integer, which holds every value of a Kubernetes PriorityClass. */
export const PRIORITY_MIN = -2_147_483_648;
export const PRIORITY_MAX = 2_147_483_647;

/** The priority of a service; 0 if it has none, or is gone. */
export function priorityOf(service: { readonly spec: { readonly priority?: number } } | undefined): number {
  return service?.spec.priority ?? 0;
}

/** Unless some service has one, no task can be preempted, and a dry run can skip its costly forecast. */
export function hasPriority({ priority = 0 }: { readonly priority?: number }): boolean {
  return priority !== 0;
}

/** The service that a preempted task made room for, as it was then. */
export interface Preemptor {
  readonly service: string;
  readonly priority: number;
}

export function preemptedText({ service, priority }: Preemptor): string {
  return `preempted by service ${service} (priority ${priority})`;
}

const VICTIMS_SHOWN_MAX = 5;

/** What placing a task on a node would cost others; `victims` are names of tasks. */
export function victimsText(victims: readonly string[]): string {
  if (victims.length === 0) return 'fits once other tasks have stopped';
  const more = victims.length - VICTIMS_SHOWN_MAX;
  return `would preempt ${victims.slice(0, VICTIMS_SHOWN_MAX).join(', ')}${more > 0 ? ` and ${more} more` : ''}`;
}
