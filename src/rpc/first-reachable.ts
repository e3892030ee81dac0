/** Dials several addresses concurrently, so that an unresponsive one does not delay the others. */
import { SwarmdError } from '../base/errors.ts';
import type { RpcConnection } from './types.ts';

/**
 * Runs `use` on the connections in the order in which they open, one at a time, until it succeeds or throws an error that is
 * not `isRetryable`. Rejects with the last error of `use`, or else of a dial. Every connection is closed.
 */
export async function useFirstReachable<T>(
  addresses: readonly string[],
  connect: (address: string, signal: AbortSignal) => Promise<RpcConnection>,
  signal: AbortSignal,
  use: (connection: RpcConnection, address: string) => Promise<T>,
  isRetryable: (error: unknown) => boolean = () => true,
): Promise<T> {
  let dialError: unknown = new SwarmdError('UNAVAILABLE', 'no manager is known');
  let useError: unknown = null;
  const dial = async (address: string): Promise<readonly [string, RpcConnection | null]> => {
    try {
      return [address, await connect(address, signal)];
    } catch (error) {
      dialError = error;
      return [address, null];
    }
  };
  const pending = new Map([...new Set(addresses)].map((address) => [address, dial(address)]));
  try {
    while (pending.size > 0) {
      const [address, connection] = await Promise.race(pending.values());
      pending.delete(address);
      if (connection === null) continue;
      try {
        return await use(connection, address);
      } catch (error) {
        if (signal.aborted || !isRetryable(error)) throw error;
        useError = error;
      } finally {
        connection.close('answered');
      }
    }
    throw useError ?? dialError;
  } finally {
    // Dials are left to finish: a manager counts an abandoned handshake as a refused client.
    for (const unused of pending.values())
      void unused.then(([, connection]) => connection?.close('not needed'));
  }
}
