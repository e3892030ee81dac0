/**
 * Connections from this node to managers that carry channels to its tasks.
 *
 * Data owned: one connection a manager. Invariants: they are made when the leader says that a manager wants one, and
 * outlive the session with that leader; the manager ends them when it needs them no more.
 */
import { errorMessage, SwarmdError } from '../../base/errors.ts';
import type { LinkRequest } from '../../model/task-io.ts';
import type { RpcConnection, RpcHandlers } from '../../rpc/types.ts';

export interface ReverseDialerDependencies {
  connect(address: string, handlers: RpcHandlers, signal: AbortSignal): Promise<RpcConnection>;
  /** What managers may ask on these connections. */
  handlers(): RpcHandlers;
  readonly hostname: string;
}

/** Time for a manager to take a connection that it asked for, milliseconds. */
export const LINK_TIMEOUT_MS = 5_000;

export class ReverseDialer {
  readonly #dependencies: ReverseDialerDependencies;
  readonly #connections = new Map<string, Promise<RpcConnection>>();
  readonly #stop = new AbortController();

  constructor(dependencies: ReverseDialerDependencies) {
    this.#dependencies = dependencies;
  }

  /** Resolves once the manager at `address` has a connection from here. */
  async visit({ address, isNew }: LinkRequest): Promise<null> {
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
        connection.close('it was not taken');
        throw error;
      }
      return connection;
    } catch (cause) {
      // Said as a refusal: another leader would hear the same.
      throw new SwarmdError(
        'FAILED_PRECONDITION',
        `node ${hostname} cannot connect to the manager at ${address}, which channels to its tasks need: ${errorMessage(cause)}`,
        { cause },
      );
    }
  }
}
