import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { toolCommands } from '../../../src/network/kernel/iproute/executor.ts';
import type { EngineNetwork } from '../../../src/model/network/engine-networks.ts';
import {
  desiredNetworks,
  engineNetworkName,
  planForwarding,
  planNetworks,
} from '../../../src/network/plan/networks.ts';
import type {
  DesiredNetworks,
  ForwardingEntry,
  NetworkStep,
  ObservedNetworks,
  OverlaySettings,
} from '../../../src/network/plan/types.ts';
import { endpoint, network } from '../../support/fixtures/routing.ts';

const settings: OverlaySettings = {
  nodeId: 'node-a',
  address: '192.0.2.1',
  pathMtu: 1500,
  vxlanPort: 4790,
  encrypts: false,
  overlay: true,
};
const app = network('app', 4097, {
  peerList: [
    ['192.0.2.2', '10.16.1.3/24'],
    ['192.0.2.3', '10.16.1.4/24'],
  ],
});
const remote = endpoint('web', 2, { nodeId: 'node-b', nodeAddress: '192.0.2.2', on: [[app, '10.16.1.20']] });
const nothing: ObservedNetworks = {
  networks: [],
  devices: [],
  bridges: new Map(),
  routes: [],
  sysctls: new Map(),
};

/** Renders the steps as the commands that the iproute executor would run. */
function golden(steps: readonly NetworkStep[]): string[] {
  return steps.flatMap((step) => {
    switch (step.kind) {
      case 'create-network': {
        const { name, subnet, gateway, bridge, mtu, internal } = step.spec;
        return [
          `engine create ${name} ${subnet} ${gateway} ${bridge} mtu ${mtu}${internal ? ' internal' : ''}`,
        ];
      }
      case 'remove-network':
        return [
          `engine remove ${step.name}`,
          ...step.devices.map((device) => `  then ip link del dev ${device}`),
        ];
      case 'kernel':
        return toolCommands(step.operations).flatMap(({ argv, lines }) => [
          argv.join(' '),
          ...lines.map((line) => `  ${line}`),
        ]);
      case 'blocked':
        return [`blocked: ${step.message}`];
    }
  });
}

/** The observed state that matches `desired`. */
function observedFor(desired: DesiredNetworks): ObservedNetworks {
  return {
    networks: desired.networks.map(
      (spec): EngineNetwork => ({ ...spec, engineId: `engine-${spec.networkId}` }),
    ),
    devices: desired.devices.map((device) => ({
      name: device.name,
      vni: device.vni,
      local: device.local,
      port: device.port,
      mtu: device.mtu,
      master: device.bridge,
      up: true,
      learning: true,
      alias: `swarmd:${desired.nodeId}`,
      forwarding: device.forwarding,
    })),
    routes: [],
    bridges: new Map(desired.devices.map((device) => [device.bridge, device.bridgeMac])),
    sysctls: new Map(desired.sysctls.map(({ key, value }) => [key, value])),
  };
}

test('from nothing: engine network, VXLAN, forwarding entries, sysctls', () => {
  const steps = planNetworks(desiredNetworks([app], [remote], settings), nothing);
  assert.deepEqual(golden(steps), [
    'engine create sw-app-net-app 10.16.1.0/24 10.16.1.2 sw4097 mtu 1450',
    'ip link add vx4097 mtu 1450 type vxlan id 4097 local 192.0.2.1 dstport 4790 learning',
    'ip link set dev vx4097 alias swarmd:node-a',
    'ip link set dev vx4097 master sw4097 up',
    'ip link set dev sw4097 address 02:5d:0a:10:01:02',
    'bridge -force -batch -',
    '  fdb append 00:00:00:00:00:00 dev vx4097 dst 192.0.2.2 self permanent',
    '  fdb append 00:00:00:00:00:00 dev vx4097 dst 192.0.2.3 self permanent',
    '  fdb replace 02:5d:0a:10:01:03 dev vx4097 dst 192.0.2.2 self static',
    '  fdb replace 02:5d:0a:10:01:04 dev vx4097 dst 192.0.2.3 self static',
    '  fdb replace 02:42:0a:10:01:14 dev vx4097 dst 192.0.2.2 self static',
    'sysctl -qw net.ipv4.conf.all.send_redirects=0',
    'sysctl -qw net.ipv4.conf.sw4097.send_redirects=0',
    'sysctl -qw net.ipv4.conf.sw4097.rp_filter=2',
  ]);
});

test('a state that is as desired needs no step', () => {
  const desired = desiredNetworks([app, network('ingress', 4096, { ingress: true })], [remote], settings);
  assert.deepEqual(planNetworks(desired, observedFor(desired)), []);
});

