/** An HTTP proxy that adds a token to every request, for programs such as `docker` that cannot send one. */
import { createServer, type IncomingMessage, request, type Server } from 'node:http';
import type { Duplex } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { errorMessage } from '../../../base/errors.ts';

export function tokenProxy(token: string, dial: () => Promise<Duplex>): Server {
  const headersOf = ({ rawHeaders }: IncomingMessage): string[] => [
    ...rawHeaders.filter((_, at) => rawHeaders[at - (at % 2)]?.toLowerCase() !== 'authorization'),
    ...['Authorization', `Bearer ${token}`],
  ];
  // The upload of a build context may take any time.
  const server = createServer({ requestTimeout: 0 }, (from, to) => {
    const fail = (error: unknown): void => {
      if (to.headersSent) to.destroy();
      else
        to.writeHead(502, { 'Content-Type': 'application/json' }).end(
          JSON.stringify({ message: errorMessage(error) }),
        );
    };
    dial().then((daemon) => {
      const options = { method: from.method, path: from.url, headers: headersOf(from), setHost: false };
      const call = request({ ...options, createConnection: () => daemon }, (response) => {
        to.writeHead(response.statusCode ?? 502, response.rawHeaders).flushHeaders();
        pipeline(response, to).catch(fail);
      });
      to.once('close', () => daemon.destroy());
      from.pipe(call.on('error', fail));
    }, fail);
  });
  server.on('upgrade', (from, client, head) => {
    client.on('error', () => {});
    const tunnel = async (): Promise<void> => {
      const daemon = await dial();
      const fields = headersOf(from).map((text, at) => (at % 2 === 0 ? `${text}: ` : `${text}\r\n`));
      daemon.write(`${from.method} ${from.url} HTTP/1.1\r\n${fields.join('')}\r\n`);
      // Docker's clients state the length of an upgrade's body, so it needs no chunk headers.
      for await (const chunk of from) daemon.write(chunk);
      daemon.write(head);
      await pipeline(client, daemon, client);
    };
    tunnel().catch(() => client.destroy());
  });
  return server;
}
