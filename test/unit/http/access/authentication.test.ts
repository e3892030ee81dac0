/** Who is let in on the socket and over TCP, and what becomes of their open requests. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer, type IncomingMessage, request, type RequestOptions } from 'node:http';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterEach, beforeEach, it } from 'node:test';
import { connect as connectTls } from 'node:tls';
import { ManualClock } from '../../../support/fakes/manual-clock.ts';
import { SwarmdError } from '../../../../src/base/errors.ts';
import { silentLogger } from '../../../../src/base/log.ts';
import { tokenProxy } from '../../../../src/cli/commands/image/token-proxy.ts';
import {
  ANONYMOUS_MS,
  ANONYMOUS_BYTES_MAX,
  ANONYMOUS_CONNECTIONS_MAX,
  AnonymousConnections,
} from '../../../../src/http/access/anonymous-connections.ts';
import { askEngine, connectApi, type Transport } from '../../../../src/http/client.ts';
import { EventFeed } from '../../../../src/http/docker/event-feed.ts';
import { HttpServer, type HttpServerOptions } from '../../../../src/http/server.ts';
import { LEGACY_CLIENT_UNIT, SERVER_UNIT } from '../../../../src/model/access/identity.ts';
import { issueApiCertificate } from '../../../../src/pki/api-certificate.ts';
import { issueNodeCertificate } from '../../../../src/pki/certificate-authority.ts';
import { generatePrivateKey } from '../../../../src/pki/key-pair.ts';
import { parseNodeCertificate } from '../../../../src/pki/node-certificate.ts';
import { createSigningRequest } from '../../../../src/pki/signing-request.ts';
import { identityCluster } from '../../../support/fixtures/identities.ts';
import { waitFor } from '../../../support/wait.ts';

let c: Awaited<ReturnType<typeof identityCluster>>;
let directory: string;
let options: HttpServerOptions;
let socketPath: string;
let ca: string;
let engineRequests: IncomingMessage[];
let waiting: number;
let cleanups: (() => unknown)[];

const soon = () => ({ signal: AbortSignal.timeout(30_000) });
const refusal = (authentication: string) => ({ code: 'UNAUTHENTICATED', details: { authentication } });
const pairOf = (issued: { certificatePem: string; privateKeyPem: string }) => ({
  ca,
  cert: issued.certificatePem,
  key: issued.privateKeyPem,
});

/** An engine whose logs never end, and whose upgraded connections echo and end with "bye". */
async function startEngine(path: string): Promise<void> {
  const engine = createServer((from, to) => {
    engineRequests.push(from);
    if (from.url?.endsWith('/logs') === true) to.flushHeaders();
    else to.end('{}');
  });
  engine.on('upgrade', (from, socket) => {
    engineRequests.push(from);
    socket
      .on('error', () => {})
      .write('HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n');
    socket.on('data', (data) => socket.write(data)).on('end', () => socket.end('bye'));
  });
  await once(engine.listen(path), 'listening');
  cleanups.push(() => engine.close().closeAllConnections());
}

beforeEach(async () => {
  c = await identityCluster();
  ca = c.authority.certificatePem;
  directory = mkdtempSync(join(tmpdir(), 'swarmd-authn-'));
  socketPath = join(directory, 'api.sock');
  [engineRequests, cleanups, waiting] = [[], [], 0];
  await startEngine(join(directory, 'engine.sock'));
  options = {
    socketPath,
    engineHost: `unix://${directory}/engine.sock`,
    events: new EventFeed(),
    log: silentLogger,
    verifier: () => c.verifier,
    endpoint: {
      call: async (method, params, signal, caller) => {
        if (method === 'identity.remove') return await c.call(method, params as object, caller);
        if (method !== 'node.list') return caller;
        // A long poll.
        waiting++;
        await once(signal, 'abort');
        return [];
      },
      serviceLogs: async function* () {},
      watch: async function* () {},
      subscribe: async function* (_params, signal) {
        yield { kind: 'heartbeat' };
        if (!signal.aborted) await once(signal, 'abort');
      },
      metrics: () => Promise.resolve(Buffer.from('')),
      openChannel: () => Promise.reject(new Error('no channel here')),
    },
  };
  const server = await HttpServer.listen(options);
  cleanups.push(() => server.close());
});
afterEach(async () => {
  for (const cleanup of cleanups.toReversed()) await cleanup();
  rmSync(directory, { recursive: true });
});

