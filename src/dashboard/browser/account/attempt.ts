/** A sign-in at the identity provider, from leaving the page to returning to it. */
import { SwarmdError } from '../../../base/errors.ts';
import type { SignInPrompt } from '../../../model/access/oidc.ts';

export interface Attempt {
  readonly ticket: string;
  readonly state: string | null;
  /** The fragment of the address to return to. */
  readonly hash: string;
  /** The tab was opened only to sign in. */
  readonly closes: boolean;
}

export function attemptOf({ ticket, url }: SignInPrompt, hash: string, closes: boolean): Attempt {
  const target = URL.parse(url);
  if (target?.protocol !== 'https:' && target?.protocol !== 'http:')
    throw new SwarmdError('INTERNAL', "the identity provider's address is not an http or https URL");
  return { ticket, state: target.searchParams.get('state'), hash, closes };
}

/** The stored attempt, if the provider's redirect belongs to it. */
export function resumedAttempt(stored: string | null, query: string): Attempt {
  const attempt = JSON.parse(stored ?? 'null') as Attempt | null;
  const state = new URLSearchParams(query).get('state');
  if (state !== null && attempt?.state === state) return attempt;
  throw new SwarmdError('UNAUTHENTICATED', 'this sign-in was not begun in this tab; sign in again');
}
