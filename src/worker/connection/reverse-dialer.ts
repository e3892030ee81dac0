/**
 * Reverse connections: this node dials a manager so that the manager can open channels to its tasks.
 *
 * There is one connection per manager, opened at the leader's request. It outlives the session with that leader; the
 * manager closes it when it is no longer needed.
 */
import { errorMessage, SwarmdError } from '../../base/errors.ts';
import { LINK_SILENCE_MS, type LinkRequest } from '../../model/task-io.ts';
import type { RpcConnection, RpcHandlers } from '../../rpc/types.ts';

export interface ReverseDialerDependencies {
  connect(address: string, handlers: RpcHandlers, signal: AbortSignal): Promise<RpcConnection>;
  /** The RPC handlers served on these connections. */
  handlers(): RpcHandlers;
  readonly hostname: string;
}

/** Time for a manager to accept a reverse connection that it requested. */
export const LINK_TIMEOUT_MS = 5_000;

export class ReverseDialer {
  readonly #dependencies: ReverseDialerDependencies;
  readonly #connections = new Map<string, Promise<RpcConnection>>();
  readonly #stop = new AbortController();

  constructor(dependencies: ReverseDialerDependencies) {
    this.#dependencies = dependencies;
  }

  /** Resolves once the manager at `address` has a connection from this node. */
  async connectBack({ address, isNew }: LinkRequest): Promise<null> {
    const known = this.#connections.get(address);
    if (known !== undefined && !isNew) {
      await known;
      return null;
    }
    const connecting = this.#connect(address);
    this.#connections.set(address, connecting);
    const forget = (): void => {
      if (this.#connections.get(address) === connecting) this.#connections.delete(address);
    };
    connecting.then(({ closed }) => closed.then(forget), forget);
    await connecting;
    return null;
  }

  async stop(): Promise<void> {
    this.#stop.abort(new SwarmdError('CANCELLED', 'the worker is stopping'));
    const open = await Promise.allSettled(this.#connections.values());
    for (const one of open) if (one.status === 'fulfilled') one.value.close('the worker is stopping');
  }

  async #connect(address: string): Promise<RpcConnection> {
    const { connect, handlers, hostname } = this.#dependencies;
    const { signal } = this.#stop;
    try {
      const connection = await connect(address, handlers(), signal);
      try {
        await connection.call('manager.link', null, { signal, timeoutMs: LINK_TIMEOUT_MS });
      } catch (error) {
        connection.close('the manager did not accept it');
        throw error;
      }
      connection.setPingTimeout?.(LINK_SILENCE_MS);
      return connection;
    } catch (cause) {
      // Not a retriable code: a retry through another leader would fail the same way.
      throw new SwarmdError(
        'FAILED_PRECONDITION',
        `node ${hostname} cannot connect to the manager at ${address}, which channels to its tasks need: ${errorMessage(cause)}`,
        { cause },
      );
    }
  }
}
