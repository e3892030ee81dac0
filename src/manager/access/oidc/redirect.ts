/**
 * Where the provider may send a person's browser. With any other redirect, an anonymous client could begin a sign-in and
 * have the browser deliver the code to them.
 */
import { SwarmdError } from '../../../base/errors.ts';
import { DASHBOARD_CALLBACK, isLoopback } from '../../../model/access/oidc.ts';

const REDIRECT_LENGTH_MAX = 256;

/** `dashboardOrigins` must never come from the request, whose Host and Origin the client chooses. */
export function checkedRedirect(text: string, dashboardOrigins: readonly string[] = []): string {
  const callbacks = dashboardOrigins.map((origin) => origin + DASHBOARD_CALLBACK);
  if (callbacks.includes(text)) return text;
  const url = text.length <= REDIRECT_LENGTH_MAX ? URL.parse(text) : null;
  if (url?.protocol === 'http:' && isLoopback(url) && url.href === url.origin + url.pathname) return url.href;
  throw new SwarmdError(
    'INVALID_ARGUMENT',
    callbacks.length === 0
      ? 'redirectUri must be an http URL on loopback, without a query'
      : 'this manager does not know the dashboard by this address, so the provider may not send you back to it; an admin names it with --dashboard-url',
  );
}
