/** The records of the audit log (ADR 58). */
import type { Caller, Role } from '../access/caller.ts';
import type { Meta } from '../meta.ts';

export const auditKinds = ['change', 'reveal', 'denial'] as const;
export type AuditKind = (typeof auditKinds)[number];

/** Defaults and ranges of the cluster settings `auditMaxAgeMs` and `auditMaxBytes`. */
export const AUDIT_AGE_MS = { default: 90 * 86_400_000, min: 3_600_000 } as const;
export const AUDIT_BYTES = { default: 16 * 2 ** 20, min: 2 ** 20, max: 64 * 2 ** 20 } as const;

/** The longest texts of a record, in characters. */
export const AUDIT_NAME_MAX = 128;
export const AUDIT_TEXT_MAX = 300;

export interface AuditCaller {
  /** Empty if authentication failed. */
  readonly name: string;
  /** Absent if authentication failed, and for swarmd's own changes. */
  readonly role?: Role;
  readonly via: Caller['via'] | 'none';
  readonly from: string;
}

/** A changed setting. `old` is absent if it was not set, and `new` if it no longer is. */
export interface AuditField {
  readonly path: readonly string[];
  readonly old?: unknown;
  readonly new?: unknown;
  /** The values may be secret, and are omitted. */
  readonly masked?: true;
}

export interface AuditObject {
  /** `service`, `node`, `task`, and so on. */
  readonly kind: string;
  readonly id: string;
  readonly name: string;
  /** Absent if the object was read. */
  readonly action?: 'create' | 'update' | 'remove';
  readonly fields?: readonly AuditField[];
}

/** What a record states. */
export interface AuditEntry {
  readonly kind: AuditKind;
  /** Wall-clock milliseconds; of the last call if there is a `count`. */
  readonly at: number;
  readonly caller: AuditCaller;
  /** The host name of the node that received the call. */
  readonly node?: string;
  /** An API method, a route of Docker's API, or what swarmd did by itself. */
  readonly operation: string;
  /** `allowed`: the call was let through, and is not known to have succeeded. `failed`: a test of a webhook. */
  readonly outcome: 'succeeded' | 'failed' | 'allowed' | 'denied' | 'unauthenticated';
  /** Set if all its objects are in this stack. */
  readonly stack?: string;
  readonly objects: readonly AuditObject[];
  /** Objects or fields were omitted to bound the record's size. */
  readonly truncated?: true;
  /** A command, a path, or the reason for a denial or a failure. */
  readonly detail?: string;
  /** Set on a record that stands for several calls, with the time of the first. */
  readonly count?: number;
  readonly firstAt?: number;
  /** The record is a worker's own account, which the managers cannot verify. */
  readonly reportedByWorker?: true;
}

export interface AuditRecord extends AuditEntry {
  /** The record's position in the log, for the parameter `after`. It is the same on every manager. */
  readonly cursor: string;
}

/** Each budget has its own share of the log's size, so that records of one never evict those of another. */
export type AuditBudget = AuditKind | 'authentication' | 'worker';

/** A record in the table `audit`. Records are ordered by `meta.version`, then by id. */
export interface StoredAuditRecord {
  readonly id: string;
  readonly meta: Meta;
  readonly budget: AuditBudget;
  /** Whose records are evicted first if they are too many; empty for an admin's. */
  readonly owner: string;
  /** The entry as JSON: one string takes a fraction of the memory of its objects. */
  readonly packed: string;
}

/** An entry that a daemon sends to the leader. One with a known id is not recorded again. */
export interface DeliveredEntry {
  readonly id: string;
  readonly entry: AuditEntry;
}

/** The most entries in one delivery. */
export const DELIVERY_ENTRIES_MAX = 100;

/** The text, cut to `max` characters. */
export function clip(text: string, max: number): string {
  return (text.length <= max ? text : `${text.slice(0, max - 3)}...`).toWellFormed();
}

export function auditCaller({ name, role, via, from }: Caller): AuditCaller {
  const who = { name: clip(name, AUDIT_NAME_MAX), via, from: clip(from, AUDIT_NAME_MAX) };
  return via === 'cluster' || via === 'none' ? who : { ...who, role };
}
