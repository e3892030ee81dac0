/** The order of severities. */
import type { Severity } from './api.ts';

const severityRank: Readonly<Record<Severity, number>> = { broken: 0, troubled: 1, notice: 2, fine: 3 };

/** Negative when `a` is worse than `b`. */
export function compareSeverities(a: Severity, b: Severity): number {
  return severityRank[a] - severityRank[b];
}

/** Whether something is wrong, and not just worth a notice. */
export function isFailing({ severity }: { readonly severity: Severity }): boolean {
  return severity === 'broken' || severity === 'troubled';
}

export function worstOf(items: readonly { readonly severity: Severity }[]): Severity {
  return items.map(({ severity }) => severity).toSorted(compareSeverities)[0] ?? 'fine';
}
