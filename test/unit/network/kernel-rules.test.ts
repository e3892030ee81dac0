import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ManualClock } from '../../support/fakes/manual-clock.ts';
import { SwarmdError } from '../../../src/base/errors.ts';
import { silentLogger } from '../../../src/base/log.ts';
import type { CommandRunner } from '../../../src/network/kernel/commands.ts';
import { parseKernelEvent } from '../../../src/network/kernel/iproute/monitor.ts';
import { iprouteExecutor } from '../../../src/network/kernel/iproute/executor.ts';
import { kernelNetworks, parseBridgeNetworks } from '../../../src/network/kernel/iproute/bridges.ts';
import { ServiceRules } from '../../../src/network/service-rules.ts';
import { iprouteView } from '../../../src/network/kernel/iproute/view.ts';
import { endpoint, network, routing, service } from '../../support/fixtures/routing.ts';

const signal = new AbortController().signal;
const noPorts = {};
const app = network('app', 4097, { peerList: [['192.0.2.2', '10.16.1.3/24']] });
const web = service('web', { virtualIps: [{ networkId: app.id, address: '10.16.1.254/24' }] });
const here = endpoint('web', 1, { on: [[app, '10.16.1.11']] });
const there = endpoint('web', 2, { nodeId: 'peer-0', nodeAddress: '192.0.2.2', on: [[app, '10.16.1.12']] });

/** Service rules on a fake kernel that records its commands; `answers` holds their output. */
function start(answers: Readonly<Record<string, string>> = {}) {
  const told: string[] = [];
  const state = { refuse: false, takesLists: true };
  const commands: CommandRunner = async (argv, { input }) => {
    const line = argv.join(' ');
    if (!/ show| list| -j /.test(line)) told.push(input === undefined ? line : input.trimEnd());
    const answer = answers[line];
    return {
      exitCode:
        (answer === undefined && line.startsWith('nft')) ||
        (line.endsWith('conntrack -R -') && !state.takesLists)
          ? 1
          : 0,
      stdout: answer ?? '',
      stderr: '',
    };
  };
  const nft = {
    apply: async (script: string) => {
      if (state.refuse) throw new SwarmdError('RUNTIME', 'nft rejected a change');
      told.push(script.trimEnd());
    },
    close: async () => {},
  };
  const features = { bridgeNetfilter: true, policyRouting: true, conntrackTimeouts: true };
  const clock = new ManualClock();
  const rules = new ServiceRules(
    { nodeId: 'node-a', address: '192.0.2.1', features },
    {
      nft,
      commands,
      executor: iprouteExecutor(commands),
      view: iprouteView(commands),
      clock,
      logger: silentLogger,
    },
  );
  const next = (): string[] => told.splice(0);
  return { rules, next, state, clock };
}

test('everything is loaded once, then differences alone; routes come before rules', async () => {
  const { rules, next } = start();
  await rules.apply(routing({ networks: [app], services: [web], endpoints: [here] }), noPorts, false, signal);
  assert.ok(rules.working);
  const [route, table, none, bridge, ...rest] = next();
  assert.match(route ?? '', /^route replace local 10\.16\.1\.254/);
  assert.match(table ?? '', /^add table ip swarmd\ndelete table ip swarmd\nadd table/);
  assert.equal(none, 'add table ip6 swarmd\ndelete table ip6 swarmd');
  assert.match(bridge ?? '', /^add table bridge swarmd\n/);
  assert.deepEqual(rest, []);

  await rules.apply(
    routing({ networks: [app], services: [web], endpoints: [here, there] }),
    noPorts,
    false,
    signal,
  );
  assert.deepEqual(next(), [
    'flush chain ip swarmd d_10_16_1_254\nadd rule ip swarmd d_10_16_1_254 dnat to numgen inc mod 2 map { 0 : 10.16.1.11, 1 : 10.16.1.12 }',
  ]);
});

test('route_localnet is enabled only while the rules that guard loopback are loaded', async () => {
  const { rules, next } = start();
  const ingress = network('ingress', 4096, { ingress: true });
  const order = (): string[] =>
    next().flatMap((line) => {
      if (line.startsWith('sysctl -qw')) return [line];
      const table = /^(add|delete) table ip swarmd$/m.test(line);
      return table ? [line.includes('add chain ip swarmd guard') ? 'guarded' : 'no rules'] : [];
    });
  await rules.apply(routing({ networks: [ingress] }), noPorts, false, signal);
  assert.deepEqual(order(), ['guarded', 'sysctl -qw net.ipv4.conf.sw4096.route_localnet=1']);
  await rules.apply(routing({ networks: [ingress] }), noPorts, false, signal);
  assert.deepEqual(order(), []);
  await rules.removeAll(signal);
  assert.deepEqual(order(), ['sysctl -qw net.ipv4.conf.sw4096.route_localnet=0', 'no rules']);
});

