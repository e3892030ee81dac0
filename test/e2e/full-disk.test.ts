/**
 * A data directory on a disk that fills up: a manager says so and waits for room, and nothing acknowledged is lost. A worker goes on.
 * @needs mounts
 */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test, type TestContext } from 'node:test';
import { LevelStorage } from '../../src/raft/storage/level-storage.ts';
import { EMPTY_CONFIG } from '../../src/raft/core/types.ts';
import { SnapshotSkipped } from '../../src/raft/storage/interface.ts';
import { waitFor } from '../support/wait.ts';
import { Daemon, plainPlace } from './lib/daemon.ts';
import { untilResumed, useUpHeadroom } from './lib/full-disk.ts';
import { execChecked } from './lib/processes.ts';

const FLAGS = ['--listen-addr', '127.0.0.1:0', '--advertise-addr', '127.0.0.1', '--engine-host', 'none'];
const DISK_BYTES = 8 * 1024 * 1024;

let directory: string;

before(() => {
  directory = mkdtempSync(join(tmpdir(), 'swarmd-disk-'));
});
after(() => rmSync(directory, { recursive: true, force: true }));

/** A daemon whose data directory is a small disk. */
async function daemonOnDisk(t: TestContext, name: string): Promise<{ daemon: Daemon; disk: string }> {
  const disk = join(directory, name);
  mkdirSync(disk);
  await execChecked(['mount', '-t', 'tmpfs', '-o', `size=${DISK_BYTES},nr_inodes=500`, 'tmpfs', disk]);
  const daemon = new Daemon(plainPlace(directory), name);
  t.after(async () => {
    daemon.destroy();
    await daemon.ended();
    // A killed process keeps its files open until its last thread has ended.
    await waitFor('the disk to be unused', () => execChecked(['umount', disk]));
  });
  return { daemon, disk };
}

/** Fills what is left of the disk. */
function fill(disk: string, name: string): string {
  const path = join(disk, name);
  try {
    for (let size = 1024 * 1024; size >= 1; size = Math.floor(size / 2)) {
      try {
        for (;;) writeFileSync(path, Buffer.alloc(size), { flag: 'a' });
      } catch {
        // Smaller pieces may still fit.
      }
    }
  } catch {
    // Full.
  }
  return path;
}

function takeInodes(disk: string): string {
  const path = join(disk, 'crowd');
  mkdirSync(path);
  assert.throws(() => {
    for (let count = 0; ; count++) writeFileSync(join(path, String(count)), '');
  }, /ENOSPC/);
  return path;
}

test('a snapshot that does not fit leaves the Raft log writable', async (t) => {
  const { disk } = await daemonOnDisk(t, 'raft');
  const hardState = { term: 1, vote: 0, commit: 0 };
  const entry = (index: number) => ({ index, term: 1, kind: 'normal', data: new Uint8Array(1) }) as const;
  const storage = await LevelStorage.open(disk);
  await using closing = new AsyncDisposableStack();
  closing.defer(() => storage.close());
  await storage.load();
  await storage.initialise(1, { hardState, entries: [entry(1)] });
  const snapshot = { index: 1, term: 1, config: EMPTY_CONFIG, data: new Uint8Array(0) };
  await assert.rejects(
    storage.saveSnapshot(snapshot, [new Uint8Array(DISK_BYTES)], snapshot),
    SnapshotSkipped,
  );
  await storage.append({ hardState, entries: [entry(2)] });
  await storage.saveSnapshot(snapshot, [new Uint8Array(DISK_BYTES / 2)], snapshot);
});

