import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Finding } from '../../../src/host/doctor/core/findings.ts';
import { checkCluster } from '../../../src/host/doctor/core/check-cluster.ts';
import type { NodeView } from '../../../src/model/api.ts';
import type { ConnectionProbe, NodeExamination, NodeResult } from '../../../src/model/doctor.ts';
import type { OverlayReport } from '../../../src/model/network/overlay-report.ts';
import { aNode } from '../../support/fixtures/builders.ts';
import { anExamination } from '../../support/fixtures/doctor.ts';

type Examined = Extract<NodeResult, { kind: 'examined' }>;

interface Scenario {
  /** The largest packet that arrives; 1500 by default. */
  readonly arrives?: (from: string, to: string) => number;
  readonly examinations?: Readonly<Record<string, Partial<NodeExamination>>>;
  readonly results?: Readonly<Record<string, Partial<Examined> | NodeResult>>;
  readonly nodes?: Readonly<Record<string, Partial<NodeView>>>;
  readonly omitted?: number;
}

const NAMES = ['a', 'b', 'c', 'd'];

function judge({ arrives = () => 1500, examinations, results, nodes, omitted = 0 }: Scenario): Finding[] {
  const resultOf = (nodeId: string): NodeResult => {
    const sizes = NAMES.filter((from) => from !== nodeId).map(
      (from) => [from, arrives(from, nodeId)] as const,
    );
    const healthy: Examined = {
      kind: 'examined',
      nodeId,
      examination: anExamination(nodeId, examinations?.[nodeId]),
      clock: { offsetMs: 0, errorMs: 1 },
      vxlan: { mtu: 1500, received: Object.fromEntries(sizes.filter(([, size]) => size > 0)) },
      networkMtu: null,
    };
    return { ...healthy, ...results?.[nodeId] } as NodeResult;
  };
  return checkCluster({
    own: null,
    nodes: NAMES.map((name, index) =>
      aNode(name, {
        status: { state: 'ready', message: '', address: `10.0.0.${index + 1}` },
        ...nodes?.[name],
      }),
    ),
    cluster: { nodes: NAMES.map(resultOf), omitted },
  });
}

function problems(scenario: Scenario): Finding[] {
  return judge(scenario).filter(({ status }) => status === 'fault' || status === 'warning');
}

function lines(findings: readonly Finding[]): string[] {
  return findings.map(({ status, id, nodes, message }) => `${status} ${id} ${nodes.join()}: ${message}`);
}

function connection(changes: Partial<ConnectionProbe>): Partial<NodeExamination> {
  const probe = {
    nodeId: 'a',
    purpose: 'cluster',
    host: '10.0.0.1',
    port: 2377,
    outcome: 'unreachable',
    error: 'no answer',
  } as const;
  return { connections: [{ ...probe, ...changes }] };
}

test('a healthy cluster has no problem, and every check reports', () => {
  assert.deepEqual(problems({}), []);
  assert.deepEqual(
    judge({}).map(({ id }) => id.replace('cluster.', '')),
    [
      'nodes',
      'versions',
      'warnings',
      'clock',
      'port.cluster',
      'port.consensus',
      'port.vxlan',
      'port.wireguard',
      'overlay',
      'mtu',
    ],
  );
});

test("a node that receives nothing is one finding, with its firewall's commands", () => {
  const found = problems({
    arrives: (_from, to) => (to === 'b' ? 0 : 1500),
    examinations: { b: { firewalls: { '4790/udp': { tool: 'ufw', chain: [] } } } },
  });
  assert.deepEqual(lines(found), ['fault cluster.port.vxlan b: 4790/udp is not reached from a, c, d']);
  assert.match(
    found[0]?.remedy ?? '',
    /^On b:\n {2}ufw prepend allow from 10.0.0.1 to any port 4790 proto udp\n/,
  );
});

