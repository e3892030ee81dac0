/** Serves channels to tasks. It owns the upgraded sockets, which the HTTP server no longer tracks. */
import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { joinChannels } from '../base/channel.ts';
import { invalidArgument, SwarmdError, toSwarmdError } from '../base/errors.ts';
import type { Caller } from '../model/access/caller.ts';
import type { TaskChannelParams } from '../model/api.ts';
import { readChannelParams } from '../model/validation/task-io-schema.ts';
import type { TaskChannel } from '../model/task-io.ts';
import { CHANNEL_METHOD, CHANNEL_PROTOCOL, SocketChannel } from './socket-channel.ts';
import { API_PREFIX } from './wire.ts';

export type OpenChannel = (
  params: TaskChannelParams,
  signal: AbortSignal,
  caller: Caller,
) => Promise<TaskChannel>;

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
    void this.#serve(new SocketChannel(socket, head), caller, lost);
  }

  /** Closes every channel with an UNAVAILABLE error. */
  close(): void {
    const reason = new SwarmdError('UNAVAILABLE', 'the daemon is stopping; retry when it is back');
    for (const channel of this.#channels) channel.destroy(reason);
  }

  async #serve(client: SocketChannel, caller: Caller, lost: AbortSignal): Promise<void> {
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
      await joinChannels(client, await this.#open(params.value, gone.signal, caller));
      client.finish();
    } catch (error) {
      client.destroy(toSwarmdError(error));
    }
  }
}
