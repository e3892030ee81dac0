/** Serves channels to tasks. It owns the upgraded sockets, which the HTTP server no longer tracks. */
import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { joinChannels } from '../base/channel.ts';
import { invalidArgument, SwarmdError, toSwarmdError } from '../base/errors.ts';
import type { Caller } from '../model/access/caller.ts';
import type { ChannelParams } from '../model/api.ts';
import { readChannelParams } from '../model/validation/task-io-schema.ts';
import type { TaskChannel } from '../model/task-io.ts';
import { CHANNEL_METHOD, CHANNEL_PROTOCOL, SocketChannel } from './socket-channel.ts';
import { API_PREFIX } from './wire.ts';

export type OpenChannel = (
  params: ChannelParams,
  signal: AbortSignal,
  caller: Caller,
) => Promise<TaskChannel>;

const PROBE_INTERVAL_MS = 2_000;

/** Whether an upgrade request is for a channel. */
export function isChannelRequest({ url, headers }: IncomingMessage): boolean {
  return url === `${API_PREFIX}/${CHANNEL_METHOD}` && headers.upgrade === CHANNEL_PROTOCOL;
}

/** The open channels of one server. */
export class ChannelServer {
  readonly #open: OpenChannel;
  readonly #channels = new Set<SocketChannel>();

  constructor(open: OpenChannel) {
    this.#open = open;
  }

  /** Takes over the connection of a request that passed {@link isChannelRequest}, until `lost` aborts. */
  take(socket: Duplex, head: Buffer, caller: Caller, lost: AbortSignal): void {
    socket.write(
      `HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: ${CHANNEL_PROTOCOL}\r\n\r\n`,
    );
    void this.#serve(socket, head, caller, lost);
  }

  /** Closes every channel with an UNAVAILABLE error. */
  close(): void {
    const reason = new SwarmdError('UNAVAILABLE', 'the daemon is stopping; retry when it is back');
    for (const channel of this.#channels) channel.destroy(reason);
  }

  async #serve(socket: Duplex, head: Buffer, caller: Caller, lost: AbortSignal): Promise<void> {
    const client = new SocketChannel(socket, head);
    const gone = new AbortController();
    this.#channels.add(client);
    lost.addEventListener('abort', () => {
      client.destroy(toSwarmdError(lost.reason));
      gone.abort(lost.reason);
    });
    void client.closed.then(() => {
      this.#channels.delete(client);
      gone.abort(new SwarmdError('CANCELLED', 'the client went away'));
    });
    try {
      const params = readChannelParams(await client.readRequest());
      if (!params.ok) throw invalidArgument(params.reason);
      const { kind } = params.value.purpose;
      // Only a write tells a client that has died from one that has no more input, and a silent command makes none.
      using _probes = setInterval(() => {
        if (socket.writableLength === 0 && (kind === 'attach' || (kind === 'exec' && socket.readableEnded)))
          client.write({ kind: 'data', bytes: new Uint8Array() }).catch(() => {});
      }, PROBE_INTERVAL_MS).unref();
      await joinChannels(client, await this.#open(params.value, gone.signal, caller));
      client.finish();
    } catch (error) {
      client.destroy(toSwarmdError(error));
    }
  }
}
