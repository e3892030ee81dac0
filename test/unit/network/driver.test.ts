import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { ManualClock } from '../../support/fakes/manual-clock.ts';
import { SwarmdError } from '../../../src/base/errors.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { defaultTaskSpec } from '../../../src/model/defaults.ts';
import type { Task } from '../../../src/model/objects.ts';
import type { AssignedNetwork } from '../../../src/model/session/messages.ts';
import { type CommandRunner, systemCommands } from '../../../src/network/kernel/commands.ts';
import { OverlayNetworks } from '../../../src/network/driver.ts';
import type { OverlayOptions } from '../../../src/network/overlay-options.ts';
import type { KernelEvent } from '../../../src/network/kernel/monitor.ts';
import type {
  EngineNetwork,
  EngineNetworks,
  EngineNetworkSpec,
} from '../../../src/model/network/engine-networks.ts';
import { ENGINE_WAIT_POLL_MS } from '../../../src/network/observe.ts';
import { detectCapabilities, type NetworkCapabilities } from '../../../src/network/capabilities.ts';
import { iprouteExecutor } from '../../../src/network/kernel/iproute/executor.ts';
import { iprouteView } from '../../../src/network/kernel/iproute/view.ts';
import { aTask } from '../../support/fixtures/builders.ts';
import { endpoint, network, routing } from '../../support/fixtures/routing.ts';
import { waitFor } from '../../support/wait.ts';
import { NetworkWarnings } from '../../../src/network/status.ts';

const signal = new AbortController().signal;

/** An engine in memory. */
class FakeEngine implements EngineNetworks {
  readonly networks = new Map<string, EngineNetwork>();
  readonly inUse = new Set<string>();
  /** Network, container and address. */
  readonly members = new Set<string>();
  readonly refuse = new Set<string>();
  /** Containers that do not exist any more. */
  readonly removed = new Set<string>();
  down = false;
  /** `list` responds only after this, as an engine that is starting does. */
  starting: Promise<void> | null = null;
  calls = { create: 0, list: 0, remove: 0 };
  #busy = 0;

  async create(spec: EngineNetworkSpec): Promise<void> {
    this.calls.create++;
    await this.#turn();
    if (this.refuse.has(spec.name)) throw new SwarmdError('RUNTIME', `no room for ${spec.name}`);
    this.networks.set(spec.name, { ...spec, engineId: `id-${spec.name}` });
  }

  async list(): Promise<EngineNetwork[]> {
    this.calls.list++;
    if (this.starting !== null) await this.starting;
    await this.#turn();
    return [...this.networks.values()];
  }

  async connect(
    network: string,
    { container, address }: { container: string; address: string },
  ): Promise<'connected' | 'gone'> {
    await this.#turn();
    if (this.removed.has(container)) return 'gone';
    this.members.add(`${network} ${container} ${address}`);
    return 'connected';
  }

  async disconnect(network: string, container: string): Promise<void> {
    await this.#turn();
    for (const member of this.members)
      if (member.startsWith(`${network} ${container} `)) this.members.delete(member);
  }

  async remove(engineId: string): Promise<'removed' | 'in-use'> {
    this.calls.remove++;
    await this.#turn();
    const found = [...this.networks.values()].find((one) => one.engineId === engineId);
    if (found !== undefined && this.inUse.has(found.name)) return 'in-use';
    if (found !== undefined) this.networks.delete(found.name);
    return 'removed';
  }

  /** Calls must never overlap: passes are serialised. */
  async #turn(): Promise<void> {
    assert.equal(this.#busy, 0, 'two calls at a time');
    this.#busy++;
    await new Promise((resolve) => setImmediate(resolve));
    this.#busy--;
    if (this.down) throw new SwarmdError('UNAVAILABLE', 'the engine does not answer');
  }
}

/** A fake kernel that accepts every command and prints nothing. */
interface FakeKernel {
  readonly lines: string[];
  /** Commands that match fail. */
  fail: RegExp | null;
  readonly run: CommandRunner;
}

const LISTINGS: Readonly<Record<string, string>> = {
  'ip -j addr show to 192.0.2.1': '[{"ifname":"eth0","mtu":1500}]',
  'ip -j route get 203.0.113.1': '[{"dev":"ens4"}]',
  'ip -j link show dev ens4': '[{"mtu":1460}]',
  'ip -j -6 route show default proto ra': '[{"dev":"eth0.7"},{"dev":"eth1"}]',
  'sysctl -n net/ipv6/conf/eth0.7/accept_ra': '1\n',
  'sysctl -n net/ipv6/conf/eth1/accept_ra': '0\n',
};

