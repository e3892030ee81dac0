/**
 * The program of test services: answers every request on PORT with its environment and arguments as JSON. Ends at
 * once on SIGTERM, or with the code in the path `/exit/CODE`. `/unless/FILE` fails where its directory has the file. `/echo`
 * streams the request's body back. Prints a line at its start.
 */
import { existsSync } from 'node:fs';
import { createServer } from 'node:http';

const port = Number(process.env['PORT'] ?? 0);
const server = createServer((request, response) => {
  if (request.url === '/echo') return void request.pipe(response);
  const exit = /^\/exit\/(\d+)$/.exec(request.url ?? '');
  if (exit !== null) process.exit(Number(exit[1]));
  const unless = /^\/unless\/(\w+)$/.exec(request.url ?? '')?.[1];
  const status = unless !== undefined && existsSync(unless) ? 503 : 200;
  const body = { pid: process.pid, args: process.argv.slice(2), env: process.env };
  response.writeHead(status, { 'content-type': 'application/json', connection: 'close' });
  response.end(JSON.stringify(body));
});
process.on('SIGTERM', () => process.exit(0));
server.listen(port, () => {
  process.stdout.write(
    `slot ${process.env['SWARMD_SLOT']} answers, version ${process.env['VERSION'] ?? '1'}\n`,
  );
});
