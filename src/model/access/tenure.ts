/** Since when a token, certificate, trust rule or group has had its stacks. Their logs and history from before are not its own (ADR 186). */
import { matchesPattern } from './caller.ts';

/** The stacks of `pattern` are held since `at`, by the leader's clock. */
export interface Tenure {
  readonly pattern: string;
  readonly at: number;
}

export interface WithTenures {
  /** Absent: it has always had its stacks. Since feature level 10. */
  readonly tenures?: readonly Tenure[];
}

/** Infinity if no tenure covers the stack. `stack` may be a pattern too. */
export function heldSince(tenures: readonly Tenure[], stack: string): number {
  return tenures.reduce(
    (since, { pattern, at }) => (at < since && matchesPattern(pattern, stack) ? at : since),
    Infinity,
  );
}