function fakeCommands(): FakeKernel {
  const kernel: FakeKernel = {
    lines: [],
    fail: null,
    run: async (argv, { input }) => {
      const line = argv.join(' ');
      kernel.lines.push(input === undefined ? line : `${line}\n${input}`);
      const failed = kernel.fail?.test(line) === true;
      return {
        exitCode: failed ? 1 : 0,
        stdout: LISTINGS[line] ?? '',
        stderr: failed ? 'Operation not permitted' : '',
      };
    },
  };
  return kernel;
}

const overlayCapabilities: NetworkCapabilities = {
  mode: 'overlay',
  reason: '',
  features: null,
  missing: [],
  pathMtu: 1500,
};

function start(
  t: TestContext,
  options: Partial<OverlayOptions> = {},
): {
  readonly networks: OverlayNetworks;
  readonly engine: FakeEngine;
  readonly kernel: FakeKernel;
  readonly clock: ManualClock;
  /** Emits a kernel event. */
  readonly emit: (event: KernelEvent) => void;
} {
  const engine = new FakeEngine();
  const kernel = fakeCommands();
  const clock = new ManualClock();
  let emit: (event: KernelEvent) => void = () => {};
  const networks = new OverlayNetworks(
    { nodeId: 'node-a', address: '192.0.2.1', capabilities: overlayCapabilities, ...options },
    {
      engine,
      commands: kernel.run,
      executor: iprouteExecutor(kernel.run),
      view: iprouteView(kernel.run),
      nft: null,
      wireguard: null,
      monitor: (listener) => {
        emit = listener;
        return { close: async () => {} };
      },
      clock,
      logger: silentLogger,
    },
  );
  t.after(() => networks.close());
  return { networks, engine, kernel, clock, emit: (event) => emit(event) };
}

function taskOn(...attached: readonly (readonly [AssignedNetwork, string])[]): Task {
  return aTask('t1', 'svc-web', 'preparing', {
    spec: defaultTaskSpec,
    serviceAnnotations: { name: 'web', labels: {} },
    networks: attached.map(([{ id }, address]) => ({
      networkId: id,
      address: `${address}/24`,
      aliases: ['w'],
    })),
  });
}

const app = network('app', 4097, { peerList: [['192.0.2.2', '10.16.1.3/24']] });
const ingress = network('ingress', 4096, { ingress: true });
const both = new Map<string, AssignedNetwork>([
  [app.id, app],
  [ingress.id, ingress],
]);

test('prepare creates the networks of a task once and returns how to attach it', async (t) => {
  const { networks, engine } = start(t);
  const task = taskOn([app, '10.16.1.5'], [ingress, '10.16.0.5']);
  const answers = await Promise.all(Array.from({ length: 20 }, () => networks.prepare(task, both, signal)));
  assert.deepEqual(answers[19], {
    attachments: [
      { engineNetwork: '0sw-ingress-net-ingr', address: '10.16.0.5', mac: '02:42:0a:10:00:05', aliases: [] },
      { engineNetwork: 'sw-app-net-app', address: '10.16.1.5', mac: '02:42:0a:10:01:05', aliases: [] },
    ],
    dnsServers: ['10.16.1.2'],
    publishOnNode: false,
  });
  assert.equal(engine.calls.create, 2);
  const lists = engine.calls.list;
  await networks.prepare(task, both, signal);
  assert.equal(engine.calls.list, lists, 'nothing is asked again while all is well');
});

test('host-ports mode: ports on the node, names from the engine', async (t) => {
  const { networks, kernel } = start(t, {
    capabilities: { ...overlayCapabilities, mode: 'host-ports', reason: 'not root' },
  });
  const answer = await networks.prepare(taskOn([app, '10.16.1.5']), both, signal);
  assert.deepEqual(answer, {
    attachments: [
      {
        engineNetwork: 'sw-app-net-app',
        address: '10.16.1.5',
        mac: '02:42:0a:10:01:05',
        aliases: ['web', 'tasks.web', 'w', 'tasks.w'],
      },
    ],
    dnsServers: [],
    publishOnNode: true,
  });
  assert.deepEqual([...new Set(kernel.lines)], ['ip -j -4 route show'], 'the kernel is only looked at');
});

