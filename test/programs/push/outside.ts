/**
 * The shop's customers, and the receiver of alerts on port 9000. It prints a line of JSON for each request and alert.
 * The arguments are the addresses of the nodes. Each has one customer that reads and one that writes.
 */
import { once } from 'node:events';
import { createServer, type IncomingMessage, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';

export interface Exchange {
  readonly id: number;
  readonly address: string;
  readonly method: string;
  readonly startedAt: number;
  readonly endedAt: number;
  /** 0 without a response. */
  readonly status: number;
  readonly body: string;
}

const REQUESTS_MAX = 200_000;
let count = 0;

async function send(host: string, method: string, id: number): Promise<Pick<Exchange, 'status' | 'body'>> {
  const [headers, signal] = [{ host: 'shop.test' }, AbortSignal.timeout(30_000)];
  const sent = request({ host, method, path: `/cgi-bin/shop?${id}`, headers, signal }).on('error', () => {});
  const [response] = (await once(sent.end(), 'response')) as [IncomingMessage];
  return { status: response.statusCode ?? 0, body: await text(response) };
}

async function customer(address: string, method: string, pauseMs: number): Promise<void> {
  while (count < REQUESTS_MAX) {
    const [id, startedAt] = [++count, Date.now()];
    const result = await send(address, method, id).catch((error: unknown) => ({
      status: 0,
      body: String(error),
    }));
    const exchange: Exchange = { id, address, method, startedAt, endedAt: Date.now(), ...result };
    process.stdout.write(`${JSON.stringify(exchange)}\n`);
    await pause(pauseMs);
  }
}

createServer((alert, response) => {
  void text(alert).then((body) => process.stdout.write(`${body}\n`, () => response.end()));
})
  .listen(9000)
  .unref();
await Promise.all(
  process.argv.slice(2).flatMap((one) => [customer(one, 'GET', 100), customer(one, 'POST', 500)]),
);