test('datagrams to a task that left go elsewhere at once, streams only when its node is lost', async () => {
  const { rules, next } = start();
  const state = { networks: [app], services: [web], endpoints: [here, there] };
  await rules.apply(routing(state), noPorts, false, signal);
  next();
  await rules.apply(routing({ ...state, endpoints: [here] }), noPorts, false, signal);
  assert.equal(next().at(-1), 'conntrack -D --reply-src 10.16.1.12 -p udp');
  await rules.apply(routing(state), noPorts, false, signal);
  next();
  const lost = { ...app, peers: app.peers.map((peer) => ({ ...peer, down: true as const })) };
  await rules.apply(routing({ ...state, networks: [lost], endpoints: [here] }), noPorts, false, signal);
  assert.equal(next().at(-1), 'conntrack -D --reply-src 10.16.1.12');
});

test('conntrack entries created by a removed backend are swept with backoff', async () => {
  const { rules, next, clock } = start();
  const state = { networks: [app], services: [web], endpoints: [here, there] };
  await rules.apply(routing(state), noPorts, false, signal);
  await rules.apply(routing({ ...state, endpoints: [here] }), noPorts, false, signal);
  await rules.settled();
  next();
  const looksUntil = async (seconds: number): Promise<number> => {
    for (; clock.monotonicMs() < seconds * 1_000; await rules.settled()) clock.advance(1_000);
    const told = next();
    assert.deepEqual(
      [...new Set(told)],
      told.length === 0 ? [] : ['conntrack -D --orig-src 10.16.1.12 -p udp'],
    );
    return told.length;
  };
  assert.equal(await looksUntil(1), 1);
  assert.equal(await looksUntil(10), 2);
  assert.equal(await looksUntil(200), 4);
  assert.equal(await looksUntil(400), 0, 'it has ended');

  await rules.apply(routing(state), noPorts, false, signal);
  await rules.apply(routing({ ...state, endpoints: [here] }), noPorts, false, signal);
  await rules.apply(routing(state), noPorts, false, signal);
  await rules.settled();
  next();
  assert.equal(await looksUntil(600), 0, 'it is a target again');
});

test('connections to many tasks that left are dropped by one command, where it takes a list', async () => {
  const { rules, next, state } = start();
  const all = { networks: [app], services: [web], endpoints: [here, there] };
  const drops = ['10.16.1.11', '10.16.1.12'].map((address) => `-D --reply-src ${address} -p udp`);
  await rules.apply(routing(all), noPorts, false, signal);
  next();
  await rules.apply(routing({ ...all, endpoints: [] }), noPorts, false, signal);
  assert.equal(next().at(-1), drops.join('\n'));
  state.takesLists = false;
  await rules.apply(routing(all), noPorts, false, signal);
  await rules.apply(routing({ ...all, endpoints: [] }), noPorts, false, signal);
  await rules.settled();
  assert.deepEqual(
    next().slice(-2),
    drops.map((words) => `conntrack ${words}`),
  );
});

test('a failed load disables virtual IPs, and is retried as a full load', async () => {
  const { rules, next, state } = start();
  const wanted = routing({ networks: [app], services: [web], endpoints: [here] });
  state.refuse = true;
  await rules.apply(wanted, noPorts, false, signal);
  assert.deepEqual([rules.working, rules.error], [false, 'nft rejected a change']);
  next();
  state.refuse = false;
  await rules.apply(wanted, noPorts, false, signal);
  assert.deepEqual([rules.working, rules.error], [true, '']);
  assert.ok(next().some((line) => line.startsWith('add table ip swarmd\ndelete table')));
});

test('a check reloads deleted tables; removal deletes all of them', async () => {
  const { rules, next } = start();
  const wanted = routing({ networks: [app], services: [web], endpoints: [here] });
  await rules.apply(wanted, noPorts, false, signal);
  next();
  await rules.apply(wanted, noPorts, true, signal);
  assert.ok(next().some((line) => line.startsWith('add table ip swarmd\ndelete table')));
  await rules.removeAll(signal);
  assert.deepEqual(
    next().filter((line) => line.includes('table')),
    ['ip', 'ip6', 'bridge'].map((family) => `add table ${family} swarmd\ndelete table ${family} swarmd`),
  );
});

