/** The one rule for whether a slot's old and new task may run at the same time. Validation and the planners share it. */
import type { ServiceSpec, TaskSpec } from '../spec.ts';

/** What a slot has only once. */
export type OverlapObstacle = 'identity' | 'address' | 'fence';

/** Whether a node that is cut off stops the task, which must never run twice. */
export function isFenced({ whenCutOff }: TaskSpec): boolean {
  return whenCutOff === 'stop';
}

export function hasStaticAddress({ ipv4Address, ipv6Address }: TaskSpec['networks'][number]): boolean {
  return (ipv4Address ?? ipv6Address) !== undefined;
}

/** Whether both ask for one static address. */
export function haveSameAddress(a: TaskSpec, b: TaskSpec): boolean {
  const addressesOf = ({ networks }: TaskSpec): string[] =>
    networks.flatMap(({ target, ipv4Address, ipv6Address }) =>
      [ipv4Address, ipv6Address].flatMap((address) => (address === undefined ? [] : `${target} ${address}`)),
    );
  return addressesOf(a).some((address) => addressesOf(b).includes(address));
}

/** Why a slot of the service can have only one running task; null if it can have two. */
export function overlapObstacle({
  identity,
  task,
}: Pick<ServiceSpec, 'identity' | 'task'>): OverlapObstacle | null {
  if (identity !== undefined) return 'identity';
  if (task.networks.some(hasStaticAddress)) return 'address';
  return isFenced(task) ? 'fence' : null;
}
