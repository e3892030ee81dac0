/**
 * A directory as the backup target of a real manager, and a drill beside it.
 * @needs restic
 */
import assert from 'node:assert/strict';
import { hash, randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { systemClock } from '../../src/base/clock.ts';
import { clusterArchive, fetchBackup, findMissingBackups } from '../../src/membership/recovery/archive.ts';
import { writerTag } from '../../src/membership/recovery/saved-states.ts';
import { CLUSTER_PATH, repositoryOf } from '../../src/model/volumes/target.ts';
import { Restic } from '../../src/worker/volumes/restic/restic.ts';
import type { Daemon } from '../e2e/lib/daemon.ts';
import { waitForAudit } from '../support/wait.ts';
import { LocalCluster, NODE_FLAGS } from './lib/cluster.ts';
import { type NodeId } from '../../src/model/ids.ts';
import { VolumeRig } from '../support/fixtures/volume-controller.ts';

const cluster = new LocalCluster();
const url = join(cluster.place.directory, 'target');
const keyFile = join(cluster.place.directory, 'key');
const [name, key] = ['offsite', 'the key of this test target'];
const recover = ['init', '--from-backup', url, '--key-file', keyFile];
const { directory } = cluster.place;
const restic = new Restic({ directory, dockerHost: null, clock: systemClock() });
let manager: Daemon;

before(async () => {
  writeFileSync(keyFile, `${key}\n`);
  manager = await cluster.init();
});
after(() => cluster.remove());

test('a target is stored only if it can be used', async () => {
  const create = (params: object) => manager.call('backup-target.create', { name, url, ...params });
  await assert.rejects(create({}), { code: 'FAILED_PRECONDITION', message: /has no directory/ });
  mkdirSync(url);
  await assert.rejects(create({ key: 'short' }), /16 to 1024/);
  await assert.rejects(create({ name: '../up' }), { code: 'INVALID_ARGUMENT' });
  await assert.rejects(create({ clusterSchedule: 'often' }), /invalid schedule/);
  assert.deepEqual([readdirSync(url), await manager.call('backup-target.list', {})], [[], []]);

  const { stderr } = await manager.cli([
    'backup-target',
    'create',
    name,
    url,
    '--key-file',
    keyFile,
    '--no-cluster',
  ]);
  assert.match(stderr, /must be shared storage.*Keep it outside the cluster/s);
  await assert.rejects(manager.call('backup-target.save', { name }), /takes volumes only/);
  assert.match(String((await manager.call('backup-target.flush', {})).warnings), /but no service or secret/);
  await manager.call('backup-target.remove', { name });
  await assert.rejects(create({}), /needs its --key-file/);
  assert.match(String((await create({ key })).warnings), /was used before, but has no list of backups/);
});

test('one target at a time is the default, and each weakening is a warning', async () => {
  const update = async (...flags: string[]) =>
    (await manager.cli(['backup-target', 'update', name, ...flags])).stderr;
  await assert.rejects(manager.call('backup-target.update', { name, schedule: '@daily' }), /add --default/);
  for (const policy of [{ schedule: 'often' }, { keep: {} }])
    await assert.rejects(
      manager.call('backup-target.update', { name, default: true, ...policy }),
      /invalid default policy/,
    );
  mkdirSync(`${url}2`);
  const second = { name: 'second', url: `${url}2`, clusterSchedule: '', schedule: '@hourly' };
  await manager.call('backup-target.create', { ...second, default: true });
  await assert.rejects(manager.call('backup-target.remove', { name: 'second', force: true }), /--no-default/);
  assert.match(await update('--default'), /second is no longer the default.*to offsite \(@hourly\)/s);
  await manager.call('backup-target.remove', { name: 'second' });
  assert.match(await update('--keep', 'dayly=1'), /example: daily=7/);
  assert.match(await update('--keep', 'daily=1'), /keeps fewer backups .*daily from 7 to 1/);
  assert.match(await update('--no-default'), /no longer backed up/);
});

test('a failed save is shown until one succeeds', async () => {
  await manager.call('backup-target.update', { name, clusterSchedule: '@yearly' });
  renameSync(url, `${url}.gone`);
  await assert.rejects(manager.call('backup-target.save', { name }), /has no directory/);
  assert.match(await manager.run('backup-target', 'ls'), /failing: .*has no directory/);
  renameSync(`${url}.gone`, url);
  assert.equal((await manager.call('backup-target.save', { name })).clusterFailure, undefined);
});

test('a new address is tried first', async () => {
  const update = (to: string) => manager.cli(['backup-target', 'update', name, '--url', to]);
  const moved = `${url}.moved`;
  mkdirSync(moved);
  assert.match((await update(moved)).stderr, /copy them there first/);
  assert.match((await update(`${url}2`)).stderr, /key|password/);
  assert.deepEqual(
    [readdirSync(moved), (await manager.call('backup-target.inspect', { name })).url],
    [[], url],
  );
  for (const [from, to] of [
    [url, moved],
    [moved, url],
  ] as const) {
    renameSync(from, to);
    assert.equal((await update(to)).code, 0);
    assert.equal((await manager.call('backup-target.inspect', { name })).url, to);
  }
});

test('every change and each look at the key is audited, without the key', async () => {
  assert.deepEqual(await manager.call('backup-target.key', { name }), { key });
  const audit = await waitForAudit(() => manager.run('audit', '--format', 'json'), /backup-target\.key/);
  const shown = audit + (await manager.run('backup-target', 'inspect', name));
  for (const method of ['create', 'update', 'remove', 'save', 'key'])
    assert.ok(shown.includes(`backup-target.${method}`), method);
  assert.ok(!shown.includes(key));
});

test('an idle daemon runs a drill, whose saves are not taken for those of the living cluster', async () => {
  const drill = cluster.daemon('drill');
  await drill.start('daemon', ...NODE_FLAGS);
  const { stdout, stderr } = await drill.attempt(...recover);
  assert.match(stdout, /^Cluster recovered/, stderr);
  assert.match(stdout, /Its state is from .*, at target offsite:/);
  assert.match(stderr, /this one shares its root certificate/);
  await manager.run('config', 'create', 'later', keyFile);
  for (const daemon of [manager, drill]) await daemon.run('backup-target', 'save', name);

  const next = cluster.daemon('next');
  const refused = await next.attempt(...recover, ...NODE_FLAGS);
  const [, at = ''] = /several clusters .*? --at (\S+)/.exec(refused.stderr) ?? assert.fail(refused.stderr);
  await next.start(...recover, ...NODE_FLAGS, '--at', at);
  assert.match(await next.run('config', 'ls'), /later/);
});

test("retention removes only the cluster's own states", async ({ signal }) => {
  const stored = await manager.call('backup-target.inspect', { name });
  const target = { ...stored, key, credentials: {}, cluster: { schedule: '@daily', keep: { last: 1 } } };
  await clusterArchive(directory, restic, { linkInto: async () => {} }).prune(target, signal);
  const left = await restic.snapshots(repositoryOf(target, CLUSTER_PATH), { signal });
  assert.deepEqual(
    left.map(({ tags }) => tags.includes(writerTag(target))),
    [true, false],
  );
  assert.equal(left[0]?.id, stored.clusterBackup?.snapshot);
});

test('a damaged image costs neither the state nor the other images', async ({ signal }) => {
  const layers: Record<string, Buffer> = { damaged: randomBytes(1_000_000), intact: randomBytes(1_000) };
  let lastDigest = '';
  const linkInto = async (image: string, into: string): Promise<void> => {
    const put = (part: string, bytes: Buffer | string = ''): string => {
      mkdirSync(join(into, part), { recursive: true });
      writeFileSync(join(into, part, hash('sha256', bytes)), bytes);
      return `sha256:${hash('sha256', bytes)}`;
    };
    lastDigest = put('configs', JSON.stringify({ rootfs: { diff_ids: [put('layers', layers[image])] } }));
  };
  const target = { ...(await manager.call('backup-target.inspect', { name })), key, credentials: {} };
  const state = { clusterId: 'c', index: 1, term: 1, members: [], state: [Buffer.from('saved')] };
  for (const images of [['damaged'], ['damaged', 'intact']])
    await clusterArchive(directory, restic, { linkInto }).save(target, { state, at: 1, images }, signal);
  const files = readdirSync(url, { recursive: true, encoding: 'utf8' }).map((one) => join(url, one));
  const pack = files.find((one) => statSync(one).size > 1_000_000) ?? assert.fail();
  const noise = randomBytes(statSync(pack).size);
  rmSync(pack);
  writeFileSync(pack, noise);
  const { file, images, notes } = await fetchBackup(
    directory,
    restic,
    { ...target, untilMs: Infinity },
    signal,
  );
  assert.deepEqual([String(file.state), images], ['saved', [lastDigest]]);
  assert.match(String(notes), /repository is damaged/);
});

test('a save repairs that damage, and a new repository ends what it cannot repair', async ({ signal }) => {
  const save = ['backup-target', 'save', name];
  assert.match((await manager.cli(save)).stderr, /was damaged, and has been repaired/);
  const source = { url, key, credentials: {}, untilMs: Infinity };
  assert.doesNotMatch(String((await fetchBackup(directory, restic, source, signal)).notes), /damaged/);
  writeFileSync(join(url, 'cluster/snapshots', 'a'.repeat(64)), randomBytes(200));
  assert.match((await manager.attempt(...save)).stderr, /it is damaged.*--new-repository/);
  assert.match((await manager.attempt('doctor')).stdout, /cluster at offsite are damaged/);
  renameSync(join(url, 'cluster'), join(url, 'damaged'));
  assert.match((await manager.attempt(...save)).stderr, /does not exist/);
  await manager.run(...save, '--new-repository');
  assert.equal((await manager.call('backup-target.list', {}))[0]?.conditions, undefined);
  assert.deepEqual((await fetchBackup(directory, restic, { url, key, credentials: {} }, signal)).notes, []);
});

test('a target lists its backups for whoever adds it again', async ({ signal }) => {
  const stored = await manager.call('backup-target.inspect', { name });
  const place = {
    name: 'data',
    stack: '',
    nodeId: 'gone' as NodeId,
    hostname: 'gone',
    runtime: 'docker',
  } as const;
  const capture = { snapshot: 'a', at: 1, sizeBytes: 1, operationId: 'o' };
  const catalogue = {
    clusterId: 'other',
    volumes: [{ ...place, id: 'v', labels: {}, epoch: 1, backupEpoch: 1 }],
    backups: [
      { ...capture, id: 'b', meta: stored.meta, volumeId: 'v', target: 'theirs', path: 'volumes/data/v-1' },
    ],
  };
  const theirs = { ...stored, key, credentials: {}, recoveredAt: 1 };
  await clusterArchive(directory, restic, { linkInto: async () => {} }).writeCatalogue(
    theirs,
    catalogue,
    signal,
  );
  await manager.call('backup-target.remove', { name, force: true });
  const { warnings } = await manager.call('backup-target.create', { name, url, key, clusterSchedule: '' });
  assert.match(warnings.at(-1) ?? '', /lists 1 backup of 1 volume/);
  assert.match(await manager.run('volume', 'backups', 'data'), /offsite/);
});

test("a recovery notices that a volume's repository is gone", async ({ signal }) => {
  const rig = await VolumeRig.start(undefined, ['data']);
  await rig.run({ kind: 'backup', name: 'data', target: name });
  const notes = await findMissingBackups(
    restic,
    { url, key, credentials: {} },
    name,
    rig.view.contents(),
    signal,
  );
  assert.match(String(notes), /the target lacks the backup of volume data/);
});
