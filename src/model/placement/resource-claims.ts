/**
 * Accounting of reserved resources on a node.
 *
 * A claim is taken and released with the same numbers, so totals return exactly. An amount is negative only if the node
 * shrank below what already runs on it.
 */
import type { ClusterNode, Task } from '../objects.ts';

/** Amounts left on a node. Mutable: planners keep one per node while they plan. */
export interface AvailableResources {
  nanoCpus: number;
  memoryBytes: number;
  readonly generic: Map<string, number>;
}

/** The resources that one task reserves. */
export interface ResourceClaim {
  readonly nanoCpus: number;
  readonly memoryBytes: number;
  readonly generic: readonly (readonly [kind: string, count: number])[];
}

const NO_CLAIM: ResourceClaim = { nanoCpus: 0, memoryBytes: 0, generic: [] };

/** Everything a node offers, before any task. */
export function offeredResources(node: ClusterNode): AvailableResources {
  const { nanoCpus, memoryBytes, generic } = node.description.resources;
  return { nanoCpus, memoryBytes, generic: new Map(Object.entries(generic)) };
}

/** What the task reserves: its spec's reservations, and the generic resources it was given once assigned. */
export function resourceClaim(task: Task): ResourceClaim {
  const reservations = task.spec.resources.reservations;
  if (reservations === undefined && task.genericResources === undefined) return NO_CLAIM;
  const generic = task.genericResources ?? reservations?.generic;
  return {
    nanoCpus: reservations?.nanoCpus ?? 0,
    memoryBytes: reservations?.memoryBytes ?? 0,
    generic: generic === undefined ? NO_CLAIM.generic : Object.entries(generic),
  };
}

/** Whether the claim reserves nothing. */
export function isEmptyClaim(claim: ResourceClaim): boolean {
  return claim.nanoCpus === 0 && claim.memoryBytes === 0 && claim.generic.length === 0;
}

/** Whether the claim fits into what is left. */
export function claimFits(available: AvailableResources, claim: ResourceClaim): boolean {
  if (claim.nanoCpus > 0 && claim.nanoCpus > available.nanoCpus) return false;
  if (claim.memoryBytes > 0 && claim.memoryBytes > available.memoryBytes) return false;
  return claim.generic.every(([kind, count]) => count <= (available.generic.get(kind) ?? 0));
}

/** Subtracts the claim from `available`; `by` = -1 releases it. */
export function takeClaim(available: AvailableResources, claim: ResourceClaim, by: 1 | -1 = 1): void {
  if (claim === NO_CLAIM) return;
  available.nanoCpus -= by * claim.nanoCpus;
  available.memoryBytes -= by * claim.memoryBytes;
  for (const [kind, count] of claim.generic) {
    available.generic.set(kind, (available.generic.get(kind) ?? 0) - by * count);
  }
}
