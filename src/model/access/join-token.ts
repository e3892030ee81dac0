/** Join tokens beside the cluster's two permanent ones. They can expire, count their uses and carry labels. */
import type { Meta } from '../meta.ts';
import type { Labels } from '../spec.ts';

/** Limit on the stored tokens. */
export const JOIN_TOKENS_MAX = 1_000;
/** Limit on a token's labels, as JSON. */
export const JOIN_TOKEN_LABELS_BYTES_MAX = 4_096;
/** How long an expired or used-up token is kept, so that a node that presents it learns why it fails. */
export const SPENT_JOIN_TOKEN_MS = 24 * 3_600_000;

/** What an admin asks for. */
export interface JoinTokenSpec {
  readonly role: 'worker' | 'manager';
  /** Null: a generated one. */
  readonly name: string | null;
  /** Null: it never expires. */
  readonly lifetimeMs: number | null;
  /** The number of nodes that may join with it. Null: any. */
  readonly usesMax: number | null;
  /** The labels of the nodes that join with it. */
  readonly labels: Labels;
}

export interface NamedJoinToken extends Pick<JoinTokenSpec, 'role' | 'usesMax' | 'labels'> {
  /** Its name. */
  readonly id: string;
  readonly meta: Meta;
  /** The SHA-256 of the whole token, in hex. It covers the root's digest, so the token is valid under one root only. */
  readonly hash: string;
  /** Wall-clock milliseconds; null: never. */
  readonly expiresAt: number | null;
  readonly uses: number;
}

export type JoinTokenState = 'valid' | 'expired' | 'used up';

export interface JoinTokenView extends Omit<NamedJoinToken, 'hash'> {
  readonly state: JoinTokenState;
}

export function joinTokenState(token: NamedJoinToken, nowMs: number): JoinTokenState {
  if (token.usesMax !== null && token.uses >= token.usesMax) return 'used up';
  return token.expiresAt !== null && token.expiresAt <= nowMs ? 'expired' : 'valid';
}

/** When the token stopped being valid; null while it is. */
export function spentAt(token: NamedJoinToken, nowMs: number): number | null {
  const state = joinTokenState(token, nowMs);
  if (state === 'valid') return null;
  // Only a use changes a token.
  return state === 'expired' ? token.expiresAt : token.meta.updatedAt;
}
