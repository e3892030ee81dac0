/**
 * Who may ask the dashboard's server. Pure.
 *
 * It listens on this machine only, but every page that the user's browser shows can send it requests, and so can other
 * users of the machine. So data needs the token of the printed address, in a header that no foreign page can set; a
 * request must name this machine as its host, which one by a name that was pointed here (DNS rebinding) does not; and
 * where a browser says which page asks, it must be ours.
 */
import { timingSafeEqual } from 'node:crypto';

/** The part of a request that is judged. */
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

/** Paths below it need the token, and carry data. */
export const DATA_PREFIX = '/api/';
/** Paths below it take what somebody wants done. */
export const ACTION_PREFIX = '/api/wish/';

/** Why a request is not answered; null: it is. */
export function checkRequest({ method, path, headers }: GuardedRequest, token: string): Rejection | null {
  const host = headers['host'];
  if (typeof host !== 'string' || !/^(?:127\.0\.0\.1|localhost|\[::1\])(?::\d{1,5})?$/i.test(host)) {
    return { status: 421, message: 'The dashboard answers to 127.0.0.1 and localhost only.' };
  }
  const { origin } = headers;
  if (origin !== undefined && origin !== `http://${host}`) {
    return { status: 403, message: 'The dashboard answers its own pages only.' };
  }
  const wanted = path.startsWith(ACTION_PREFIX) ? 'POST' : 'GET';
  if (method !== wanted) return { status: 405, message: `Only ${wanted} is possible here.` };
  if (!path.startsWith(DATA_PREFIX) || isToken(headers['authorization'], token)) return null;
  return {
    status: 401,
    message: 'Open the address that "swarmd dashboard" printed: it is another one each time it starts.',
  };
}

function isToken(authorization: string | string[] | undefined, token: string): boolean {
  const [given, wanted] = [Buffer.from(String(authorization)), Buffer.from(`Bearer ${token}`)];
  return given.length === wanted.length && timingSafeEqual(given, wanted);
}
