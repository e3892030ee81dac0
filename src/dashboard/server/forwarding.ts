/** Forwards the page's calls and streams to the daemon, with the access of the user who runs `swarmd dashboard`. */
import { SwarmdError } from '../../base/errors.ts';
import type { StreamSource } from '../../http/streams/server.ts';
import { isOperation, contracts } from '../../model/access/permissions.ts';
import type { ApiClient, ApiMethod, WatchingClient } from '../../model/api.ts';

/**
 * Reads, and what else the pages do. The printed token reaches nothing else: no snapshot, join token, unlock key or
 * change of the cluster's membership.
 */
export function isForwarded(method: string): boolean {
  return (
    isOperation(method) && (contracts[method].effect === 'read' || contracts[method].inDashboard === true)
  );
}

/** The daemon validates the parameters. */
export async function forwardCall(
  api: ApiClient,
  method: string,
  params: unknown,
  signal: AbortSignal,
): Promise<unknown> {
  if (isForwarded(method)) return await api.call(method as ApiMethod, params as never, { signal });
  if (!isOperation(method)) throw new SwarmdError('NOT_FOUND', `there is no method ${method} in this API`);
  throw new SwarmdError(
    'PERMISSION_DENIED',
    `"swarmd dashboard" does not forward ${method}; use the command line`,
  );
}

export function forwardedStreams(api: WatchingClient): StreamSource {
  return {
    watch: (params, signal) => api.watch(params as never, { signal }),
    logs: (params, signal) => api.serviceLogs(params as never, { signal }),
    channel: (params, signal) => api.openChannel(params as never, { signal }),
  };
}