test('a node whose packets reach nobody is blamed instead of the receivers', () => {
  const found = problems({ arrives: (from) => (from === 'c' ? 0 : 1500) });
  assert.deepEqual(lines(found), ['fault cluster.port.vxlan c: 4790/udp does not get through to a, b, d']);
  assert.match(found[0]?.remedy ?? '', /check the outgoing rules of c, and any security group/);
});

test('lost full-sized packets are a fault, unless every network has an MTU that fits', () => {
  const arrives = (from: string, to: string): number => (from === 'a' && to === 'b' ? 1400 : 1500);
  const statusWith = (networkMtu: number | null): string[] =>
    problems({ arrives, results: { a: { networkMtu } } }).map(({ id, status }) => `${status} ${id}`);
  assert.deepEqual([null, 1351, 1350].flatMap(statusWith), [
    'fault cluster.mtu',
    'fault cluster.mtu',
    'warning cluster.mtu',
  ]);
  assert.match(problems({ arrives })[0]?.remedy ?? '', /on a: ip link set dev eth0 mtu 1400[^]*mtu=1350/);
  for (const probe of [{}, { isPortOpen: true }]) {
    const [stalled] = problems({ arrives, examinations: { b: connection(probe) } });
    assert.equal(stalled?.remedy, 'Repair cluster.mtu first.');
  }
});

test('the cluster port is a fault, the consensus port a warning, and a rejected certificate is no port problem', () => {
  const examinations = {
    b: connection({}),
    c: connection({ purpose: 'consensus', port: 7946 }),
    d: connection({ outcome: 'rejected', error: 'expired' }),
  };
  assert.deepEqual(lines(problems({ examinations })), [
    'fault cluster.port.cluster a: 2377/tcp is not reached from b (no answer)',
    'fault cluster.port.cluster a: authentication with d fails: expired',
    'warning cluster.port.consensus a: 7946/tcp is not reached from c (no answer); consensus falls back to the cluster port',
  ]);
});

test('an open port without an answer is a slow daemon, and no firewall', () => {
  const found = problems({ examinations: { b: connection({ isPortOpen: true }) } });
  assert.deepEqual(lines(found), [
    'fault cluster.port.cluster a: 2377/tcp is open, but the handshake with b stalls (no answer)',
  ]);
  assert.match(found[0].remedy, /^Check the load and the memory of a:/);
  assert.doesNotMatch(found[0].remedy, /firewall|Allow/);
});

test('a silent tunnel is reported once for both ends, also where only one end probed it', () => {
  const silent = (...peers: string[]): Partial<NodeExamination> => ({
    overlay: peers.map((nodeId) => ({ nodeId, address: '', encrypted: true, replied: false })),
  });
  const found = problems({ examinations: { a: silent('b'), b: silent('a', 'c'), d: silent('b') } });
  assert.deepEqual(lines(found), [
    'fault cluster.port.wireguard b: encrypted networks do not connect it with a, c, d',
  ]);
  assert.match(found[0]?.remedy ?? '', /51820\/udp/);
});

test('nodes that are down, old, hanging or omitted are not checked, and no port is blamed for their silence', () => {
  const found = judge({
    arrives: () => 0,
    nodes: { b: { status: { state: 'down', message: '', address: '10.0.0.2' } } },
    results: {
      b: { kind: 'disconnected', nodeId: 'b' },
      c: { kind: 'unsupported', nodeId: 'c' },
      d: { kind: 'failed', nodeId: 'd', error: 'timed out' },
    },
    omitted: 7,
  });
  assert.deepEqual(lines(found.filter(({ id }) => id === 'cluster.nodes')), [
    'fault cluster.nodes b: not checked: the node is down',
    'skipped cluster.nodes c: not checked: swarmd test cannot examine itself',
    'warning cluster.nodes d: not checked: timed out',
    'skipped cluster.nodes : 7 nodes not checked: one run examines 50',
  ]);
  assert.equal(found.find(({ id }) => id === 'cluster.port.vxlan')?.status, 'skipped');
});

