/** Sign-in by OpenID Connect. The leader redeems the code; the page only carries it there. */
import { SwarmdError } from '../../../base/errors.ts';
import { DASHBOARD_CALLBACK } from '../../../model/access/oidc.ts';
import { call } from '../api/client.ts';
import { storeToken } from '../api/session.ts';
import { attemptOf, resumedAttempt } from './attempt.ts';

/** The address of a tab that signs in for a page which must stay open. */
export const PROVIDER_TAB = '#sign-in';
const ATTEMPT_KEY = 'sign-in';

/** Leaves the page. */
export async function beginWithProvider(closes: boolean): Promise<void> {
  const begun = await call(
    'oidc.begin',
    { redirectUri: location.origin + DASHBOARD_CALLBACK },
    { token: '' },
  );
  sessionStorage.setItem(ATTEMPT_KEY, JSON.stringify(attemptOf(begun, location.hash, closes)));
  location.assign(begun.url);
}

/** Stores the token, and returns to the address at which the sign-in began. */
export async function finishWithProvider(): Promise<void> {
  const [query, stored] = [location.search.slice(1), sessionStorage.getItem(ATTEMPT_KEY)];
  sessionStorage.removeItem(ATTEMPT_KEY);
  history.replaceState(null, '', '/');
  const { ticket, hash, closes } = resumedAttempt(stored, query);
  history.replaceState(null, '', `/${hash}`);
  dispatchEvent(new HashChangeEvent('hashchange'));
  const result = await call('oidc.finish', { ticket, query }, { token: '' });
  if (result.status !== 'signed-in')
    throw new SwarmdError('UNAUTHENTICATED', 'the sign-in was not completed');
  storeToken(result.token);
  if (closes) close();
}
