/**
 * Lets a task end the lines of its response's head with a bare LF, as CGI scripts behind BusyBox's httpd do.
 *
 * RFC 9112 §2.2 allows that of a recipient, and the client gets a head that the router has written. undici has no option
 * for it, so this sets the flag of its llhttp parser. A version of undici that hides the parser stays strict.
 */
import type { Socket } from 'node:net';

interface Parser {
  readonly ptr: number;
  readonly llhttp?: { llhttp_set_lenient_optional_cr_before_lf?(parser: number, isOn: number): void };
}

/** Call once undici has taken over the socket. */
export function acceptBareLineFeeds(socket: Socket): void {
  const key = Object.getOwnPropertySymbols(socket).find(({ description }) => description === 'parser');
  const parser = key === undefined ? null : (Reflect.get(socket, key) as Parser | null);
  parser?.llhttp?.llhttp_set_lenient_optional_cr_before_lf?.(parser.ptr, 1);
}
