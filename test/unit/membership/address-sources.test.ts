/** Addresses that are detected, and that follow an interface, a name or the managers' view. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { silentLogger } from '../../../src/base/log.ts';
import {
  everyAddress,
  type HostAddress,
  passingAddresses,
} from '../../../src/membership/addresses/host-addresses.ts';
import {
  type Addresses,
  firstAddresses,
  followed,
  lostAddresses,
  movedIdentity,
} from '../../../src/membership/identity/address-change.ts';
import {
  ADDRESS_CHECK_MS,
  AddressWatcher,
  UNADDRESSED_MS,
} from '../../../src/membership/identity/address-watcher.ts';
import type { Identity } from '../../../src/membership/identity/identity.ts';
import { ManualClock } from '../../support/fakes/manual-clock.ts';

/** `DEVICE ADDRESS`, with a third word for an address that does not last. */
function machine(...lines: string[]): HostAddress[] {
  return ['lo 127.0.0.1', 'docker0 172.17.0.1', 'eth0 fe80::1', ...lines].map((line) => {
    const [device = '', address = '', passing] = line.split(' ');
    return { device, address, isLasting: passing === undefined };
  });
}

function first(host: HostAddress[], advertise = '', dataPathAddress = '', observed?: string): Addresses {
  const options = {
    listen: { host: '0.0.0.0', port: 2377 },
    advertise: { host: advertise, port: 0 },
    dataPathAddress,
  };
  return firstAddresses(options, 2377, host, observed);
}

function restarted(addresses: Addresses, host: HostAddress[], advertise = ''): Addresses {
  const identity: Identity = {
    format: 1,
    nodeId: 'n',
    clusterId: 'c',
    role: 'worker',
    raftId: 0,
    managers: [],
    ...addresses,
  };
  return followed(movedIdentity(identity, { advertise: { host: advertise, port: 0 } }, host), { host });
}

const where = ({ advertise, dataPathAddress }: Addresses): string[] => [advertise.host, dataPathAddress];
const before = machine('eth0 192.0.2.1');
const after = machine('eth0 192.0.2.9');

