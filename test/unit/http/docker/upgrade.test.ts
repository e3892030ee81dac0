/** Upgraded connections as `docker exec` uses them: settings in the request's body, then both ways. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createConnection, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';
import { startApiNode } from '../../../support/api-node.ts';

const SETTINGS = '{"Detach":false}';

/** An engine that reads the body before it responds, echoes its input, and closes on "bye". */
function serve(socket: Socket): void {
  let heard = '';
  let joined = false;
  socket.on('error', () => {});
  socket.on('data', (data: Buffer) => {
    heard += data.toString();
    if (heard.includes('/_ping')) {
      socket.end('HTTP/1.1 200 OK\r\nApi-Version: 1.41\r\nContent-Length: 0\r\nConnection: close\r\n\r\n');
    } else if (!joined && heard.endsWith(SETTINGS)) {
      joined = true;
      heard = '';
      socket.write('HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n');
    } else if (joined && heard.endsWith('bye')) socket.end(`heard ${heard}`);
  });
}

it('passes on the body of a request that becomes a stream, and the end of the stream', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'swarmd-upgrade-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const engine = createServer(serve).listen(join(directory, 'engine.sock'));
  await once(engine, 'listening');
  t.after(() => engine.close());
  const api = await startApiNode({ engineHost: `unix://${join(directory, 'engine.sock')}` });
  t.after(() => api.close());
  const client = createConnection(api.socketPath);
  t.after(() => client.destroy());
  const head = ['POST /v1.41/exec/abc/start HTTP/1.1', 'Host: docker', 'Connection: Upgrade', 'Upgrade: tcp'];
  client.write(`${[...head, `Content-Length: ${SETTINGS.length}`].join('\r\n')}\r\n\r\n${SETTINGS}`);
  let answer = '';
  client.on('data', (data: Buffer) => {
    answer += data.toString();
    if (answer.endsWith('\r\n\r\n')) client.write('bye');
  });
  await once(client, 'end');
  assert.match(answer, /^HTTP\/1\.1 101 UPGRADED\r\n[^]*\r\n\r\nheard bye$/);
});
