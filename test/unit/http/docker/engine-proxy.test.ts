/** Requests that swarmd does not serve are proxied to the node's engine unchanged. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, request, type Server } from 'node:http';
import { createConnection, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, it } from 'node:test';
import { type ApiNode, startApiNode } from '../../../support/api-node.ts';
import { aNetwork } from '../../../support/fixtures/builders.ts';
import { waitFor } from '../../../support/wait.ts';
import { NO_NETWORKS, type NodeNetworks } from '../../../../src/model/network/node-networks.ts';
import type { AssignedNetwork } from '../../../../src/model/session/messages.ts';

/** The requests that the engine received. */
interface Asked {
  readonly method: string;
  readonly url: string;
  readonly headers: readonly string[];
  readonly body: Buffer;
}

let directory: string;
let engine: Server;
let node: ApiNode;
let asked: Asked[];
let sharedId = 'n1';
/** A container on the network `shared`, with a label and a number that must arrive unchanged. */
const JOINED = String.raw`{"Id":"c0ffee","Memory":9223372036854775807,"Labels":{"a":"\"NetworkID\":\"e1\""},"NetworkSettings":{"Networks":{"bridge":{"NetworkID":"e0"},"sw-shared-0a1b2c3d":{"NetworkID":"e1"}}}}`;
const sockets = new Set<Socket>();

const attached = () => [...node.log.store.all('node')].flatMap(({ containers = [] }) => containers);

/** The node is on `shared` as soon as that exists. */
function networks(): NodeNetworks {
  const id = node.log.store.byName('network', 'shared')?.id;
  if (id === undefined) return NO_NETWORKS;
  const shared = { id, name: 'shared', gateway: '10.9.0.254/24' } as AssignedNetwork;
  return {
    ...NO_NETWORKS,
    networks: new Map([[id, shared]]),
    carried: new Map([['sw-x', { ...shared, driver: 'overlay' }]]),
  };
}

/** An engine of API 1.41 that reports its requests, and echoes on upgraded connections until they end. */
function fakeEngine(): Server {
  const server = createServer((from, to) => {
    if (from.url === '/_ping') {
      to.writeHead(200, { 'Api-Version': '1.41', 'Builder-Version': '2' }).end();
      return;
    }
    const chunks: Buffer[] = [];
    from.on('data', (chunk: Buffer) => chunks.push(chunk));
    from.on('end', () => {
      asked.push({
        method: from.method ?? '',
        url: from.url ?? '',
        headers: from.rawHeaders,
        body: Buffer.concat(chunks),
      });
      if (/\/networks\/(shared|nowhere)$/.test(from.url ?? '')) {
        to.writeHead(404).end('{"message":"network shared not found"}');
        return;
      }
      if (from.url?.endsWith('/networks/host') === true) {
        to.writeHead(200).end('{"Name":"host","Id":"f00d","Scope":"local"}');
        return;
      }
      if (/\/containers\/(mine|c0ffee)\/json$/.test(from.url ?? '')) {
        const Networks = attached().length > 0 ? { 'sw-x': {} } : {};
        to.writeHead(200).end(JSON.stringify({ Id: 'c0ffee', NetworkSettings: { Networks } }));
        return;
      }
      if (from.url?.endsWith('/containers/create?name=new') === true) {
        to.writeHead(201).end('{"Id":"beef","Warnings":[]}');
        return;
      }
      if (from.url?.endsWith('/containers/beef/json') === true) {
        const creation = asked.findLast(({ url }) => url.includes('/containers/create'));
        const { HostConfig, ...Config } = JSON.parse(String(creation?.body)) as { HostConfig: object };
        const NetworkSettings = { Networks: { bridge: {}, 'sw-x': {} } };
        to.writeHead(200).end(JSON.stringify({ Id: 'beef', Config, HostConfig, NetworkSettings }));
        return;
      }
      if (/\/containers\/(json\?all=1|joined\/json)$/.test(from.url ?? '')) {
        to.writeHead(200, { 'Content-Length': JOINED.length, 'X-Odd': 'a, b' }).end(JOINED);
        return;
      }
      if (from.method === 'DELETE' && from.url?.endsWith('/containers/joined?force=1') === true) {
        to.writeHead(204).end();
        return;
      }
      if (from.url?.endsWith(encodeURIComponent('["swarmd.network"]}')) === true) {
        const bridge = { Id: 'e1', Name: 'sw-shared-0a1b2c3d', Labels: { 'swarmd.network': sharedId } };
        to.writeHead(200).end(JSON.stringify([bridge]));
        return;
      }
      if (from.url?.includes('/networks') === true) {
        const ours = {
          Name: 'sw-x',
          Labels: { 'swarmd.network': 'x' },
          IPAM: { Config: [{ Gateway: '10.9.0.254' }] },
        };
        const networks = from.url.includes('swarmd.network') ? [ours] : [{ Name: 'bridge' }, ours];
        to.writeHead(200, { 'Content-Type': 'application/json' }).end(JSON.stringify(networks));
        return;
      }
      to.writeHead(418, 'Short and Stout', { 'X-Odd': 'a, b', 'Content-Type': 'application/x-tar' });
      to.end(Buffer.from([0, 255, 10, 13]));
    });
  });
  server.on('upgrade', (from, socket, head) => {
    asked.push({ method: from.method ?? '', url: from.url ?? '', headers: from.rawHeaders, body: head });
    socket.write('HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n');
    from.on('data', (chunk: Buffer) => socket.write(chunk));
    socket.on('data', (chunk: Buffer) => socket.write(chunk));
    // The client has half-closed; the remaining output follows.
    socket.on('end', () => socket.end('the end'));
  });
  server.on('connection', (socket) => {
    sockets.add(socket);
    socket.once('close', () => sockets.delete(socket));
  });
  return server;
}

