/** The limits of the router's leniency. What it passes is compared with Traefik in test/compliance/. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { createServer, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { describe, test, type TestContext } from 'node:test';
import * as fc from 'fast-check';
import { HeadFilter } from '../../../../src/ingress/http/tasks/untidy-heads.ts';
import { Reader } from '../../../support/router/differential/messages.ts';
import { HOST, listen, replyTo, Rig, type Setup, startTask, until } from '../../../support/router/rig.ts';

const OK = 'HTTP/1.1 200 OK\r\n';
const REST = ` HTTP/1.1\r\nHost: ${HOST}\r\n`;
const MINUTE_MS = 60_000;

function filtered(pieces: readonly string[], bytesMax = 1_000): string {
  const filter = new HeadFilter(bytesMax);
  filter.expect();
  return pieces.map((piece) => filter.pass(Buffer.from(piece, 'latin1')).toString('latin1')).join('');
}

function statusesOf(received: string): string[] {
  return received.match(/(?<=HTTP\/1.1 )\d+/g) ?? [];
}

/** A router whose task takes any method, and the request lines and bodies that reached it. */
async function recorded(t: TestContext, setup: Setup = {}): Promise<{ rig: Rig; seen: string[] }> {
  const seen: string[] = [];
  const serve = async (socket: Socket, reader: Reader): Promise<void> => {
    for (;;) {
      const line = await reader.line();
      const { body } = await reader.body(await reader.fields(), 'none');
      seen.push(line.replace('HTTP/1.1', body).trim());
      socket.write(`${OK}Content-Length: 2\r\n\r\nok`);
    }
  };
  const task = createServer((socket) => void serve(socket, new Reader(socket)).catch(() => {}));
  return { rig: await Rig.start(t, { ...setup, tasks: [await listen(t, task)] }), seen };
}

describe('the head of a response', { timeout: 60_000 }, () => {
  test('is tidied alike however it is split, and its body is never touched', async () => {
    const body = 'HTTP/1.1 100 Continue\r\n\r\nA : b\n c\n\n';
    const hints = 'HTTP/1.1 103 Early Hints\r\nLink: a\r\n\r\n';
    const heads = fc.constantFrom(
      [`${OK}A: b\r\n\r\n`, `${OK}A: b\r\n\r\n`],
      ['HTTP/1.1 101 Go\nA: b\n\n', 'HTTP/1.1 101 Go\r\nA: b\r\n\r\n'],
      [`\r\nHTTP/1.1 100\r\n\r\n${hints}${OK}A : b\n\tc\xa0 \r\n\n`, `${hints}${OK}A: b c\xa0\r\n\r\n`],
      [
        `${OK}Content-Length: 7 \r\nA: b\r\ncontent-length:7\r\n\r\n`,
        `${OK}Content-Length: 7\r\nA: b\r\n\r\n`,
      ],
      [`${OK}A: b\r\n Content-Length: 0\r\n\r\n`, `${OK}A: b Content-Length: 0\r\n\r\n`],
    );
    await fc.assert(
      fc.property(heads, fc.array(fc.nat(130)), ([sent, tidy], cuts) => {
        const ends = [0, ...cuts.toSorted((a, b) => a - b)];
        const pieces = ends.map((at, index) => (sent + body).slice(at, ends[index + 1]));
        assert.equal(filtered(pieces), tidy + body);
      }),
      { numRuns: 1_000 },
    );
  });

  test('is not held back if it is no HTTP, or too large', () => {
    assert.equal(filtered(['HT', 'ML']), 'HTML');
    assert.equal(filtered([OK, 'A: bcd'], 20), `${OK}A: bcd`);
  });

  test('gets 502 if its length is ambiguous in any spelling, or a line could be read as two', async (t) => {
    let head = '';
    const task = createServer((socket) =>
      socket.once('data', () => socket.end(`${OK}${head}\r\n\r\n0\r\n\r\n`)),
    );
    const rig = await Rig.start(t, { tasks: [await listen(t, task)] });
    for (head of [
      'Content-Length: 5\r\nContent-Length: 4',
      'Content-Length : 5\r\nContent-Length: 5\r\nContent-Length: 4',
      'Content-Length: 5, 5',
      'Content-Length: 0\r\n 5',
      'Content-Length: 5\r\nTransfer-Encoding : chunked',
      'Transfer-Encoding:\r\n chunked\r\nContent-Length\t: 5',
      'Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked',
      ' Content-Length: 5',
      'A: b\rSet-Cookie: c=d',
      'A : b\r\r\n c',
      'A: b\0',
    ])
      assert.equal((await rig.fetch()).status, 502, head);
  });
});

