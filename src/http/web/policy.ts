/** What browsers may do with the dashboard's two servers: the headers of every response, and the check of origins. */
import type { IncomingHttpHeaders } from 'node:http';

/** `styleNonce` admits the `<style>` elements that the editor and the terminal add. */
export function securityHeaders(styleNonce?: string): Record<string, string> {
  return {
    'Content-Security-Policy': [
      "default-src 'none'",
      "script-src 'self'",
      styleNonce === undefined ? "style-src 'self'" : `style-src 'self' 'nonce-${styleNonce}'`,
      // The editor draws its markers from data URLs.
      "img-src 'self' data:",
      "connect-src 'self'",
      "base-uri 'none'",
      "form-action 'none'",
      "frame-ancestors 'none'",
      "require-trusted-types-for 'script'",
      // The editor's policy, which names the script of its worker.
      'trusted-types loader',
    ].join('; '),
    'Cache-Control': 'no-store',
    'Cross-Origin-Opener-Policy': 'same-origin',
    'Cross-Origin-Resource-Policy': 'same-origin',
    'Referrer-Policy': 'no-referrer',
    'X-Content-Type-Options': 'nosniff',
  };
}

/**
 * Whether a page of another origin sent the request. A link from elsewhere, or the redirect of a sign-in provider, may
 * still open the page itself. Programs send none of these headers.
 */
export function isForeign(method: string, headers: IncomingHttpHeaders, own: readonly string[]): boolean {
  const { origin, 'sec-fetch-site': site = 'none', 'sec-fetch-dest': destination } = headers;
  if (origin !== undefined && !own.includes(origin)) return true;
  if (site === 'same-origin' || site === 'none') return false;
  return method !== 'GET' || destination !== 'document';
}
