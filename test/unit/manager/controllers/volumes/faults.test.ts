/** Every flow, with each kind of fault before and after each step and before each write. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { VolumeRequest } from '../../../../../src/manager/controllers/volumes/core/requests.ts';
import { hasEnded } from '../../../../../src/model/volumes/objects.ts';
import { N1, N2, N3, type Policy, VolumeRig } from '../../../../support/fixtures/volume-controller.ts';
import { SwarmdError } from '../../../../../src/base/errors.ts';

const name = 'data';
const POLICY: Policy = {
  backup: { to: 'offsite', keep: { last: 1 } },
  copies: { count: 1, everyMs: 86_400_000 },
};

interface Flow {
  readonly request: VolumeRequest;
  /** What the task sees after a success. Its copy has `one`, its backup `two` and its volumes `three`. */
  readonly seen: string;
  readonly policy?: Policy;
  readonly losesOwner?: true;
}

const flows: Record<string, Flow> = {
  backup: { request: { kind: 'backup', name }, seen: 'n1 three three' },
  'backup with a stop': {
    request: { kind: 'backup', name },
    seen: 'n1 three three',
    policy: { capture: { mode: 'stop', maxPauseMs: 1 } },
  },
  copy: { request: { kind: 'copy', name }, seen: 'n1 three three' },
  move: { request: { kind: 'move', name, to: N2 }, seen: 'n2 three three' },
  restore: { request: { kind: 'restore', name }, seen: 'n1 two two' },
  'restore under a new name': { request: { kind: 'restore', name, as: 'new' }, seen: 'n1 three three' },
  'restore of a lost node': {
    request: { kind: 'restore', name, to: N3 },
    seen: 'n3 two two',
    losesOwner: true,
  },
  failover: { request: { kind: 'failover', name }, seen: 'n2 one one', losesOwner: true },
};

/** `nodeId` is undefined before a write. */
const faults: Record<string, (rig: VolumeRig, nodeId?: string) => Promise<void> | void> = {
  'an error': (_rig, nodeId) =>
    nodeId === undefined ? undefined : Promise.reject(new Error('disk failure')),
  'a cut link': (_rig, nodeId) =>
    nodeId === undefined ? undefined : Promise.reject(new SwarmdError('UNAVAILABLE', 'cut')),
  silence: (_rig, nodeId) => (nodeId === undefined ? undefined : new Promise(() => {})),
  'a new leader': (rig) => rig.changeLeader(),
  'a cancellation': (rig) => {
    if (rig.plan({ kind: 'cancel', name }).ok) rig.request({ kind: 'cancel', name });
  },
};

function assertRecordsHaveData(rig: VolumeRig): void {
  for (const { path, snapshot } of rig.view.all('volumeBackup'))
    assert.ok(rig.nodes.remotes.get(`/backups/${path}`)?.has(snapshot));
  const contents = ['data', 'wal'].map((one) => {
    const { id, copies } = rig.volume(one);
    return copies.map(
      ({ nodeId, snapshot }) =>
        rig.nodes.disk(nodeId).repositories.get(id)?.get(snapshot) ?? assert.fail('a copy is gone'),
    );
  });
  assert.deepEqual(contents[0], contents[1]);
  assert.notEqual(contents[0]?.length, 0);
  assert.notEqual(rig.backups().length, 0);
}

/** False if the operation ended before that point. */
async function tryFault(flow: Flow, fault: string, point: number): Promise<boolean> {
  const rig = await VolumeRig.start({ ...POLICY, ...flow.policy });
  rig.write('two');
  await rig.run({ kind: 'backup', name });
  rig.write('three');
  if (flow.losesOwner) rig.setState(N1, 'down');
  const id = rig.request(flow.request);
  let points = 0;
  const inject = (nodeId?: string): Promise<void> | void =>
    !hasEnded(rig.operation(id)) && points++ === point ? faults[fault]?.(rig, nodeId) : undefined;
  [rig.nodes.before, rig.nodes.after, rig.beforeWrite] = [inject, inject, () => void inject()];
  const { phase, error } = await rig.run(id);
  [rig.nodes.before, rig.nodes.after, rig.beforeWrite] = [() => {}, () => {}, () => {}];
  const where = `at point ${point}: ${error}`;
  if (phase !== 'done') {
    assert.equal(phase, 'failed', where);
    assert.match(error, /disk failure|has not answered|cancelled|just before the switch/, where);
    assert.equal(rig.seen(), flow.losesOwner ? '' : 'n1 three three', where);
    assertRecordsHaveData(rig);
    assert.equal((await rig.run(flow.request)).error, '', where);
  }
  rig.setState(N1, 'ready');
  await rig.pass(12_000, 4_000);
  assert.equal(rig.seen(), flow.seen, where);
  assert.match(rig.disk(N1), /data(\.kept)?=three/, where);
  assert.deepEqual(
    [N1, N2, N3].filter((one) => rig.nodes.disk(one).volumes.has(name)),
    [rig.volume().nodeId],
    where,
  );
  for (const disk of rig.nodes.disks.values()) assert.equal(disk.staged.size, 0, where);
  assertRecordsHaveData(rig);
  return points > point;
}

for (const [title, flow] of Object.entries(flows))
  for (const fault of Object.keys(faults))
    test(`a ${title} loses nothing to ${fault} at any point`, async () => {
      let point = 0;
      while (await tryFault(flow, fault, point)) point++;
      assert.ok(point >= 5);
    });

test('a slow move catches up while the task runs, at most twice, and keeps the staged snapshot', async () => {
  for (const [slowPasses, expected] of [
    [0, 'live:0 stop:1'],
    [1, 'live:0 live:1 stop:1'],
    [4, 'live:0 live:1 live:1 stop:1'],
  ] as const) {
    const rig = await VolumeRig.start();
    const captures: string[] = [];
    let resume = (): void => {};
    rig.nodes.after = async (_node, { step, params }) => {
      if (
        step === 'capture' &&
        captures.push(`${params.capture.mode}:${params.items[0]?.keep.length}`) <= slowPasses
      )
        await new Promise<void>((resolve) => (resume = resolve));
    };
    const id = rig.request({ kind: 'move', name, to: N2 });
    for (let pass = 0; pass < slowPasses; pass++) {
      await rig.pass(40_000);
      resume();
    }
    assert.equal((await rig.run(id)).error, '');
    assert.equal(captures.join(' '), expected);
  }
});

test('a scheduled backup that fails before it stops its tasks is repeated soon', async () => {
  const rig = await VolumeRig.start({
    backup: { to: 'offsite', schedule: '* * * * *' },
    capture: { mode: 'stop', maxPauseMs: 1 },
  });
  rig.nodes.before = () => assert.fail('no link');
  await rig.pass(70_000);
  assert.match(rig.volume().failures.backup?.message ?? '', /no link/);
  rig.nodes.before = () => {};
  await rig.pass(120_000);
  assert.equal(rig.volume().failures.backup, undefined);
});
