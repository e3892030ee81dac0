/**
 * A web application without a graceful shutdown: it exits at SIGTERM, whatever is in flight.
 *
 * It responds with its version, the length of the request's body and the client's address, after `?wait=MS`.
 */
import { createServer } from 'node:http';

const server = createServer({ requestTimeout: 0 }, (request, response) => {
  const waitMs = Number(new URL(request.url ?? '/', 'http://task').searchParams.get('wait'));
  let bytes = 0;
  request.on('data', (chunk: Buffer) => {
    bytes += chunk.length;
  });
  request.on('end', () => {
    const body = `${process.env['VERSION']} ${bytes} ${String(request.headers['x-forwarded-for'])}`;
    setTimeout(() => response.end(body), waitMs);
  });
});
process.on('SIGTERM', () => process.exit(0));
server.listen(Number(process.env['PORT'] ?? 80));