async function listenTls(
  hasOwnCa = false,
  own?: { certificatePem: string; privateKeyPem: string },
): Promise<string> {
  const subject = { name: 'daemon', hosts: ['127.0.0.1'], unit: SERVER_UNIT, nowMs: Date.now() };
  const credentials = { ...(own ?? (await issueApiCertificate(c.authority, subject))), caPem: ca };
  const server = await HttpServer.listenTls(options, { host: '127.0.0.1', port: 0, credentials, hasOwnCa });
  cleanups.push(() => server.close());
  return `tcp://127.0.0.1:${server.port}`;
}

async function whoami(host: string, transport?: Transport, token?: string): Promise<string> {
  const api = connectApi(host, transport, token);
  const { name, role, via } = await api.call('whoami', {}, soon()).finally(() => api.close());
  return `${name} ${role} ${via}`;
}

async function send(
  path: string,
  authorization: string,
  more: RequestOptions = {},
): Promise<IncomingMessage> {
  const call = request({ socketPath, path, agent: false, headers: { authorization }, ...more }).end();
  return (await once(call, 'response'))[0] as IncomingMessage;
}

async function attach(path: string, headers: object) {
  const all = { connection: 'Upgrade', upgrade: 'tcp', ...headers };
  const call = request({
    socketPath: path,
    method: 'POST',
    path: '/containers/a/attach',
    headers: all,
  }).end();
  return (await once(call, 'upgrade'))[1];
}

async function nodeCertificate() {
  const privateKeyPem = await generatePrivateKey();
  const csrPem = await createSigningRequest(privateKeyPem);
  const issued = await issueNodeCertificate(c.authority, {
    csrPem,
    nodeId: 'n1',
    role: 'manager',
    clusterId: 'c1',
    nowMs: Date.now(),
  });
  assert.ok(issued.ok);
  return { certificatePem: issued.value, privateKeyPem };
}

const legacyCertificate = (authority = c.authority, nowMs = Date.now()) =>
  issueApiCertificate(authority, { name: 'old', hosts: null, unit: LEGACY_CLIENT_UNIT, nowMs });

it('on the socket, no token is admin, and a bad one is a 401 in the format of each API', async () => {
  assert.equal(await whoami(socketPath), 'local admin socket');
  assert.equal(
    await whoami(socketPath, undefined, await c.token('eve', { role: 'viewer' })),
    'eve viewer token',
  );
  for (const header of [
    '',
    'Bearer',
    'Bearer nonsense',
    await c.token('bare'),
    `Token ${await c.token('other')}`,
  ]) {
    for (const [path, keys] of [
      ['/swarmd/v1/openapi.json', 'code,message,details'],
      ['/v1.43/containers/json', 'message'],
    ] as const) {
      const response = await send(path, header);
      assert.deepEqual(
        [response.statusCode, Object.keys(JSON.parse(await text(response))).join()],
        [401, keys],
      );
    }
  }
  const channel = connectApi(
    socketPath,
    undefined,
    await (await identityCluster({ id: 'd'.repeat(25) })).token('x'),
  ).openChannel({ ref: 'web', purpose: { kind: 'dial', port: 80 } }, soon());
  await assert.rejects(Array.fromAsync(channel), refusal('foreign'));
  assert.deepEqual(engineRequests, []);
});

it("the header of a proxy's own authentication is ignored", async () => {
  for (const header of ['Basic YTpi', 'Negotiate YII=', 'Digest username="ann"'])
    assert.equal((await send('/v1.43/containers/a/top', header)).resume().statusCode, 200, header);
});

it('a node without the state says that it cannot verify a token', async () => {
  const token = await c.token('ci');
  for (const [details, message] of [
    [{}, /is a worker/],
    [{ isMember: false }, /is in no cluster/],
    [{ isMember: false, isLocked: true }, /is locked/],
  ] as const) {
    const path = join(directory, 'other.sock');
    const verifier = () => Promise.reject(new SwarmdError('NOT_A_MANAGER', '', { details }));
    const server = await HttpServer.listen({ ...options, socketPath: path, verifier });
    await assert.rejects(whoami(path, undefined, token), { ...refusal('unverifiable'), message });
    assert.equal(await whoami(path), 'local admin socket');
    await server.close();
  }
});

