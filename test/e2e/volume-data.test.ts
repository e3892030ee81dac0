/**
 * A busy SQLite database in WAL mode through backups to S3, a restore, a move, a failover and its old node's return.
 * Only h2 has reflinks.
 * @needs hosts docker restic s3 xfs
 */
import assert from 'node:assert/strict';
import { createHmac } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { type BackupServer, startS3 } from '../support/backup-servers.ts';
import { waitFor, waitForAudit } from '../support/wait.ts';
import { type EngineNode, startEngineCluster } from './lib/engine-cluster.ts';
import { type Host, makeTestBed, type TestBed } from './lib/hosts.ts';
import { makeNodeTestImage, NODE_IMAGE } from './lib/images.ts';
import { putVolumesOnXfs } from './lib/xfs.ts';

/** Transfers between accounts on many pages, and records its starts and stops. */
const WRITER = `
const db = new (require('node:sqlite').DatabaseSync)('/data/db', { timeout: 9000 });
db.exec(\`pragma journal_mode = wal; pragma wal_autocheckpoint = 20; begin;
  create table if not exists accounts as
    with recursive n(id) as (select 0 union all select id + 1 from n where id < 499) select id, 0 balance, randomblob(3000) from n;
  create table if not exists transfers (at);
  create table if not exists events (name);
  insert into events values ('start'); commit\`);
const change = (by) => 'update accounts set balance = balance + ' + by + ' where rowid = ' + Math.ceil(Math.random() * 500) + ';';
setInterval(() => db.exec('begin;' + change(7) + change(-7) + 'insert into transfers values (0); commit'), 20);
process.on('SIGTERM', () => { db.exec("insert into events values ('stop')"); process.exit(); });`;

const READER = `
const db = new (require('node:sqlite').DatabaseSync)(process.argv[1] + '/db', { readOnly: true, timeout: 9000 });
JSON.stringify(db.prepare(\`select (select * from pragma_integrity_check) integrity, (select sum(balance) from accounts) total,
  (select count(*) from transfers) transfers, (select group_concat(name, ' ') from events) events\`).get())`;

const ON_MANAGER = { placement: { 'x-preferred-constraints': ['node.role==manager'] } };
const POLICY = { 'x-backup': { to: 'offsite' }, 'x-capture': { max_pause: '1m' } };

interface Contents {
  readonly transfers: number;
  readonly events: string;
}

let bed: TestBed;
let s3: BackupServer;
let h1: EngineNode;
let h2: EngineNode;

async function swarmd(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await h1.daemon.cli(args);
  assert.equal(code, 0, stdout + stderr);
  return stdout + stderr;
}

const pathOf = ({ host }: EngineNode, name: string): string =>
  join(host.directory, 'engine/data/volumes', name, '_data');

/** Fails unless the database is intact and balanced. */
async function read({ host }: EngineNode, directory: string): Promise<Contents> {
  const { integrity, total, ...contents } = JSON.parse(
    await host.run([process.execPath, '-p', READER, directory]),
  );
  assert.deepEqual({ integrity, total }, { integrity: 'ok', total: 0 });
  return contents;
}

/** Waits until the task runs on the node with that history, and returns the number of transfers. */
async function runsOn(node: EngineNode, events: string): Promise<number> {
  await waitFor(`the task on ${node.host.name}`, async () =>
    (await h1.daemon.tasks('s_db')).some(
      ({ nodeId, status }) => nodeId === node.id && status.state === 'running',
    ),
  );
  return await waitFor('its history', async () => {
    const contents = await read(node, pathOf(node, 's_data'));
    assert.equal(contents.events, events);
    return contents.transfers;
  });
}

/** Waits until the node has exactly these volumes, and reads the last. */
async function readKept(node: EngineNode, names: string): Promise<Contents> {
  const kept = await waitFor('the kept volume', async () => {
    const all = (await node.docker('volume', 'ls', '-q')).trim().split('\n');
    assert.equal(all.map((name) => name.replace(/-\d{8}-\d{6}$/, '')).join(' '), names);
    return all.at(-1);
  });
  return await read(node, pathOf(node, kept));
}

async function deploy(keys: object = {}): Promise<void> {
  const db = {
    image: NODE_IMAGE,
    entrypoint: ['node', '-e', WRITER],
    volumes: ['data:/data'],
    healthcheck: { test: ['CMD', 'true'], interval: '1s', retries: 1 },
    'x-hooks': { pre_backup: { exec: ['touch', '/data/dump'] }, post_backup: { exec: ['rm', '/data/dump'] } },
    deploy: ON_MANAGER,
  };
  await deployStack('s', { services: { db }, volumes: { data: { ...POLICY, ...keys } } });
}

