/** What the planners do with a state that came back from a backup, on the node `new`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withoutFormerMachines } from '../../../../../src/manager/controllers/backup-targets/recovery.ts';
import { newVolume } from '../../../../../src/manager/controllers/volumes/core/adoption.ts';
import { nextDue } from '../../../../../src/manager/controllers/volumes/core/due.ts';
import { planUpkeep } from '../../../../../src/manager/controllers/volumes/core/upkeep.ts';
import { retireRecord } from '../../../../../src/manager/planning/volumes/records.ts';
import { defaultRestartPolicy } from '../../../../../src/model/defaults.ts';
import { PROJECT_LABEL } from '../../../../../src/model/stack/project.ts';
import { FakeCluster } from '../../../../support/fakes/cluster.ts';
import { makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import {
  DAY_MS,
  database,
  listing,
  place,
  places,
  report,
  specWith,
} from '../../../../support/fixtures/volumes.ts';
import { backupCreation, source, targetCreation } from './fixtures.ts';

const random = { uint32: () => 7 };
const labels = { [PROJECT_LABEL]: 'true' };
const placement = { constraints: ['node.id==n3'] };

/** Returns the notes, a day later. */
function recover(cluster: FakeCluster): string {
  cluster.advance(60_000);
  cluster.apply([targetCreation]);
  cluster.addNode('new');
  const origin = { source, target: 'offsite', backup: { at: 1, snapshot: 's' }, images: [], notes: [] };
  cluster.store.load(withoutFormerMachines(cluster.store.contents(), cluster.node('new'), origin, random));
  cluster.failOver();
  cluster.advance(DAY_MS);
  return String(cluster.store.get('backupTarget', 'offsite')?.recovery?.notes);
}

for (const affinity of [{}, { volumeAffinity: 'preferred' }, { volumeAffinity: 'required' }] as const) {
  test(`no task starts without its volume, with ${JSON.stringify(affinity)}`, () => {
    const cluster = database({ placement: affinity });
    assert.match(recover(cluster), /volume data of node \S+ has no backup/);
    assert.deepEqual(places(cluster), []);
  });
}

test('what ran starts again whatever its restart policy, and what finished does not', () => {
  const cluster = new FakeCluster();
  const task = makeTaskSpec({ placement, restart: { ...defaultRestartPolicy, condition: 'none' } });
  cluster.fate = ({ serviceId }) => (serviceId === 'svc' ? 'run' : 'complete');
  cluster.create({ labels, task });
  cluster.create({ labels, task }, 'once');
  cluster.create(
    { labels, task, mode: { kind: 'replicated-job', maxConcurrent: 1, totalCompletions: 1 } },
    'job',
  );
  assert.equal(recover(cluster), '');
  assert.deepEqual(places(cluster), ['new']);
  assert.deepEqual(
    [...cluster.tasks('once'), ...cluster.tasks('job')].map(({ nodeId }) => nodeId),
    ['n3', 'n3'],
  );
});

test("a project's binds and anonymous volumes hold their services back", () => {
  const cluster = new FakeCluster();
  const mounts = [{ type: 'bind', source: '/srv/files', target: '/files', readOnly: false } as const];
  cluster.create({ labels, task: makeTaskSpec({ placement, container: { mounts } }) });
  cluster.create({ labels }, 'redis');
  report(cluster, 'n1', listing(['swarmd-anonymous-redis-1-ab']));
  assert.match(recover(cluster), /uses \/srv\/files.*anonymous volumes without a backup/);
  assert.deepEqual([...places(cluster), ...places(cluster, 'redis')], []);
});

test("a restore is due until the volume is abandoned, and the former cluster's repository is left alone", () => {
  const cluster = new FakeCluster();
  cluster.create(specWith({ labels, placement }));
  cluster.advance(60_000);
  const expired = [{ target: 'offsite', path: 'old', snapshot: 'a' }];
  const object = { ...newVolume(cluster.store, 'data', cluster.node('n3'), 0, random), expired };
  cluster.apply([{ kind: 'create', table: 'managedVolume', object }, backupCreation('b', object.id)]);
  assert.equal(recover(cluster), '');
  const [volume = assert.fail()] = cluster.store.all('managedVolume');
  assert.deepEqual(
    [volume.expired, volume.backupEpoch > object.backupEpoch, places(cluster)],
    [[], true, []],
  );
  const request = { kind: 'restore', name: 'data', node: 'n3', cause: 'recovery', backupId: 'b' };
  assert.deepEqual(nextDue(cluster.store, volume, { nowMs: 0 })?.request, request);

  const [record = assert.fail()] = cluster.store.all('volume');
  cluster.apply(retireRecord(cluster.store, record, { abandoned: true }));
  assert.equal(nextDue(cluster.store, volume, { nowMs: 0 }), null);
  cluster.apply(planUpkeep(cluster.store, volume));
  place(cluster, { constraints: [] });
  cluster.advance(60_000);
  assert.deepEqual(places(cluster), ['new']);
});
