/**
 * The state of a sign-in in progress, encrypted and handed to the client. Managers therefore keep nothing for an
 * unauthenticated caller, and any leader can complete what another began.
 */
import { createCipheriv, createDecipheriv, hash, randomBytes } from 'node:crypto';
import { SwarmdError } from '../../../base/errors.ts';

/** What the provider's answer is checked against. */
export type Attempt =
  | {
      readonly flow: 'code';
      readonly redirectUri: string;
      readonly state: string;
      readonly nonce: string;
      readonly verifier: string;
    }
  | { readonly flow: 'device'; readonly deviceCode: string; readonly verifier?: string };

export interface Ticket {
  /** The idempotency key of the sign-in's log entry, which makes a ticket good for one token. */
  readonly id: string;
  readonly expiresAt: number;
  readonly attempt: Attempt;
}

const CIPHER = 'aes-256-gcm';
const IV_BYTES = 12;
const TAG_BYTES = 16;

export function sealTicket(ticket: Ticket, key: string): string {
  const iv = randomBytes(IV_BYTES);
  const cipher = createCipheriv(CIPHER, hash('sha256', key, 'buffer'), iv);
  const body = [cipher.update(JSON.stringify(ticket)), cipher.final()];
  return Buffer.concat([iv, cipher.getAuthTag(), ...body]).toString('base64url');
}

/** Throws UNAUTHENTICATED for a ticket that was not sealed with this key, or has expired. */
export function openTicket(text: string, key: string, nowMs: number): Ticket {
  const bytes = Buffer.from(text, 'base64url');
  let ticket: Ticket;
  try {
    const iv = bytes.subarray(0, IV_BYTES);
    const decipher = createDecipheriv(CIPHER, hash('sha256', key, 'buffer'), iv, {
      authTagLength: TAG_BYTES,
    });
    decipher.setAuthTag(bytes.subarray(IV_BYTES, IV_BYTES + TAG_BYTES));
    const body = [decipher.update(bytes.subarray(IV_BYTES + TAG_BYTES)), decipher.final()];
    ticket = JSON.parse(Buffer.concat(body).toString()) as Ticket;
  } catch {
    throw signInRefused('it was not begun with this cluster and its current provider');
  }
  if (ticket.expiresAt <= nowMs) throw signInRefused('it was not completed in time');
  return ticket;
}

export function signInRefused(why: string): SwarmdError {
  return new SwarmdError('UNAUTHENTICATED', `the sign-in is refused: ${why}; run "swarmd login" again`, {
    details: { signIn: 'refused' },
  });
}
