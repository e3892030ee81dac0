/** The audit log. */
import type { Meta } from '../meta.ts';

export interface StoredAuditRecord {
  readonly id: string;
  readonly meta: Meta;
}
