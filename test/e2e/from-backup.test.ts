/**
 * A locked cluster comes back from a bucket on two other hosts, one of which joins later.
 * @needs hosts restic s3
 */
import assert from 'node:assert/strict';
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { type BackupServer, startS3 } from '../support/backup-servers.ts';
import { waitFor } from '../support/wait.ts';
import { Daemon } from './lib/daemon.ts';
import { Engine } from './lib/engine.ts';
import { makeTestBed, type TestBed } from './lib/hosts.ts';
import { BUSYBOX_IMAGE, makeBusyboxImage } from './lib/images.ts';

const SECRET = 'only-in-the-state-7c1f09';
const COMPOSE = `
name: shop
x-base: &base { image: "${BUSYBOX_IMAGE}", stop_grace_period: 1s }
services:
  db:
    <<: *base
    volumes: ["data:/data"]
    deploy: { placement: { constraints: [node.labels.disk==ssd] } }
  web: { <<: *base, secrets: [password], depends_on: [db] }
  cache: { <<: *base, volumes: ["cache:/data"] }
  files: { <<: *base, volumes: ["./files:/files", /anonymous] }
secrets:
  password: { external: true }
volumes:
  data: { x-backup: { to: offsite, keep: { last: 1 } } }
  cache:
`;

interface Machine {
  readonly engine: Engine;
  readonly daemon: Daemon;
  readonly flags: readonly string[];
}

let bed: TestBed;
let s3: BackupServer;
let former: Machine;
let manager: Machine;
let worker: Machine;
let unlockKey: string;
let resticVariables: string;

function file(name: string, text?: string): string {
  const path = join(bed.client.directory, name);
  if (text !== undefined) writeFileSync(path, text);
  return path;
}

function recovery(url: string, key: string): string[] {
  return ['init', '--from-backup', url, '--key-file', key, '--credentials-file', file('credentials')];
}

async function inTask({ daemon }: Machine, service: string, script: string): Promise<string> {
  await daemon.waitForRunning(service, 1);
  return await daemon.run('exec', service, 'sh', '-ec', script);
}

before(async () => {
  bed = await makeTestBed({ hosts: 3 });
  const machines = bed.hosts.map((host) => {
    const engine = new Engine(host);
    const flags = ['--advertise-addr', host.address, '--engine-host', `unix://${engine.socketPath}`];
    return { engine, daemon: new Daemon(host, 'node'), flags };
  });
  [former, manager, worker] = machines as [Machine, Machine, Machine];
  [s3] = await Promise.all([startS3(bed.client), ...machines.map(({ engine }) => engine.start())]);
  await makeBusyboxImage(former.engine);
  const { daemon } = former;
  await daemon.start('init', ...former.flags, '--autolock', '--label', 'disk=ssd');
  unlockKey = (await daemon.call('cluster.unlock-key', { rotate: false })).unlockKey ?? '';
  const lines = Object.entries(s3.credentials).map((entry) => entry.join('='));
  await daemon.run('secret', 'create', 's3', file('credentials', lines.join('\n')));
  await daemon.run('secret', 'create', 'password', file('password', SECRET));
  await daemon.run('image', 'push', BUSYBOX_IMAGE);
  await daemon.run('backup-target', 'create', 'offsite', s3.url, '--credentials', 's3');
  file('key', await daemon.run('backup-target', 'key', 'offsite'));
  await daemon.run('up', '-d', '-f', file('compose.yml', COMPOSE));
  await inTask(former, 'shop_db', 'echo orders >/data/rows; chown 70:71 /data/rows');
  await daemon.run('volume', 'backup', 'shop_data');
  resticVariables = await daemon.run('backup-target', 'key', 'offsite', '--volume', 'shop_data');
});
after(() => bed.remove());

