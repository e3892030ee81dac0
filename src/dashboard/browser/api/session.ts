/**
 * Who is signed in. The token is in `localStorage` and is sent in a header. There is no cookie, so a request that
 * another site causes carries no credentials.
 */
import type { Caller } from '../../../model/access/caller.ts';
import { isPermitted, type Operation } from '../../../model/access/permissions.ts';
import { Store, useStore } from './store.ts';

export const TOKEN_KEY = 'token';

/** Whether `swarmd dashboard` serves the page. Its token is its own, and the API sees the command's credentials. */
export const isServedByCommand: boolean =
  document.querySelector<HTMLMetaElement>('meta[name="served-by"]')?.content === 'command';

export interface Session {
  /** The last caller that was signed in; null before the first. */
  readonly caller: Caller | null;
  /** `ended`: the token is missing or was refused. The page stays mounted, so that it keeps what was typed. */
  readonly status: 'checking' | 'active' | 'ended';
  /** Why it ended, or why it cannot be checked; may be empty. */
  readonly reason: string;
}

export const session: Store<Session> = new Store<Session>({ caller: null, status: 'checking', reason: '' });

/** Read for every request: another tab may have signed in. */
export function storedToken(): string {
  return localStorage.getItem(TOKEN_KEY) ?? '';
}

export function storeToken(token: string): void {
  if (token === '') localStorage.removeItem(TOKEN_KEY);
  else localStorage.setItem(TOKEN_KEY, token);
}

export function endSession(reason: string): void {
  if (session.value.status !== 'ended') session.set({ ...session.value, status: 'ended', reason });
}

/** Whether the role of the signed-in person allows an operation. The managers check it again. */
export function useMay(operation: Operation): boolean {
  const { caller } = useStore(session);
  return caller !== null && isPermitted(caller, operation);
}
