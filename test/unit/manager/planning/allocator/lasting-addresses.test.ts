/** A project's single container has one address, which its callers can remember. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_4 } from '../../../../../src/base/feature-level.ts';
import { NameTable } from '../../../../../src/dns/table.ts';
import {
  assignedNetworkOf,
  endpointOf,
  serviceItem,
} from '../../../../../src/manager/cluster/dispatcher/core/assignments.ts';
import { defaultUpdateConfig } from '../../../../../src/model/defaults.ts';
import { VIRTUAL_IP_LABEL } from '../../../../../src/model/network/lasting-addresses.ts';
import { PROJECT_LABEL } from '../../../../../src/model/stack/project.ts';
import { bareAddress } from '../../../../../src/network/plan/family.ts';
import { frontendChain } from '../../../../../src/network/plan/frontends.ts';
import { planRules } from '../../../../../src/network/plan/rule-planner.ts';
import { FakeCluster } from '../../../../support/fakes/cluster.ts';
import { makeNetwork, makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import { currentCluster, replicated } from '../../../../support/fixtures/rollout.ts';
import { routing } from '../../../../support/fixtures/routing.ts';

const labels = { [PROJECT_LABEL]: 'true' };
const features = { bridgeNetfilter: true, policyRouting: true, conntrackTimeouts: true };
const onNetwork = (config = {}) => makeTaskSpec({ networks: [{ target: 'net', aliases: [], ...config }] });
const addressOf = ({ networks }) => bareAddress(networks[0].address);

function site(spec = {}, cluster = currentCluster(3)) {
  const { store } = cluster;
  cluster.apply([{ kind: 'create', table: 'network', object: makeNetwork('net') }]);
  cluster.create({ name: 'web', labels, mode: replicated(1), task: onNetwork(), ...spec });
  cluster.afterApply = () => {
    const running = [...store.all('task')].filter(({ status }) => status.state === 'running').map(addressOf);
    assert.deepEqual([...new Set(running)], running);
  };
  const state = () =>
    routing({
      networks: [{ ...assignedNetworkOf(store, 'net', cluster.node(cluster.up()[0].nodeId)), peers: [] }],
      services: [serviceItem(store, cluster.service()).value],
      endpoints: cluster.tasks().flatMap((task) => endpointOf(store, task) ?? []),
    });
  const named = () => {
    const table = new NameTable();
    table.update(state());
    return table.scope('net').targets('web')[0].addresses[0];
  };
  const ruleFor = (address) =>
    planRules(state(), { nodeId: 'n1', address: '192.0.2.1', features }).tables[0].chains.get(
      frontendChain(address),
    )?.rules[0];
  /** The address of the only task, to which the name must lead. */
  const own = (afterMs = 60_000) => {
    cluster.advance(afterMs);
    assert.deepEqual(cluster.up().map(addressOf), [named()]);
    assert.equal(ruleFor(named()), undefined);
    return named();
  };
  cluster.settle();
  return { cluster, named, own, ruleFor, vip: bareAddress(cluster.service().endpoint.virtualIps[0].address) };
}

function move(cluster: FakeCluster): void {
  const constraints = [`node.id!=${cluster.up()[0].nodeId}`];
  cluster.update(({ task, ...spec }) => ({
    ...spec,
    task: { ...task, placement: { ...task.placement, constraints } },
  }));
}

test('the address lasts through an update, a rollback, a move, a crash and scaling', () => {
  const { cluster, own, named, vip } = site();
  const first = own();
  for (const change of [
    () => cluster.updateImage('next'),
    () => cluster.rollback(),
    () => move(cluster),
    () => cluster.report(cluster.up()[0], 'failed'),
    () => [cluster.scale(0), cluster.settle(), cluster.scale(1)],
    () => [cluster.scale(3), cluster.settle(), assert.equal(named(), vip), cluster.scale(1)],
  ]) {
    change();
    assert.equal(own(), first);
  }
});

