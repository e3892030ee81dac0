/** The health of a service that shares with another. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { healthViewOf } from '../../../../../src/manager/calls/views/services.ts';
import type { FakeCluster } from '../../../../support/fakes/cluster.ts';
import { makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import { currentCluster } from '../../../../support/fixtures/rollout.ts';

const sharing = (service: string) => ({ task: makeTaskSpec({ shares: [{ kind: 'network', service }] }) });

function healthOf(cluster: FakeCluster, name: string): string {
  const context = { view: cluster.store, nowMs: () => cluster.nowMs };
  const [health] = healthViewOf(context, cluster.service(name)).conditions ?? [];
  return `${health?.reason}: ${health?.message}`;
}

test('sharers name the provider that keeps failing, also at the end of a chain', () => {
  const cluster = currentCluster(3);
  cluster.fate = () => 'hang';
  cluster.create({}, 'vpn');
  cluster.create(sharing('vpn'), 'app');
  cluster.create(sharing('app'), 'metrics');
  cluster.settle();
  assert.equal(healthOf(cluster, 'app'), 'Starting: is starting');
  cluster.fate = ({ serviceId }) => (serviceId === 'vpn' ? 'failed' : 'hang');
  cluster.advance(120_000);
  for (const name of ['app', 'metrics'])
    assert.equal(healthOf(cluster, name), 'DependencyFailing: starts again with vpn, which keeps failing');
});
