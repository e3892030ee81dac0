import assert from 'node:assert/strict';
import { test } from 'node:test';
import { newVolume } from '../../../../../src/manager/controllers/volumes/core/adoption.ts';
import { drainedGroups } from '../../../../../src/manager/planning/volumes/drain.ts';
import { volumeHold } from '../../../../../src/manager/state/volume-holds.ts';
import { seededRandom } from '../../../../support/fakes/seeded-random.ts';
import { currentCluster } from '../../../../support/fixtures/rollout.ts';
import { N1, N2, VolumeRig } from '../../../../support/fixtures/volume-controller.ts';
import { current, specWith } from '../../../../support/fixtures/volumes.ts';

test('no task starts on an outdated volume that is named after its node', () => {
  const cluster = currentCluster(2);
  cluster.create(specWith({ source: 'data-{{.Node.ID}}' }));
  cluster.settle();
  const [former, owner] = [cluster.node('n1'), cluster.node('n2')];
  const restored = newVolume(cluster.store, 'data-n1', owner, cluster.nowMs, seededRandom(1));
  cluster.apply([
    { kind: 'create', table: 'managedVolume', object: { ...restored, formerNodes: [former.id] } },
  ]);
  assert.match(volumeHold(cluster.store, current(cluster), former.id) ?? '', /outdated data-n1/);
  assert.equal(volumeHold(cluster.store, current(cluster), owner.id), null);
});

test('a restore stops the writer of such a volume, and a move is refused', async () => {
  const [rig, name] = [new VolumeRig(), 'data-n1'];
  rig.join(N1);
  rig.deploy('svc', ['data-{{.Node.ID}}']);
  rig.nodes.disk(N1).volumes.set(name, 'one');
  await rig.pass(3_000);
  await rig.run({ kind: 'backup', name, target: 'offsite' });
  rig.nodes.disk(N1).volumes.set(name, 'two');
  const writers = new Set<number>();
  const id = rig.request({ kind: 'restore', name });
  rig.beforeWrite = () => {
    if (rig.operation(id).phase === 'switching') writers.add(rig.cluster.up().length);
  };
  assert.equal((await rig.run(id)).phase, 'done');
  assert.deepEqual([[...writers], rig.nodes.disk(N1).volumes.get(name), rig.seen()], [[0], 'one', 'n1']);
  rig.join(N2);
  for (const replicas of [1, 0]) {
    rig.cluster.scale(replicas);
    await rig.pass(3_000);
    assert.match(rig.refusal({ kind: 'move', name, to: N2 }), /svc names volume data-n1 after its node/);
  }
  rig.setState(N1, 'down');
  assert.match(rig.refusal({ kind: 'restore', name }), /after its node/);
  assert.equal(rig.refusal({ kind: 'restore', name, as: 'data-n2', to: N2 }), '');
});

for (const isBackedUp of [false, true])
  test(`a drain leaves it in place and says so; backed up: ${isBackedUp}`, async () => {
    const [rig, name] = [new VolumeRig(), 'data-n1'];
    rig.join(N1);
    rig.deploy('svc', ['data-{{.Node.ID}}']);
    rig.nodes.disk(N1).volumes.set(name, 'one');
    await rig.pass(3_000);
    if (isBackedUp) await rig.run({ kind: 'backup', name, target: 'offsite' });
    rig.join(N2);
    rig.changeNode(N1, ({ spec }) => ({ spec: { ...spec, availability: 'drain', moveVolumes: true } }));
    await rig.pass(60_000);
    const [group] = drainedGroups(rig.view, rig.cluster.node(N1));
    assert.deepEqual([group?.names, group?.state, rig.disk(N1)], [[name], 'stuck', 'data-n1=one']);
  });

test('a volume that is named after its running task does not move either', async () => {
  const rig = new VolumeRig();
  rig.join(N1);
  rig.deploy('svc', ['data-{{.Task.ID}}']);
  rig.cluster.settle();
  const name = `data-${current(rig.cluster).id}`;
  rig.nodes.disk(N1).volumes.set(name, 'one');
  rig.join(N2);
  await rig.pass(3_000);
  assert.match(rig.refusal({ kind: 'move', name, to: N2 }), /after its node or task/);
});
