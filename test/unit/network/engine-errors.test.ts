/** Refusals of an engine to create a network that swarmd overcomes. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { type TestContext, test } from 'node:test';
import { silentLogger } from '../../../src/base/log.ts';
import type { CommandRunner } from '../../../src/network/kernel/commands.ts';
import type { EngineNetworkSpec } from '../../../src/model/network/engine-networks.ts';
import { iprouteExecutor } from '../../../src/network/kernel/iproute/executor.ts';
import { applySteps } from '../../../src/network/steps.ts';
import { dockerEngineNetworks } from '../../../src/worker/runtime/docker/networks.ts';

const spec: EngineNetworkSpec = {
  name: '0sw-ingress',
  networkId: 'ingress',
  nodeId: 'node-a',
  bridge: 'sw4096',
  subnet: '10.16.0.0/24',
  gateway: '10.16.0.2',
  mtu: 1450,
  internal: false,
  unprotected: true,
};

/** Creates the network on an engine that refuses with what `refusal` returns. Resolves with the failures and the requests. */
async function create(
  t: TestContext,
  refusal: (body: string, commands: readonly string[]) => string | null,
  Version = '28.0.0',
): Promise<{ readonly failures: number; readonly bodies: readonly string[] }> {
  const [bodies, lines]: [string[], string[]] = [[], []];
  const server = createServer((request, response) => {
    if (request.method === 'GET') return void response.end(JSON.stringify({ Version }));
    void text(request).then((body) => {
      bodies.push(body);
      const message = refusal(body, lines);
      response.writeHead(message === null ? 201 : 500).end(JSON.stringify({ Id: 'id', message }));
    });
  }).listen(0, '127.0.0.1');
  t.after(() => server.close());
  await once(server, 'listening');
  const engine = dockerEngineNetworks({ host: '127.0.0.1', port: (server.address() as AddressInfo).port });
  const commands: CommandRunner = async (argv) => {
    lines.push(argv.join(' '));
    return { exitCode: 0, stdout: '', stderr: '' };
  };
  const step = { kind: 'create-network', networkId: spec.networkId, spec, isBridgeNew: true } as const;
  const failures = await applySteps(
    [step],
    { engine, commands, executor: iprouteExecutor(commands), logger: silentLogger },
    t.signal,
  );
  return { failures: failures.size, bodies };
}

test('an engine that does not know the gateway mode is retried without it', async (t) => {
  const isUnprotected = (body: string): boolean => body.includes('nat-unprotected');
  const { failures, bodies } = await create(
    t,
    (body) => (isUnprotected(body) ? 'in any words' : null),
    '27.5.1',
  );
  assert.deepEqual([failures, bodies.map(isUnprotected)], [0, [true, false]]);
});

test('an engine whose chains were flushed gets them back', async (t) => {
  const { failures } = await create(t, (_, commands) =>
    commands.includes('iptables -w 5 -t nat -N DOCKER')
      ? null
      : 'iptables: No chain/target/match by that name.',
  );
  assert.equal(failures, 0);
});

test('any other refusal is reported at once', async (t) => {
  const { failures, bodies } = await create(t, () => 'Pool overlaps with other one on this address space');
  assert.deepEqual([failures, bodies.length], [1, 1]);
});

test("after a refusal to connect or disconnect, the container's state decides", async (t) => {
  await using server = createServer(({ method, url = '' }, response) => {
    const Networks = { net: { EndpointID: url.includes('/member/') ? 'e' : '' } };
    response.statusCode = method === 'POST' ? 500 : url.includes('/removed/') ? 404 : 200;
    response.end(JSON.stringify({ message: 'no', NetworkSettings: { Networks }, State: { Running: true } }));
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const engine = dockerEngineNetworks({ host: '127.0.0.1', port: (server.address() as AddressInfo).port });
  const connect = (container: string) => engine.connect('net', { container, address: '', mac: '' }, t.signal);
  assert.deepEqual([await connect('member'), await connect('removed')], ['connected', 'gone']);
  await assert.rejects(connect('other'), /could not join/);
  for (const container of ['other', 'removed']) await engine.disconnect('net', container, t.signal);
  await assert.rejects(engine.disconnect('net', 'member', t.signal), /could not leave/);
});
