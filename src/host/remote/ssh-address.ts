/** Addresses of the form `ssh://[user@]host[:port][/path/to/socket]`. */
import { isIPv6 } from 'node:net';
import { invalidArgument, type SwarmdError } from '../../base/errors.ts';
import { printable } from './text.ts';

/** A parsed address. Null parts are left to ssh's configuration and to the host's defaults. */
export interface SshAddress {
  /** The address as it was given. */
  readonly url: string;
  readonly user: string | null;
  readonly host: string;
  readonly port: number | null;
  /** The daemon's socket on the host. */
  readonly socketPath: string | null;
}

const PARTS = /^ssh:\/\/(?:([^/]*)@)?(\[[^\]/]*\]|[^:/]*)(?::([^/]*))?(\/.*)?$/s;
// ssh substitutes both names into ProxyCommand and `Match exec`, which a shell runs.
const HOST = /^\w[\w.-]*$/;
const USER = /^\w[\w.@+-]*$/;

export function isSshUrl(text: string): boolean {
  return text.startsWith('ssh://');
}

/** Throws INVALID_ARGUMENT unless every part is safe to pass to ssh. */
export function parseSshAddress(url: string): SshAddress {
  const match = PARTS.exec(url);
  if (match === null) throw invalid(url, 'expected ssh://[user@]host[:port][/path/to/socket]');
  const [, user = null, name = '', port, path = '/'] = match;
  if (user?.includes(':') === true)
    throw invalid(url.replace(user, '***'), 'it must not contain a password; use a key or let ssh prompt');
  if (user !== null && !USER.test(user)) throw invalid(url, 'invalid user name');
  const host = name.replace(/^\[(.*)\]$/s, '$1');
  if (!(host === name ? HOST.test(host) : isIPv6(host))) throw invalid(url, 'invalid host name');
  if (port !== undefined && !(/^[1-9]\d*$/.test(port) && Number(port) <= 65_535))
    throw invalid(url, 'the port must be a number from 1 to 65535');
  if (printable(path) !== path || path.includes('\n')) throw invalid(url, 'invalid socket path');
  return {
    url,
    user,
    host,
    port: port === undefined ? null : Number(port),
    socketPath: path === '/' ? null : path,
  };
}

function invalid(url: string, reason: string): SwarmdError {
  return invalidArgument(`invalid ssh address "${printable(url)}": ${reason}`);
}
