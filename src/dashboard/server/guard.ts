/**
 * Access control for the dashboard server.
 *
 * It listens on loopback only, but other local users and any page in the user's browser can still reach it. Therefore:
 * - data requires the token from the printed URL, in a header that a cross-origin page cannot set;
 * - the Host header must name this machine, which defeats DNS rebinding;
 * - an Origin header, if present, must be our own.
 */
import { timingSafeEqual } from 'node:crypto';

/** The parts of a request that are checked. */
export interface GuardedRequest {
  readonly method: string;
  /** Without the query. */
  readonly path: string;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
}

export interface Rejection {
  readonly status: number;
  readonly message: string;
}

/** Paths with this prefix return cluster data and require the token. */
export const DATA_PREFIX = '/api/';
/** Paths with this prefix take actions, by POST. */
export const ACTION_PREFIX = '/api/action/';

/** Returns why a request is rejected, or null if it is allowed. */
export function checkRequest({ method, path, headers }: GuardedRequest, token: string): Rejection | null {
  const host = headers['host'];
  if (typeof host !== 'string' || !/^(?:127\.0\.0\.1|localhost|\[::1\])(?::\d{1,5})?$/i.test(host)) {
    return { status: 421, message: 'The dashboard answers to 127.0.0.1 and localhost only.' };
  }
  const { origin } = headers;
  if (origin !== undefined && origin !== `http://${host}`) {
    return { status: 403, message: 'The dashboard answers its own pages only.' };
  }
  const expected = path.startsWith(ACTION_PREFIX) ? 'POST' : 'GET';
  if (method !== expected) return { status: 405, message: `Only ${expected} is possible here.` };
  if (!path.startsWith(DATA_PREFIX) || isToken(headers['authorization'], token)) return null;
  return {
    status: 401,
    message: 'Open the address that "swarmd dashboard" printed: it changes at every start.',
  };
}

function isToken(authorization: string | string[] | undefined, token: string): boolean {
  const [given, expected] = [Buffer.from(String(authorization)), Buffer.from(`Bearer ${token}`)];
  return given.length === expected.length && timingSafeEqual(given, expected);
}
