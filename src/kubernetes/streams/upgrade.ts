/** Upgrades a request to WebSocket or SPDY, with one of Kubernetes' subprotocols. */
import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { createWebSocketStream, WebSocketServer } from 'ws';
import { invalidArgument, SwarmdError } from '../../base/errors.ts';
import { SPDY_PING } from './spdy.ts';

/** The arguments of the `upgrade` event. */
export interface Upgrade {
  readonly request: IncomingMessage;
  readonly socket: Duplex;
  readonly head: Buffer;
}

/** The subprotocols that a route speaks over each transport, the preferred first. */
export type Subprotocols = Readonly<Record<Handshake['transport'], readonly string[]>>;

export interface Handshake {
  readonly transport: 'websocket' | 'spdy/3.1';
  readonly subprotocol: string;
  readonly upgrade: Upgrade;
}

const MESSAGE_BYTES_MAX = 4 * 1024 * 1024;
/** While its input waits, only a write shows that a client is gone, and shows the client that the server is not. */
const PROBE_MS = 5_000;

/** Throws INVALID_ARGUMENT unless the request offers one of the subprotocols. */
export function negotiate(upgrade: Upgrade | null, subprotocols: Subprotocols): Handshake {
  const { headers = {} } = upgrade?.request ?? {};
  const transport = headers.upgrade?.toLowerCase();
  if (upgrade === null || (transport !== 'websocket' && transport !== 'spdy/3.1'))
    throw invalidArgument('Upgrade request required');
  const header = headers[transport === 'websocket' ? 'sec-websocket-protocol' : 'x-stream-protocol-version'];
  const offers = String(header).split(/\s*,\s*/);
  const subprotocol = subprotocols[transport].find((one) => offers.includes(one));
  if (subprotocol !== undefined) return { transport, subprotocol, upgrade };
  throw invalidArgument(`unable to upgrade: the server speaks ${subprotocols[transport].join(', ')}`);
}

/** Completes the handshake. Each chunk that is read from a WebSocket is one message, as is each one written. */
export async function accept({ transport, subprotocol, upgrade }: Handshake): Promise<Duplex> {
  const { request, socket, head } = upgrade;
  const gone = (): Error => new SwarmdError('CANCELLED', 'the client went away');
  const probe = (write: () => void): void => {
    const timer = setInterval(() => socket.writable && socket.writableLength === 0 && write(), PROBE_MS);
    socket.once('close', () => clearInterval(timer));
  };
  if (socket.destroyed) throw gone();
  if (transport === 'spdy/3.1') {
    const headers = `Connection: Upgrade\r\nUpgrade: SPDY/3.1\r\nX-Stream-Protocol-Version: ${subprotocol}`;
    socket.write(`HTTP/1.1 101 Switching Protocols\r\n${headers}\r\n\r\n`);
    if (head.length > 0) socket.unshift(head);
    probe(() => socket.write(SPDY_PING));
    return socket;
  }
  const options = { noServer: true, clientTracking: false, maxPayload: MESSAGE_BYTES_MAX };
  return await new Promise((resolve, reject) => {
    socket.once('close', () => reject(gone()));
    const server = new WebSocketServer({ ...options, handleProtocols: () => subprotocol });
    server.handleUpgrade(request, socket, head, (webSocket) => {
      const stream = createWebSocketStream(webSocket, {
        readableObjectMode: true,
        readableHighWaterMark: 2,
        decodeStrings: false,
      });
      probe(() => webSocket.pong());
      // The default has no status code, which clients report as an error.
      stream._final = (done) => {
        webSocket.close(1000);
        done();
      };
      resolve(stream.on('error', () => {}));
    });
  });
}

/** Resolves once the bytes have left the stream's buffer. */
export function send(stream: Duplex, bytes: Uint8Array | string): Promise<void> {
  return new Promise((resolve, reject) => {
    stream.write(bytes, (error) => (error ? reject(error) : resolve()));
  });
}
