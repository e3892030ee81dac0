/** Addresses that are told of events that need a person. */
import type { Meta } from '../meta.ts';

export interface Webhook {
  readonly id: string;
  readonly meta: Meta;
}
