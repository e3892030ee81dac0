/**
 * A keep-alive HTTP server that shuts down gracefully: after SIGTERM it responds on open connections with `Connection:
 * close`, and exits when none is left.
 */
import { createServer } from 'node:http';

let ending = false;
const server = createServer((_request, response) => {
  response.writeHead(200, { ...(ending ? { connection: 'close' } : {}) });
  response.end(`${process.env['VERSION']} ${process.env['SWARMD_SLOT']}`);
});
server.keepAliveTimeout = 0;
process.on('SIGTERM', () => {
  ending = true;
  // `server.close` would also close idle connections, on which a request may be in flight.
  const timer = setInterval(() => {
    server.getConnections((_error, count) => {
      if (count === 0) process.exit(0);
    });
  }, 20);
  timer.ref();
});
server.listen(Number(process.env['PORT'] ?? 80));
