/** The API method that reads the audit log. */
import type { AuditKind, AuditRecord } from './record.ts';

export const AUDIT_PAGE_MAX = 1_000;
export const AUDIT_WAIT_MS_MAX = 30_000;

export interface AuditFilter {
  /** Wall-clock milliseconds, both inclusive. */
  readonly sinceMs?: number;
  readonly untilMs?: number;
  readonly user?: string;
  readonly stack?: string;
  readonly kind?: AuditKind;
  /** An object's name, id or id prefix, optionally after its kind: `service/web`. A service includes its tasks. */
  readonly object?: string;
}

export interface AuditQuery extends AuditFilter {
  /** Continue after this cursor, in the order of the query. */
  readonly after?: string;
  readonly newestFirst?: boolean;
  readonly limit?: number;
  /** If nothing was recorded after the cursor, wait this long for a record. */
  readonly waitMs?: number;
}

export interface AuditPage {
  readonly records: readonly AuditRecord[];
  /** The `after` of the next page. */
  readonly cursor: string;
  /** Whether the log goes on. A page may be empty although it does. */
  readonly more: boolean;
  /** The cursor of the log's end, from which to follow. */
  readonly end: string;
}