test('credentials that the target rejects do not replace those that work', async () => {
  const { daemon } = former;
  await daemon.run(
    'secret',
    'create',
    'bad',
    file('bad', 'AWS_ACCESS_KEY_ID=nobody\nAWS_SECRET_ACCESS_KEY=nothing'),
  );
  await assert.rejects(
    daemon.call('backup-target.update', { name: 'offsite', credentials: 'bad' }),
    /access key/i,
  );
  assert.equal((await daemon.call('backup-target.inspect', { name: 'offsite' })).rotatedAt, undefined);
  await assert.rejects(
    daemon.call('backup-target.remove', { name: 'offsite', force: true }),
    /in use by shop_db/,
  );
});

test('a wrong key or an empty target leaves nothing behind', async () => {
  for (const [args, error] of [
    [recovery(s3.url, file('wrong', 'not the key of this target')), /key|password/],
    [recovery(`${s3.url}/elsewhere`, file('key')), /elsewhere/],
  ] as const) {
    const { code, stderr } = await manager.daemon.attempt(...args, ...manager.flags);
    assert.notEqual(code, 0);
    assert.match(stderr, error);
    assert.deepEqual(readdirSync(manager.daemon.dataDir), []);
  }
});

test('one command brings back the project with its secret, image and volume', async () => {
  await former.daemon.kill();
  const { daemon } = manager;
  await daemon.start(...recovery(s3.url, file('key')), ...manager.flags);
  await waitFor('the report', () => daemon.log().includes(unlockKey));
  assert.match(daemon.log(), /1 stack, 4 services, .* 1 image\./);
  assert.match(daemon.log(), /shop_data, from .* ago/);
  assert.match(daemon.log(), /volume shop_cache of node \S+ has no backup/);
  assert.doesNotMatch(daemon.log(), /the target lacks/);
  assert.match(daemon.log(), /service shop_db waits for a node with node.labels.disk==ssd/);
  assert.equal((await daemon.call('node.list', {})).length, 1);

  const tokens = await daemon.call('cluster.tokens', { rotate: null });
  await worker.daemon.start('join', '--token', tokens.worker, ...worker.flags, manager.engine.host.address);
  assert.ok((await daemon.tasks('shop_web')).every(({ status }) => status.container === undefined));
  await daemon.run(
    'node',
    'update',
    '--label-add',
    'disk=ssd',
    (await worker.daemon.call('info', {})).nodeId,
  );
  assert.equal(
    await inTask(manager, 'shop_db', 'cat /data/rows; stat -c %u:%g /data/rows'),
    'orders\n70:71\n',
  );
  assert.equal(await inTask(manager, 'shop_web', 'cat /run/secrets/password'), SECRET);
});

test('a volume without a backup starts empty only once it is abandoned', async () => {
  assert.deepEqual(
    (await manager.daemon.tasks('shop_cache')).map(({ nodeId }) => nodeId),
    [''],
  );
  await manager.daemon.run('volume', 'abandon', 'shop_cache');
  assert.equal(await inTask(manager, 'shop_cache', 'ls /data'), '');
});

test('a service whose directory and anonymous volume have no backup waits for `up`, which keeps the restored data', async () => {
  assert.deepEqual(
    (await manager.daemon.tasks('shop_files')).map(({ nodeId }) => nodeId),
    [''],
  );
  await manager.daemon.run('up', '-d', '-f', file('compose.yml'));
  await manager.daemon.waitForRunning('shop_files', 1);
  assert.equal(await inTask(manager, 'shop_db', 'cat /data/rows'), 'orders\n');
});

test("retention spares the former cluster's backup, which restic alone reads", async () => {
  await inTask(manager, 'shop_db', 'echo drill >/data/rows');
  for (let count = 0; count < 2; count++) await manager.daemon.run('volume', 'backup', 'shop_data');
  const script = `${resticVariables}\nrestic --no-cache dump latest /data/rows`;
  assert.equal(await bed.client.run(['sh', '-ec', script], { env: s3.credentials }), 'orders\n');
});

test('the recovered manager is locked with the former unlock key', async () => {
  const { daemon } = manager;
  await daemon.stop();
  await daemon.start('daemon');
  assert.equal((await daemon.call('info', {})).isLocked, true);
  assert.equal((await daemon.call('node.unlock', { key: unlockKey })).role, 'manager');
});
