/** A cluster that goes back to a state from before its volumes moved. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { changeVolume } from '../../../../../src/manager/controllers/volumes/core/records.ts';
import { recovering } from '../../../../../src/manager/planning/replacement/recovery.ts';
import { recordPlacement } from '../../../../../src/manager/planning/volumes/records.ts';
import { confirmed, rivalsOf } from '../../../../../src/manager/state/volume-doubts.ts';
import { N1, N2, N3, type Policy, VolumeRig } from '../../../../support/fixtures/volume-controller.ts';
import { listing, removeNode, report } from '../../../../support/fixtures/volumes.ts';
import { isOutdatedOn } from '../../../../../src/manager/state/volume-holds.ts';

const name = 'data';
const POLICY: Policy = { backup: { to: 'offsite' }, copies: { count: 1, everyMs: 60_000 } };
const waitOf = (rig: VolumeRig): string =>
  rig.cluster
    .active()
    .map(({ status }) => `${status.message} ${status.error}`)
    .join();

/** The task has written `newer` on n2 since the state. */
async function forget(
  kind: 'move' | 'failover' | 'restore' | null,
  policy?: Policy,
  down?: string,
): Promise<VolumeRig> {
  const rig = await VolumeRig.start(policy);
  if (policy) await rig.run({ kind: 'backup', name });
  const saved = rig.view.contents();
  if (kind !== null) {
    if (kind !== 'move') rig.setState(N1, 'down');
    await rig.run({ kind, name, to: N2 });
    rig.write('newer');
  }
  await rig.controller.stop();
  rig.view.load({ ...saved, tables: { ...saved.tables, cluster: saved.tables.cluster.map(recovering) } });
  if (down !== undefined) rig.setState(down, 'down');
  // A node reports its volumes before its tasks.
  for (const id of [N1, N2])
    if (id !== down) report(rig.cluster, id, listing([...rig.nodes.disk(id).volumes.keys()]));
  for (const task of rig.cluster.up()) rig.cluster.report(task, 'failed');
  await rig.pass(0);
  rig.changeLeader();
  await rig.pass(600_000, 20_000);
  return rig;
}

for (const [kind, policy, down] of [
  ['move'],
  ['move', undefined, N1],
  ['move', POLICY],
  ['failover', POLICY],
  ['restore', POLICY],
] as const)
  test(`after a forgotten ${kind} ${policy ? 'with' : 'without'} a policy, from a node that is ${down ? 'down' : 'up'}, a person chooses the data`, async () => {
    const rig = await forget(kind, policy, down);
    assert.equal(rig.seen(), '');
    for (const text of [waitOf(rig), rig.refusal({ kind: 'accept', name })])
      assert.match(text, /may have moved from host-n1 to host-n2.*volume accept/);
    assert.notEqual(rig.refusal({ kind: 'backup', name, target: 'offsite' }), '');
    assert.match(rig.refusal({ kind: 'backup', name, target: 'offsite', node: 'host-n2' }), /may have moved/);
    assert.equal((await rig.run({ kind: 'accept', name, node: 'host-n2' })).error, '');
    assert.deepEqual([rig.seen(), rig.disk(N1)], ['n2 newer newer', 'data.kept=one wal.kept=one']);
    assert.equal((await rig.run({ kind: 'move', name, to: N3 })).error, '');
    assert.equal(rig.seen(), 'n3 newer newer');
  });

test('tasks wait for a node that may have newer data, until a person goes on without it', async () => {
  const rig = await forget('failover', POLICY, N2);
  assert.match(waitOf(rig), /host-n2 has not reported/);
  await rig.run({ kind: 'accept', name, node: 'host-n1' });
  assert.equal(rig.seen(), 'n1 one one');
});

for (const isAway of [false, true])
  test(`a node that is not chosen sets its data aside ${isAway ? 'when it returns' : 'at once'}`, async () => {
    const rig = await forget('failover', POLICY, isAway ? N2 : undefined);
    const { notes } = await rig.run({ kind: 'accept', name, node: 'host-n1' });
    rig.setState(N2, 'ready');
    await rig.pass(10_000);
    assert.deepEqual([rig.seen(), rig.disk(N2)], ['n1 one one', 'data.kept=newer wal.kept=newer']);
    assert.match(notes.join(), /other nodes.*set aside/);
  });

for (const request of [
  { kind: 'accept', name, node: 'host-n2' },
  { kind: 'restore', name, node: 'host-n1' },
] as const)
  test(`so does a third node after "${request.kind}"`, async () => {
    const rig = await forget('failover', POLICY);
    rig.nodes.disk(N3).volumes.set(name, 'stale');
    await rig.pass(10_000);
    assert.equal((await rig.run(request)).error, '');
    assert.equal(rig.disk(N3), 'data.kept=stale');
  });

test("so does a node whose epoch is ahead of the leader's clock, but only after the choice", async () => {
  const rig = await forget('failover', POLICY);
  rig.nodes.disk(N2).epochs.set(rig.volume().id, rig.volume().epoch + 86_400);
  rig.cluster.apply(changeVolume(rig.volume(), { formerNodes: [N2] }));
  await rig.pass(10_000);
  assert.equal(rig.disk(N2), 'data=newer wal=newer');
  await rig.run({ kind: 'accept', name, node: 'host-n1' });
  await rig.pass(10_000);
  assert.deepEqual([rig.seen(), rig.disk(N2)], ['n1 one one', 'data.kept=newer wal.kept=newer']);
});

