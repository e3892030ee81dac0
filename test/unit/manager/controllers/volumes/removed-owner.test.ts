/** Volumes whose node was removed from the cluster. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { rejoinedOwner } from '../../../../../src/manager/controllers/volumes/core/adoption.ts';
import { changeVolume } from '../../../../../src/manager/controllers/volumes/core/records.ts';
import { makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import { mountOf, N1, N2, N3, VolumeRig } from '../../../../support/fixtures/volume-controller.ts';
import { listing, removeNode, report } from '../../../../support/fixtures/volumes.ts';
import { LEVEL_0_4 } from '../../../../../src/base/feature-level.ts';
import { endpointOf } from '../../../../../src/manager/cluster/dispatcher/core/assignments.ts';

const name = 'data';

async function backedUp(): Promise<VolumeRig> {
  const rig = await VolumeRig.start({ backup: { to: 'offsite' }, copies: { count: 1, everyMs: 60_000 } });
  await rig.run({ kind: 'backup', name });
  return rig;
}

async function lose(rig: VolumeRig, id: string): Promise<void> {
  rig.setState(id, 'down');
  await rig.pass(10_000);
  removeNode(rig.cluster, id);
  await rig.pass(600_000);
}

for (const kind of ['failover', 'restore'] as const)
  test(`a ${kind} says at once that a task may still run on the removed node`, async () => {
    const rig = await backedUp();
    await lose(rig, N1);
    const id = rig.request({ kind, name, to: N2 });
    assert.match(rig.operation(id).notes.join(), /svc may still run on host-n1/);
    const { error, notes } = await rig.run(id);
    assert.deepEqual([error, notes.filter((one) => one.includes('may still run')).length], ['', 1]);
  });

for (const isClone of [false, true])
  test(`a volume that no service mounts ${isClone ? 'does not pass to a clone' : 'follows its machine when that joins again'}`, async () => {
    const rig = await backedUp();
    await rig.run({ kind: 'restore', name, as: 'spare', to: N3 });
    if (isClone) rig.join('n4', N3);
    await rig.pass(10_000);
    await lose(rig, N3);
    if (!isClone) rig.join('n4', N3);
    await rig.pass(10_000);
    assert.equal(rig.volume('spare').nodeId, isClone ? N3 : 'n4');
  });

test('a node does not become the owner through what a failed restore has left there', async () => {
  const rig = await backedUp();
  await lose(rig, N1);
  rig.join('n4', N1);
  report(rig.cluster, 'n4', listing([name]));
  assert.equal(rejoinedOwner(rig.view, rig.volume())?.id, 'n4');
  assert.equal(rejoinedOwner(rig.view, { ...rig.volume(), formerNodes: ['n4' as typeof N1] }), undefined);
});

for (const isLost of [false, true])
  test(`nor through its last report once that is set aside${isLost ? ', if the node is then lost' : ''}`, async () => {
    const rig = await backedUp();
    await lose(rig, N1);
    rig.join('n4', N1);
    report(rig.cluster, 'n4', listing([name]));
    rig.late.add('n4');
    rig.cluster.apply(changeVolume(rig.volume(), { formerNodes: ['n4' as typeof N1] }));
    await rig.pass(10_000);
    assert.ok(rig.steps.includes('setAside n4'));
    if (isLost) {
      rig.setState('n4', 'down');
      await rig.pass(60_000);
      rig.setState('n4', 'ready');
    }
    rig.late.clear();
    await rig.pass(10_000);
    assert.deepEqual([rig.volume().nodeId, rig.volume().formerNodes], [N1, []]);
  });

test('a machine that joins again before its last node is down gets no second managed volume', async () => {
  const rig = await backedUp();
  const owners = (): string[] =>
    rig.view.all('managedVolume').flatMap((one) => (one.name === name ? one.nodeId : []));
  // No task starts, so the location records stay with n1.
  rig.cluster.fate = () => 'hang';
  rig.setState(N1, 'down');
  for (const id of ['n4', 'n5']) {
    rig.join(id, N1);
    rig.changeNode(id, ({ status }) => ({ status: { ...status, address: N1, since: rig.cluster.nowMs } }));
    await rig.pass(10_000);
    assert.deepEqual(owners(), ['n4']);
  }
  assert.match(rig.refusal({ kind: 'backup', name, node: 'n5' }), /no local volume/);
  rig.setState('n4', 'down');
  await rig.pass(10_000);
  assert.deepEqual(owners(), ['n5']);
});

test('nor does it get one as the partner of another volume', async () => {
  const rig = await backedUp();
  rig.join('n4', N1);
  rig.changeNode('n4', ({ status }) => ({ status: { ...status, address: N1, since: rig.cluster.nowMs } }));
  rig.nodes.disk(N1).volumes.set('logs', 'one');
  await rig.pass(3_000);
  const task = makeTaskSpec({
    container: { mounts: ['logs', name].map(mountOf) },
    placement: { constraints: ['node.id==n4'] },
  });
  rig.cluster.create({ name: 'each', mode: { kind: 'global' }, task }, 'each');
  await rig.pass(3_000);
  const request = { kind: 'backup', target: 'offsite', name: 'logs', node: 'n4' } as const;
  assert.match(rig.refusal(request), /has just rejoined with volume data/);
});

test('a task that waits for its node follows its volume to another one', async () => {
  const rig = await backedUp();
  rig.cluster.update((spec) => ({ ...spec, unreachableGraceMs: 3_600_000 }));
  rig.setState(N1, 'down');
  await rig.pass(10_000);
  assert.equal(rig.cluster.active()[0]?.nodeId, N1);
  assert.equal((await rig.run({ kind: 'failover', name, to: N2 })).error, '');
  await rig.pass(10_000);
  assert.deepEqual(
    rig.cluster.active().map(({ nodeId }) => nodeId),
    [N2],
  );
});

test("a failover takes the traffic from the old owner's task, before a successor runs", async () => {
  const rig = await backedUp();
  rig.cluster.apply([{ kind: 'raise-level', level: LEVEL_0_4 }]);
  const [{ id }] = rig.cluster.active();
  const hasTraffic = () => endpointOf(rig.view, rig.view.get('task', id)) !== null;
  rig.setState(N1, 'down');
  await rig.pass(60_000);
  assert.ok(hasTraffic());
  rig.cluster.fate = () => 'hang';
  assert.equal((await rig.run({ kind: 'failover', name, to: N2 })).error, '');
  assert.ok(!hasTraffic());
});