describe('an unusual request line', { timeout: 60_000 }, () => {
  test('passes after other requests, with a body that comes later, and ends the connection', async (t) => {
    const { rig, seen } = await recorded(t);
    const client = rig.raw(`GET /first${REST}\r\n`);
    await until(t, () => client.received().endsWith('ok'));
    client.socket.write(`BAN /\xc3\xb6${REST}Expect: 100-continue\r\nContent-Length: 4\r\n\r\n`, 'latin1');
    await until(t, () => client.received().includes(' 100 '));
    client.socket.write(`bodyGET /further${REST}\r\n`);
    assert.deepEqual(statusesOf(await client.closed), ['200', '100', '200']);
    assert.deepEqual(seen, ['GET /first', 'BAN /\xc3\xb6 body']);
  });

  test('meets the guards of its own path', async (t) => {
    const { rig, seen } = await recorded(t, { routes: [{}, { path: '/admin', allow: ['192.0.2.0/24'] }] });
    for (const line of ['LIST /admin', 'GET /admin/\xc3\xb6', `LIST http://${HOST}/admin`])
      assert.deepEqual(statusesOf(await rig.raw(`${line}${REST}\r\n`).closed), ['403'], line);
    assert.deepEqual(seen, []);
  });

  test('makes nothing else acceptable', async (t) => {
    const { rig, seen } = await recorded(t);
    for (const bytes of [
      `LIST /${REST}Content-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n`,
      `LIST /${REST}Content-Length : 0\r\n\r\n`,
      `LIST /${REST}A: b\nC: d\r\n\r\n`,
      `LIST /a b${REST}\r\n`,
      `LIST /a\rb${REST}\r\n`,
      `LI(ST /${REST}\r\n`,
      `head /${REST}\r\n`,
      `connect /${REST}\r\n`,
    ])
      assert.match(await rig.raw(bytes).closed, /^HTTP\/1.1 400 .*\r\n\r\nThe .*\.\n$/s, bytes);
    assert.deepEqual(seen, []);
  });

  test('has the same reserved methods over HTTP/2', async (t) => {
    const { rig, seen } = await recorded(t);
    for (const method of ['head', 'Connect', 'PRI']) {
      const [headers] = await once(rig.session().request({ ':method': method }).end(), 'response');
      assert.equal(headers[':status'], 400, method);
    }
    assert.deepEqual(seen, []);
  });

  test('gets a status at once after an ignored upgrade, which leaves the connection usable', async (t) => {
    const { rig } = await recorded(t);
    const offer = `GET /${REST}Connection: Upgrade\r\nUpgrade: h2c\r\n\r\n`;
    const client = rig.raw(offer);
    await until(t, () => statusesOf(client.received()).length === 1);
    client.socket.write(offer);
    await until(t, () => statusesOf(client.received()).length === 2);
    client.socket.write(`LIST /${REST}\r\n`);
    assert.deepEqual(statusesOf(await client.closed), ['200', '200', '400']);
    assert.partialDeepStrictEqual(rig.traffic.routes(), [{ route: '', errors: [{ cause: 'bad-request' }] }]);
  });

  test('is never taken from the body of a request that was answered early', async (t) => {
    const { rig, seen } = await recorded(t, { routes: [{}, { path: '/admin', allow: ['192.0.2.0/24'] }] });
    const client = rig.raw(`POST /admin${REST}Content-Length: 2\r\n\r\n`);
    await until(t, () => client.received().endsWith('allowed.\n'));
    client.socket.write(`xxLIST /${REST}\r\n`);
    assert.deepEqual(statusesOf(await client.closed), ['403', '400']);
    assert.deepEqual(seen, []);
  });
});

describe('an upload', { timeout: 60_000 }, () => {
  test('gets the response of a task that closes without reading it', async (t) => {
    const task = await startTask(t, (_, response) =>
      response.writeHead(401, { connection: 'close' }).end('no'),
    );
    const rig = await Rig.start(t, { tasks: [task] });
    for (let count = 0; count < 10; count++) {
      const { status, body } = await rig.fetch({ method: 'POST' }, Buffer.alloc(5_000_000));
      assert.deepEqual([status, body], [401, 'no']);
    }
  });

  test('gets 502 if the task closes without a response', async (t) => {
    const rig = await Rig.start(t, { tasks: [await startTask(t, ({ socket }) => socket.destroy())] });
    assert.equal((await rig.fetch({ method: 'POST' }, Buffer.alloc(5_000_000))).status, 502);
  });

  test('is followed by an upgrade only once it is complete', async (t) => {
    const task = createServer((socket) =>
      socket.on('data', (chunk) => {
        if (!String(chunk).endsWith('!')) return;
        socket
          .removeAllListeners('data')
          .write('HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n');
        socket.pipe(socket);
      }),
    );
    const rig = await Rig.start(t, { tasks: [await listen(t, task)] });
    const head = `POST /${REST}Connection: Upgrade\r\nUpgrade: tcp\r\nContent-Length: 2\r\n\r\n`;
    const client = rig.raw(`${head}a`);
    await until(t, () => rig.inFlight === 1);
    client.socket.write('!first ');
    await until(t, () => client.received().endsWith('\r\n\r\nfirst '));
    client.socket.end('last');
    assert.match(await client.closed, /^HTTP\/1.1 101 .*first last$/s);
    assert.deepEqual(statusesOf(await rig.raw(`${head}!`).closed), ['502']);
  });
});

