/** Nodes find managers whose addresses have changed. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { MANAGER_MOVED_METHOD, ManagerFinder } from '../../../src/membership/manager-finder.ts';
import { ManualClock } from '../../support/fakes/manual-clock.ts';

function site() {
  const clock = new ManualClock();
  const listening = new Map();
  /** A manager if it has a view of the cluster. */
  const add = (nodeId: string, address: string, cluster = null, { managers = [], peers = [] } = {}) => {
    const peer = { nodeId, role: cluster === null ? 'worker' : 'manager' };
    const found = new Map<string, string>();
    const finder = new ManagerFinder({
      clock,
      address,
      cluster: () => cluster,
      managers: () => managers,
      peers: () => peers,
      connect: async (target) => {
        const other = listening.get(target);
        if (other === undefined) throw new Error('unreachable');
        const call = (method, params) => other.finder.calls()[method](params, { connection: { peer } });
        return { peer: other.peer, call, close: () => {} };
      },
      onFound: (id, where) => found.set(id, where),
    });
    listening.set(address, { finder, peer });
    return { finder, peer, found: () => Object.fromEntries(found) };
  };
  const pass = async (ms: number): Promise<void> => {
    await setImmediate();
    clock.advance(ms);
    await setImmediate();
  };
  return { add, pass };
}

it('managers that moved at once meet at a worker that stayed, which learns of both', async () => {
  const { add, pass } = site();
  const nodes = ['old-a:1', 'old-b:1', 'w:1'].map((address) => ({ address, isReady: true }));
  const worker = add('w', 'w:1');
  const [a, b] = ['a', 'b'].map((id) => add(id, `new-${id}:1`, { hasLeader: false, nodes, given: [] }));
  for (const { finder } of [a, b]) finder.start(true);
  await pass(1_000);
  assert.deepEqual([a.found(), b.found()], [{ b: 'new-b:1' }, { a: 'new-a:1' }]);
  assert.deepEqual(worker.found(), { a: 'new-a:1', b: 'new-b:1' });
  for (const { finder } of [a, b]) await finder.stop();
});

it('a node that was off during the move is called when it is back, and ready nodes are left alone', async () => {
  const { add, pass } = site();
  const nodes = [
    { address: 'off:1', isReady: false },
    { address: 'ready:1', isReady: true },
  ];
  const [manager, ready] = [
    add('m', 'new:1', { hasLeader: true, nodes, given: [] }),
    add('ready', 'ready:1'),
  ];
  manager.finder.start(false);
  for (let round = 0; round < 10; round++) await pass(30_000);
  const late = add('off', 'off:1');
  await pass(30_000);
  assert.deepEqual([late.found(), ready.found()], [{ m: 'new:1' }, {}]);
  await manager.finder.stop();
});

it('a worker that cannot be called asks its peers in turn', async () => {
  const { add, pass } = site();
  add('stayed', 'stayed:1', null, { managers: ['new:1'] });
  const home = add('home', 'home:1', null, { peers: ['old:1', 'stayed:1'] });
  home.finder.startAsking();
  await pass(2_000);
  assert.deepEqual(home.found(), {});
  await pass(2_000);
  assert.deepEqual(home.found(), { null: 'new:1' });
  await home.finder.stop();
});

it('only a manager may name its address', async () => {
  const { add } = site();
  const [one, other] = [add('one', 'one:1'), add('other', 'other:1')];
  const call = one.finder.calls()[MANAGER_MOVED_METHOD];
  for (const peer of [other.peer, null])
    await assert.rejects(call({ address: 'x:1' }, { connection: { peer } }), { code: 'PERMISSION_DENIED' });
  const manager = { connection: { peer: { nodeId: 'm', role: 'manager' } } };
  await assert.rejects(call({ address: 'x y' }, manager), { code: 'INVALID_ARGUMENT' });
  assert.deepEqual(one.found(), {});
});