test('a process joins its networks in a namespace of its own', async (t) => {
  const { networks, engine } = start(t);
  const task = { ...taskOn([app, '10.16.1.5']), spec: { ...defaultTaskSpec, runtime: 'process' as const } };
  const { attachments, publishOnNode, namespace } = await networks.prepare(task, both, signal);
  assert.deepEqual([attachments, publishOnNode], [[], false]);
  assert.deepEqual(
    namespace?.links.map(({ bridge, address }) => [bridge, address]),
    [['sw4097', '10.16.1.5/24']],
  );
  assert.equal(engine.calls.create, 1);
});

test('a network that cannot be created fails only its own tasks, with the reason', async (t) => {
  const { networks, engine, kernel } = start(t);
  engine.refuse.add('sw-app-net-app');
  await assert.rejects(networks.prepare(taskOn([app, '10.16.1.5']), both, signal), {
    message: /no room for sw-app/,
  });
  assert.ok(kernel.lines.includes('ip link del dev sw4097'), 'the bridge that the engine left is removed');
  await networks.prepare(taskOn([ingress, '10.16.0.5']), both, signal);
  engine.refuse.clear();
  await networks.prepare(taskOn([app, '10.16.1.5']), both, signal);
  kernel.fail = /link add vx4098/;
  const back = network('back', 4098);
  await assert.rejects(networks.prepare(taskOn([back, '10.16.2.5']), new Map([[back.id, back]]), signal), {
    code: 'RUNTIME',
    message: /ip link add vx4098 .* failed: Operation not permitted/,
  });
});

test('a network the node does not know is UNAVAILABLE; an aborted wait is CANCELLED', async (t) => {
  const { networks } = start(t);
  await assert.rejects(networks.prepare(taskOn([app, '10.16.1.5']), new Map(), signal), {
    code: 'UNAVAILABLE',
  });
  const controller = new AbortController();
  const waiting = networks.prepare(taskOn([app, '10.16.1.5']), both, controller.signal);
  controller.abort();
  await assert.rejects(waiting, { code: 'CANCELLED' });
});

test('an unavailable engine is reported, and networks are repaired when it returns', async (t) => {
  const { networks, engine } = start(t);
  engine.down = true;
  await assert.rejects(networks.prepare(taskOn([app, '10.16.1.5']), both, signal), { code: 'UNAVAILABLE' });
  assert.deepEqual(
    networks.status().map(({ state }) => state),
    ['failed'],
  );
  engine.down = false;
  await networks.reconcile();
  assert.deepEqual(networks.status(), [{ networkId: app.id, state: 'ready', error: '' }]);
});

test('while the engine is unavailable, existing networks still get forwarding updates', async (t) => {
  const { networks, engine, kernel } = start(t);
  networks.update(routing({ networks: [app] }));
  await networks.reconcile();
  engine.down = true;
  await networks.reconcile();
  kernel.lines.length = 0;
  const on = [[app, '10.16.1.20']] as const;
  networks.update(
    routing({
      networks: [app],
      endpoints: [endpoint('web', 2, { nodeId: 'node-b', nodeAddress: '192.0.2.2', on })],
    }),
  );
  await networks.synced;
  assert.deepEqual(
    kernel.lines.filter((line) => line.startsWith('bridge -force')),
    ['bridge -force -batch -\nfdb replace 02:42:0a:10:01:14 dev vx4097 dst 192.0.2.2 self static\n'],
  );
  await assert.rejects(networks.prepare(taskOn([app, '10.16.1.5']), both, signal), { code: 'UNAVAILABLE' });
  engine.down = false;
  await networks.prepare(taskOn([app, '10.16.1.5']), both, signal);
});

test('routing changes do not wait for an engine that is starting', async (t) => {
  const { networks, engine, kernel, clock } = start(t);
  networks.update(routing({ networks: [app] }));
  await networks.reconcile();
  const started = Promise.withResolvers<void>();
  engine.starting = started.promise;
  const pass = networks.reconcile();
  const on = [[app, '10.16.1.20']] as const;
  const endpoints = [endpoint('web', 2, { nodeId: 'node-b', nodeAddress: '192.0.2.2', on })];
  networks.update(routing({ networks: [app], endpoints }));
  try {
    await waitFor('the forwarding entry', () => {
      clock.advance(ENGINE_WAIT_POLL_MS);
      return kernel.lines.some((line) => line.includes('fdb replace 02:42:0a:10:01:14 dev vx4097'));
    });
  } finally {
    started.resolve();
  }
  await pass;
});