test('devices of tasks that lost their bridge are put back on it, once', async () => {
  const { rules, next } = start();
  rules.enableHairpin('veth1', 'sw4097', signal);
  assert.deepEqual(next(), ['link set dev veth1 hairpin on']);
  await rules.apply(routing({}), noPorts, true, signal);
  assert.equal(next().filter((line) => line === 'link set dev veth1 master sw4097').length, 1);
  await rules.apply(routing({}), noPorts, true, signal);
  assert.ok(!next().some((line) => line.includes('veth1')));
});

test('monitor output: deletions of own objects, and new task devices', () => {
  const cases = [
    [
      'Deleted 7: sw4097: <BROADCAST,MULTICAST> mtu 1450 qdisc noqueue state DOWN group default',
      { kind: 'drift' },
    ],
    ['Deleted 90:\tfrom all fwmark 0x5d100003 lookup 1561329667 proto 93', { kind: 'drift' }],
    ['Deleted 32766:\tfrom all lookup main proto kernel', null],
    ['delete table ip swarmd', { kind: 'drift' }],
    ['delete table ip nat', null],
    [
      '12: veth12ab@if11: <BROADCAST,MULTICAST,UP,LOWER_UP> mtu 1450 qdisc noqueue master sw4097 state UP group default',
      { kind: 'port', device: 'veth12ab', bridge: 'sw4097' },
    ],
    ['8: vx4097: <BROADCAST,UP> mtu 1450 qdisc noqueue master sw4097 state UNKNOWN group default', null],
    ['12: veth12ab@if11: <BROADCAST> mtu 1500 qdisc noqueue master docker0 state UP group default', null],
  ] as const;
  for (const [line, event] of cases) assert.deepEqual(parseKernelEvent(line), event, line);
});

test('bridges without an engine: created, listed, and kept while a task uses them', async () => {
  const spec = {
    name: 'sw-app-net-app',
    networkId: 'net-app',
    nodeId: 'node-a',
    bridge: 'sw4097',
    subnet: '10.16.1.0/24',
    gateway: '10.16.1.2',
    subnet6: 'fd00:1::/64',
    gateway6: 'fd00:1::2',
    mtu: 1450,
    internal: true,
  };
  const lines: string[] = [];
  const answers = new Map<string, unknown>([['ip -j link show type bridge', [{ ifname: 'sw4097' }]]]);
  const commands: CommandRunner = async (argv) => {
    const line = argv.join(' ');
    lines.push(line);
    return { exitCode: 0, stdout: JSON.stringify(answers.get(line) ?? []), stderr: '' };
  };
  const engine = kernelNetworks(commands, iprouteExecutor(commands));
  await engine.create(spec, signal);
  const alias = /alias (.*)$/.exec(lines.find((line) => line.includes(' alias ')) ?? '')?.[1];
  const shown = {
    ifname: 'sw4097',
    mtu: 1450,
    ifalias: alias,
    addr_info: [
      { family: 'inet', local: '10.16.1.2', scope: 'global' },
      { family: 'inet6', local: 'fe80::1', scope: 'link' },
      { family: 'inet6', local: 'fd00:1::2', scope: 'global' },
    ],
  };
  assert.deepEqual(parseBridgeNetworks(JSON.stringify([{}, { ifname: 'docker0' }, shown])), [
    { ...spec, engineId: 'sw4097' },
  ]);
  answers.set('ip -j -d link show master sw4097', [
    { ifname: 'vx4097', linkinfo: { info_kind: 'vxlan' } },
    { ifname: 'v1' },
  ]);
  assert.equal(await engine.remove('sw4097', signal), 'in-use');
  answers.set('ip -j -d link show master sw4097', [{ ifname: 'vx4097', linkinfo: { info_kind: 'vxlan' } }]);
  assert.equal(await engine.remove('sw4097', signal), 'removed');
  assert.equal(lines.at(-1), 'ip link del dev sw4097');
});

test("a spare address is forwarded in the same transaction that exempts other nodes' callers", async () => {
  const { rules, next } = start();
  const changeTo = async (...addresses: string[]): Promise<string[]> => {
    const spareAddresses = addresses.map((address) => ({ networkId: app.id, address }));
    const state = routing({
      networks: [app],
      services: [{ ...web, spareAddresses }],
      endpoints: [here, there],
    });
    await rules.apply(state, noPorts, false, signal);
    return next();
  };
  await changeTo();
  for (const addresses of [['10.16.1.5/24'], ['10.16.1.6/24'], []]) {
    const [script = '', ...rest] = await changeTo(...addresses);
    assert.match(script, /element ip swarmd services .*element bridge swarmd spare_ip /s);
    assert.deepEqual(rest, []);
  }
});
