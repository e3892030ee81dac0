/** Parses a daemon's address into the options of Node's HTTP client. */
import { invalidArgument } from '../base/errors.ts';

export type Target = { readonly socketPath: string } | { readonly host: string; readonly port: number };

/** Reads `unix:///path/to.sock`, a plain path, or `tcp://host:port`. Throws INVALID_ARGUMENT for another form. */
export function parseTarget(host: string): Target {
  if (host.startsWith('unix://')) return { socketPath: host.slice('unix://'.length) };
  if (host.startsWith('/') || host.startsWith('.')) return { socketPath: host };
  const tcp = /^tcp:\/\/(\[[^\]]+\]|[^:/]+):(\d{1,5})\/?$/.exec(host);
  if (tcp === null) {
    throw invalidArgument(
      `invalid host ${host}: use unix:///path/to/swarmd.sock, ssh://user@host or tcp://host:port`,
    );
  }
  return { host: (tcp[1] as string).replace(/^\[|\]$/g, ''), port: Number(tcp[2]) };
}

/** The target as `net.connect` takes it. */
export function socketAddressOf(
  target: Target,
): { readonly path: string } | { readonly host: string; readonly port: number } {
  return 'socketPath' in target ? { path: target.socketPath } : target;
}
