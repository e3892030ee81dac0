/** What becomes of the requests at a task that must stop before its successor can start. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { describe, test } from 'node:test';
import {
  type Flow,
  STREAM_WATCH_MS,
  StreamWatch,
  TunnelTraffic,
} from '../../../../src/ingress/http/streams.ts';
import { routeDefaults } from '../../../../src/model/routes/route.ts';
import { HOST, listen, replyTo, Rig, routingOf, startTask, until } from '../../../support/router/rig.ts';

const CHECK_MS = 100;
const get = (path, more = '') => `GET ${path} HTTP/1.1\r\nHost: ${HOST}\r\n${more}\r\n`;

/** A router whose only task has a WebSocket and an event stream open, and leaves all other responses to the test. */
async function withStreams(t) {
  const responses = [];
  let events;
  const server = createServer((request, response) => {
    if (request.url !== '/events') return void responses.push(response);
    events = response.writeHead(200, { 'content-type': 'text/event-stream' });
    events.write('data: 1\n\n');
  });
  server.on('upgrade', (_, socket) =>
    socket.resume().write('HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n'),
  );
  const task = await listen(t, server);
  const rig = await Rig.start(t, { tasks: [task] });
  const streams = [
    rig.raw(get('/', 'Connection: Upgrade\r\nUpgrade: websocket\r\n')),
    rig.raw(get('/events')),
  ];
  await until(t, () => streams.every(({ received }) => received() !== ''));
  const successor = await startTask(t, (_, response) => response.end('new'));
  /** The router checks the host of a withdrawn task after a second, which must not time out. */
  const wait = async (ms) => {
    const checked = once(server, 'connection');
    rig.clock.advance(1_000);
    await once((await checked)[0], 'close');
    rig.clock.advance(ms - 1_000);
  };
  return { rig, task, successor, streams, responses, wait, sendEvent: () => events.write('data: 2\n\n') };
}

describe('the only task of a service stops', { timeout: 60_000 }, () => {
  test('streams are closed, an ordinary request finishes, and a new one waits for the successor', async (t) => {
    const { rig, task, successor, streams, responses, wait } = await withStreams(t);
    const slow = rig.fetch();
    await until(t, () => responses.length === 1);
    rig.update({ tasks: [], stopping: [task] });
    const [, events] = await Promise.all(streams.map(({ closed }) => closed));
    assert.doesNotMatch(events, /\r\n0\r\n\r\n$/, 'the cut stream looks complete');

    const next = rig.fetch();
    await until(t, () => rig.held === 1);
    await wait(routeDefaults.drainMs - 2 * CHECK_MS);
    responses[0].end('old');
    assert.equal((await slow).body, 'old');
    rig.update({ tasks: [successor], stopping: undefined });
    assert.equal((await next).body, 'new');
    assert.deepEqual(
      rig.traffic.routes().flatMap(({ errors = [] }) => errors),
      [],
    );
  });

  test('a request outwaits a longer drain', async (t) => {
    const rig = await Rig.start(t, { routes: [{ drainMs: 120_000 }] });
    const next = rig.fetch();
    await until(t, () => rig.held === 1);
    rig.clock.advance(149_000);
    assert.equal(rig.held, 1);
    rig.clock.advance(1_000);
    assert.equal((await next).status, 503);
  });

  test('streams stay while the task is only withdrawn, or only announced to stop', async (t) => {
    const { rig, task, wait } = await withStreams(t);
    rig.update({ stopping: [task] });
    rig.clock.advance(CHECK_MS);
    rig.update({ tasks: [], stopping: undefined });
    await wait(2 * routeDefaults.drainMs);
    assert.equal(rig.inFlight, 2);
  });

  test('streams outlast the route of their task, but not its service', async (t) => {
    const { rig, task, streams, sendEvent } = await withStreams(t);
    rig.router.update({ ...routingOf({ tasks: [task] }), routedServices: new Map() });
    rig.clock.advance(CHECK_MS);
    sendEvent();
    await until(t, () => streams[1].received().includes('data: 2'));
    rig.router.update({ ...routingOf({}), routedServices: new Map() });
    rig.clock.advance(CHECK_MS);
    await Promise.all(streams.map(({ closed }) => closed));
  });

  test('a young long poll moves after a third of the drain time, and a request for events at once', async (t) => {
    const { rig, task, successor, responses, wait } = await withStreams(t);
    const poll = rig.fetch();
    await until(t, () => responses.length === 1);
    const events = replyTo(rig.open({ headers: { accept: 'text/event-stream' } }).end());
    await until(t, () => responses.length === 2);
    rig.update({ tasks: [], stopping: [task], hasSuccessor: true });
    await wait(routeDefaults.drainMs / 3 - CHECK_MS);
    assert.equal(rig.held, 1);
    rig.clock.advance(2 * CHECK_MS);
    assert.equal(rig.held, 2);
    rig.update({ tasks: [successor], stopping: undefined });
    assert.deepEqual([(await poll).body, (await events).body], ['new', 'new']);
  });

  test('a long poll moves to the successor, but a POST is not sent twice', async (t) => {
    const { rig, task, successor, responses } = await withStreams(t);
    const poll = rig.fetch();
    await until(t, () => responses.length === 1);
    const post = replyTo(rig.open({ method: 'POST' }).end());
    await until(t, () => responses.length === 2);
    rig.clock.advance(2 * routeDefaults.holdMs);
    rig.update({ tasks: [], stopping: [task] });
    const left = once(responses[0], 'close');
    rig.clock.advance(2 * CHECK_MS);
    await left;
    assert.equal(rig.held, 1);
    responses[1].end('old');
    assert.equal((await post).body, 'old');
    rig.update({ tasks: [successor], stopping: undefined });
    assert.equal((await poll).body, 'new');
  });
});