test('status explains a full disk, also after a restart; with room the manager resumes, and has everything acknowledged', async (t) => {
  const { daemon, disk } = await daemonOnDisk(t, 'node');
  const ballast = fill(disk, 'ballast');
  const refused = await daemon.attempt('init', ...FLAGS);
  assert.equal(refused.code, 1);
  assert.match(refused.stderr, /no space is left for the data directory .*free some/);
  rmSync(ballast);

  await daemon.start('init', ...FLAGS);
  await waitFor('the reserve', () => existsSync(join(disk, 'worker/reserve/32')));
  const volume = join(disk, 'volumes/uploads');
  mkdirSync(volume, { recursive: true });
  fill(volume, 'ballast');
  const acknowledged = await useUpHeadroom(daemon);
  assert.notDeepEqual(acknowledged, [], 'the log holds space for the first writes');
  const expectExplained = async (): Promise<void> => {
    // On a busy machine, the measurement may take longer than a call waits for it.
    const { code, stdout } = await waitFor('the report', async () => {
      const result = await daemon.cli(['status']);
      assert.match(result.stdout, /is full\. The most space goes to volume uploads \(/);
      return result;
    });
    assert.equal(code, 1, stdout);
    assert.ok(stdout.includes(`du -ahx -d 2 ${volume} `), stdout);
    assert.doesNotMatch(stdout, /is down|no leader|force-new-cluster|prune/);
  };
  await expectExplained();
  await assert.rejects(daemon.call('node.leave', { force: false }), /until there is room/);

  assert.equal(await daemon.stop(), 0);
  fill(volume, 'ballast');
  await daemon.start('daemon');
  await expectExplained();

  rmSync(join(volume, 'ballast'));
  await untilResumed(daemon);
  const configs = await daemon.call('config.list', { stack: null, data: false });
  assert.deepEqual(
    acknowledged.filter((name) => !configs.some(({ spec }) => spec.name === name)),
    [],
  );
  await daemon.call('config.create', { spec: { name: 'last', labels: {}, data: 'eA==' } });
  assert.equal(await daemon.stop(), 0);
});

test('a worker whose disk is full reports it on its tasks; once space is freed, they run and are persisted', async (t) => {
  const manager = new Daemon(plainPlace(directory), 'manager');
  t.after(() => manager.destroy());
  await manager.start('init', ...FLAGS);
  const token = (await manager.run('join-token', '-q', 'worker')).trim();
  const { advertiseAddress } = await manager.call('info', {});
  const { daemon: worker, disk } = await daemonOnDisk(t, 'worker');
  await worker.start('join', ...FLAGS, '--token', token, advertiseAddress);
  const { nodeId } = await worker.call('info', {});
  await waitFor('the reserve', () => existsSync(join(disk, 'worker/reserve/32')));
  const here = ['--runtime', 'process', '--constraint', `node.id==${nodeId}`];
  const go = join(directory, 'go');
  const job = ['--mode', 'replicated-job', 'sh', '-c', `until [ -e ${go} ]; do sleep 0.1; done`];
  await manager.run('service', 'create', '-d', '--name', 'job', ...here, ...job);
  await waitFor('the job', async () => (await manager.tasks('job'))[0]?.status.state === 'running');
  fill(disk, 'ballast');
  writeFileSync(go, '');
  await waitFor(
    'the success of the job',
    async () => (await manager.tasks('job'))[0]?.status.state === 'complete',
  );
  // It starts again although something else has taken the room of its lock and its socket.
  assert.equal(await worker.stop(), 0);
  const ballast = fill(disk, 'ballast');
  const crowd = takeInodes(disk);
  await worker.start('daemon');
  const conditions = async (): Promise<string> =>
    (
      await manager.run('node', 'ls', '--filter', `id=${nodeId}`, '--format', '{{.Conditions}} {{.Disk}}')
    ).trim();
  await waitFor('the conditions', async () =>
    /^DiskPressure,InodePressure (9\d|100)%$/.test(await conditions()),
  );
  rmSync(crowd, { recursive: true });
  fill(disk, 'ballast');
  const flags = [...here, '--restart-delay', '500ms'];
  await manager.run('service', 'create', '-d', '--name', 'web', ...flags, 'sleep', '1000');
  await waitFor('the reason', async () => {
    const errors = (await manager.tasks('web')).map(({ status }) => status.error);
    return errors.some((error) => /^the disk of .* on this node is full; free some space there$/.test(error));
  });
  rmSync(ballast);
  const [task] = await manager.waitForRunning('web', 1);
  const left = (): string[] =>
    readdirSync(join(disk, 'worker/tasks')).filter((name) => name.endsWith('.new'));
  await waitFor('the record', () => existsSync(join(disk, 'worker/tasks', `${task?.id}.json`)));
  assert.deepEqual(left(), []);
});
