/** The credentials of the API's clients. */
import type { Meta } from '../meta.ts';
import type { Authority } from './caller.ts';

/** A token, a client certificate or a sign-in. */
export interface Identity extends Authority {
  readonly id: string;
  readonly meta: Meta;
  readonly name: string;
  readonly kind: 'token' | 'certificate' | 'oidc';
  /** The SHA-256 of the token, in hex. The token itself is never stored. */
  readonly hash?: string;
  /** Wall-clock milliseconds; null: never. */
  readonly expiresAt: number | null;
}