beforeEach(async () => {
  asked = [];
  directory = await mkdtemp(join(tmpdir(), 'swarmd-engine-'));
  const path = join(directory, 'engine.sock');
  engine = fakeEngine().listen(path);
  await once(engine, 'listening');
  node = await startApiNode({ engineHost: `unix://${path}`, networks });
});
afterEach(async () => {
  await node.close();
  for (const socket of sockets) socket.destroy();
  engine.close();
  await rm(directory, { recursive: true, force: true });
});

describe('Docker API: the engine proxy', () => {
  it("finds the host's network in the swarm's scope, as `docker service create --network host` asks", async () => {
    const { body } = await node.send('GET', '/v1.41/networks/host?scope=swarm');
    assert.deepEqual(body, { Name: 'host', Id: 'f00d', Scope: 'swarm' });
  });

  it('proxies requests and responses, in a version that the engine supports', async () => {
    const body = Buffer.from([1, 0, 2, 255]);
    const answer = await node.send(
      'PUT',
      '/v1.50/containers/a%2Fb/archive?path=%2F',
      body,
      'application/x-tar',
    );
    assert.deepEqual([answer.status, answer.headers['x-odd']], [418, 'a, b']);
    const [one] = asked;
    assert.deepEqual([one?.method, one?.url], ['PUT', '/v1.41/containers/a%2Fb/archive?path=%2F']);
    assert.deepEqual(one?.body, body);
    assert.ok(one?.headers.includes('application/x-tar'));
  });

  it('ends the connection itself: an engine that does may cut off the end of a request', async () => {
    const answer = await node.send('POST', '/v1.41/containers/a/exec', '{"Cmd":["true"]}');
    assert.equal(answer.status, 418);
    assert.deepEqual(
      asked[0]?.headers.filter((_, index, all) => all[index - 1]?.toLowerCase() === 'connection'),
      ['keep-alive'],
    );
    await waitFor('the connection to end', () => sockets.size === 0);
  });

  it("proxies the registry queries with which docker's client pins images", async () => {
    await node.send('GET', '/v1.41/distribution/registry:5000/app:1/json');
    assert.equal(asked[0]?.url, '/v1.41/distribution/registry:5000/app:1/json');
  });

  it('lists its networks beside those of the cluster, without the bridges that carry them', async () => {
    const { body } = await node.send('GET', '/networks');
    assert.deepEqual(
      (body as { Name: string }[]).map(({ Name }) => Name),
      ['ingress', 'bridge'],
    );
  });

  it('creates local networks there, and networks of the cluster here', async () => {
    await node.send('POST', '/networks/create', '{"Name":"a","Driver":"bridge"}');
    assert.equal(asked.at(-1)?.body.toString(), '{"Name":"a","Driver":"bridge"}');
    asked = [];
    assert.equal(
      (await node.send('POST', '/networks/create', '{"Name":"b","Driver":"overlay"}')).status,
      201,
    );
    assert.deepEqual(
      asked.map(({ method, url }) => `${method} ${url}`),
      ['GET /v1.41/networks/b'],
    );
  });

  it('puts containers on networks of the cluster', async () => {
    const shared = '{"Name":"shared","Driver":"overlay","Attachable":true}';
    assert.equal((await node.send('POST', '/networks/create', shared)).status, 201);
    const again = await node.send('POST', '/networks/create', '{"Name":"shared"}');
    assert.deepEqual(
      [again.status, again.body],
      [409, { message: 'network with name shared already exists' }],
    );

    const missing = await node.send('POST', '/networks/shared/connect', '{"Container":"other"}');
    assert.deepEqual([missing.status, missing.body], [404, { message: 'No such container: other' }]);
    const put = (verb: string) => node.send('POST', `/networks/shared/${verb}`, '{"Container":"mine"}');
    assert.equal((await put('connect')).status, 200);
    assert.match(
      JSON.stringify((await put('connect')).body),
      /container c0ffee is already attached to network shared/,
    );
    assert.equal((await put('disconnect')).status, 200);
    assert.equal((await put('connect')).status, 200, 'it was taken off');
  });

  it("shows a container's cluster networks by the cluster's names and ids, and changes nothing else", async () => {
    const expected = JOINED.replace(
      '"sw-shared-0a1b2c3d":{"NetworkID":"e1"}',
      `"shared":{"NetworkID":"${sharedId}"}`,
    );
    for (const path of ['/containers/json?all=1', '/v1.41/containers/joined/json']) {
      const { body, headers } = await node.send('GET', path);
      assert.deepEqual([body, headers['x-odd']], [expected, 'a, b']);
    }
    assert.equal((await node.send('GET', '/containers/other/json')).status, 418);
  });

  it('disconnects a container that the engine has removed, and none that it has kept', async () => {
    const shared = '{"Name":"shared","Driver":"overlay","Attachable":true}';
    sharedId = ((await node.send('POST', '/networks/create', shared)).body as { Id: string }).Id;
    const connect = () => node.send('POST', '/networks/shared/connect', '{"Container":"mine"}');
    assert.equal((await connect()).status, 200);
    assert.equal((await node.send('DELETE', '/containers/joined')).status, 418);
    assert.match(JSON.stringify((await connect()).body), /already attached/);
    assert.equal((await node.send('DELETE', '/containers/joined?force=1')).status, 204);
    assert.equal((await connect()).status, 200);
  });

  it('creates containers on attachable networks of the cluster, and leaves none that cannot join', async () => {
    for (const [name, Attachable] of [
      ['shared', true],
      ['nowhere', false],
    ] as const) {
      const body = JSON.stringify({ Name: name, Driver: 'overlay', Attachable });
      assert.equal((await node.send('POST', '/networks/create', body)).status, 201);
    }
    node.plan();
    const create = (mode: string, address = '') => {
      const NetworkingConfig = {
        EndpointsConfig: { [mode]: { IPAMConfig: { IPv4Address: address }, Aliases: ['tool'] }, other: {} },
      };
      const HostConfig = {
        NetworkMode: mode,
        Memory: 7,
        Dns: ['192.0.2.53'],
        DnsOptions: ['ndots:2', 'rotate'],
      };
      const body = JSON.stringify({ Image: 'tool', HostConfig, NetworkingConfig });
      return node.send('POST', '/v1.41/containers/create?name=new', body);
    };
    const calls = () =>
      asked.filter(({ method }) => method !== 'GET').map(({ method, url }) => `${method} ${url}`);

    const made = await create('shared');
    assert.deepEqual([made.status, made.body], [201, { Id: 'beef', Warnings: [] }]);
    assert.deepEqual(calls(), [
      'POST /v1.41/containers/create?name=new',
      'POST /v1.41/networks/bridge/disconnect',
      'POST /v1.41/networks/other/connect',
    ]);
    const [creation] = asked.filter(({ method }) => method === 'POST');
    assert.deepEqual(JSON.parse(String(creation?.body)), {
      Image: 'tool',
      HostConfig: {
        NetworkMode: 'default',
        Memory: 7,
        Dns: ['10.9.0.254', '192.0.2.53'],
        DnsOptions: ['rotate'],
      },
      Labels: {
        'swarmd.dns.ndots': '2',
        'swarmd.requested':
          '{"gateway":"10.9.0.254","NetworkMode":"shared","DnsOptions":["ndots:2","rotate"]}',
      },
      NetworkingConfig: { EndpointsConfig: {} },
    });
    assert.deepEqual(
      attached().map(({ container, names, nameservers }) => [container, names, nameservers]),
      [['beef', ['tool'], ['192.0.2.53']]],
    );

    asked = [];
    const outside = await create('shared', '192.0.2.1');
    assert.equal(outside.status, 400);
    assert.match(JSON.stringify(outside.body), /invalid address '192\.0\.2\.1': must be in the subnet/);
    assert.deepEqual(calls(), [
      'POST /v1.41/containers/create?name=new',
      'DELETE /v1.41/containers/beef?force=1&v=1',
    ]);

    asked = [];
    const refused = await create('nowhere');
    assert.equal(refused.status, 403);
    assert.match(JSON.stringify(refused.body), /network nowhere not manually attachable.*--attachable/);
    assert.deepEqual(calls(), []);
    for (const mode of ['default', 'bridge', 'container:x', 'local']) {
      const body = JSON.stringify({ HostConfig: { NetworkMode: mode } });
      const { status } = await node.send('POST', '/containers/create', body);
      assert.equal(status, 418, `the engine makes one on ${mode}`);
    }
  });

  it('a worker has the managers put its containers on networks that its engine does not know', async () => {
    await node.close();
    node = await startApiNode({
      engineHost: `unix://${join(directory, 'engine.sock')}`,
      isWorker: true,
      networks,
    });
    const { spec, ...network } = aNetwork('shared');
    node.log.apply([
      { kind: 'create', table: 'network', object: { ...network, spec: { ...spec, attachable: true } } },
    ]);
    const put = (verb: string, network = 'shared') =>
      node.send('POST', `/networks/${network}/${verb}`, '{"Container":"mine"}');
    const containers = () => [...node.log.store.all('node')].flatMap((one) => one.containers ?? []);
    assert.equal((await put('connect')).status, 200);
    assert.deepEqual(
      containers().map(({ container }) => container),
      ['c0ffee'],
    );
    assert.equal((await put('disconnect')).status, 200);
    assert.deepEqual(containers(), []);
    const missing = await put('connect', 'nowhere');
    assert.deepEqual([missing.status, missing.body], [404, { message: 'network nowhere not found' }]);
    await put('connect', 'local');
    assert.equal(asked.at(-1)?.url, '/v1.41/networks/local/connect', 'its own');
  });

  it('proxies upgraded connections both ways, with half-close', async () => {
    const client = createConnection({ path: node.socketPath, allowHalfOpen: true });
    let told = '';
    client.setEncoding('latin1').on('data', (text: string) => (told += text));
    client.write(
      'POST /v1.41/exec/x/start HTTP/1.1\r\nHost: d\r\nConnection: Upgrade\r\nUpgrade: tcp\r\nContent-Length: 2\r\n\r\n{}',
    );
    await waitFor('the answer to the upgrade', () => told.includes('\r\n\r\n{}'));
    assert.match(told, /^HTTP\/1\.1 101 UPGRADED\r\n/);
    client.write('hello');
    await waitFor('the echo', () => told.endsWith('{}hello'));
    client.end();
    await once(client, 'end');
    assert.ok(told.endsWith('hellothe end'), told);
    assert.equal(asked[0]?.url, '/v1.41/exec/x/start');
  });

  it('a client that leaves ends the request at the engine', async () => {
    const call = request({ socketPath: node.socketPath, method: 'POST', path: '/build', agent: false });
    call.on('error', () => {});
    call.write('part of a context');
    await waitFor('the request at the engine', () => sockets.size > 0);
    call.destroy();
    await waitFor('the engine to be left', () => sockets.size === 0);
    assert.deepEqual(asked, []);
  });

  it('reports an unreachable engine, also on upgrade requests', async () => {
    engine.close();
    for (const socket of sockets) socket.destroy();
    await waitFor('the engine to be left', () => sockets.size === 0);
    const { status, body } = await node.send('GET', '/containers/json');
    assert.equal(status, 503);
    assert.match(JSON.stringify(body), /the container engine at .* does not answer/);
    const client = createConnection(node.socketPath);
    let told = '';
    client.setEncoding('latin1').on('data', (text: string) => (told += text));
    client.write('POST /session HTTP/1.1\r\nHost: d\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n');
    await once(client, 'close');
    assert.match(told, /^HTTP\/1\.1 503 .*does not answer/s);
  });
});
