/** Any request gets a success or a client error, never a crash, a hang or an internal error. */
import assert from 'node:assert/strict';
import { createConnection } from 'node:net';
import { request } from 'node:http';
import { once } from 'node:events';
import { afterEach, describe, it } from 'node:test';
import * as fc from 'fast-check';
import { jsonRoutes, listRoutes } from '../../../../src/http/docker/router.ts';
import { type ApiNode, startApiNode } from '../../../support/api-node.ts';

let node: ApiNode;
afterEach(() => node.close());

/** Docker itself answers these with 500. */
const meant500 =
  /out of sequence|expected one operator|^Invalid \S+ filter|unrecognized rollback|unsupported registryAuthFrom/;

const service = {
  Name: 'web',
  Labels: { a: 'b' },
  TaskTemplate: {
    ContainerSpec: {
      Image: 'web:1',
      Env: ['A=b'],
      Mounts: [{ Type: 'volume', Source: 'data', Target: '/data', VolumeOptions: { Labels: {} } }],
      Healthcheck: { Test: ['CMD', 'true'], Interval: 1e9 },
      DNSConfig: { Nameservers: ['1.1.1.1'] },
      Privileges: { Seccomp: { Mode: 'default' } },
      Ulimits: [{ Name: 'nofile', Soft: 1, Hard: 2 }],
    },
    Resources: { Limits: { NanoCPUs: 1e9 }, Reservations: { GenericResources: [] } },
    RestartPolicy: { Condition: 'any', Delay: 1 },
    Placement: {
      Constraints: ['node.role==manager'],
      Preferences: [{ Spread: { SpreadDescriptor: 'node.labels.a' } }],
    },
    Networks: [{ Target: 'ingress', Aliases: ['x'] }],
  },
  Mode: { Replicated: { Replicas: 1 } },
  UpdateConfig: { Parallelism: 1, FailureAction: 'pause' },
  EndpointSpec: { Mode: 'vip', Ports: [{ TargetPort: 80, PublishedPort: 8080 }] },
  Role: 'worker',
  Data: 'eA==',
  Orchestration: { TaskHistoryRetentionLimit: 5 },
  CAConfig: { NodeCertExpiry: 1 },
};

const odd = fc.oneof(
  fc.constantFrom<unknown>(
    null,
    '',
    'x'.repeat(3_000),
    -1,
    1e300,
    0.5,
    true,
    [],
    {},
    [null],
    '\u0000',
    '__proto__',
    '🐳',
  ),
  fc.jsonValue({ maxDepth: 2 }),
);

/** The body with one member, at any depth, replaced by something odd. */
function mutate(value: unknown, path: readonly number[], by: unknown): unknown {
  const [at, ...rest] = path;
  if (at === undefined || typeof value !== 'object' || value === null) return by;
  const keys = Object.keys(value);
  const key = keys[at % Math.max(1, keys.length)];
  if (key === undefined) return by;
  const member = (value as Record<string, unknown>)[key];
  if (Array.isArray(value))
    return value.map((one, index) => (String(index) === key ? mutate(one, rest, by) : one));
  return { ...value, [key]: mutate(member, rest, by) };
}

const body = fc.oneof(
  {
    weight: 6,
    arbitrary: fc
      .tuple(fc.array(fc.nat(9), { minLength: 1, maxLength: 5 }), odd)
      .map(([path, by]) => JSON.stringify(mutate(service, path, by))),
  },
  { weight: 1, arbitrary: fc.string() },
  { weight: 1, arbitrary: odd.map((value) => JSON.stringify(value) ?? '') },
);

const text = fc.oneof(
  fc.constantFrom('web', 'ingress', 'vm', '', '1', '-1', 'true', '{"a":{"b":true}}', '{"name":["x"]}'),
  fc.string({ maxLength: 20 }),
);
const query = fc
  .dictionary(
    fc.constantFrom(
      'version',
      'filters',
      'rollback',
      'status',
      'force',
      'tail',
      'since',
      'stdout',
      'registryAuthFrom',
    ),
    text,
    { maxKeys: 4 },
  )
  .map((members) => new URLSearchParams(members).toString());
const routes = [
  // Skip requests that make the node leave or wait for other nodes.
  ...jsonRoutes.filter(([, url]) => url !== '/swarm/leave').map(([method, url]) => [method, url] as const),
  ...listRoutes.map(([url]) => ['GET', url] as const),
  ['GET', '/networks'],
  ['POST', '/networks/create'],
  ['GET', '/services/:id/logs'],
] as const;

describe('Docker API: odd requests', () => {
  it('get a response, and never an internal error', { timeout: 120_000 }, async () => {
    node = await startApiNode();
    const anyRequest = fc.record({ route: fc.constantFrom(...routes), id: text, query, body });
    await fc.assert(
      fc.property(anyRequest, async ({ route: [method, url], id, query: parameters, body: sent }) => {
        const path = `${url.replace(':id', encodeURIComponent(id))}?${parameters}`;
        const answer = await node.send(method, path, method === 'POST' ? sent : undefined);
        const message = (answer.body as { message?: string } | null)?.message ?? '';
        assert.ok(
          answer.status < 500 || answer.status === 501 || answer.status === 503 || meant500.test(message),
          `${answer.status} ${message}`,
        );
      }),
      { numRuns: 300, plugins: [fc.interruptAfterTimeLimit(20_000)] },
    );
    assert.equal((await node.send('GET', '/services')).status, 200);
  });

  it('a body of 100 MB is refused without being read to its end', async () => {
    node = await startApiNode();
    const headers = { 'content-type': 'application/json', 'content-length': 100 * 1024 * 1024 };
    const call = request({
      socketPath: node.socketPath,
      method: 'POST',
      path: '/configs/create',
      headers,
      agent: false,
    });
    call.on('error', () => {});
    call.write('{"Data":"');
    const [answer] = (await once(call, 'response')) as [{ statusCode: number; resume(): void }];
    answer.resume();
    call.destroy();
    assert.equal(answer.statusCode, 413);
  });

  it('a client that sends half a request and leaves costs nothing', async () => {
    node = await startApiNode();
    for (const part of [
      'GET /serv',
      'POST /services/create HTTP/1.1\r\nHost: d\r\nContent-Length: 9\r\n\r\n{"Na',
    ]) {
      const client = createConnection(node.socketPath);
      client.on('error', () => {});
      client.end(part);
      client.resume();
      await once(client, 'close');
    }
    assert.equal((await node.send('GET', '/services')).status, 200);
  });
});
