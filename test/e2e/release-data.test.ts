/**
 * What each release stored opens whole: a data directory, a locked one, a saved snapshot and worker records. And back:
 * the release reads this version's worker records, and its log too unless that has a higher feature level.
 * @needs hosts release restic
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { cpSync, globSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { SUPPORTED_FEATURE_LEVEL } from '../../src/base/feature-level.ts';
import { silentLogger } from '../../src/base/log.ts';
import { decodeCheckpoint } from '../../src/manager/state/codec.ts';
import type { StoreContents } from '../../src/manager/state/store.ts';
import { readState } from '../../src/membership/identity/expired-certificate.ts';
import { readIdentity } from '../../src/membership/identity/identity.ts';
import { WorkerStore } from '../../src/worker/store.ts';
import { commandOf, importFrom, isAtLeast, type Release, releases, releaseTree } from '../support/release.ts';
import { swarmdCommand } from '../support/swarmd-command.ts';
import { waitFor } from '../support/wait.ts';
import { Daemon } from './lib/daemon.ts';
import type { Engine } from './lib/engine.ts';
import { type Host, makeTestBed, type TestBed } from './lib/hosts.ts';
import { API_ADDRESS, NOTES_FILES, restartWith, startRichRelease, stopForRestart } from './lib/rich-state.ts';

/** Every object by `TABLE ID`. */
type Objects = Readonly<Record<string, object>>;

const MEMBERS_OF_040 = {
  cluster: ['firstLevel'],
  image: ['builds'],
  kubernetesObject: ['baseline'],
  service: ['directories', 'exclude', 'hasAllKeys', 'lastingAddresses', 'noBackup'],
  task: ['hostname', 'kept'],
  volume: ['directory', 'isOptedOut'],
};

/** Omits what a node reports again at each start, and what an upgrade adds: the feature level, and the users and affinities of volumes. */
function flatten({ tables, outcomes = [] }: StoreContents, release: Release): Objects {
  const isBefore040 = !isAtLeast(release, '0.4.0');
  const node = tables.node.map(
    ({
      meta: _meta,
      status: _status,
      stateIndex: _ofStatus,
      returnedAt: _returned,
      election: _election,
      description: _description,
      ...rest
    }) => rest,
  );
  const cluster = tables.cluster.map(({ meta: _meta, featureLevel: _level, ...rest }) => rest);
  const volume = tables.volume.map(({ meta, name, user, required, ...rest }) => ({
    ...rest,
    ...(release === '0.1.0' ? {} : { name, user }),
    ...(isBefore040 ? {} : { required }),
    createdAt: meta.createdAt,
  }));
  // Each leader gives a framework its whole failover timeout.
  const framework = (tables.framework ?? []).map(({ meta: _meta, expiresAt: _expiresAt, ...rest }) => rest);
  // The order from the absent CA is retried after a minute, which rewrites these numbers.
  const acmeAccount = (tables.acmeAccount ?? []).map(({ meta, restoredAt, ...rest }) => ({
    ...rest,
    createdAt: meta.createdAt,
    restoredAt: typeof restoredAt,
  }));
  const certificate = (tables.certificate ?? []).map((one) => {
    // The leader adds its choice of a certificate, and what DNS says about the name (ADR 183).
    const { meta, failure: watched, orderedAt: _ofRetry, choice: _choice, ...rest } = one;
    if (watched === undefined) return one;
    const { name: _name, ...failure } = watched;
    return {
      ...rest,
      meta: meta.createdAt,
      failure: { ...failure, count: failure.count > 0, retryAt: failure.retryAt > meta.createdAt },
    };
  });
  // A workload gets a baseline (ADR 150). Its document, generation and version must stay.
  const kubernetesObject = (tables.kubernetesObject ?? []).map(
    ({ meta, baseline, counters: _counters, documentVersion = meta.version, ...rest }) => ({
      ...rest,
      ...(isBefore040 ? {} : { baseline }),
      documentVersion,
      createdAt: meta.createdAt,
    }),
  );
  // Reading the state is itself recorded, and so are unlocking and restoring it. 0.1.0 has no such table.
  const audit = (tables.audit ?? []).filter(
    ({ packed }) => !/"(cluster.snapshot|node.unlock|snapshot.restore)"/.test(packed),
  );
  return Object.fromEntries(
    Object.entries({
      ...tables,
      acmeAccount,
      certificate,
      audit,
      cluster,
      framework,
      kubernetesObject,
      volume,
      node,
      outcome: outcomes,
    }).flatMap(([table, objects]) => objects.map((object) => [`${table} ${object.id}`, object])),
  );
}

