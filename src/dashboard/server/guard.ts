/**
 * Access control for the dashboard server.
 *
 * It listens on loopback only, but other local users and any page in the user's browser can still reach it. Therefore:
 * - data requires the token from the printed URL, in a header that a cross-origin page cannot set;
 * - the Host header must name this machine, which defeats DNS rebinding;
 * - no page of another origin may have sent the request.
 */
import { timingSafeEqual } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';
import type { ErrorCode } from '../../base/errors.ts';
import { isForeign } from '../../http/web/policy.ts';
import { API_PREFIX } from '../../http/wire.ts';

/** The parts of a request that are checked. */
export interface GuardedRequest {
  readonly method: string;
  /** Without the query. */
  readonly path: string;
  readonly headers: IncomingHttpHeaders;
}

export interface Rejection {
  readonly status: number;
  readonly code: ErrorCode;
  readonly message: string;
}

/** Paths with this prefix return cluster data and require the token. */
export const DATA_PREFIX = '/api/';
/** Paths with this prefix take actions, by POST. */
export const ACTION_PREFIX = '/api/action/';

/** Paths with this prefix are forwarded to the daemon, by POST, and require the token. */
export const CALL_PREFIX = `${API_PREFIX}/`;

/** Returns why a request is rejected, or null if it is allowed. */
export function checkRequest({ method, path, headers }: GuardedRequest, token: string): Rejection | null {
  const rejection = checkSender(method, headers);
  if (rejection !== null) return rejection;
  const isCall = path.startsWith(CALL_PREFIX);
  const expected = isCall || path.startsWith(ACTION_PREFIX) ? 'POST' : 'GET';
  if (method !== expected)
    return { status: 405, code: 'INVALID_ARGUMENT', message: `Only ${expected} is possible here.` };
  return isCall || path.startsWith(DATA_PREFIX) ? checkToken(headers, token) : null;
}

/** The same for the handshake of a WebSocket. */
export function checkStream(headers: IncomingHttpHeaders, token: string): Rejection | null {
  return checkSender('GET', headers) ?? checkToken(headers, token);
}

function checkSender(method: string, headers: IncomingHttpHeaders): Rejection | null {
  const { host = '' } = headers;
  const code = 'PERMISSION_DENIED';
  if (!/^(?:127\.0\.0\.1|localhost|\[::1\])(?::\d{1,5})?$/i.test(host))
    return { status: 421, code, message: 'The dashboard answers to 127.0.0.1 and localhost only.' };
  if (isForeign(method, headers, [`http://${host}`]))
    return { status: 403, code, message: 'The dashboard answers its own pages only.' };
  return null;
}

function checkToken({ authorization }: IncomingHttpHeaders, token: string): Rejection | null {
  if (isToken(authorization, token)) return null;
  const message = 'Open the address that "swarmd dashboard" printed: it changes at every start.';
  return { status: 401, code: 'UNAUTHENTICATED', message };
}

function isToken(authorization: string | undefined, token: string): boolean {
  const [given, expected] = [Buffer.from(String(authorization)), Buffer.from(`Bearer ${token}`)];
  return given.length === expected.length && timingSafeEqual(given, expected);
}