test("the engine leaves the ingress network unprotected only where swarmd's rules protect it", () => {
  const networks = [app, network('ingress', 4096, { ingress: true })];
  const unprotected = (filtersIngress: boolean): string[] =>
    desiredNetworks(networks, [], { ...settings, filtersIngress }).networks.flatMap((spec) =>
      spec.unprotected === true ? [spec.bridge] : [],
    );
  assert.deepEqual([unprotected(true), unprotected(false)], [['sw4096'], []]);
});

test('host-ports mode: plain bridges of the engine, nothing in the kernel', () => {
  const desired = desiredNetworks([app], [remote], { ...settings, overlay: false });
  assert.deepEqual(golden(planNetworks(desired, nothing)), [
    'engine create sw-app-net-app 10.16.1.0/24 10.16.1.2 sw4097 mtu 1450',
  ]);
});

test('tasks and peers that come and go change forwarding entries only', () => {
  const before = desiredNetworks([app], [remote], settings);
  const moved = endpoint('web', 2, { nodeId: 'node-c', nodeAddress: '192.0.2.3', on: [[app, '10.16.1.20']] });
  const fewer = network('app', 4097, { peerList: [['192.0.2.3', '10.16.1.4/24']] });
  const after = desiredNetworks([fewer], [moved], settings);
  const expected = [
    'bridge -force -batch -',
    '  fdb del 00:00:00:00:00:00 dev vx4097 dst 192.0.2.2 self',
    '  fdb del 02:5d:0a:10:01:03 dev vx4097 dst 192.0.2.2 self',
    '  fdb replace 02:42:0a:10:01:14 dev vx4097 dst 192.0.2.3 self static',
  ];
  assert.deepEqual(golden(planNetworks(after, observedFor(before))), expected);
  const first = { networks: [app], endpoints: new Map([[remote.taskId, remote]]) };
  const second = { networks: [fewer], endpoints: new Map([[moved.taskId, moved]]) };
  assert.deepEqual(golden(planForwarding(first, second, settings) ?? []), expected);
  assert.deepEqual(planForwarding(first, first, settings), []);
  assert.equal(planForwarding(first, { networks: [], endpoints: new Map() }, settings), null);
});

test('a task on this node, or on a node that is no peer, has no forwarding entry', () => {
  const here = endpoint('web', 1, { nodeAddress: '192.0.2.1', on: [[app, '10.16.1.19']] });
  const far = endpoint('web', 3, { nodeId: 'node-z', nodeAddress: '192.0.2.99', on: [[app, '10.16.1.21']] });
  const [device] = desiredNetworks([app], [here, far], settings).devices;
  assert.deepEqual(
    device?.forwarding.filter(({ mac }) => mac.startsWith('02:42')),
    [],
  );
});

test('an undesired network is removed, then its devices', () => {
  const before = desiredNetworks([app], [], settings);
  assert.deepEqual(golden(planNetworks(desiredNetworks([], [], settings), observedFor(before))), [
    'engine remove sw-app-net-app',
    '  then ip link del dev vx4097',
    '  then ip link del dev sw4097',
  ]);
});

test('networks of another node are left alone unless they stand in the way', () => {
  const other = observedFor(desiredNetworks([app], [], { ...settings, nodeId: 'node-old' }));
  const elsewhere = network('else', 5000);
  const apart = golden(planNetworks(desiredNetworks([elsewhere], [], settings), other));
  assert.equal(apart.filter((line) => line.startsWith('engine remove')).length, 0);
  const same = golden(planNetworks(desiredNetworks([app], [], settings), other));
  assert.deepEqual(same.slice(0, 5), [
    'engine remove sw-app-net-app',
    '  then ip link del dev vx4097',
    '  then ip link del dev sw4097',
    'engine create sw-app-net-app 10.16.1.0/24 10.16.1.2 sw4097 mtu 1450',
    'ip link add vx4097 mtu 1450 type vxlan id 4097 local 192.0.2.1 dstport 4790 learning',
  ]);
});

test('a foreign device blocks its network and is not touched', () => {
  const desired = desiredNetworks([app], [], settings);
  const observed = observedFor(desired);
  const devices = observed.devices.map((device) => ({ ...device, alias: 'backbone' }));
  const steps = planNetworks(desired, { ...observed, devices });
  assert.deepEqual(golden(steps), [
    'blocked: the network device vx4097 exists and is not swarmd\'s; remove it with "ip link del vx4097"',
  ]);
});