for (const release of releases) describe(release, () => dataTests(release));

async function dataTests(release: Release): Promise<void> {
  const isFirst = release === '0.1.0';
  const tree = releaseTree(release);
  const releaseCodec = await importFrom<{ decodeCheckpoint: typeof decodeCheckpoint }>(
    tree,
    'src/manager/state/codec.ts',
  );
  const releaseWorker = await importFrom<{ WorkerStore: typeof WorkerStore }>(
    tree,
    isFirst ? 'src/worker/worker-store.ts' : 'src/worker/store.ts',
  );
  const levels = isFirst
    ? null
    : await importFrom<{ SUPPORTED_FEATURE_LEVEL: number }>(tree, 'src/base/feature-level.ts');
  const hasSameLevel = levels?.SUPPORTED_FEATURE_LEVEL === SUPPORTED_FEATURE_LEVEL;

  let bed: TestBed;
  let manager: Daemon;
  let engine: Engine;
  let token: string | null;
  let snapshot: string;
  let raftDirectory: string;
  let releaseLog: string;
  after(() => bed.remove());

  /** The state as the daemon's own version reads it. */
  async function objectsOf(daemon: Daemon): Promise<Objects> {
    const decode = daemon.command === swarmdCommand ? decodeCheckpoint : releaseCodec.decodeCheckpoint;
    const contents = decode(Buffer.from((await daemon.call('cluster.snapshot', {})).state, 'base64'));
    assert.ok(contents.ok);
    return flatten(contents.value, release);
  }

  async function runningNow(): Promise<unknown> {
    const containers = await engine.callJson<{ Id: string }[]>({ method: 'GET', path: '/containers/json' });
    return [manager.taskProcesses(), containers.map(({ Id }) => Id)];
  }

  /** Rewrites a large config until the log is long enough for a snapshot and a compaction. */
  async function fillLog(): Promise<void> {
    const data = randomBytes(900_000).toString('base64');
    await manager.call('config.create', { spec: { name: 'large', labels: {}, data } });
    for (let round = 0; !manager.log().includes('raft snapshot saved'); round++) {
      assert.ok(round < 200, 'the release took no snapshot');
      const { meta } = await manager.call('config.inspect', { ref: 'large' });
      await manager.call('config.update', {
        ref: 'large',
        version: meta.version,
        data: null,
        labels: { round: `${round}` },
      });
    }
  }

  let written: Objects;
  let processes: unknown;
  /** A time before the log was compacted, and what the release reported of it. */
  let thenMs: number;
  let past: unknown;

  function readPast(): Promise<unknown> {
    return Promise.all([
      manager.call('task.list', { service: 'shop_web', node: null, stack: null, at: thenMs }),
      manager.call('event.list', { sinceMs: 1, untilMs: thenMs }).then(({ events }) => events),
      manager.call('stack.history', { stack: 'blog' }),
    ]);
  }

  before(async () => {
    bed = await makeTestBed({ hosts: 1 });
    ({ manager, engine, token } = await startRichRelease(bed, release));
    snapshot = join(bed.directory, 'saved');
    raftDirectory = join(manager.dataDir, 'raft');
    releaseLog = join(bed.directory, 'release-log');
    thenMs = Date.now();
    await fillLog();
    // Tasks and a secret in entries after the snapshot.
    await manager.run('service', 'scale', '-d', 'shop_web=4');
    await manager.waitForRunning('shop_web', 4);
    await manager.call('secret.create', { spec: { name: 'late', labels: {}, data: 'eA==' } });
    if (!isFirst) past = await readPast();
    written = await objectsOf(manager);
    processes = await runningNow();
    await manager.run('snapshot', 'save', snapshot);
    await stopForRestart(manager);
    cpSync(raftDirectory, releaseLog, { recursive: true });
  });

  test('the release wrote every kind of object, and a compacted log with entries after its snapshot', async () => {
    const { tableNames } = await importFrom<{ tableNames: string[] }>(tree, 'src/model/objects.ts');
    assert.deepEqual(
      new Set(Object.keys(written).map((key) => key.split(' ')[0])),
      // Chunks exist only during a large deploy.
      new Set([...tableNames.filter((name) => name !== 'chunk'), 'outcome']),
    );
    const { stdout } = await manager.attempt('log', 'inspect', '--format', 'json');
    const log = [JSON.parse(stdout)].flat()[0] as {
      firstIndex: number;
      lastIndex: number;
      snapshot: { index: number };
    };
    assert.ok(log.firstIndex > 1 && log.lastIndex > log.snapshot.index, stdout);
  });

  test('worker records of the release read the same', async () => {
    const expected = await new releaseWorker.WorkerStore(manager.dataDir, silentLogger).load();
    assert.equal(expected.tasks.length, { '0.1.0': 5, '0.2.0': 6, '0.3.0': 7, '0.4.0': 8 }[release]);
    assert.deepEqual(await new WorkerStore(manager.dataDir, silentLogger).load(), expected);
  });

  test('the data directory of the release opens intact, and its tasks are adopted', async () => {
    await restartWith(manager, swarmdCommand);
    assert.deepEqual(await objectsOf(manager), written);
    assert.deepEqual(await runningNow(), processes);
    await waitFor('the output of shop_web', async () =>
      (await manager.run('service', 'logs', 'shop_web')).includes('hello'),
    );
  });

  if (!isFirst) {
    test('its history, events and revisions read the same', async () => {
      assert.match(JSON.stringify(past), /shop_web.*blog_site.*Second edition/);
      assert.partialDeepStrictEqual(await readPast(), past);
    });

    test('its token signs in, its route serves, and its first revision can be deployed again', async () => {
      const host = manager.place as Host;
      const args = ['-k', '-H', `Authorization: Bearer ${token}`, '--json', '{}'];
      const { body } = await host.fetch(`https://${API_ADDRESS}/swarmd/v1/whoami`, {
        args,
        timeoutMs: 20_000,
      });
      assert.partialDeepStrictEqual(JSON.parse(body), { name: 'ci', role: 'deployer', stacks: ['blog'] });
      const root = join(bed.directory, 'routes.pem');
      writeFileSync(root, await manager.run('route', 'ca'));
      const route = {
        args: ['--cacert', root, '--noproxy', '*', '--resolve', `blog.test:443:${host.address}`],
      };
      await waitFor(
        'the route',
        async () => (await bed.client.fetch('https://blog.test/', route)).body === 'news\n',
      );
      await manager.run('stack', 'rollback', '-d', 'blog');
      assert.equal((await manager.call('service.inspect', { ref: 'blog_site' })).spec.labels['edition'], '1');
    });
  }

  if (isAtLeast(release, '0.4.0')) {
    test('the release wrote the members that came with feature level 9', () => {
      const isWritten = (table: string, member: string): boolean =>
        Object.entries(written).some(
          ([key, object]) => key.startsWith(`${table} `) && JSON.stringify(object).includes(`"${member}":`),
        );
      for (const [table, members] of Object.entries(MEMBERS_OF_040))
        assert.deepEqual(
          members.filter((member) => !isWritten(table, member)),
          [],
          table,
        );
    });

    test('its stopped project starts in the same container, with all its data', async () => {
      await manager.run('compose', '-p', 'notes', 'start');
      assert.equal(await manager.run('exec', 'notes_app', 'cat', ...NOTES_FILES), 'kept\n'.repeat(3));
    });

    test('its followed project has its commits and values', async () => {
      assert.match(await manager.run('stack', 'commits', 'wiki'), /First page/);
      assert.equal(await manager.run('stack', 'values', '-q', 'wiki'), 'TITLE\n');
    });
  }

  test('a change of one label fails the comparison', async () => {
    const { id, meta } = await manager.call('secret.inspect', { ref: 'late' });
    await manager.call('secret.update', {
      ref: id,
      version: meta.version,
      labels: { other: 'label' },
      data: null,
    });
    assert.notDeepEqual((await objectsOf(manager))[`secret ${id}`], written[`secret ${id}`]);
  });

  test(`the release reads this version's worker records, and ${hasSameLevel ? 'opens' : 'refuses'} its log and leaves it intact`, async () => {
    await manager.run('service', 'scale', '-d', 'shop_web=5');
    await manager.waitForRunning('shop_web', 5);
    const [objects, running] = [await objectsOf(manager), manager.taskProcesses()];
    await stopForRestart(manager);
    const [ofRelease, ofToday] = [releaseWorker.WorkerStore, WorkerStore].map(async (Store) =>
      (await new Store(manager.dataDir, silentLogger).load()).tasks.map(({ task, status }) => ({
        task,
        status,
      })),
    );
    assert.deepEqual(await ofRelease, await ofToday);
    manager.command = commandOf(tree);
    if (hasSameLevel) {
      await restartWith(manager, manager.command);
      assert.deepEqual(await objectsOf(manager), objects);
    } else
      assert.match(
        (await manager.attempt('daemon')).stderr,
        isFirst ? /has format 4, this swarmd reads 3/ : /written by a newer swarmd \(feature level/,
      );
    await restartWith(manager, swarmdCommand);
    assert.deepEqual(await objectsOf(manager), objects);
    assert.deepEqual(manager.taskProcesses(), running);
    assert.deepEqual(globSync('**/*.corrupt', { cwd: manager.dataDir }), []);
  });

  test('a data directory that the release locked opens intact with its key', async () => {
    await stopForRestart(manager);
    rmSync(raftDirectory, { recursive: true });
    cpSync(releaseLog, raftDirectory, { recursive: true });
    await restartWith(manager, commandOf(tree));
    await manager.run('swarm', 'update', '--autolock');
    await waitFor('the log to be encrypted', () => manager.log().includes('log is encrypted'));
    const { unlockKey } = await manager.call('cluster.unlock-key', { rotate: false });
    const objects = await objectsOf(manager);
    await restartWith(manager, swarmdCommand, unlockKey ?? '');
    assert.deepEqual(await objectsOf(manager), objects);
    await manager.stop();
  });

  test('a snapshot that the release saved is restored intact', async () => {
    const restored = new Daemon(manager.place, 'restored');
    const flags = [
      '--listen-addr',
      '127.0.0.1:0',
      '--advertise-addr',
      '127.0.0.1',
      '--availability',
      'drain',
    ];
    const { code, stderr } = await restored.attempt('snapshot', 'restore', snapshot, ...flags);
    assert.equal(code, 0, stderr);
    // Read from the disk: once a daemon runs, it replaces the tasks of the old manager, which is lost to this cluster.
    const known = await readIdentity(restored.dataDir);
    assert.ok(known !== null);
    const objects = flatten((await readState(restored.dataDir, known, silentLogger)).contents(), release);
    const withoutNodes = (all: Objects): Objects =>
      Object.fromEntries(Object.entries(all).filter(([key]) => !key.startsWith('node ')));
    const key = Object.keys(written).find((one) => one.startsWith('cluster ')) ?? assert.fail();
    // The one addition: fenced tasks wait for the leases of the former cluster.
    const recovering = { ...written, [key]: { ...written[key], recovery: {} } };
    assert.deepEqual(withoutNodes(objects), withoutNodes(recovering));
    await restored.start('daemon', '--engine-host', 'none', '--dns-addr', '127.0.0.1:0');
    assert.equal((await restored.call('node.list', {})).length, 2);
  });
}
