/** Node's listening sockets, inherited from a predecessor and offered to a successor (see inherited-fds.ts). */
import type { Socket as DatagramSocket } from 'node:dgram';
import { once } from 'node:events';
import type { ListenOptions, Server } from 'node:net';
import { inherit, offer } from './inherited-fds.ts';

/** Node's internal socket handle, the only access to the descriptor. Without a descriptor the socket is not offered. */
interface Handle {
  readonly fd?: number;
}

/** Makes `server` listen; with a `name`, on the inherited socket if there is one. Rejects with the system's error. */
export async function listenTcp(server: Server, options: ListenOptions, name?: string): Promise<void> {
  const fd = inherit(name);
  server.listen(fd === null ? options : { fd }, options.backlog);
  await once(server, 'listening');
  const handle = Reflect.get(server, '_handle') as Handle | undefined;
  const withdraw = offer(name, handle?.fd ?? -1, () => server.close());
  // The descriptor is closed at once, while the event 'close' waits for the last connection.
  const close = server.close.bind(server);
  server.close = (callback) => {
    withdraw();
    return close(callback);
  };
}

/** Binds `socket`, as {@link listenTcp} does. It is closed when a successor takes over. */
export async function bindUdp(
  socket: DatagramSocket,
  options: { readonly address?: string; readonly port: number },
  name?: string,
): Promise<void> {
  const fd = inherit(name);
  const listening = once(socket, 'listening');
  socket.bind(fd === null ? options : { fd });
  await listening;
  const state = Object.getOwnPropertySymbols(socket).find(
    ({ description }) => description === 'state symbol',
  );
  const { handle } = (state === undefined ? {} : Reflect.get(socket, state)) as { handle?: Handle };
  const withdraw = offer(name, handle?.fd ?? -1, () => socket.close());
  const close = socket.close.bind(socket);
  socket.close = (callback) => {
    withdraw();
    return close(callback);
  };
}