test('start-first updates alternate between two addresses, and the other one forwards', () => {
  const { cluster, own, ruleFor } = site({ update: { ...defaultUpdateConfig, order: 'start-first' } });
  const first = own();
  cluster.updateImage('second');
  const second = own();
  assert.equal(ruleFor(first), `dnat to ${second}`);
  cluster.fate = () => 'hang';
  cluster.updateImage('third');
  assert.deepEqual([own(0), ruleFor(first)], [second, `dnat to ${second}`]);
  cluster.fate = () => 'run';
  assert.deepEqual([own(), ruleFor(second)], [first, `dnat to ${first}`]);
});

test('a stand-in serves at once, and a recalled task has its address again', () => {
  const { cluster, own, ruleFor } = site();
  const [first, { nodeId }] = [own(), cluster.up()[0]];
  cluster.setNode(nodeId, 'down');
  const second = own(0);
  assert.equal(ruleFor(first), `dnat to ${second}`);
  cluster.setNode(nodeId, 'ready');
  assert.deepEqual([own(), ruleFor(second)], [first, `dnat to ${first}`]);
});

test('a successor waits for a slow stop, but not for a node that is lost meanwhile', () => {
  const { cluster, own, ruleFor } = site();
  const [first, { nodeId }] = [own(), cluster.up()[0]];
  cluster.stopsAtOnce = false;
  move(cluster);
  cluster.advance(90_000);
  assert.deepEqual(cluster.up(), []);
  cluster.setNode(nodeId, 'down');
  const second = own(0);
  assert.equal(ruleFor(first), `dnat to ${second}`);
});

test('the upgrade adopts the address of a running task, and the virtual IP goes on', () => {
  const { cluster, own, named, ruleFor, vip } = site({}, new FakeCluster());
  const before = cluster.tasks();
  assert.equal(named(), vip);
  cluster.apply([{ kind: 'raise-level', level: LEVEL_0_4 }]);
  assert.equal(`dnat to ${own()}`, ruleFor(vip));
  assert.deepEqual(cluster.tasks(), before);
});

test('a stack, and a service that asks for it, have the virtual IP', () => {
  for (const { named, vip } of [
    site({ labels: {} }),
    site({ labels: { ...labels, [VIRTUAL_IP_LABEL]: 'true' } }),
  ])
    assert.equal(named(), vip);
});

test('a stopped service frees an address that another service fixes', () => {
  const { cluster, own } = site();
  const ipv4Address = own();
  cluster.scale(0);
  cluster.create({ name: 'other', mode: replicated(1), task: onNetwork({ ipv4Address }) }, 'other');
  cluster.settle();
  assert.deepEqual(cluster.up('other').map(addressOf), [ipv4Address]);
});

test('the next service of its name gets the addresses of a removed one, although others came between', () => {
  const { cluster, own, vip } = site();
  const [address, { spec }] = [own(), cluster.service()];
  for (const id of ['other', 'another']) {
    cluster.remove();
    cluster.advance(60_000);
    cluster.create({ ...spec, name: id }, id);
    cluster.advance(60_000);
    cluster.create(spec);
    assert.deepEqual([own(), bareAddress(cluster.service().endpoint.virtualIps[0].address)], [address, vip]);
    assert.deepEqual(cluster.store.get('network', 'net').formerAddresses, []);
  }
});

test("a removed service's address that another has taken stays with that one", () => {
  const { cluster, own } = site();
  const [address, { spec }] = [own(), cluster.service()];
  cluster.remove();
  cluster.advance(60_000);
  cluster.create({ ...spec, name: 'fixed', task: onNetwork({ ipv4Address: address }) }, 'fixed');
  cluster.create(spec);
  assert.notEqual(own(), address);
  assert.deepEqual(cluster.up('fixed').map(addressOf), [address]);
});

test('a service that is created while its namesake stops gets that address as a spare one', () => {
  const { cluster, own } = site();
  const [address, { spec }] = [own(), cluster.service()];
  cluster.remove();
  cluster.create(spec, 'next');
  cluster.advance(60_000);
  const spare = cluster.service('next').lastingAddresses.filter(({ isSpare }) => isSpare);
  assert.deepEqual(
    spare.map((one) => bareAddress(one.address)),
    [address],
  );
});
