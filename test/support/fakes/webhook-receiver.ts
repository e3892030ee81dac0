/** A receiver of webhooks on loopback. It verifies signatures with WebCrypto, and shares no code with the sender. */
import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import type { HistoryEvent } from '../../../src/model/history/event.ts';

export interface Delivery {
  readonly path: string;
  readonly id: string;
  readonly headers: IncomingHttpHeaders;
  readonly raw: string;
  readonly body: {
    readonly type: string;
    readonly timestamp: string;
    readonly text: string;
    readonly data: { readonly clusterId: string; readonly count: number; readonly events: HistoryEvent[] };
  };
}

export class WebhookReceiver {
  readonly deliveries: Delivery[] = [];
  /** A status, or a function that responds or does not. */
  answer: number | ((response: ServerResponse) => void) = 204;
  connections = 0;
  #port = 0;
  readonly #server = createServer(async (request, response) => {
    const raw = await text(request).catch(() => null);
    if (raw === null) return;
    const { url: path = '', headers } = request;
    const body = headers['content-type'] === 'application/json' ? JSON.parse(raw) : raw;
    this.deliveries.push({ path, id: String(headers['webhook-id']), headers, raw, body });
    if (typeof this.answer === 'number') response.writeHead(this.answer).end();
    else this.answer(response);
  }).on('connection', (socket) => {
    this.connections += 1;
    socket.on('close', () => {
      this.connections -= 1;
    });
  });

  get origin(): string {
    return `http://127.0.0.1:${this.#port}`;
  }

  /** After `stop`, it listens on the same port again. */
  async start(port = this.#port): Promise<this> {
    await once(this.#server.listen(port, '127.0.0.1'), 'listening');
    this.#port = (this.#server.address() as AddressInfo).port;
    return this;
  }

  stop(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }
}

export async function isSigned({ id, headers, raw }: Delivery, secret: string): Promise<boolean> {
  const bytes = (base64: string) => Uint8Array.from(atob(base64), (one) => one.charCodeAt(0));
  const algorithm = { name: 'HMAC', hash: 'SHA-256' };
  const key = await crypto.subtle.importKey('raw', bytes(secret.replace(/^whsec_/, '')), algorithm, false, [
    'verify',
  ]);
  const [version, signature = ''] = String(headers['webhook-signature']).split(',');
  const signed = new TextEncoder().encode([id, headers['webhook-timestamp'], raw].join('.'));
  return version === 'v1' && (await crypto.subtle.verify('HMAC', key, bytes(signature), signed));
}