it('TCP serves clients of the cluster, and neither its nodes nor anybody else', async () => {
  const host = await listenTls();
  const token = await c.token('eve', { role: 'viewer' });
  const old = pairOf(await legacyCertificate());
  const recorded = pairOf(await c.call('cluster.certificate', { name: 'ops', role: 'operator' }));
  assert.equal(await whoami(host, old), 'old admin certificate');
  assert.equal(await whoami(host, recorded), 'ops operator certificate');
  for (const transport of [undefined, { ca }, old])
    assert.equal(await whoami(host, transport, token), 'eve viewer token');

  await assert.rejects(whoami(host, old, `${token.slice(0, -8)}00000000`), refusal('unknown'));
  await assert.rejects(whoami(host, { ca }), refusal('missing'));
  await assert.rejects(whoami(host), { code: 'UNAVAILABLE' });
  for (const shown of [await nodeCertificate(), await legacyCertificate((await identityCluster()).authority)])
    await assert.rejects(whoami(host, pairOf(shown)), refusal('foreign'));
  await assert.rejects(whoami(host, pairOf(await legacyCertificate(c.authority, 1e12))), refusal('expired'));
  for (const { cert } of [old, recorded])
    assert.equal(parseNodeCertificate(cert).ok, false, 'nodes refuse it');
});

it("with the operator's CA any of its clients is admin, except one with a role", async () => {
  const host = await listenTls(true);
  assert.equal(await whoami(host, pairOf(await nodeCertificate())), 'n1 admin certificate');
  const recorded = pairOf(await c.call('cluster.certificate', { name: 'eve', role: 'viewer' }));
  assert.equal(await whoami(host, recorded), 'eve viewer certificate');
  const named = await issueApiCertificate(c.authority, {
    name: 'local',
    hosts: null,
    unit: LEGACY_CLIENT_UNIT,
    nowMs: Date.now(),
  });
  assert.equal(await whoami(host, pairOf(named)), 'certificate local admin certificate');
  assert.equal(await whoami(host, { ca }, await c.token('ci')), 'ci admin token');
  await assert.rejects(whoami(host, { ca }), refusal('missing'));
});