test('updates keep the networks of the routing state, and let go of others when no container uses them', async (t) => {
  const { networks, engine, clock } = start(t, { checkMs: 1_000 });
  networks.update(routing({ networks: [app, ingress] }));
  await networks.reconcile();
  assert.deepEqual([...engine.networks.keys()], ['0sw-ingress-net-ingr', 'sw-app-net-app']);
  engine.inUse.add('sw-app-net-app');
  networks.update(routing({ networks: [ingress] }));
  await networks.reconcile();
  assert.equal(networks.status().find(({ networkId }) => networkId === app.id)?.state, 'leaving');
  const warnings = new NetworkWarnings();
  const warningAt = (nowMs: number, ...held: string[]): string =>
    warnings.update(networks.status(), held, nowMs).join('');
  assert.deepEqual([warningAt(0, app.id), warningAt(60_000, app.id), warningAt(70_000)], ['', '', '']);
  assert.match(warningAt(100_000), /still used/);
  engine.inUse.clear();
  clock.advance(1_000);
  await waitFor('the check to remove it', () => !engine.networks.has('sw-app-net-app'), { everyMs: 1 });
});

/** The number of full checks during the next `ms` milliseconds. */
async function checksAfter(ms: number, engine: FakeEngine, clock: ManualClock): Promise<number> {
  const before = engine.calls.list;
  clock.advance(ms);
  for (let i = 0; i < 50; i++) await new Promise((resolve) => setImmediate(resolve));
  return engine.calls.list - before;
}

test('deleted entries are restored promptly, at most once a second; deleting an undesired entry triggers nothing', async (t) => {
  const { networks, engine, clock, emit } = start(t);
  networks.update(routing({ networks: [app] }));
  await networks.reconcile();
  const wanted = { kind: 'fdb', device: 'vx4097', mac: '02:5d:0a:10:01:03', peer: '192.0.2.2' } as const;
  emit({ kind: 'deleted', entry: { ...wanted, peer: '192.0.2.9' } });
  assert.equal(await checksAfter(2_000, engine, clock), 0, 'nobody misses it');
  for (let i = 0; i < 100; i++) emit({ kind: 'deleted', entry: wanted });
  assert.equal(await checksAfter(200, engine, clock), 1);
  emit({ kind: 'deleted', entry: wanted });
  emit({ kind: 'drift' });
  assert.equal(await checksAfter(900, engine, clock), 0, 'somebody undoes all we do');
  assert.equal(await checksAfter(100, engine, clock), 1);
});

test('the check interval triples when idle, and resets after a change', async (t) => {
  const { networks, engine, clock } = start(t, { checkMs: 1_000 });
  const checks = (ms: number): Promise<number> => checksAfter(ms, engine, clock);
  networks.update(routing({ networks: [app] }));
  await networks.reconcile();
  for (let i = 0; i < 6; i++) assert.ok((await checks(1_000)) > 0);
  assert.equal(await checks(2_900), 0);
  assert.ok((await checks(100)) > 0);
  networks.update(routing({ networks: [app, ingress] }));
  await networks.reconcile();
  await checks(3_000);
  assert.ok((await checks(1_000)) > 0);
});

test('a reconcile during a pass gets its own full pass', async (t) => {
  const { networks, engine } = start(t);
  networks.update(routing({ networks: [app] }));
  await networks.reconcile();
  assert.equal(engine.calls.list, 2);
});

test('a network that a task was prepared for outlives a routing state without it', async (t) => {
  const { networks, engine, clock } = start(t, { preparedKeepMs: 5_000 });
  await networks.prepare(taskOn([app, '10.16.1.5']), both, signal);
  networks.update(routing({}));
  await networks.reconcile();
  assert.ok(engine.networks.has('sw-app-net-app'));
  clock.advance(5_000);
  await networks.reconcile();
  assert.ok(!engine.networks.has('sw-app-net-app'));
});