async function deployStack(name: string, compose: object): Promise<void> {
  const file = join(bed.directory, 'compose.yml');
  writeFileSync(file, JSON.stringify(compose));
  await swarmd('stack', 'deploy', '-d', '--strict', '--resolve-image', 'never', '-c', file, name);
}

const inspect = async () => (await h1.daemon.call('volume.list', { name: 's_data' })).volumes[0];

before(async () => {
  bed = await makeTestBed({ hosts: 2 });
  await putVolumesOnXfs(bed.hosts[1] as Host);
  const cluster = startEngineCluster(bed.hosts, [{ role: 'manager' }, { role: 'worker' }]);
  [s3, [h1, h2]] = await Promise.all([
    startS3(bed.hosts[0] as Host),
    cluster as Promise<[EngineNode, EngineNode]>,
  ]);
  await Promise.all([h1, h2].map(({ engine }) => makeNodeTestImage(engine)));
  const file = join(bed.directory, 'credentials');
  writeFileSync(
    file,
    Object.entries(s3.credentials)
      .map((entry) => entry.join('='))
      .join('\n'),
  );
  await swarmd('secret', 'create', 's3', file);
  await swarmd('backup-target', 'create', 'offsite', s3.url, '--credentials', 's3', '--no-cluster');
  await deploy();
});
after(() => bed.remove());

test('a backup leaves the task running, and a restore keeps what it replaces', async () => {
  await runsOn(h1, 'start');
  await swarmd('volume', 'backup', 's_data');
  const later = await runsOn(h1, 'start');
  assert.doesNotMatch(await h1.host.run(['ls', pathOf(h1, 's_data')]), /dump/);
  assert.match(await swarmd('volume', 'restore', 's_data'), /s_data\.kept-/);
  await runsOn(h1, 'start start');
  assert.match(await h1.host.run(['ls', pathOf(h1, 's_data')]), /dump/);
  const kept = await readKept(h1, 's_data s_data.kept');
  assert.equal(kept.events, 'start stop');
  assert.ok(kept.transfers >= later);

  assert.match(await swarmd('volume', 'files', 's_data'), / dump$/m);
  const fetched = join(bed.directory, 'fetched');
  await swarmd('volume', 'cp', 's_data:/', fetched);
  await swarmd('volume', 'cp', 's_data:db', `${fetched}.db`);
  await h1.host.run(['cmp', join(fetched, 'db'), `${fetched}.db`]);
  assert.equal((await read(h1, fetched)).events, 'start');
  await waitForAudit(() => swarmd('audit'), /volume\/s_data .* backup-out of \w+: db/);
});

test('a move takes the last write along', async () => {
  await swarmd('volume', 'move', 's_data', 'h2');
  await runsOn(h2, 'start start stop start');
  assert.equal((await readKept(h1, 's_data.kept s_data.kept')).events, 'start start stop');
});

test("a process task's volume is backed up and moves", async () => {
  const script = 'hostname >>data/hosts; while :; do date >data/time; sleep 0.1; done';
  const app = {
    runtime: 'process',
    command: ['sh', '-c', script],
    volumes: [{ type: 'volume', source: 'data', target: 'data' }],
    deploy: ON_MANAGER,
  };
  await deployStack('p', { services: { app }, volumes: { data: POLICY } });
  const hostsOn = ({ host, daemon }: EngineNode, name: string, expected: string): Promise<boolean> =>
    waitFor(
      name,
      async () => (await host.run(['sh', '-c', `cat ${daemon.dataDir}/volumes/${name}/hosts`])) === expected,
    );
  await h1.daemon.waitForRunning('p_app', 1);
  await swarmd('volume', 'backup', 'p_data');
  await swarmd('volume', 'move', 'p_data', 'h2');
  await hostsOn(h2, 'p_data', 'h1\nh2\n');
  await hostsOn(h1, 'p_data.kept-*', 'h1\n');
});

test('restic alone restores the backup of a clone, with the key of the target', async () => {
  const earlier = await runsOn(h2, 'start start stop start');
  await swarmd('volume', 'backup', 's_data');
  const key = (await h1.daemon.run('backup-target', 'key', 'offsite')).trim();
  const [path = ''] =
    /volumes\/s_data\/[\w-]+/.exec(await swarmd('backup-target', 'key', 'offsite', '--volume', 's_data')) ??
    [];
  const env = { ...s3.credentials, RESTIC_PASSWORD: createHmac('sha256', key).update(path).digest('hex') };
  const target = join(bed.directory, 'restored');
  await h1.host.run(
    ['restic', '--no-cache', '-r', `${s3.url}/${path}`, 'restore', 'latest', '--target', target],
    { env },
  );
  const restored = await read(h1, join(target, 'data'));
  assert.equal(restored.events, 'start start stop start');
  assert.ok(restored.transfers >= earlier);
});

