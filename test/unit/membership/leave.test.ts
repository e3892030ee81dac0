import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '../../../src/base/log.ts';
import { leaveRaftCluster } from '../../../src/membership/become-member.ts';
import type { Manager } from '../../../src/manager/manager.ts';
import { makeNode, makeStore } from '../../support/fixtures/planner.ts';

/** The first of the managers with these host names leaves without `--force`. */
function leave(...hostnames: string[]): Promise<void> {
  const nodes = hostnames.map((hostname, index) => makeNode(`n${index}`, { description: { hostname } }));
  const manager = {
    status: () => ({ members: nodes.map(() => ({ voter: true })) }),
    stateMachine: { store: makeStore({ nodes }) },
  };
  return leaveRaftCluster(manager as unknown as Manager, 'n0', false, silentLogger);
}

test('one of two managers is told to demote itself before it leaves', async () => {
  await assert.rejects(
    leave('server1', 'server2'),
    /First run "swarmd node demote server1", so that the other manager can go on without it\./,
  );
});

test('the command has the id if the host name is ambiguous', async () => {
  await assert.rejects(
    leave('server', 'server', 'third'),
    /"swarmd node demote n0", so that the other managers/,
  );
});

test('the last manager is told that leaving erases the state', async () => {
  await assert.rejects(leave('server1'), /It is the last manager: leaving erases all current state/);
});