test('a removed network that a task prepared late yields to one with its VNI or addresses', async (t) => {
  for (const next of [
    network('next', 4097, { subnet: '10.99.0.0/24' }),
    network('next', 5000, { subnet: '10.16.0.0/23' }),
  ]) {
    const { networks, engine } = start(t);
    await networks.prepare(taskOn([app, '10.16.1.5']), both, signal);
    networks.update(routing({ networks: [next] }));
    await networks.reconcile();
    assert.deepEqual([...engine.networks.keys()], ['sw-next-net-next']);
  }
});

test('remote task changes cost one FDB batch and no engine request', async (t) => {
  const { networks, engine, kernel } = start(t);
  const remote = endpoint('web', 2, {
    nodeId: 'node-b',
    nodeAddress: '192.0.2.2',
    on: [[app, '10.16.1.20']],
  });
  networks.update(routing({ networks: [app] }));
  await networks.reconcile();
  const lists = engine.calls.list;
  kernel.lines.length = 0;
  networks.update(routing({ networks: [app], endpoints: [remote] }));
  await waitFor('the entry', () => kernel.lines.length > 0, { everyMs: 1 });
  assert.deepEqual(kernel.lines, [
    'bridge -force -batch -\nfdb replace 02:42:0a:10:01:14 dev vx4097 dst 192.0.2.2 self static\n',
  ]);
  networks.update(routing({ networks: [app], endpoints: [remote] }));
  assert.equal(engine.calls.list, lists);
  assert.equal(kernel.lines.length, 1);
});

test('remove-all removes the networks of this node and names those still in use', async (t) => {
  const { networks, engine } = start(t);
  const foreign: EngineNetwork = {
    name: 'sw-other',
    networkId: 'net-other',
    nodeId: 'node-b',
    bridge: 'sw9999',
    subnet: '10.99.0.0/24',
    gateway: '10.99.0.1',
    mtu: 1450,
    internal: false,
    engineId: 'id-other',
  };
  engine.networks.set(foreign.name, foreign);
  networks.update(routing({ networks: [app, ingress] }));
  await networks.reconcile();
  engine.inUse.add('sw-app-net-app');
  assert.deepEqual(await networks.removeAll(signal), ['sw-app-net-app']);
  engine.inUse.clear();
  assert.deepEqual(await networks.removeAll(signal), []);
  assert.deepEqual([...engine.networks.keys()], ['sw-other']);
});

test('after close nothing more is done', async (t) => {
  const { networks, engine, clock } = start(t, { checkMs: 10 });
  networks.update(routing({ networks: [app] }));
  await networks.close();
  const calls = { ...engine.calls };
  clock.advance(100);
  networks.update(routing({ networks: [ingress] }));
  await networks.reconcile();
  assert.deepEqual(engine.calls, calls);
});

test('standalone containers are connected and disconnected as assigned', async (t) => {
  const { networks, engine } = start(t);
  const containers = [{ container: 'tool', address: '10.16.1.9/24' }];
  networks.update(routing({ networks: [{ ...app, containers }] }));
  await networks.synced;
  assert.deepEqual([...engine.members], ['sw-app-net-app tool 10.16.1.9']);
  networks.update(routing({ networks: [app] }));
  await networks.synced;
  assert.deepEqual([...engine.members], []);
});

test('a deleted container is reported until the managers remove its attachment', async (t) => {
  const { networks, engine } = start(t);
  const containers = [{ container: 'c0ffee', address: '10.16.1.9/24' }];
  networks.update(routing({ networks: [{ ...app, containers }] }));
  await networks.synced;
  assert.deepEqual(networks.containers?.gone, []);
  engine.removed.add('c0ffee');
  await networks.reconcile();
  assert.deepEqual(networks.containers?.gone, ['c0ffee']);
  assert.deepEqual(networks.problems, []);
  networks.update(routing({ networks: [app] }));
  await networks.synced;
  assert.deepEqual(networks.containers?.gone, []);
});

test('a dual-stack network leaves the host its router advertisements', async (t) => {
  const { networks, kernel } = start(t);
  const changes = (): string[] => kernel.lines.filter((line) => line.includes('accept_ra='));
  networks.update(routing({ networks: [app] }));
  await networks.synced;
  assert.deepEqual(changes(), []);
  networks.update(routing({ networks: [{ ...app, subnet6: 'fd00:1::/64', gateway6: 'fd00:1::2/64' }] }));
  await networks.synced;
  assert.deepEqual(changes(), ['sysctl -qw net/ipv6/conf/eth0.7/accept_ra=2']);
});

