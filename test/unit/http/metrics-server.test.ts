import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterEach, beforeEach, describe, it } from 'node:test';
import { ManualClock } from '../../support/fakes/manual-clock.ts';
import { silentLogger } from '../../../src/base/log.ts';
import {
  METRICS_CONNECTION_MS,
  METRICS_CONNECTIONS_MAX,
  MetricsServer,
} from '../../../src/http/metrics/server.ts';
import { freePort } from '../../support/free-port.ts';
import { waitFor } from '../../support/wait.ts';

const BODY = 'process_open_fds 3\n';

let clock: ManualClock;
let port: number;
let server: MetricsServer;
let fails: boolean;

beforeEach(async () => {
  clock = new ManualClock();
  port = await freePort();
  fails = false;
  const read = (): Promise<Buffer> =>
    fails ? Promise.reject(new Error('a secret path')) : Promise.resolve(Buffer.from(BODY));
  server = await MetricsServer.listen({ host: '127.0.0.1', port, read, clock, log: silentLogger });
});
afterEach(() => server.close());

async function connected(): Promise<Socket> {
  const socket = connect(port, '127.0.0.1');
  socket.on('error', () => {});
  await once(socket, 'connect');
  return socket;
}

/** The whole answer to raw bytes, up to the end of the connection. */
async function answerTo(request: string): Promise<string> {
  const socket = await connected();
  socket.write(request);
  return await text(socket);
}

describe('the port of metrics', () => {
  it('serves them, one request a connection', async () => {
    const answer = await answerTo('GET /metrics?x=1 HTTP/1.1\r\nHost: a\r\nConnection: keep-alive\r\n\r\n');
    assert.match(answer, /^HTTP\/1\.1 200 /);
    assert.match(answer, /Content-Type: text\/plain; version=0\.0\.4; charset=utf-8\r\n/);
    assert.ok(answer.endsWith(`\r\n\r\n${BODY}`));
    const head = await answerTo('HEAD /metrics HTTP/1.1\r\nHost: a\r\n\r\n');
    assert.match(head, /^HTTP\/1\.1 200 [^]*\r\n\r\n$/);
  });

  it('rejects other paths and methods', async () => {
    for (const path of ['/', '/swarmd/v1/info', '/services', '/metrics/', '//metrics', '/metrics/../info']) {
      assert.match(await answerTo(`GET ${path} HTTP/1.1\r\nHost: a\r\n\r\n`), /^HTTP\/1\.1 404 /, path);
    }
    const post = 'POST /metrics HTTP/1.1\r\nHost: a\r\nContent-Length: 100000000\r\n\r\nx';
    assert.match(await answerTo(post), /^HTTP\/1\.1 405 [^]*Allow: GET, HEAD\r\n/);
    assert.match(
      await answerTo(`GET /metrics HTTP/1.1\r\nX: ${'x'.repeat(20_000)}\r\n\r\n`),
      /^HTTP\/1\.1 431 /,
    );
  });

  it('does not reveal why reading failed', async () => {
    fails = true;
    const answer = await answerTo('GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n');
    assert.match(answer, /^HTTP\/1\.1 503 /);
    assert.doesNotMatch(answer, /secret/);
  });

  it('disconnects a slow client', async () => {
    const slow = await connected();
    slow.write('GET /metrics HTTP/1.1\r\n');
    // The server has it once it answers a later one.
    await answerTo('GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n');
    clock.advance(METRICS_CONNECTION_MS);
    await once(slow, 'close');
  });

  it('makes room for a new client when there are too many', async () => {
    const silent: Socket[] = [];
    while (silent.length < METRICS_CONNECTIONS_MAX + 5) silent.push((await connected()).resume());
    assert.match(await answerTo('GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n'), /^HTTP\/1\.1 200 /);
    await waitFor('the oldest to be closed', () => silent.slice(0, 6).every(({ destroyed }) => destroyed));
    assert.ok(silent.slice(6).every(({ destroyed }) => !destroyed));
    for (const socket of silent) socket.destroy();
  });
});
