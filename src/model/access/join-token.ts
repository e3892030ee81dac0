/** Join tokens beside the cluster's two permanent ones. */
import type { Meta } from '../meta.ts';

export interface NamedJoinToken {
  readonly id: string;
  readonly meta: Meta;
}