describe('the time after which a request counts as a stream', () => {
  const open = { type: 'application/json', hasLength: false };
  const events = { type: 'text/event-stream; charset=utf-8', hasLength: false };
  const lines = { ...open, type: 'application/x-ndjson' };
  const cases: [string, Partial<Flow> & { bytesPerCheck?: number; isOld?: true }, number | null][] = [
    ['a camera', { response: { ...open, type: 'multipart/x-mixed-replace' }, bytesPerCheck: 1e6 }, 0],
    ['a radio', { response: { ...open, type: 'audio/mpeg' }, bytesPerCheck: 4_000 }, 0],
    ['a song', { response: { type: 'audio/mpeg', hasLength: true } }, null],
    ['a feed of JSON lines', { response: lines }, STREAM_WATCH_MS],
    ['an export of JSON lines', { response: lines, bytesPerCheck: 10_000 }, null],
    [
      'events that answer a POST',
      { method: 'POST', response: events, bytesPerCheck: 1e6 },
      routeDefaults.drainMs / 3,
    ],
    ['such events that are old', { method: 'POST', response: events, isOld: true }, 0],
    ['speech that answers a POST', { method: 'POST', response: { ...open, type: 'audio/mpeg' } }, null],
    ['a GET without a response', { isRepeatable: true, hasSuccessor: true }, routeDefaults.drainMs / 3],
    ['the same without a successor', { isRepeatable: true }, null],
    ['a DELETE without a response', { method: 'DELETE', isRepeatable: true, hasSuccessor: true }, null],
    ['a young response that trickles', { response: open }, null],
    ['an old one', { response: open, isOld: true }, STREAM_WATCH_MS],
    ['an old one that has been quiet', { response: open, isOld: true, bytesPerCheck: 0 }, 0],
    ['an old export', { response: open, isOld: true, bytesPerCheck: 10_000 }, null],
    ['one to a slow client', { response: open, isOld: true, isStalled: true, bytesPerCheck: 0 }, null],
    ['an old response with a length', { response: { ...open, hasLength: true }, isOld: true }, null],
    ['an old upload', { response: open, isUploading: true, isOld: true }, null],
    ['a gRPC call without a response', { protocol: 'grpc' }, null],
    ['a gRPC stream', { protocol: 'grpc', response: open, isUploading: true }, STREAM_WATCH_MS],
    ['a gRPC download', { protocol: 'grpc', response: open, bytesPerCheck: 10_000 }, null],
    ['idle TLS', { protocol: 'passed-through', bytesPerCheck: 0 }, 0],
    ['a slow request in TLS', { protocol: 'passed-through', awaitsResponse: true, bytesPerCheck: 0 }, null],
    ['a transfer in TLS', { protocol: 'passed-through', bytesPerCheck: 10_000 }, null],
  ];
  for (const [name, { bytesPerCheck = 10, isOld, ...facts }, expectedMs] of cases) {
    test(name, () => {
      const watch = new StreamWatch();
      const checks = Array.from({ length: routeDefaults.drainMs / CHECK_MS }, (_, index) => index * CHECK_MS);
      const foundMs = checks.find((nowMs, index) => {
        const progress = { bytes: index * bytesPerCheck, progressMs: bytesPerCheck > 0 ? nowMs : -60_000 };
        const times = { drainMs: routeDefaults.drainMs, ageMs: nowMs + (isOld ? routeDefaults.drainMs : 0) };
        const flow = {
          protocol: 'http',
          method: 'GET',
          accept: '',
          response: null,
          ...times,
          ...progress,
          ...facts,
        };
        return watch.isStream(flow as Flow, nowMs);
      });
      assert.equal(foundMs ?? null, expectedMs);
    });
  }
});

test('a client in a tunnel waits from its request until the response, which tickets and pongs are not', () => {
  const tunnel = new TunnelTraffic();
  const waitsAfter = (toClient, toTask, ageMs) => {
    tunnel.add(toClient, toTask, ageMs);
    return tunnel.hasOpenRequest;
  };
  assert.deepEqual(
    [waitsAfter(4_000, 0, 5), waitsAfter(0, 300, 10), waitsAfter(500, 0, 11)],
    [true, true, true],
  );
  assert.deepEqual([waitsAfter(200, 0, 20_000), waitsAfter(0, 30, 21_000)], [false, false]);
  assert.deepEqual([waitsAfter(0, 300, 22_000), waitsAfter(200, 0, 23_000)], [true, false]);
});