test("a failover starts from the copy, and the returning node's data is set aside", async () => {
  await deploy({ 'x-copies': { count: 1, every: '1h' } });
  await waitFor('the copy', async () => (await inspect())?.managed?.[0]?.copies.length === 1);
  await bed.router.run(['ip', 'link', 'set', 'port-h2', 'down']);
  await waitFor(
    'the loss',
    async () => (await h1.daemon.call('node.inspect', { ref: 'h2' })).status.state === 'down',
  );
  await swarmd('volume', 'failover', 's_data');
  await runsOn(h1, 'start start stop start start');
  await bed.router.run(['ip', 'link', 'set', 'port-h2', 'up']);
  assert.equal((await readKept(h2, 's_data.kept')).events, 'start start stop start stop');
  await runsOn(h1, 'start start stop start start');
});

test('a daemon that was killed during pre_backup ends it when it is back, and runs post_backup until it passes', async () => {
  const app = {
    image: NODE_IMAGE,
    entrypoint: ['sleep', '3600'],
    volumes: ['data:/data'],
    'x-hooks': {
      pre_backup: { exec: ['sh', '-c', 'echo pre >>/data/hooks; grep post /data/hooks || (sleep 3599; :)'] },
      post_backup: {
        exec: [
          'sh',
          '-c',
          'grep -a "359[9]" /proc/[0-9]*/cmdline >>/data/hooks; echo post >>/data/hooks; test -e /data/ok',
        ],
      },
    },
    deploy: ON_MANAGER,
  };
  await deployStack('k', { services: { app }, volumes: { data: POLICY } });
  await h1.daemon.waitForRunning('k_app', 1);
  const ran = (hooks: string): Promise<boolean> =>
    waitFor('the hooks', async () =>
      (await h1.host.run(['cat', join(pathOf(h1, 'k_data'), 'hooks')])).startsWith(hooks),
    );
  await swarmd('volume', 'backup', '-d', 'k_data');
  await ran('pre\n');
  await h1.daemon.kill();
  await h1.daemon.start('daemon');
  await ran('pre\npost\n');
  const warns = async (): Promise<boolean> =>
    /post_backup hook/.test(await swarmd('node', 'inspect', 'self'));
  await waitFor('the warning', warns);
  assert.match(await swarmd('volume', 'inspect', 'k_data'), /post_backup hook for volume k_data/);
  await h1.host.run(['touch', join(pathOf(h1, 'k_data'), 'ok')]);
  await waitFor('the retry', async () => !(await warns()));
  await waitFor('the end of the interrupted backup', async () => {
    const { volumes } = await h1.daemon.call('volume.list', { name: 'k_data' });
    return volumes[0].managed[0].operations.every(({ phase }) => phase === 'done' || phase === 'failed');
  });
});

test('a backup says whether pre_backup ran', async () => {
  assert.doesNotMatch(await swarmd('volume', 'backup', 'k_data'), /pre_backup/);
  await swarmd('service', 'scale', 'k_app=0');
  await waitFor('the stop', async () => !(await h1.docker('ps')).includes('k_app'));
  assert.match(await swarmd('volume', 'backup', 'k_data'), /pre_backup did not run .* for which it ran is/);
  assert.match(await swarmd('volume', 'backups', 'k_data'), /NOTE\n.*pre_backup did not run/);
});

test('the command that "up --backup" prints brings a project on two nodes back, also after "down -v"', async () => {
  const file = join(bed.directory, 'project.yml');
  const up = (version: number): Promise<string> => {
    const service = (host: string, volume: string) => ({
      image: NODE_IMAGE,
      entrypoint: ['sh', '-c', `echo ${version} >>/data/log; exec sleep 3600`],
      stop_signal: 'SIGKILL',
      volumes: [volume],
      deploy: {
        labels: { 'swarmd.share-image': 'false' },
        placement: { constraints: [`node.hostname==${host}`] },
      },
    });
    const services = { a: service('h1', 'data:/data'), b: service('h2', '/data') };
    writeFileSync(file, JSON.stringify({ name: 't', services, volumes: { data: POLICY } }));
    return swarmd('up', '-f', file, '--backup', '--monitor', '0s', '--resolve-image', 'never');
  };
  assert.match(await up(1), /no data to back up/);
  const [undo = ''] = /stack restore t --backup \w+/.exec(await up(2)) ?? [];
  await swarmd('down', '-f', file, '-v');
  await swarmd(...undo.split(' '));
  for (const node of [h1, h2]) {
    const id = (await node.docker('ps', '-qf', 'name=^t_')).trim();
    await waitFor(
      'the earlier data',
      async () => (await node.docker('exec', id, 'cat', '/data/log')).trim() === '1\n1',
    );
  }
});
