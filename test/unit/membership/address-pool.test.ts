import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defaultBridgeNetworks } from '../../../src/membership/addresses/addresses.ts';
import { nonOverlappingPool } from '../../../src/membership/addresses/address-pool.ts';

const POOL = '10.0.0.0/8';

test("a new cluster's address pool avoids the networks of its first machine", () => {
  const cases: readonly (readonly [readonly string[], string])[] = [
    [['192.168.1.5/24', 'fd00::5/64'], POOL],
    [['10.0.0.5/24'], '10.128.0.0/9'],
    [['10.200.3.4/20', '172.17.0.1/16'], '10.0.0.0/9'],
    [['10.0.0.5/24', '10.128.0.5/16'], '10.64.0.0/10'],
    // The machine's network covers the whole pool, so only its own address is avoided.
    [['10.0.0.5/8'], '10.128.0.0/9'],
  ];
  for (const [interfaces, expected] of cases) {
    assert.equal(nonOverlappingPool(POOL, interfaces), expected, interfaces.join());
  }
});

test("the engine's default bridge is read from the routes", () => {
  const row = (device, destination, gateway, mask) =>
    [device, destination, gateway, '0001', 0, 0, 0, mask, 0, 0, 0].join('\t');
  const routes = [
    row('eth0', '00004D0A', '00000000', '00FFFFFF'),
    row('docker0', '000011AC', '00000000', '00F0FFFF'),
    row('docker0', '0000A8C0', '020011AC', '0000FFFF'),
  ];
  assert.deepEqual(defaultBridgeNetworks(routes.join('\n')), ['172.17.0.0/20']);
});
