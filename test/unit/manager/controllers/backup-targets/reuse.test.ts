/** A target at a new address, and one that is added again. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ClusterArchive } from '../../../../../src/manager/controllers/backup-targets/archive.ts';
import { catalogueOf, planListing } from '../../../../../src/manager/controllers/backup-targets/catalogue.ts';
import {
  planNewAddress,
  tryAddress,
} from '../../../../../src/manager/controllers/backup-targets/new-address.ts';
import { put, remove } from '../../../../../src/manager/controllers/volumes/core/records.ts';
import { isInherited } from '../../../../../src/manager/controllers/volumes/core/retention.ts';
import { seededRandom } from '../../../../support/fakes/seeded-random.ts';
import { DAY_MS } from '../../../../support/fixtures/volumes.ts';
import { Site } from './site.ts';

async function backedUp(): Promise<Site> {
  const site = new Site();
  await site.add('db', ['data']);
  await site.protect();
  return site;
}

test('a cluster gets its own backups back, as its own', async () => {
  const site = await backedUp();
  const { view, cluster } = site;
  const catalogue = catalogueOf(view, 'offsite');
  const listing = () => planListing(view, 'offsite', catalogue, cluster.nowMs, seededRandom(1));
  cluster.apply(site.backups().map((one) => remove('volumeBackup', one)));
  cluster.apply(listing());
  assert.deepEqual([listing(), site.backups().map((one) => isInherited(view, one))], [[], [false]]);
});

test('another cluster restores them only on request, and leaves their repository alone', async () => {
  const [former, site] = [await backedUp(), new Site(['a', 'b'])];
  const [[path, repository] = assert.fail()] = former.nodes.remotes;
  site.nodes.remotes.set(path, new Map(repository));
  const catalogue = { ...catalogueOf(former.view, 'offsite'), clusterId: 'other' };
  site.cluster.apply(planListing(site.view, 'offsite', catalogue, site.cluster.nowMs, seededRandom(1)));
  await site.wait();
  assert.deepEqual(site.steps, []);
  await site.type('swarmd volume restore data');
  site.deploy('db', ['data'], { backup: { to: 'offsite', schedule: '@daily', keep: { last: 1 } } });
  await site.pass(3 * DAY_MS);
  assert.equal(site.running('db'), 'a:n1');
  assert.deepEqual(
    site.backups().map((one) => isInherited(site.view, one)),
    [false],
  );
  assert.deepEqual(site.nodes.remotes.get(path), repository);
});

test('a new address must have the backups, unless the former one has lost them too', async ({ signal }) => {
  const site = await backedUp();
  const [{ remotes }, moved] = [site.nodes, { ...site.target, url: '/new' }];
  const archive = {
    snapshots: async ({ url }, path) => remotes.get(`${url}/${path}`)?.keys().toArray() ?? null,
  } as ClusterArchive;
  const plan = async () =>
    planNewAddress(
      site.view,
      moved,
      await tryAddress(site.view, archive, [site.target, moved], signal),
      site.cluster.nowMs,
    );
  const [[path, repository] = assert.fail()] = remotes;
  await assert.rejects(plan(), /copy them there first/);
  remotes.set('/new/cluster', new Map());
  await assert.rejects(plan(), /lacks 1 backup of data; copy the rest/);
  remotes.set(path.replace('/backups', '/new'), repository);
  assert.deepEqual(await plan(), { actions: [], warnings: [] });

  remotes.clear();
  remotes.set('/new/cluster', new Map());
  const { actions, warnings } = await plan();
  assert.match(String(warnings), /counts as damaged/);
  site.cluster.apply([put('backupTarget', moved), ...actions]);
  await site.wait();
  assert.ok(!site.backups()[0]?.verified?.error, 'a new backup follows at once');
});
