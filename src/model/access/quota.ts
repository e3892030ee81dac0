/** Limits on what the stacks of a scope may run together (ADR 56). */
import type { Meta } from '../meta.ts';
import { formatBytes } from '../quantities.ts';
import { matchesPattern } from './caller.ts';

/** The most quotas in a cluster. */
export const QUOTAS_MAX = 1_000;

export const quotaResources = ['tasks', 'nanoCpus', 'memoryBytes'] as const;
export type QuotaResource = (typeof quotaResources)[number];
export type QuotaAmounts = Readonly<Record<QuotaResource, number>>;

export interface Quota {
  /** A pattern of stack names. */
  readonly id: string;
  readonly meta: Meta;
  /** Bounds on the sum over all matching stacks. A resource that is absent is unlimited. */
  readonly limits: Partial<QuotaAmounts>;
}

export interface QuotaView extends Quota {
  readonly used: QuotaAmounts;
  /** Services that lack a CPU or memory limit which the quota requires. What they use of it is not in `used`. */
  readonly servicesWithoutLimits: number;
}

/** `3`, `0.5` or `64MiB`. */
export function amountText(resource: QuotaResource, amount: number): string {
  if (resource === 'memoryBytes') return formatBytes(amount);
  return String(resource === 'nanoCpus' ? amount / 1e9 : amount);
}

/** Whether some stack name matches both patterns. */
export function patternsOverlap(a: string, b: string): boolean {
  if (!a.includes('*')) return matchesPattern(b, a);
  if (!b.includes('*')) return matchesPattern(a, b);
  // A name can hold the middle parts of both, so only the ends can disagree.
  const [startA, startB] = [a.slice(0, a.indexOf('*')), b.slice(0, b.indexOf('*'))];
  const [endA, endB] = [a.slice(a.lastIndexOf('*') + 1), b.slice(b.lastIndexOf('*') + 1)];
  return (
    (startA.startsWith(startB) || startB.startsWith(startA)) && (endA.endsWith(endB) || endB.endsWith(endA))
  );
}
