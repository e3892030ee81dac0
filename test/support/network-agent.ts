/**
 * The data plane of one node as a program, for tests that run it inside a host of a test bed:
 * `node network-agent.ts SOCKET ENGINE_SOCKET|none NODE_ID ADDRESS [LACKS]`. Controlled by HTTP on the unix socket:
 * `POST /update` (a routing state as three lists), `POST /followed` (answers once the kernel follows it, with the time
 * that took), `POST /check` (as the periodic look at everything), `POST /prepare` (a task), `GET /status`,
 * `POST /remove-all`.
 */
import { createServer, type IncomingMessage } from 'node:http';
import { systemClock } from '../../src/base/clock.ts';
import { errorMessage } from '../../src/base/errors.ts';
import { createLogger } from '../../src/base/log.ts';
import { systemRandom } from '../../src/base/random.ts';
import { deepEqual } from '../../src/base/deep-equal.ts';
import { DnsServer } from '../../src/dns/server.ts';
import { redirectsDns, TaskResolvers } from '../../src/network/task-resolvers.ts';
import { IngressProxy } from '../../src/ingress/proxy.ts';
import type { Task } from '../../src/model/objects.ts';
import type { AssignedNetwork, EndpointRecord, ServiceRecord } from '../../src/model/session/messages.ts';
import { type CommandRunner, systemCommands } from '../../src/network/kernel/commands.ts';
import { OverlayNetworks } from '../../src/network/driver.ts';
import { kernelNetworks } from '../../src/network/kernel/iproute/bridges.ts';
import { kernelExecutor } from '../../src/network/kernel/netlink/executor.ts';
import { kernelMonitor } from '../../src/network/kernel/netlink/monitor.ts';
import { nftSession } from '../../src/network/kernel/nft/session.ts';
import { kernelView } from '../../src/network/kernel/netlink/view.ts';
import { detectCapabilities } from '../../src/network/capabilities.ts';
import { dockerEngineNetworks } from '../../src/worker/runtime/docker/networks.ts';
import { Wireguard } from '../../src/network/wireguard.ts';
import { routing } from './fixtures/routing.ts';

/** A routing state as JSON. */
export interface RoutingLists {
  readonly networks: readonly AssignedNetwork[];
  readonly services: readonly ServiceRecord[];
  readonly endpoints: readonly EndpointRecord[];
}

async function readJson(request: IncomingMessage): Promise<unknown> {
  let text = '';
  for await (const chunk of request) text += String(chunk);
  return text === '' ? null : JSON.parse(text);
}

/** This machine's commands, of which those that match `pattern` fail. */
function lacking(pattern: string): CommandRunner {
  const commands = systemCommands();
  if (pattern === '') return commands;
  return async (argv, options) =>
    new RegExp(pattern).test(argv.join(' '))
      ? { exitCode: 1, stdout: '', stderr: 'not supported' }
      : await commands(argv, options);
}

/** `after` with the records of `before` where they say the same, as a worker keeps them. */
function keeping<Value>(
  before: ReadonlyMap<string, Value>,
  after: ReadonlyMap<string, Value>,
): ReadonlyMap<string, Value> {
  return new Map(
    [...after].map(([id, value]) => {
      const known = before.get(id);
      return [id, known !== undefined && deepEqual(known, value) ? known : value];
    }),
  );
}

async function timeUntil(work: () => Promise<void>): Promise<number> {
  const start = performance.now();
  await work();
  return performance.now() - start;
}

async function main([socket, engineSocket, nodeId, address, lacks = '']: readonly string[]): Promise<void> {
  if (socket === undefined || nodeId === undefined || address === undefined) {
    throw new Error('usage: network-agent.ts SOCKET ENGINE_SOCKET NODE_ID ADDRESS');
  }
  const clock = systemClock();
  const logger = createLogger({
    level: 'debug',
    format: 'text',
    write: (line) => process.stderr.write(`${line}\n`),
    nowMs: () => clock.nowMs(),
  });
  const hasEngine = engineSocket !== 'none';
  // For tests that compare kernels: the DNS server's bridge ports have random names, and need the C library.
  const rulesOnly = process.env['NETWORK_AGENT_DNS'] === 'rules-only';
  const commands = lacking(lacks);
  const executor = kernelExecutor(commands);
  const signal = new AbortController().signal;
  const facts = { isRoot: process.getuid?.() === 0, hasEngine, address, vxlanPort: 4790 };
  const capabilities = await detectCapabilities(facts, commands, signal);
  const wireguard = await Wireguard.detect(commands, signal);
  const engine = hasEngine
    ? dockerEngineNetworks({ socketPath: engineSocket as string })
    : kernelNetworks(commands, executor);
  const networks = new OverlayNetworks(
    {
      nodeId,
      address,
      capabilities,
      // Without an engine by `/check` alone.
      checkMs: hasEngine ? 500 : 3_600_000,
      preparedKeepMs: 1_000,
      ownBridges: !hasEngine,
      redirectsDns: rulesOnly || redirectsDns(capabilities),
    },
    {
      engine,
      commands,
      view: kernelView(commands),
      executor,
      nft: nftSession(commands),
      wireguard,
      monitor: (listener) => kernelMonitor(clock, listener),
      clock,
      logger,
      onChange: () => void publish(),
    },
  );
  const dns: DnsServer = new DnsServer(
    { host: { host: '127.0.0.1', port: 5353 }, upstreams: [] },
    { clock, random: systemRandom(), logger },
  );
  const tasks = new Map<string, Task>();
  const resolvers: TaskResolvers = new TaskResolvers(capabilities, {
    networks,
    tasks: () => [...tasks.values()].map((task) => ({ task, status: task.status })),
    publish: () => publish(),
  });
  const publish = (): Promise<void> =>
    rulesOnly ? Promise.resolve() : dns.update(state, resolvers.facts(state));
  const ingress = new IngressProxy({ nodeId, overlay: capabilities.mode === 'overlay' }, { clock, logger });
  await dns.start();
  let state = routing({});
  let followedMs = Promise.resolve(0);
  const handle = async (request: IncomingMessage): Promise<unknown> => {
    switch (request.url?.replace(/^\/v[\d.]+/, '')) {
      case '/update': {
        const next = routing((await readJson(request)) as RoutingLists);
        state = {
          networks: keeping(state.networks, next.networks),
          services: keeping(state.services, next.services),
          endpoints: keeping(state.endpoints, next.endpoints),
        };
        followedMs = timeUntil(() => {
          networks.update(state);
          return networks.synced;
        });
        void publish();
        ingress.update(state);
        return {};
      }
      case '/followed':
        return { followedMs: await followedMs };
      case '/check':
        await networks.reconcile();
        return {};
      case '/prepare': {
        const task = (await readJson(request)) as Task;
        tasks.set(task.id, task);
        return await resolvers.prepare(task, state.networks, signal);
      }
      case '/status':
        return {
          capabilities,
          wireguardKey: wireguard?.publicKey,
          virtualIps: networks.virtualIps,
          networks: networks.status(),
          dns: dns.status(),
          ingress: ingress.status(),
        };
      case '/remove-all':
        return await networks.removeAll(signal);
      default:
        throw new Error(`no such path: ${request.url}`);
    }
  };
  const server = createServer((request, response) => {
    handle(request).then(
      (answer) => response.end(JSON.stringify(answer)),
      (error: unknown) => {
        response.statusCode = 500;
        response.end(JSON.stringify({ message: errorMessage(error) }));
      },
    );
  });
  server.listen(socket);
}

await main(process.argv.slice(2));