test('capabilities: each missing feature has its own fallback and is named', async () => {
  const kernel = fakeCommands();
  const facts = { isRoot: true, hasEngine: true, address: '192.0.2.1', vxlanPort: 4790 };
  const detect = (changes: Partial<typeof facts>): ReturnType<typeof detectCapabilities> =>
    detectCapabilities({ ...facts, ...changes }, kernel.run, signal);
  const all = { bridgeNetfilter: true, policyRouting: true, conntrackTimeouts: true };
  assert.deepEqual(await detect({}), {
    mode: 'overlay',
    reason: '',
    features: all,
    missing: [],
    pathMtu: 1500,
  });
  assert.ok(kernel.lines.filter((line) => line.startsWith('ip link del')).length > 1, 'the probe is removed');
  const { isMapped, pathMtu } = await detect({ address: '203.0.113.1' });
  assert.deepEqual([isMapped, pathMtu], [true, 1460]);
  assert.equal((await detect({ hasEngine: false })).mode, 'overlay');
  assert.match((await detect({ hasEngine: false, address: '127.0.0.1' })).reason, /loopback/);
  assert.equal((await detect({ address: '127.0.0.1' })).features, null, 'nodes may share the kernel');
  assert.match((await detect({ isRoot: false })).reason, /root/);

  kernel.fail = /bridge-nf-call/;
  const translated = await detect({});
  assert.deepEqual(translated.features, {
    bridgeNetfilter: false,
    policyRouting: true,
    conntrackTimeouts: true,
  });
  assert.match(translated.missing.join(), /instead of the caller's: Operation not permitted/);
  kernel.fail = /^ip -batch/;
  assert.deepEqual((await detect({})).features, {
    bridgeNetfilter: true,
    policyRouting: false,
    conntrackTimeouts: true,
  });
  kernel.fail = null;
  const untimed: CommandRunner = (argv, options) =>
    options.input?.includes('ct timeout') === true
      ? Promise.resolve({ exitCode: 1, stdout: '', stderr: 'Operation not supported' })
      : kernel.run(argv, options);
  assert.deepEqual((await detectCapabilities(facts, untimed, signal)).features, {
    ...all,
    conntrackTimeouts: false,
  });
  kernel.fail = /^nft/;
  const without = await detect({});
  assert.deepEqual([without.mode, without.features], ['overlay', null]);
  assert.match(without.missing.join(), /no rules for services/);
  kernel.fail = /link add/;
  assert.match((await detect({})).reason, /cannot create a VXLAN device: Operation not permitted/);
  const absent: CommandRunner = () =>
    Promise.reject(new SwarmdError('NOT_FOUND', 'the command "ip" is not installed'));
  assert.equal((await detectCapabilities(facts, absent, signal)).reason, 'the command "ip" is not installed');
});

test('commands: output, exit code, input, absence, cancellation', async () => {
  const run = systemCommands();
  const echoed = await run(['cat'], { signal, input: 'text' });
  assert.deepEqual(echoed, { exitCode: 0, stdout: 'text', stderr: '' });
  assert.equal((await run(['sh', '-c', 'echo no >&2; exit 3'], { signal })).exitCode, 3);
  await assert.rejects(run(['no-such-command-here'], { signal }), { code: 'NOT_FOUND' });
  const controller = new AbortController();
  const waiting = run(['sleep', '60'], { signal: controller.signal });
  controller.abort();
  await assert.rejects(waiting, { code: 'CANCELLED' });
});

test('a refresh before the first routing state leaves the networks of the previous daemon alone', async (t) => {
  const previous = start(t);
  previous.networks.update(routing({ networks: [ingress] }));
  await previous.networks.synced;
  const { networks, engine } = start(t);
  for (const [name, built] of previous.engine.networks) engine.networks.set(name, built);
  networks.refresh();
  networks.update(routing({ networks: [ingress] }));
  await networks.synced;
  assert.deepEqual([engine.calls.remove, engine.calls.create, engine.networks.size], [0, 0, 1]);
});

test('a change of only routes or certificates starts no pass', async (t) => {
  const { networks } = start(t);
  const state = routing({ networks: [ingress] });
  networks.update(state);
  const { synced } = networks;
  await synced;
  networks.update({ ...state, certificates: new Map() });
  assert.equal(networks.synced, synced);
});
