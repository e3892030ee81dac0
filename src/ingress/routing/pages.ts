/** The router's own responses. Their bodies are constants: nothing that a client sent appears in them. */
import { Buffer } from 'node:buffer';
import type { Page } from './types.ts';

function pageOf(status: number, type: string, body: Uint8Array, extra: readonly string[]): Page {
  const headers = ['content-type', type, 'content-length', String(body.length)];
  headers.push('cache-control', 'no-store', 'x-content-type-options', 'nosniff', ...extra);
  return { status, headers, body };
}

/** A response in plain text that no cache keeps. */
export function textPage(status: number, text: string, headers: readonly string[] = []): Page {
  return pageOf(status, 'text/plain; charset=utf-8', Buffer.from(text), headers);
}

export function withHeader({ status, headers, body }: Page, name: string, value: string): Page {
  return { status, headers: [...headers, name, value], body };
}

/** `html` is in base64. */
export function maintenancePage(html: string | undefined): Page {
  const headers = ['retry-after', '60'];
  return html === undefined
    ? textPage(503, 'This site is down for maintenance. Try again later.\n', headers)
    : pageOf(503, 'text/html; charset=utf-8', Buffer.from(html, 'base64'), headers);
}

export const pages = {
  options: textPage(200, ''),
  redirect: textPage(308, 'This site is served over HTTPS.\n'),
  badHost: textPage(400, 'The request must name exactly one valid host.\n'),
  badTarget: textPage(400, 'The request target is malformed.\n'),
  badLength: textPage(400, 'The length of the request body is ambiguous.\n'),
  ambiguousPath: textPage(400, 'The path is ambiguous: it could be read as that of another route.\n'),
  unauthorized: textPage(401, 'A user name and password are required.\n'),
  forbidden: textPage(403, 'Your address is not allowed.\n'),
  noRoute: textPage(404, 'No route matches this host and path.\n'),
  tooLarge: textPage(413, 'The request body is too large.\n'),
  misdirected: textPage(421, 'This connection was opened for another host.\n'),
  tooManyRequests: textPage(429, 'Too many requests. Try again later.\n'),
  noTunnels: textPage(501, 'CONNECT is not supported.\n'),
  unknownCoding: textPage(501, 'The only supported transfer coding is chunked.\n'),
  noPasswords: textPage(503, 'Passwords cannot be checked for this route.\n'),
  passwordsBusy: textPage(503, 'Too many passwords are waiting to be checked.\n', ['retry-after', '1']),
} as const;
