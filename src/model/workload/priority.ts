/** The priority of a service: its place in the scheduler's queue, and whose tasks yield to whose (ADR 84). */

/** The range of a 32-bit integer, which holds every value of a Kubernetes PriorityClass. */
export const PRIORITY_MIN = -2_147_483_648;
export const PRIORITY_MAX = 2_147_483_647;

/** The priority of a service; 0 if it has none, or is gone. */
export function priorityOf(service: { readonly spec: { readonly priority?: number } } | undefined): number {
  return service?.spec.priority ?? 0;
}
