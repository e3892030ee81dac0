/**
 * `npm run test:slow -- small-host`: WordPress and MariaDB with HTTPS, a deploy and backups, in the memory
 * that a host of 1 GB leaves. The engine, swarmd, its commands and the containers share that memory, and
 * there is no swap.
 */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { buildExecutable } from '../../../bench/lib/bed.ts';
import { processesOf, total } from '../../../bench/lib/node-memory.ts';
import { startEngineCluster } from '../../e2e/lib/engine-cluster.ts';
import { type Host, makeTestBed } from '../../e2e/lib/hosts.ts';
import { startS3 } from '../../support/backup-servers.ts';
import { missingFor, thisMachine } from '../../support/needs.ts';
import { waitFor } from '../../support/wait.ts';
import { step } from '../cluster.ts';
import { debianArchive } from '../downloads.ts';
import { MemoryGroup, oomKills } from './memory-group.ts';

/** The other 224 MiB are for the kernel, systemd, the journal and sshd. */
const LIMIT_MIB = 800;
const PACKAGES = 'wordpress wordpress-theme-twentytwentythree apache2 libapache2-mod-php mariadb-server';
const PATIENT = { timeoutMs: 600_000, everyMs: 2_000 };
const VISITORS = 4;
const UPLOAD = 'head -c 200M /dev/urandom >/var/lib/wordpress/wp-content/uploads/photos';
const INSTALLATION =
  'weblog_title=kept&user_name=ann&admin_password=sesame&admin_password2=sesame&admin_email=ann@example.test';

test('WordPress works on a host of 1 GB', async (t) => {
  const missing = (['hosts', 'restic', 's3'] as const).flatMap((need) => missingFor(need, thisMachine));
  assert.deepEqual(missing, [], 'this machine lacks what the test needs');
  const archive = await debianArchive('bookworm', PACKAGES);
  const bed = await makeTestBed({ hosts: 1 });
  t.after(() => bed.remove());
  const group = new MemoryGroup(LIMIT_MIB * 2 ** 20);
  t.after(() => group.remove());
  const host = group.confine(bed.hosts[0] as Host);
  const killsBefore = oomKills();

  // A page of a file counts for the group that reads it first, so the host gets its own copies of the programs.
  const executable = process.env['SWARMD_TEST_BINARY'] || (await buildExecutable(bed.directory));
  const bin = join(host.directory, 'bin');
  const copy = `mkdir "$0"; cp "$1" "$0/swarmd"
    for name in dockerd containerd containerd-shim-runc-v2 runc restic; do cp "$(command -v $name)" "$0"; done`;
  await host.run(['sh', '-euc', copy, bin, executable], PATIENT);
  process.env['PATH'] = `${bin}:${process.env['PATH']}`;

  const engineConfig = {
    'cgroup-parent': group.containerParent,
    'exec-opts': ['native.cgroupdriver=cgroupfs'],
  };
  const [node] = await startEngineCluster([host], [{ role: 'manager', command: ['swarmd'], engineConfig }]);
  assert.ok(node);
  const { daemon } = node;
  const env = { RELEASE: '1' };
  const swarmd = async (...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await daemon.cli(args, { ...PATIENT, env });
    assert.equal(code, 0, stdout + stderr);
    return stdout.trim();
  };
  const up = () => swarmd('up', '-f', join(import.meta.dirname, 'compose.yaml'));
  const curl = ['curl', '-fsSk', '--resolve', `blog.test:443:${host.address}`];
  const get = (path: string, ...args: string[]): Promise<string> =>
    bed.client.run([...curl, `https://blog.test/${path}`, ...args], PATIENT);
  const visit = async (): Promise<void> => {
    for (const page of await Promise.all(Array.from({ length: VISITORS }, () => get(''))))
      assert.match(page, /<title>kept[^]*Hello world/);
  };
  const measured = (name: string, work: () => Promise<void>): Promise<void> =>
    step(t, name, async () => {
      let [peak, own] = [0, 0];
      const done = work().then(() => true);
      do {
        peak = Math.max(peak, group.unreclaimableBytes() / 2 ** 20);
        own = Math.max(own, total(processesOf(daemon), 'pssMiB'));
      } while (!(await Promise.race([done, pause(500, false)])));
      t.diagnostic(`${name}: peaks of ${peak.toFixed(0)} MiB unreclaimable, ${own.toFixed(0)} MiB of swarmd`);
      assert.equal(oomKills() - killsBefore, 0, 'the kernel has killed for memory');
    });

  await measured('the first deploy', async () => {
    await node.docker('import', archive, 'blog:1');
    await up();
    const ids = (await node.docker('ps', '-q')).trim().split('\n');
    const pids = (await node.docker('inspect', '-f', '{{.State.Pid}}', ...ids)).trim().split('\n');
    for (const pid of [daemon.pid, ...pids]) assert.ok(group.contains(pid), `process ${pid} is not confined`);
    await waitFor('WordPress', () => get('wp-admin/install.php'), { timeoutMs: 60_000, everyMs: 1_000 });
    assert.match(await get('wp-admin/install.php?step=2', '-d', INSTALLATION), /Success/);
    for (let round = 0; round < 10; round++) await visit();
  });
  const planePid = daemon.dataPlanePid();

  await measured('backups under visits', async () => {
    await swarmd('exec', 'blog_web', 'sh', '-ec', UPLOAD);
    const s3 = await startS3(bed.client);
    const credentials = join(host.directory, 's3.env');
    const lines = Object.entries(s3.credentials).map((entry) => entry.join('='));
    writeFileSync(credentials, lines.join('\n'));
    await swarmd('secret', 'create', 's3', credentials);
    await swarmd('backup-target', 'create', '--default', 'offsite', s3.url, '--credentials', 's3');
    const failures: unknown[] = [];
    const isSaved = async (): Promise<boolean> => {
      await visit().catch((error: unknown) => failures.push(error));
      const { volumes } = await daemon.call('volume.list', { name: null });
      const { clusterBackup } = await daemon.call('backup-target.inspect', { name: 'offsite' });
      return volumes.filter(({ managed }) => managed?.[0]?.backups[0]).length === 2 && !!clusterBackup?.at;
    };
    await waitFor('the backups of both volumes and the cluster', isSaved, PATIENT);
    assert.deepEqual(failures, []);
  });

  await measured('another deploy', async () => {
    env.RELEASE = '2';
    await up();
    assert.equal(await swarmd('exec', 'blog_web', 'printenv', 'RELEASE'), '2');
    await waitFor('WordPress', () => get(''), PATIENT);
    await visit();
    assert.equal(daemon.dataPlanePid(), planePid);
  });
});