it('detection prefers IPv4, and otherwise takes a lasting global IPv6 address', () => {
  const six = [
    'eth0 2001:db8::77 temporary',
    'eth0 fd00::1',
    'eth0 2001:db8::1',
    'eth0 169.254.0.2',
    'clat 192.0.0.4',
  ];
  assert.deepEqual(where(first(machine(...six))), ['2001:db8::1', '2001:db8::1']);
  assert.equal(first(machine(...six, 'eth0 192.0.2.1')).advertise.host, '192.0.2.1');
  assert.equal(first(machine(...six), '', '', '2001:db8::77').advertise.host, '2001:db8::1');
  assert.throws(
    () => first(machine(...six, 'eth1 fd01::1')),
    /several addresses \(2001:db8::1 on eth0, fd01::1 on eth1/,
  );
  assert.deepEqual([everyAddress(machine(...six)), everyAddress(before)], ['::', '0.0.0.0']);
});

it('temporary, deprecated and tentative addresses are read from the kernel', () => {
  const row = (last: number, flags: string): string =>
    `20010db800000000000000000000000${last} 02 40 00 ${flags}     eth0\n`;
  const table = row(1, '00') + row(2, '01') + row(3, '20') + row(4, 'c0') + row(5, '82');
  assert.deepEqual([...passingAddresses(table)], ['2001:db8::2', '2001:db8::3', '2001:db8::4']);
});

it('a given address is spelled as the kernel spells it, and a link-local one is refused', () => {
  assert.deepEqual(where(first(before, '2001:DB8:0::1')), ['2001:db8::1', '2001:db8::1']);
  assert.throws(() => first(before, 'fe80::1'), /link-local/);
});

it('an address that was detected, seen by a manager or given as an interface follows its interface', () => {
  for (const addresses of [first(before), first(before, '', '', '192.0.2.1'), first(before, 'eth0')]) {
    assert.equal(followed(addresses, { host: machine('eth0 192.0.2.9', 'eth0 192.0.2.1') }), addresses);
    assert.deepEqual(where(restarted(addresses, after)), ['192.0.2.9', '192.0.2.9']);
  }
});

it('an address never moves to another interface or family, also if its flag is repeated', () => {
  const host = machine('eth0 2001:db8::1', 'eth1 198.51.100.1');
  for (const flag of ['', 'eth0']) {
    const kept = restarted(first(before, 'eth0'), host, flag);
    assert.deepEqual(where(kept), ['192.0.2.1', '192.0.2.1']);
    assert.match(lostAddresses(kept, host).join(), /192\.0\.2\.1: eth0 is down or has no IPv4 address/);
  }
});

it('a data path on its own interface follows that one', () => {
  const addresses = first(machine('eth0 192.0.2.1', 'eth1 10.9.0.1'), 'eth0', 'eth1');
  const host = machine('eth0 192.0.2.1', 'eth1 10.9.0.2');
  assert.deepEqual(where(restarted(addresses, host)), ['192.0.2.1', '10.9.0.2']);
});

it('a literal address stays, and is reported once it is gone, unless the machine never had it', () => {
  for (const flag of ['', '192.0.2.1']) {
    const kept = restarted(first(before, '192.0.2.1'), after, flag);
    assert.deepEqual(where(kept), ['192.0.2.1', '192.0.2.1']);
    assert.match(
      lostAddresses(kept, after).join(),
      /no interface that is up has it.*--advertise-addr eth0 \(now 192\.0\.2\.9\)/,
    );
  }
  assert.deepEqual(lostAddresses(first(before, '192.0.2.1'), before), []);
  assert.deepEqual(lostAddresses(restarted(first(before, '203.0.113.1'), after), after), []);
});

it('a host name is advertised as it is, and the data path follows its address', () => {
  const named = followed(first(before, 'a.example'), { host: before, named: ['2001:db8::1', '192.0.2.1'] });
  assert.deepEqual(where(named), ['a.example', '192.0.2.1']);
  assert.deepEqual(where(restarted(named, before, 'a.example')), where(named));
  assert.equal(followed(named, { host: after, named: ['2001:db8::1'] }), named);
  assert.deepEqual(where(followed(named, { host: after, named: ['192.0.2.9'] })), ['a.example', '192.0.2.9']);
  assert.equal(
    followed(first(before, 'a'), { host: before, named: ['127.0.1.1'] }).dataPathAddress,
    '192.0.2.1',
  );
  assert.deepEqual(where(restarted(named, after, '192.0.2.9')), ['192.0.2.9', '192.0.2.9']);
});

function watch(addresses: Addresses) {
  const clock = new ManualClock();
  const world = { host: before, answers: [] as string[], moves: [] as string[], reconnects: 0 };
  const watcher = new AddressWatcher({
    clock,
    log: silentLogger,
    addresses: () => addresses,
    host: () => world.host,
    lookUp: async () => [],
    observe: async () => {
      world.answers.push(world.answers.shift() ?? '');
      return world.answers[0];
    },
    onSuspected: () => world.reconnects++,
    onMoved: ({ advertise }) => world.moves.push(advertise.host),
  });
  watcher.start();
  const check = async (times: number): Promise<void> => {
    for (let i = 0; i < times; i++) {
      clock.advance(ADDRESS_CHECK_MS);
      await setImmediate();
    }
  };
  return { watcher, world, check };
}

it('a running node moves once two checks have seen the new address', async () => {
  const { watcher, world, check } = watch(first(before));
  for (const host of [after, before, machine()]) {
    world.host = host;
    await check(1);
  }
  assert.deepEqual([world.moves, watcher.warnings.length], [[], 1]);
  world.host = after;
  await check(4);
  assert.deepEqual([world.moves, world.reconnects], [['192.0.2.9'], 2]);
  await watcher.stop();
});

it('behind NAT, a node takes the public address that every answer names after a new session', async () => {
  const { watcher, world, check } = watch(first(before, '', '', '203.0.113.1'));
  for (const answers of [['192.0.2.1'], ['203.0.113.2', '203.0.113.3'], ['2001:db8::1'], ['203.0.113.2']]) {
    assert.deepEqual(world.moves, []);
    world.answers = answers;
    watcher.sessionOpened();
    await check(3);
  }
  assert.deepEqual(world.moves, ['203.0.113.2']);
  await watcher.stop();
});

it('a machine with a link counts as waiting for an address for a limited time after each loss', async () => {
  const { watcher, world, check } = watch(first(before));
  for (let loss = 0; loss < 2; loss++) {
    world.host = before;
    await check(1);
    assert.equal(watcher.isUnaddressed(), false);
    world.host = machine().filter(({ device }) => device !== 'eth0');
    assert.equal(watcher.isUnaddressed(), false);
    world.host = machine();
    assert.equal(watcher.isUnaddressed(), true);
    await check(UNADDRESSED_MS / ADDRESS_CHECK_MS);
    assert.equal(watcher.isUnaddressed(), false);
  }
  await watcher.stop();
});
