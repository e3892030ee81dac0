/**
 * Kubernetes' two protocols of port forwarding. With SPDY, a client opens a stream for errors and one for
 * data for each connection. With channels, the request names its ports, and each port gets one connection.
 */
import type { Duplex } from 'node:stream';
import { errorMessage, invalidArgument } from '../../base/errors.ts';
import type { TaskChannel } from '../../model/task-io.ts';
import { serveSpdy } from './spdy.ts';
import { send, type Subprotocols } from './upgrade.ts';

export const CHANNELS_PROTOCOL = 'v4.channel.k8s.io';
/** A port has two channels, and one byte names a channel. */
const PORTS_MAX = 128;
/** How long a task has to close a connection whose client has left. */
const LINGER_MS = 5_000;

/** With the first, the messages of a WebSocket carry the bytes of SPDY. */
export const FORWARD_PROTOCOLS: Subprotocols = {
  websocket: ['SPDY/3.1+portforward.k8s.io', CHANNELS_PROTOCOL],
  'spdy/3.1': ['portforward.k8s.io'],
};

export type Dial = (port: number) => Promise<TaskChannel>;

/** Resolves once the connection has ended. */
export async function serveForwarding(connection: Duplex, dial: Dial): Promise<void> {
  const waiting = new Map<string, Duplex>();
  await serveSpdy(connection, ({ headers, data }) => {
    const id = headers.get('requestid') ?? '';
    const errors = waiting.get(id);
    if (headers.get('streamtype') === 'error' && errors === undefined) {
      waiting.set(id, data);
      data.resume().once('close', () => waiting.delete(id));
    } else if (headers.get('streamtype') === 'data' && errors !== undefined) {
      waiting.delete(id);
      void forward(data, Number(headers.get('port')), dial)
        .catch((error: unknown) => data.destroyed || errors.write(errorMessage(error)))
        .then(() => {
          errors.end();
          data.end();
        });
    } else data.destroy();
  });
}

const isPort = (port: number): boolean => Number.isInteger(port) && port >= 1 && port <= 65_535;

/** Reads the values of the parameter `ports`. Throws INVALID_ARGUMENT. */
export function parsePorts(values: readonly string[]): number[] {
  const ports = values.flatMap((value) => value.split(',')).map(Number);
  if (ports.length > 0 && ports.length <= PORTS_MAX && ports.every(isPort)) return ports;
  throw invalidArgument(`invalid ports: must be 1 to ${PORTS_MAX} port numbers, such as ports=80,443`);
}

/** The port at index N has channel 2N for its data, and the next for its error. Resolves when all end. */
export async function serveChannels(connection: Duplex, ports: readonly number[], dial: Dial): Promise<void> {
  const write = (channel: number, bytes: Uint8Array): Promise<void> =>
    send(connection, Buffer.concat([Buffer.of(channel), bytes]));
  // Each channel begins with its port, the low byte first.
  for (const [channel, port] of ports.flatMap((one) => [one, one]).entries())
    await write(channel, Buffer.of(port & 0xff, port >> 8));
  const openings = ports.map((port) => Promise.try(dial, port));
  const channels = openings.map((opening) => opening.catch(() => null));
  const outputs = openings.map(async (opening, index) => {
    try {
      await forwardOutput(await opening, (bytes) => write(2 * index, bytes));
    } catch (error) {
      await write(2 * index + 1, Buffer.from(errorMessage(error))).catch(() => {});
    }
  });
  const ended = Promise.all(outputs).then(() => connection.end());
  const closeAll = (): void => channels.forEach((channel) => void channel.then((one) => one?.destroy()));
  try {
    for await (const chunk of connection.iterator({ destroyOnReturn: false }) as AsyncIterable<
      Buffer | string
    >) {
      const message = typeof chunk === 'string' ? Buffer.from(chunk) : chunk;
      const channel = await channels[(message[0] ?? -1) / 2];
      await channel?.write({ kind: 'data', bytes: message.subarray(1) }).catch(() => {});
    }
    // The protocol has no half-close, so a client that only sends closes with its last bytes in flight.
    for (const channel of channels) (await channel)?.end();
    using _limit = setTimeout(closeAll, LINGER_MS);
    await ended;
  } finally {
    closeAll();
  }
}

async function forwardOutput(
  channel: TaskChannel,
  write: (bytes: Uint8Array) => Promise<void>,
): Promise<void> {
  try {
    for await (const frame of channel) if (frame.kind === 'data') await write(frame.bytes);
  } finally {
    channel.destroy();
  }
}

async function forward(data: Duplex, port: number, dial: Dial): Promise<void> {
  const opening = Promise.try(() => {
    if (!isPort(port)) throw invalidArgument('invalid port');
    return dial(port);
  });
  void forwardInput(data, opening);
  await forwardOutput(await opening, (bytes) => send(data, bytes));
}

/** Reads to the end whatever becomes of the channel, because unread data would stop the other connections. */
async function forwardInput(data: Duplex, opening: Promise<TaskChannel>): Promise<void> {
  const channel = await opening.catch(() => null);
  if (data.destroyed) channel?.destroy();
  else data.once('close', () => channel?.destroy());
  try {
    for await (const bytes of data.iterator({ destroyOnReturn: false }))
      await channel?.write({ kind: 'data', bytes: bytes as Buffer }).catch(() => {});
    channel?.end();
  } catch {
    channel?.destroy();
  }
}