describe('the default timeouts', { timeout: 60_000 }, () => {
  async function waiting(t: TestContext): Promise<{ rig: Rig; arrived: Promise<ServerResponse> }> {
    const { promise, resolve } = Promise.withResolvers<ServerResponse>();
    const rig = await Rig.start(t, { tasks: [await startTask(t, (_, response) => resolve(response))] });
    return { rig, arrived: promise };
  }

  test('spare a long poll, and then a quiet stream', async (t) => {
    const { rig, arrived } = await waiting(t);
    const head = once(rig.open().end(), 'response');
    const source = await arrived;
    rig.clock.advance(15 * MINUTE_MS);
    source.flushHeaders();
    const [response] = (await head) as [IncomingMessage];
    rig.clock.advance(120 * MINUTE_MS);
    source.end('event');
    assert.deepEqual([response.statusCode, await text(response)], [200, 'event']);
  });

  for (const [what, waitMs, isSent, errors] of [
    ['count a client that gives up after a minute against the task', MINUTE_MS, true, 1],
    ['do not count one that gives up sooner', MINUTE_MS - 1, true, 0],
    ['do not count one that gives up within its upload', 2 * MINUTE_MS, false, 0],
  ] as const)
    test(what, async (t) => {
      const { rig, arrived } = await waiting(t);
      const sent = rig.open({ method: 'POST' });
      sent.write('part');
      const { req } = await arrived;
      rig.clock.advance(2 * MINUTE_MS);
      if (isSent) {
        sent.end();
        await text(req);
      }
      rig.clock.advance(waitMs);
      sent.destroy();
      await until(t, () => rig.inFlight === 0);
      assert.partialDeepStrictEqual(rig.traffic.services(['shop']), [
        { stable: { requests: errors, errors } },
      ]);
    });

  for (const [what, stall] of [
    ['its client does not read', (client, task) => (client.pause(), task.write(Buffer.alloc(2 ** 26)))],
    ['its task does not read', (client, task) => (task.pause(), client.write(Buffer.alloc(2 ** 26)))],
    ['its client has left, and its task stays', (client) => client.destroy()],
  ] satisfies [string, (client: Socket, task: Socket) => unknown][])
    test(`spare a quiet WebSocket, and end it once ${what}`, async (t) => {
      const task = createServer({ allowHalfOpen: true });
      const rig = await Rig.start(t, { tasks: [await listen(t, task)] });
      const upgrade = 'Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n';
      const client = rig.raw(`GET /${REST}${upgrade}`);
      const [socket] = (await once(task, 'connection')) as [Socket];
      await once(socket, 'data');
      socket.write(`HTTP/1.1 101 OK\r\n${upgrade}`);
      await until(t, () => client.received() !== '');
      rig.clock.advance(30 * MINUTE_MS);
      assert.equal(rig.inFlight, 1);
      stall(client.socket, socket);
      await rig.advanceUntil(
        until(t, () => rig.inFlight === 0),
        10_000,
      );
      assert.equal(rig.traffic.routes()[0]?.errors?.[0]?.cause, 'idle-timeout');
    });

  test('end an upload that stalls', async (t) => {
    const { rig, arrived } = await waiting(t);
    const sent = rig.open({ method: 'POST' });
    sent.write('part');
    await arrived;
    rig.clock.advance(6 * MINUTE_MS);
    assert.equal((await replyTo(sent)).status, 408);
  });

  test('end a response that the client does not read', async (t) => {
    const { rig, arrived } = await waiting(t);
    const head = once(rig.open().end(), 'response');
    const source = await arrived;
    source.write(Buffer.alloc(50_000_000));
    const [response] = (await head) as [IncomingMessage];
    await rig.advanceUntil(once(source, 'close'), MINUTE_MS);
    await assert.rejects(text(response));
  });
});
