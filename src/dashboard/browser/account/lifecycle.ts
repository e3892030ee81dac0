/**
 * Begins, resumes and ends sessions.
 * Invariants:
 * - Only UNAUTHENTICATED ends a session. Any other failure of the check is shown, and the check is repeated.
 * - What a tab holds, in memory and in `sessionStorage`, is of one person. For another, it is cleared and reloaded.
 * - A refused token stays in storage, because its removal tells all tabs to sign out and to drop their drafts.
 */
import { toSwarmdError } from '../../../base/errors.ts';
import type { Caller } from '../../../model/access/caller.ts';
import { DASHBOARD_CALLBACK } from '../../../model/access/oidc.ts';
import { call } from '../api/client.ts';
import { dropDrafts } from '../api/drafts.ts';
import { isServedByCommand, session, storedToken, storeToken, TOKEN_KEY } from '../api/session.ts';
import { hrefWith } from '../app/location.ts';
import { beginWithProvider, finishWithProvider, PROVIDER_TAB } from './provider.ts';

const OWNER_KEY = 'owner';
const RETRY_MS = 2_000;
/** A manager without a quorum takes some seconds to say so. */
const CHECK_MS = 15_000;

let checking = new AbortController();

function end(reason: string): void {
  session.set({ ...session.value, status: 'ended', reason });
}

/** Unmounts the pages first, so that none saves a draft or asks to stay. */
function restart(): void {
  checking.abort();
  session.set({ caller: null, status: 'checking', reason: '' });
  setTimeout(() => {
    dropDrafts();
    sessionStorage.clear();
    location.reload();
  });
}

function activate(caller: Caller): void {
  const owner = JSON.stringify([caller.via, caller.name]);
  const isOther = sessionStorage.getItem(OWNER_KEY) !== owner;
  const before = session.value.caller;
  if (before !== null && (before.name !== caller.name || before.via !== caller.via)) {
    restart();
    return;
  }
  if (isOther) sessionStorage.clear();
  sessionStorage.setItem(OWNER_KEY, owner);
  session.set({ caller, status: 'active', reason: '' });
}

/** Finds out whose the stored token is. It replaces a check that is still running. */
async function check(): Promise<void> {
  checking.abort();
  checking = new AbortController();
  const { signal } = checking;
  if (storedToken() === '') {
    end('');
    return;
  }
  while (!signal.aborted) {
    try {
      activate(
        await call('whoami', {}, { signal: AbortSignal.any([signal, AbortSignal.timeout(CHECK_MS)]) }),
      );
      return;
    } catch (cause) {
      const { code, message } = toSwarmdError(cause);
      if (signal.aborted) return;
      if (code === 'UNAUTHENTICATED') {
        end(message);
        return;
      }
      const reason = code === 'CANCELLED' ? `${location.host} does not respond` : message;
      if (session.value.caller === null) session.set({ caller: null, status: 'checking', reason });
    }
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  }
}

/** Removes a token from the address, where it could be seen and copied. Returns whether there was one. */
function takeToken(): boolean {
  const [, token] = /^#token=(.*)$/.exec(location.hash) ?? [];
  if (token === undefined) return false;
  history.replaceState(null, '', `/${hrefWith({})}`);
  // On a manager, anybody's link could sign the person in as somebody else.
  if (isServedByCommand && /^\w+$/.test(token)) storeToken(token);
  return true;
}

export async function startSession(): Promise<void> {
  // This comes before `hashchange`, so the open page stays.
  addEventListener('popstate', () => takeToken() && isServedByCommand && void check());
  addEventListener('storage', ({ key }) => {
    if (key !== null && key !== TOKEN_KEY) return;
    if (storedToken() === '') restart();
    else void check();
  });
  // A page that returns from the browser's cache has missed these events.
  addEventListener('pageshow', ({ persisted }) => {
    if (persisted && storedToken() === '') restart();
    else if (persisted) void check();
  });
  if (takeToken() && !isServedByCommand && storedToken() === '') {
    end('a token in the address is not accepted; enter it below');
    return;
  }
  try {
    if (location.hash === PROVIDER_TAB && !isServedByCommand) {
      history.replaceState(null, '', '/');
      await beginWithProvider(true);
      return;
    }
    if (location.pathname === DASHBOARD_CALLBACK) await finishWithProvider();
  } catch (error) {
    // The session of another tab is not affected by a sign-in that failed.
    end(toSwarmdError(error).message);
    return;
  }
  await check();
}

/** Throws if the token is refused or cannot be checked, and then changes nothing. */
export async function signInWithToken(token: string): Promise<void> {
  const caller = await call('whoami', {}, { token });
  checking.abort();
  storeToken(token);
  activate(caller);
}

/** Whether signing out revokes the token. That of `swarmd login` behind `swarmd dashboard` is not the page's. */
export function isRevocable({ via }: Caller): boolean {
  return via === 'oidc' && !isServedByCommand;
}

/** Signs all tabs out. Throws, and stays signed in, if `revoke` is set and the token may still be valid. */
export async function signOut(revoke: boolean): Promise<void> {
  try {
    if (revoke) await call('oidc.logout', {});
  } catch (error) {
    if (toSwarmdError(error).code !== 'UNAUTHENTICATED') throw error;
  }
  storeToken('');
  history.replaceState(null, '', '/');
  restart();
}