test('a subnet that would cut the node off is refused; a wider route over it is not', () => {
  const blockedBy = (
    routes: ObservedNetworks['routes'],
    changes: Partial<OverlaySettings> = {},
  ): string[] => {
    const desired = desiredNetworks([app], [], { ...settings, ...changes });
    return golden(planNetworks(desired, { ...nothing, routes })).filter((line) => line.startsWith('blocked'));
  };
  const route = (prefix: string, device: string, gateway = ''): ObservedNetworks['routes'][number] => ({
    prefix,
    device,
    gateway,
  });
  assert.deepEqual(blockedBy([], { address: '10.16.1.77' }), [
    'blocked: the subnet 10.16.1.0/24 of network sw-app-net-app would hide the address 10.16.1.77 from this node; give the network another subnet, or the cluster another address pool',
  ]);
  assert.match(blockedBy([route('', 'eth0', '10.16.1.1')])[0] ?? '', /hide the address 10\.16\.1\.1 /);
  assert.match(
    blockedBy([route('10.16.1.0/24', 'eth0')])[0] ?? '',
    /hide the host's network 10\.16\.1\.0\/24 on eth0/,
  );
  assert.match(blockedBy([route('10.16.1.128/25', 'eth0')])[0] ?? '', /10\.16\.1\.128\/25/);
  assert.deepEqual(
    blockedBy([route('10.0.0.0/8', 'vpn0'), route('10.16.2.0/24', 'eth0'), route('', 'eth0')]),
    [],
  );
  assert.deepEqual(blockedBy([route('10.16.1.0/24', 'sw4097')]), []);
});

test('drift from an engine restart or a manual change is repaired', () => {
  const desired = desiredNetworks([app], [], settings);
  const whole = observedFor(desired);
  const [device] = whole.devices;
  assert.ok(device !== undefined);
  const cases: readonly [Partial<ObservedNetworks>, string[]][] = [
    [{ devices: [{ ...device, master: '' }] }, ['ip link set dev vx4097 master sw4097 up']],
    [{ devices: [{ ...device, up: false }] }, ['ip link set dev vx4097 master sw4097 up']],
    [
      { bridges: new Map([['sw4097', '02:42:aa:bb:cc:dd']]) },
      ['ip link set dev sw4097 address 02:5d:0a:10:01:02'],
    ],
    [{ devices: [{ ...device, learning: false }] }, ['ip link set dev vx4097 type vxlan learning']],
    [
      { sysctls: new Map([['net.ipv4.conf.all.send_redirects', '0']]) },
      ['send_redirects=0', 'rp_filter=2'].map((value) => `sysctl -qw net.ipv4.conf.sw4097.${value}`),
    ],
  ];
  for (const [change, expected] of cases) {
    assert.deepEqual(golden(planNetworks(desired, { ...whole, ...change })), expected);
  }
});

test('a bridge that was deleted or set down is restored as the engine had it', () => {
  const desired = desiredNetworks(
    [{ ...app, subnet6: 'fd00:1::/64', gateway6: 'fd00:1::2/64' }],
    [],
    settings,
  );
  const steps = (bridges: ObservedNetworks['bridges']) =>
    golden(planNetworks(desired, { ...observedFor(desired), bridges })).filter((line) => /sw4097/.test(line));
  const repaired = [
    'ip link set dev sw4097 mtu 1450 up',
    'ip addr replace 10.16.1.2/24 dev sw4097',
    'ip -6 addr replace fd00:1::2/64 dev sw4097 nodad',
    'ip link set dev vx4097 master sw4097 up',
    'ip link set dev sw4097 address 02:5d:0a:10:01:02',
  ];
  assert.deepEqual(steps(new Map()).slice(0, 6), ['ip link add sw4097 type bridge', ...repaired]);
  assert.deepEqual(steps(new Map([['sw4097', '']])).slice(0, 5), repaired);
});

test('an encrypted network goes over the addresses inside the tunnel, or is refused', () => {
  const secret = { ...app, encrypted: true as const };
  const refused = planNetworks(desiredNetworks([secret], [], settings), nothing);
  assert.deepEqual(golden(refused).slice(0, 1), [
    'blocked: network app is encrypted, and this node has neither WireGuard in the kernel nor wireguard-go with wg',
  ]);
  const desired = desiredNetworks([secret], [remote], { ...settings, encrypts: true });
  const [device] = desired.devices;
  assert.equal(device?.mtu, 1350);
  assert.match(device.local, /^fd5d:/);
  assert.ok(device.forwarding.every(({ peer }) => peer.startsWith('fd5d:')));
});

