import assert from 'node:assert/strict';
import { once } from 'node:events';
import {
  Agent,
  createServer as createHttpServer,
  type IncomingMessage,
  type RequestListener,
  type ServerResponse,
} from 'node:http';
import { createServer } from 'node:net';
import { text } from 'node:stream/consumers';
import { describe, test } from 'node:test';
import { HOST, listen, refusingPort, replyTo, Rig, startTask, until } from '../../../support/router/rig.ts';

const echo: RequestListener = (request, response) => void request.pipe(response);
const named =
  (name: string): RequestListener =>
  (_, response) =>
    void response.end(name);

describe('retries', { timeout: 60_000 }, () => {
  test('a POST of any size goes to another task if one refuses the connection', async (t) => {
    const tasks = [await startTask(t, echo), (await refusingPort(t)).port];
    const rig = await Rig.start(t, { tasks });
    const body = Array.from({ length: 200_000 }, (_, index) => index).join();
    for (let i = 0; i < 3; i++) assert.ok((await rig.fetch({ method: 'POST' }, body)).body === body);
    const [traffic] = rig.traffic.services(['shop'], true);
    assert.equal(traffic?.stable?.errors, 1, 'the task is tried once, and then ejected');
  });

  test('only an idempotent request with a small body is repeated after a task has read it', async (t) => {
    let drops = 0;
    let seen = 0;
    const task = await startTask(t, (request, response) => {
      seen++;
      void text(request).then((body) => (drops-- > 0 ? response.destroy() : response.end(body)));
    });
    const rig = await Rig.start(t, { tasks: [task] });
    for (const [method, body, dropped, status, sends] of [
      ['GET', '', 1, 200, 2],
      ['PUT', 'small', 2, 200, 3],
      ['PUT', 'x'.repeat(100_000), 1, 502, 1],
      ['POST', 'small', 1, 502, 1],
      ['GET', '', 9, 502, 3],
    ] as const) {
      [drops, seen] = [dropped, 0];
      const reply = await rig.fetch({ method }, body);
      assert.deepEqual([reply.status, seen], [status, sends], method);
      if (status === 200) assert.equal(reply.body, body);
    }
  });

  test('a body that is still arriving is repeated from its start', async (t) => {
    let seen = 0;
    const task = await startTask(t, (request, response) =>
      seen++ === 0 ? response.destroy() : echo(request, response),
    );
    const sent = (await Rig.start(t, { tasks: [task] })).open({ method: 'PUT' });
    const reply = replyTo(sent);
    sent.write('one ');
    await until(t, () => seen === 2);
    sent.end('two');
    assert.equal((await reply).body, 'one two');
  });
});

describe('holding', { timeout: 60_000 }, () => {
  test('requests wait for a task, up to a number, and are dropped when their client leaves', async (t) => {
    const rig = await Rig.start(t, {}, { heldMax: 2 });
    const reply = rig.fetch({ method: 'POST' }, 'x'.repeat(500_000));
    const leaving = rig.open().end();
    await until(t, () => rig.held === 2);
    assert.deepEqual(rig.traffic.takeWanted(), ['shop']);
    assert.equal((await rig.fetch()).status, 503);
    leaving.destroy();
    await until(t, () => rig.held === 1);
    rig.update({ tasks: [await startTask(t, echo)] });
    assert.equal((await reply).body.length, 500_000);
  });

  test('a request gets 503 after the holding time, or when its route is removed', async (t) => {
    const rig = await Rig.start(t, { routes: [{ holdMs: 5_000 }] });
    const first = rig.fetch();
    await until(t, () => rig.held === 1);
    rig.clock.advance(4_900);
    const second = rig.fetch();
    await until(t, () => rig.held === 2);
    rig.clock.advance(100);
    assert.equal((await first).status, 503);
    assert.equal(rig.held, 1);
    rig.update({ routes: [] });
    assert.equal((await second).status, 503);
  });

  test('a request waits for a task that does not listen yet, but not for one that never does', async (t) => {
    const { port, release } = await refusingPort(t);
    const rig = await Rig.start(t, { tasks: [port] });
    const lost = rig.fetch();
    await until(t, () => rig.held === 1);
    rig.clock.stall(60_000);
    assert.equal((await rig.advanceUntil(lost, 100)).status, 502);
    assert.equal((await rig.advanceUntil(rig.fetch(), 1)).status, 502);

    const starting = await Rig.start(t, { tasks: [port] });
    const replies = Promise.all([1, 2, 3].map(() => starting.fetch({ method: 'POST' }, 'order')));
    await until(t, () => starting.held === 3);
    release();
    await startTask(t, echo, port);
    starting.clock.advance(100);
    assert.deepEqual(
      (await replies).map(({ body }) => body),
      ['order', 'order', 'order'],
    );
  });
});

