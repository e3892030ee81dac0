/**
 * Connections that workers open to this manager, to carry channels to their tasks.
 *
 * They do not depend on which manager leads. A connection without channels is closed after {@link LINK_IDLE_MS}, but
 * never while a channel is being opened.
 */
import type { Clock, Timer } from '../../../base/clock.ts';
import { SwarmdError } from '../../../base/errors.ts';
import { type ChannelRequest, LINK_SILENCE_MS } from '../../../model/task-io.ts';
import type { RpcConnection, RpcContext, RpcStream } from '../../../rpc/types.ts';

/** How long an idle connection is kept for the next channel. */
export const LINK_IDLE_MS = 30_000;

interface Link {
  readonly connection: RpcConnection;
  channels: number;
  idle: Timer | null;
}

export class ReverseConnections {
  readonly #clock: Clock;
  readonly #links = new Map<string, Link>();
  #opening = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Registers a worker's connection. */
  accept({ connection }: RpcContext): Promise<null> {
    const nodeId = connection.peer?.nodeId;
    if (nodeId === undefined) throw new SwarmdError('UNAUTHENTICATED', 'a node certificate is needed');
    connection.setPingTimeout?.(LINK_SILENCE_MS);
    const link: Link = { connection, channels: 0, idle: null };
    this.#links.set(nodeId, link);
    this.#startIdleTimer(link);
    void connection.closed.then(() => {
      link.idle?.cancel();
      if (this.#links.get(nodeId) === link) this.#links.delete(nodeId);
    });
    return Promise.resolve(null);
  }

  /**
   * Opens a channel. `requestLink` makes the task's worker connect, unless the worker believes that it is connected
   * already. If it is mistaken, a second request forces a new connection.
   */
  async open(
    requestLink: (
      isNew: boolean,
    ) => Promise<{ readonly nodeId: string; readonly request: ChannelRequest | null }>,
    signal: AbortSignal,
    method: 'worker.channel' | 'worker.engine' = 'worker.channel',
  ): Promise<RpcStream> {
    this.#opening += 1;
    try {
      for (const isNew of [false, true]) {
        const { nodeId, request } = await requestLink(isNew);
        const link = this.#links.get(nodeId);
        if (link !== undefined) return this.#use(link, method, request, signal);
      }
    } finally {
      this.#opening -= 1;
    }
    throw new SwarmdError('UNAVAILABLE', "the connection of the task's node was lost; try again");
  }

  /** Closes all connections. */
  stop(): void {
    for (const { connection } of [...this.#links.values()]) connection.close('the manager is stopping');
  }

  #use(link: Link, method: string, request: ChannelRequest | null, signal: AbortSignal): RpcStream {
    link.idle?.cancel();
    link.idle = null;
    link.channels += 1;
    const stream = link.connection.openStream(method, request, { signal });
    void stream.closed.then(() => {
      link.channels -= 1;
      if (link.channels === 0) this.#startIdleTimer(link);
    });
    return stream;
  }

  #startIdleTimer(link: Link): void {
    link.idle?.cancel();
    link.idle = this.#clock.setTimer(LINK_IDLE_MS, () => {
      if (this.#opening > 0) this.#startIdleTimer(link);
      else link.connection.close('no channel uses it');
    });
  }
}