test('a changed MTU recreates the network and the device', () => {
  const before = desiredNetworks([app], [], settings);
  const after = desiredNetworks([app], [], { ...settings, pathMtu: 9000 });
  const lines = golden(planNetworks(after, observedFor(before)));
  assert.deepEqual(lines.slice(0, 5), [
    'engine remove sw-app-net-app',
    '  then ip link del dev vx4097',
    '  then ip link del dev sw4097',
    'engine create sw-app-net-app 10.16.1.0/24 10.16.1.2 sw4097 mtu 8950',
    'ip link add vx4097 mtu 8950 type vxlan id 4097 local 192.0.2.1 dstport 4790 learning',
  ]);
});

test('names on the engine: ingress first, odd characters replaced', () => {
  assert.equal(engineNetworkName(network('ingress', 4096, { ingress: true })), '0sw-ingress-net-ingr');
  assert.equal(engineNetworkName(network('a b/ü', 4097)), 'sw-a-b---net-a b/');
});

test('property: forwarding entries converge from any starting entries', async () => {
  const entry: fc.Arbitrary<ForwardingEntry> = fc.record({
    mac: fc.constantFrom('00:00:00:00:00:00', '02:42:0a:10:01:14', '02:5d:0a:10:01:03', 'aa:bb:cc:dd:ee:ff'),
    peer: fc.constantFrom('192.0.2.2', '192.0.2.3', '192.0.2.4'),
  });
  const key = ({ mac, peer }: ForwardingEntry): string => `${mac} ${peer}`;
  await fc.assert(
    fc.property(fc.uniqueArray(entry, { selector: key }), (entries) => {
      const desired = desiredNetworks([app], [remote], settings);
      const observed = observedFor(desired);
      // A hardware address other than the flood one has one entry.
      const current = entries.filter(
        (one, index) => one.mac.startsWith('00') || entries.findIndex(({ mac }) => mac === one.mac) === index,
      );
      const devices = observed.devices.map((device) => ({ ...device, forwarding: current }));
      const table = new Map<string, ForwardingEntry>(current.map((one) => [key(one), one]));
      for (const step of planNetworks(desired, { ...observed, devices })) {
        assert.ok(step.kind === 'kernel');
        for (const operation of step.operations) {
          assert.ok('entry' in operation && operation.entry.kind === 'fdb');
          const { mac, peer } = operation.entry;
          if (operation.kind === 'delete-entry') assert.ok(table.delete(key({ mac, peer })));
          else {
            if (mac !== '00:00:00:00:00:00')
              for (const [id, one] of table) if (one.mac === mac) table.delete(id);
            table.set(key({ mac, peer }), { mac, peer });
          }
        }
      }
      const wanted = desired.devices[0]?.forwarding.map(key).toSorted();
      assert.deepEqual([...table.keys()].toSorted(), wanted);
    }),
  );
});

const vxlanLines = (desired: DesiredNetworks, observed: ObservedNetworks = nothing): string[] =>
  golden(planNetworks(desired, observed)).filter((line) => /type vxlan|fdb/.test(line));

test('behind NAT the kernel chooses the source address, and the device is then left alone', () => {
  const desired = desiredNetworks([app], [remote], { ...settings, isMapped: true });
  assert.match(vxlanLines(desired)[0] ?? '', / local 0\.0\.0\.0 /);
  const built = observedFor(desired);
  const devices = built.devices.map((device) => ({ ...device, local: '' }));
  assert.deepEqual(planNetworks(desired, { ...built, devices }), []);
});

test('over IPv6 a network is 20 bytes narrower, and has the peers of that family', () => {
  const mixed = network('app', 4097, {
    peerList: [
      ['2001:db8::2', '10.16.1.3/24'],
      ['192.0.2.3', '10.16.1.4/24'],
    ],
  });
  assert.deepEqual(vxlanLines(desiredNetworks([mixed], [], { ...settings, address: '2001:db8::1' })), [
    'ip link add vx4097 mtu 1430 type vxlan id 4097 local 2001:db8::1 dstport 4790 learning',
    '  fdb append 00:00:00:00:00:00 dev vx4097 dst 2001:db8::2 self permanent',
    '  fdb replace 02:5d:0a:10:01:03 dev vx4097 dst 2001:db8::2 self static',
  ]);
  assert.ok(vxlanLines(desiredNetworks([mixed], [], settings)).every((line) => !line.includes('::')));
});

test('a network keeps its MTU while it has tasks, and is rebuilt once it is empty', () => {
  const built = observedFor(desiredNetworks([app], [], settings));
  const narrower = desiredNetworks([app], [], { ...settings, pathMtu: 1460 });
  assert.deepEqual(planNetworks(narrower, { ...built, usedBridges: new Set(['sw4097']) }), []);
  assert.match(vxlanLines(narrower, built)[0] ?? '', / mtu 1410 /);
});