it('a token is sent neither to another cluster nor to a node of its own', async () => {
  const foreign = await (await identityCluster()).token('ci');
  await assert.rejects(whoami(await listenTls(), undefined, foreign), /the token was not sent/);
  const impostor = await listenTls(false, await nodeCertificate());
  await assert.rejects(whoami(impostor, undefined, await c.token('ci')), /is not a manager's API/);
});

it('a kept-alive connection is refused after revocation, and removing oneself is answered', async () => {
  const api = connectApi(await listenTls(), pairOf(await c.call('cluster.certificate', { name: 'ops' })));
  cleanups.push(() => api.close());
  assert.equal(await api.call('identity.remove', { ref: 'ops', force: true }, soon()), null);
  await assert.rejects(api.call('whoami', {}, soon()), refusal('unknown'));
});

it('revocation ends long polls, events and engine streams, and the engine never sees the token', async () => {
  const token = await c.token('ci');
  const authorization = `Bearer ${token}`;
  assert.equal(
    (await askEngine(socketPath, '/images/json', {}, soon().signal, undefined, token)).status,
    200,
  );
  const poll = assert.rejects(
    connectApi(socketPath, undefined, token).call('node.list', {}, soon()),
    refusal('revoked'),
  );
  const events = text(await send('/events?filters={"type":["service"]}', authorization));
  const logs = assert.rejects(text(await send('/containers/a/logs', authorization)), { code: 'ECONNRESET' });
  const attached = once((await attach(socketPath, { authorization })).resume(), 'end');
  await waitFor('the poll', () => waiting === 1);

  await c.call('identity.remove', { ref: 'ci' });

  await Promise.all([poll, logs, attached]);
  assert.match(JSON.parse(await events).Actor.Attributes.reason, /the token of ci was revoked/);
  assert.ok(engineRequests.length >= 3);
  assert.ok(!JSON.stringify(engineRequests.map(({ rawHeaders }) => rawHeaders)).includes(token));
});

it("revocation ends a framework's stream, which says why", async () => {
  const api = connectApi(socketPath, undefined, await c.token('ci'));
  cleanups.push(() => api.close());
  const events = api.subscribe({ name: 'f' }, soon())[Symbol.asyncIterator]();
  await events.next();
  await c.call('identity.remove', { ref: 'ci' });
  await assert.rejects(events.next(), refusal('revoked'));
});

it('revocation leaves alone a response that is complete and still being sent', async () => {
  const metrics = Buffer.alloc(16 * 1024 * 1024, 'x');
  options.endpoint.metrics = () => Promise.resolve(metrics);
  const path = join(directory, 'large.sock');
  const server = await HttpServer.listen({ ...options, socketPath: path });
  cleanups.push(() => server.close());
  const headers = { authorization: `Bearer ${await c.token('ci')}` };
  const [response] = await once(request({ socketPath: path, path: '/metrics', headers }).end(), 'response');
  await c.call('identity.remove', { ref: 'ci' });
  assert.equal((await text(response)).length, metrics.length);
});

it('a client over TLS gets the output that follows the end of its input, as `docker exec` does', async () => {
  const port = Number((await listenTls()).split(':')[2]);
  const options = { host: '127.0.0.1', port, allowHalfOpen: true, ...pairOf(await legacyCertificate()) };
  const socket = connectTls(options);
  socket.write('POST /exec/a/start HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n');
  await once(socket, 'readable');
  assert.match(await text(socket.end('ping')), /pingbye$/);
});

it("the CLI's proxy adds the token to requests and upgrades", async () => {
  const path = join(directory, 'proxy.sock');
  const proxy = tokenProxy(await c.token('ci'), () =>
    Promise.resolve(connect({ path: socketPath, allowHalfOpen: true })),
  );
  await once(proxy.listen(path), 'listening');
  cleanups.push(() => proxy.close().closeAllConnections());
  assert.equal(await whoami(path), 'ci admin token');
  assert.equal(await text((await attach(path, {})).end('ping')), 'pingbye');
  const open = once((await attach(path, {})).resume(), 'end');
  await c.call('identity.remove', { ref: 'ci' });
  await open;
});

it('connections that do not authenticate are bounded in number and time', () => {
  const clock = new ManualClock();
  const connections = new AnonymousConnections(clock);
  const closed: number[] = [];
  const socketAt = (remotePort: number) =>
    ({
      remoteAddress: 'a',
      localAddress: 'b',
      remotePort,
      bytesRead: 0,
      destroy: () => closed.push(remotePort),
    }) as never;
  for (let port = 0; port <= ANONYMOUS_CONNECTIONS_MAX; port++) connections.add(socketAt(port));
  assert.deepEqual(closed, [0]);
  connections.admit(socketAt(7));
  clock.advance(ANONYMOUS_MS);
  assert.deepEqual([closed.length, closed.includes(7)], [ANONYMOUS_CONNECTIONS_MAX, false]);
});

it('connections that hold unfinished headers are closed long before their time is over', async () => {
  const host = await listenTls();
  const port = Number(host.split(':')[2]);
  const head = `GET / HTTP/1.1\r\nX: ${'x'.repeat(1_000_000)}`;
  const holders = Array.from({ length: Math.ceil(ANONYMOUS_BYTES_MAX / head.length) + 1 }, () =>
    connectTls({ host: '127.0.0.1', port, ca })
      .on('error', () => {})
      .resume(),
  );
  cleanups.push(() => holders.map((socket) => socket.destroy()));
  const silent = connect(port, '127.0.0.1').resume();
  cleanups.push(() => silent.destroy());
  await once(silent, 'connect');
  for (const socket of holders) socket.write(head);
  await waitFor('one to be closed', () => holders.some((socket) => socket.destroyed), { timeoutMs: 30_000 });
  assert.equal(await whoami(host, { ca }, await c.token('ci')), 'ci admin token');
  assert.equal(silent.destroyed, false);
});
