/** Kubernetes' port forwarding: for each connection, a client opens a stream for errors and then one for data. */
import type { Duplex } from 'node:stream';
import { errorMessage, invalidArgument } from '../../base/errors.ts';
import type { TaskChannel } from '../../model/task-io.ts';
import { serveSpdy } from './spdy.ts';
import { send, type Subprotocols } from './upgrade.ts';

/** Over WebSocket, the messages carry the bytes of SPDY. */
export const FORWARD_PROTOCOLS: Subprotocols = {
  websocket: ['SPDY/3.1+portforward.k8s.io'],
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

async function forward(data: Duplex, port: number, dial: Dial): Promise<void> {
  const opening = Promise.try(() => {
    if (!Number.isInteger(port) || port < 1 || port > 65_535) throw invalidArgument('invalid port');
    return dial(port);
  });
  void forwardInput(data, opening);
  const channel = await opening;
  try {
    for await (const frame of channel) if (frame.kind === 'data') await send(data, frame.bytes);
  } finally {
    channel.destroy();
  }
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
