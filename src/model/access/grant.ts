/** What an admin has granted to stacks. */
import type { Meta } from '../meta.ts';

export interface StackGrant {
  /** A pattern of stack names. */
  readonly id: string;
  readonly meta: Meta;
}