test('a node that has set its data aside is not chosen over one that has data, and otherwise with a warning', async () => {
  const choice = { kind: 'accept', name, node: 'host-n1' } as const;
  assert.match((await forget('move', POLICY)).refusal(choice), /host-n1 has set volume data aside.*host-n2/);
  const { notes } = await (await forget('move', POLICY, N2)).run(choice);
  assert.match(notes.join(), /host-n1 has set volume data aside/);
});

test('the node with the data can be chosen while it takes no tasks', async () => {
  const rig = await forget('move', POLICY);
  rig.cluster.setNode(N2, 'ready', 'drain');
  assert.equal((await rig.run({ kind: 'accept', name, node: 'host-n2' })).error, '');
  assert.equal(rig.volume().nodeId, N2);
});

test('if the former owner has rejoined with a part of a group, each part is accepted by itself', async () => {
  const rig = await forget('move', POLICY, N1);
  rig.nodes.disk(N1).volumes.set('wal', 'one');
  rig.join('n4', N1);
  await rig.pass(10_000);
  for (const part of ['data', 'wal'])
    assert.equal((await rig.run({ kind: 'accept', name: part, node: 'host-n2' })).error, '');
  assert.equal(rig.seen(), 'n2 newer newer');
});

test('the machine of a removed node is no rival for its own volume', async () => {
  const rig = await forget(null, POLICY, N1);
  removeNode(rig.cluster, N1);
  rig.cluster.addNode('n4', { description: { hostname: 'host-n1' } });
  rig.changeNode('n4', () => ({ joinIndex: rig.view.index }));
  report(rig.cluster, 'n4', listing([name]));
  assert.deepEqual(rivalsOf(rig.view, name), []);
});

test('if nothing has moved, tasks start without a person', async () => {
  assert.equal((await forget(null, POLICY)).seen(), 'n1 one one');
  assert.equal((await forget(null, undefined, N3)).seen(), 'n1 one one');
});

for (const isClone of [false, true])
  test(`the log tells ${isClone ? 'a clone' : 'a machine that has rejoined'}, whatever the clocks say`, async () => {
    const rig = await VolumeRig.start(POLICY);
    rig.setState(N1, 'down');
    rig.changeNode(N1, () => ({ joinIndex: 1, stateIndex: 5 }));
    rig.jump(isClone ? 60_000 : -60_000);
    rig.join('n4', N1);
    rig.changeNode('n4', () => ({ joinIndex: isClone ? 4 : 6 }));
    await rig.pass(10_000);
    assert.equal(rig.volume().nodeId, isClone ? N1 : 'n4');
  });

test('a node with newer data that is removed instead sets it aside if its machine joins again', async () => {
  const rig = await forget('failover', POLICY, N2);
  removeNode(rig.cluster, N2);
  await rig.pass(60_000, 10_000);
  rig.join('n4', N2);
  assert.ok(isOutdatedOn(rig.view, rig.volume(), 'n4'), 'no task may start on it meanwhile');
  await rig.pass(60_000, 10_000);
  assert.deepEqual([rig.seen(), rig.disk(N2)], ['n1 one one', 'data.kept=newer wal.kept=newer']);
});

test("a new replica does not count on a volume that its node's last report lists, but that has moved away", async () => {
  const rig = await VolumeRig.start();
  await rig.run({ kind: 'move', name, to: N2 });
  report(rig.cluster, N1, listing([name]));
  const task = { ...(rig.cluster.active()[0] ?? assert.fail()), slot: 2 };
  const actions = recordPlacement(rig.view, task, rig.cluster.node(N1), rig.cluster.nowMs);
  assert.partialDeepStrictEqual(actions, [{ object: { name, unused: true } }]);
});

test("a node cannot be chosen for what another replica's move has left there", async () => {
  const rig = await forget('move');
  const moved = { ...rig.volume(name), id: 'other', nodeId: N3, hostname: 'host-n3', formerNodes: [N2] };
  rig.cluster.apply([{ kind: 'create', table: 'managedVolume', object: confirmed(moved) }]);
  assert.match(
    rig.refusal({ kind: 'accept', name, node: 'host-n2' }),
    /has moved to host-n3; choose another/,
  );
});

test('a new global service that mounts the volume does not end the doubt', async () => {
  const rig = await forget('move');
  const { spec } = rig.cluster.service();
  const meta = { version: 0, createdAt: rig.cluster.nowMs, updatedAt: rig.cluster.nowMs };
  const object = {
    ...rig.cluster.service(),
    id: 'all',
    meta,
    spec: { ...spec, name: 'all', mode: { kind: 'global' } },
  };
  rig.cluster.apply([{ kind: 'create', table: 'service', object }]);
  await rig.pass(60_000, 20_000);
  assert.match(rig.refusal({ kind: 'accept', name }), /may have moved from host-n1 to host-n2/);
  assert.equal(rig.seen(), '');
});

test('a machine that has rejoined is one rival, and none for its own volume', async () => {
  const rig = await forget('move', POLICY, N2);
  const rejoin = (id: string, former: string): void => {
    const { description, status } = rig.view.get('node', former) ?? assert.fail();
    rig.cluster.addNode(id, { description: { hostname: description.hostname } });
    rig.changeNode(id, (node) => ({
      joinIndex: rig.view.index + 1,
      status: { ...node.status, address: status.address },
    }));
    report(rig.cluster, id, listing([name]));
  };
  report(rig.cluster, N2, listing([name]));
  rejoin('n4', N2);
  // The leader has not noticed yet that this one has left.
  rejoin('n5', N1);
  assert.deepEqual(
    rivalsOf(rig.view, name).map(({ id }) => id),
    ['n4'],
  );
});
