/** Limits on what the stacks of a scope may run together. */
import type { Meta } from '../meta.ts';

export interface Quota {
  /** A pattern of stack names. */
  readonly id: string;
  readonly meta: Meta;
}
