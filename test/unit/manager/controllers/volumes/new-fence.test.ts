/** A service gets a fence, as automatic failover implies, while a lost node still has its unfenced task. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Mount } from '../../../../../src/model/spec.ts';
import { mountOf, N1, N2, VolumeRig } from '../../../../support/fixtures/volume-controller.ts';

const name = 'data';

/** The service has run on n1, which is down. */
async function lost(mounts: Mount[] = [mountOf(name)]): Promise<VolumeRig> {
  const rig = await VolumeRig.start({ backup: { to: 'offsite' }, copies: { count: 1, everyMs: 60_000 } }, [
    name,
  ]);
  rig.cluster.update((spec) => ({
    ...spec,
    task: { ...spec.task, container: { ...spec.task.container, mounts } },
  }));
  await rig.run({ kind: 'backup', name });
  rig.setState(N1, 'down');
  await rig.pass(10_000);
  return rig;
}

async function fence(rig: VolumeRig): Promise<void> {
  rig.cluster.update((spec) => ({ ...spec, task: { ...spec.task, whenCutOff: 'stop' } }));
  await rig.pass(10_000);
}

/** The nodes of the fenced tasks that run. */
function fencedOn(rig: VolumeRig): string[] {
  return rig.cluster.up().flatMap(({ nodeId, spec }) => (spec.whenCutOff === 'stop' ? nodeId : []));
}

for (const kind of ['failover', 'restore'] as const) {
  test(`after a ${kind}, the fenced task starts although the lost node is still listed`, async () => {
    const rig = await lost();
    await rig.run({ kind, name, to: N2 });
    await fence(rig);
    assert.deepEqual([fencedOn(rig), rig.seen()], [[N2], 'n2 one']);
  });

  test(`before a ${kind}, the fenced task waits for it`, async () => {
    const rig = await lost();
    await fence(rig);
    assert.deepEqual(fencedOn(rig), []);
    await rig.run({ kind, name, to: N2 });
    await rig.pass(10_000);
    assert.deepEqual([fencedOn(rig), rig.seen()], [[N2], 'n2 one']);
  });
}

test('it waits if the lost task also writes a volume that every node can reach, and the running task stays', async () => {
  const shared: Mount = { ...mountOf('shared'), volume: { driverOptions: { type: 'nfs' } } };
  const rig = await lost([mountOf(name), shared]);
  await rig.run({ kind: 'failover', name, to: N2 });
  await fence(rig);
  assert.deepEqual([fencedOn(rig), rig.seen()], [[], 'n2 one']);
});

test('it waits for a lost task that only read the volume', async () => {
  const rig = await lost([{ ...mountOf(name), readOnly: true }]);
  await rig.run({ kind: 'failover', name, to: N2 });
  await fence(rig);
  assert.deepEqual([fencedOn(rig), rig.seen()], [[], 'n2 one']);
});