test('a node that could not send is not reported as blocked', () => {
  const found = problems({
    arrives: (from) => (from === 'a' ? 0 : 1500),
    results: { a: { vxlan: { error: 'in use' } } },
  });
  assert.deepEqual(lines(found), ['warning cluster.port.vxlan a: not checked: in use']);
});

test("a wrong clock is blamed on its node, also if it is the leader's, and a slow reply is not skew", () => {
  const at = (offsetMs: number, errorMs = 1): Partial<Examined> => ({ clock: { offsetMs, errorMs } });
  assert.deepEqual(lines(problems({ results: { b: at(5000), c: at(5000), d: at(5000) } })), [
    'warning cluster.clock a: the clock is 5.0 s behind that of b',
  ]);
  assert.match(
    lines(problems({ results: { d: at(7_200_000) } })).join(),
    /^fault cluster.clock d: .* ahead of/,
  );
  assert.deepEqual(problems({ results: { d: at(1400, 1400) } }), []);
});

test('two managers are a warning', () => {
  const roles = (...managers: string[]): string[] => {
    const nodes = ['a', 'b', 'c', 'd'].map(
      (id) =>
        [id, { spec: { ...aNode(id).spec, role: managers.includes(id) ? 'manager' : 'worker' } }] as const,
    );
    return lines(problems({ nodes: Object.fromEntries(nodes) })).filter((line) =>
      line.includes('cluster.managers'),
    );
  };
  assert.match(roles('a', 'b').join(), /^warning .*two managers/);
  assert.deepEqual([roles('a'), roles('a', 'b', 'c')], [[], []]);
});

test('different versions and the warnings of nodes are warnings; equal findings of hosts are joined', () => {
  const description = { ...aNode('d').description, swarmdVersion: '0.1.0', warnings: ['port taken'] };
  const checks = [{ id: 'host.disk', status: 'warning', message: 'low', remedy: 'free' }] as const;
  assert.deepEqual(
    lines(problems({ nodes: { d: { description } }, examinations: { a: { checks }, c: { checks } } })),
    [
      'warning host.disk a,c: low',
      'warning cluster.versions : versions differ: 0.1.0 on d; test on a, b, c',
      'warning cluster.warnings d: port taken',
    ],
  );
});

function reporting(name: string, overlay: OverlayReport): Partial<NodeView> {
  return { description: { ...aNode(name).description, overlay } };
}

test('NAT and missing WireGuard are named, and the VXLAN port of a worker that dials out is not judged', () => {
  const arrives = (_from: string, to: string): number => (to === 'd' ? 0 : 1500);
  const listening = Object.fromEntries(NAMES.map((name) => [name, reporting(name, { tunnel: 'listens' })]));
  const found = (d: OverlayReport): Finding[] =>
    problems({ arrives, nodes: { ...listening, d: reporting('d', d) } });
  assert.match(
    found({ isBehindNat: true })[0]?.remedy ?? '',
    /^10.0.0.4 is behind NAT, and 10.0.0.4 cannot use WireGuard/,
  );
  assert.deepEqual(found({ isBehindNat: true, tunnel: 'dials' }), []);
});

test('a node of another address family is named', () => {
  const nodes = { d: { status: { state: 'ready', message: '', address: 'fd00::4' } } } as const;
  assert.deepEqual(lines(problems({ nodes, results: { d: { vxlan: null } } })), [
    'fault cluster.address-family d: its data path uses IPv6, and that of a, b, c IPv4: overlay networks cannot connect them',
  ]);
});

test('the host name that an older node has as its address is of no family', () => {
  const at = (address: string) => ({ status: { state: 'ready', message: '', address } }) as const;
  const nodes = { a: at('fd00::1'), b: at('fd00::2'), c: at('fd00::3'), d: at('d.example.com') };
  assert.deepEqual(lines(problems({ nodes, results: { d: { vxlan: null } } })), []);
});
