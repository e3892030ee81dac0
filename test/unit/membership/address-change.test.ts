/** A member that returns with other addresses. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Identity } from '../../../src/membership/identity/identity.ts';
import { movedIdentity } from '../../../src/membership/identity/address-change.ts';

const identity: Identity = {
  format: 1,
  nodeId: 'n',
  clusterId: 'c',
  role: 'manager',
  raftId: 5,
  listen: { host: '0.0.0.0', port: 2377 },
  advertise: { host: '10.0.0.1', port: 2377 },
  dataPathAddress: '10.0.0.1',
  managers: [],
};

it('omitted or unchanged addresses change nothing', () => {
  assert.equal(movedIdentity(identity, {}), identity);
  const same = { listen: { host: '0.0.0.0', port: 0 }, advertise: { host: '10.0.0.1', port: 0 } };
  assert.equal(movedIdentity(identity, same), identity);
});

it('the data path address follows a new advertised host, and a given port is kept', () => {
  const moved = movedIdentity(identity, { advertise: { host: '10.0.0.9', port: 0 } });
  assert.deepEqual(moved, {
    ...identity,
    advertise: { host: '10.0.0.9', port: 2377 },
    dataPathAddress: '10.0.0.9',
  });
  const nat = movedIdentity(identity, { advertise: { host: '10.0.0.9', port: 4000 } });
  assert.equal(nat.advertise.port, 4000);
  assert.equal(movedIdentity(nat, { listen: { host: '0.0.0.0', port: 2400 } }).advertise.port, 4000);
});

it('an advertised port that matched the listen port follows it', () => {
  const moved = movedIdentity(identity, { listen: { host: '0.0.0.0', port: 2400 } });
  assert.deepEqual([moved.listen.port, moved.advertise], [2400, { host: '10.0.0.1', port: 2400 }]);
});

it('an advertised host that matched the listen host follows it', () => {
  const fixed = { ...identity, listen: { host: '10.0.0.1', port: 2377 } };
  const moved = movedIdentity(fixed, { listen: { host: '10.0.0.2', port: 2377 } });
  assert.deepEqual(moved.advertise, { host: '10.0.0.2', port: 2377 });
  assert.equal(movedIdentity(fixed, { listen: { host: '0.0.0.0', port: 2377 } }).advertise.host, '10.0.0.1');
});

it('an explicit data path address is used', () => {
  const moved = movedIdentity(identity, {
    advertise: { host: '10.0.0.9', port: 0 },
    dataPathAddress: '192.168.0.1',
  });
  assert.equal(moved.dataPathAddress, '192.168.0.1');
  const apart = { ...identity, dataPathAddress: '192.168.0.1' };
  assert.equal(
    movedIdentity(apart, { advertise: { host: '10.0.0.9', port: 0 } }).dataPathAddress,
    '192.168.0.1',
  );
});