describe('timeouts', { timeout: 60_000 }, () => {
  test('the response timeout begins at the end of the upload, and a pause in that is 408', async (t) => {
    let received = '';
    let ends = 0;
    const task = await startTask(t, (request) =>
      request.on('data', (chunk) => (received += chunk)).on('end', () => ends++),
    );
    const rig = await Rig.start(t, { tasks: [task], routes: [{ timeoutMs: 1_000, idleTimeoutMs: 400_000 }] });
    const upload = rig.open({ method: 'POST' });
    const reply = replyTo(upload);
    for (const expected of ['x', 'xx']) {
      upload.write('x');
      await until(t, () => received === expected);
      rig.clock.advance(399_000);
    }
    upload.end();
    await until(t, () => ends === 1);
    rig.clock.advance(1_100);
    assert.equal((await reply).status, 504);

    const stalled = rig.open({ method: 'POST' });
    stalled.write('y');
    await until(t, () => received === 'xxy');
    rig.clock.advance(400_100);
    assert.equal((await replyTo(stalled)).status, 408);
  });

  test('a response that pauses for too long is broken', async (t) => {
    const task = await startTask(t, (_, response) => response.write('part'));
    const rig = await Rig.start(t, { tasks: [task], routes: [{ idleTimeoutMs: 1_000 }] });
    const [response] = (await once(rig.open().end(), 'response')) as [IncomingMessage];
    rig.clock.advance(1_100);
    await assert.rejects(text(response), { code: 'ECONNRESET' });
  });
});

describe('changes', { timeout: 60_000 }, () => {
  test('a withdrawn task finishes its request, gets no other, and has its connection closed', async (t) => {
    const arrived = Promise.withResolvers<ServerResponse>();
    const rig = await Rig.start(t, {
      tasks: [await startTask(t, (_, response) => arrived.resolve(response))],
    });
    const slow = rig.fetch();
    const response = await arrived.promise;
    const closed = once(response.req.socket, 'close');
    rig.update({ tasks: [await startTask(t, named('new'))] });
    assert.equal((await rig.fetch()).body, 'new');
    response.end('old');
    assert.equal((await slow).body, 'old');
    await closed;
  });

  test('requests to a withdrawn task end early only if its host is silent', async (t) => {
    const next = await startTask(t, named('new'));
    for (const [isSilent, expected] of [
      [false, [200, 'old', 200]],
      [true, [200, 'new', 502]],
    ] as const) {
      const open: ServerResponse[] = [];
      const server = createHttpServer((_, response) => void open.push(response));
      const rig = await Rig.start(t, { tasks: [await listen(t, server)] });
      const replies = Promise.all([rig.fetch(), rig.fetch({ method: 'POST' })]);
      await until(t, () => open.length === 2);
      rig.update({ tasks: [next] });
      rig.clock.advance(1_000);
      // Without this wait, the check's time is over before its connect can succeed.
      if (!isSilent) await once((await once(server, 'connection'))[0], 'close');
      rig.clock.advance(5_000);
      for (const response of open) response.end('old');
      const [get, post] = await replies;
      assert.deepEqual([get.status, get.body, post.status], expected);
    }
  });

  test('a cookie keeps a client with its task on every router, until that task is gone', async (t) => {
    const [a, b] = [await startTask(t, named('a')), await startTask(t, named('b'))];
    const setup = { tasks: [a, b], routes: [{ sticky: true }] };
    const [one, other] = [await Rig.start(t, setup), await Rig.start(t, setup)];
    const first = await one.fetch();
    const [cookie = '', ...attributes] = first.headers['set-cookie']?.[0]?.split('; ') ?? [];
    assert.deepEqual(attributes, ['Path=/', 'HttpOnly', 'SameSite=Lax']);
    const options = { headers: { cookie: `x=1; ${cookie}; y=2` } };
    for (const rig of [one, one, other, other]) {
      const { body, headers } = await rig.fetch(options);
      assert.deepEqual([body, headers['set-cookie']], [first.body, undefined]);
    }
    one.update({ tasks: [first.body === 'a' ? b : a] });
    const moved = await one.fetch(options);
    assert.notEqual(moved.body, first.body);
    assert.equal(moved.headers['set-cookie']?.length, 1);
  });

  test('a retired router serves the next request of each connection, and then closes it', async (t) => {
    const pending: ServerResponse[] = [];
    const task = await startTask(t, ({ url }, response) =>
      url === '/slow' ? pending.push(response) : response.end(),
    );
    const rig = await Rig.start(t, { tasks: [task] });
    const agent = new Agent({ keepAlive: true });
    await rig.fetch({ agent });
    const idle = rig.raw(`GET / HTTP/1.1\r\nHost: ${HOST}\r\n\r\n`);
    const session = rig.session();
    const stream = session.request({ ':path': '/slow' });
    await until(t, () => pending.length === 1 && idle.received() !== '');
    rig.router.retire();
    await once(session, 'goaway');
    const last = await rig.fetch({ agent });
    assert.deepEqual([last.status, last.headers.connection], [200, 'close']);
    pending[0]?.end('done');
    assert.equal(await text(stream), 'done');
    rig.clock.advance(6_000);
    await idle.closed;
    await until(t, () => !rig.router.hasConnections);
  });

  test('a taken port is reported once and retried, and leaves the other port open', async (t) => {
    const holder = createServer();
    const httpPort = await listen(t, holder);
    const rig = await Rig.start(t, { httpPort });
    const [http, https] = rig.router.status();
    assert.deepEqual([http?.state, http?.isTaken, https?.state], ['failed', true, 'listening']);
    assert.match(http?.error ?? '', /HTTP port \d+ is in use/);
    holder.close();
    rig.clock.advance(2_000);
    await until(t, () => rig.router.status()[0]?.state === 'listening');
    assert.equal(rig.warnings.length, 1);
  });
});
