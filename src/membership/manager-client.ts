/** A worker's calls to the managers. */
import type { Clock } from '../base/clock.ts';
import { SwarmdError, type ErrorCode } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import type { ManagerPeer } from '../model/session/messages.ts';
import { useFirstReachable } from '../rpc/first-reachable.ts';
import type { RpcConnection, RpcHandlers, ServerCredentials } from '../rpc/types.ts';

/** For connections on which this node serves nothing. */
export const NO_HANDLERS: RpcHandlers = { calls: {}, streams: {}, notifications: {} };

/** Errors after which the next manager is tried. */
const RETRYABLE: ReadonlySet<ErrorCode> = new Set(['UNAVAILABLE', 'TIMEOUT', 'NO_LEADER']);

/** Calls `method` on the first of `addresses` that responds. */
export async function callManagers(
  addresses: readonly string[],
  connect: (address: string, signal: AbortSignal) => Promise<RpcConnection>,
  method: string,
  params: unknown,
  signal: AbortSignal,
): Promise<unknown> {
  const call = (connection: RpcConnection): Promise<unknown> => connection.call(method, params, { signal });
  const isRetryable = (error: unknown): boolean => error instanceof SwarmdError && RETRYABLE.has(error.code);
  return await useFirstReachable(addresses, connect, signal, call, isRetryable);
}

/** The error that a worker returns for API calls that need a manager. */
export function notAManager(managers: readonly ManagerPeer[]): SwarmdError {
  return new SwarmdError(
    'NOT_A_MANAGER',
    "This node is not a swarm manager. Worker nodes can't be used to view or modify cluster state. Run this command on a manager node",
    { details: { managers: managers.map((peer) => peer.address) } },
  );
}

/** What a part of a member needs to reach the managers and the other nodes. */
export interface MemberLinks {
  readonly nodeId: string;
  readonly clock: Clock;
  readonly log: Logger;
  credentials(): ServerCredentials;
  managers(): readonly string[];
  readonly connectToManager: (address: string, signal: AbortSignal) => Promise<RpcConnection>;
}
