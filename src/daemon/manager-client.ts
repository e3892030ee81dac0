/** What a node that is no manager asks of the managers. */
import { SwarmdError, type ErrorCode } from '../base/errors.ts';
import type { ManagerPeer } from '../model/session/messages.ts';
import { useFirstReachable } from '../rpc/first-reachable.ts';
import type { RpcConnection, RpcHandlers } from '../rpc/types.ts';

/** Of connections on which managers ask nothing. */
export const NO_HANDLERS: RpcHandlers = { calls: {}, streams: {}, notifications: {} };

/** Refusals after which another manager may do better. */
const NEXT: ReadonlySet<ErrorCode> = new Set(['UNAVAILABLE', 'TIMEOUT', 'NO_LEADER']);

/** Calls `method` at the first of `addresses` that answers. */
export async function callManagers(
  addresses: readonly string[],
  connect: (address: string, signal: AbortSignal) => Promise<RpcConnection>,
  method: string,
  params: unknown,
  signal: AbortSignal,
): Promise<unknown> {
  const call = (connection: RpcConnection): Promise<unknown> => connection.call(method, params, { signal });
  const isRetryable = (error: unknown): boolean => error instanceof SwarmdError && NEXT.has(error.code);
  return await useFirstReachable(addresses, connect, signal, call, isRetryable);
}

/** What a worker says to who asks it for the cluster's state. */
export function notAManager(managers: readonly ManagerPeer[]): SwarmdError {
  return new SwarmdError(
    'NOT_A_MANAGER',
    "This node is not a swarm manager. Worker nodes can't be used to view or modify cluster state. Run this command on a manager node",
    { details: { managers: managers.map((peer) => peer.address) } },
  );
}
