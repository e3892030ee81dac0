/**
 * Real restic, with S3 and SFTP servers and an engine.
 *
 * @needs restic s3 ssh
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { after, it } from 'node:test';
import { importImage } from '../../../examples/voting/lib/node-image.ts';
import { systemClock } from '../../../src/base/clock.ts';
import { SwarmdError } from '../../../src/base/errors.ts';
import { withCause } from '../../../src/worker/volumes/restic/causes.ts';
import { repositoryOf } from '../../../src/model/volumes/target.ts';
import { Restic } from '../../../src/worker/volumes/restic/restic.ts';
import { Engine } from '../../e2e/lib/engine.ts';
import { makeTestBed } from '../../e2e/lib/hosts.ts';
import { type BackupServer, startS3, startSftp } from '../../support/backup-servers.ts';
import { checkCopy, contentsOf, creating, enterNetwork, makeVolume, plain, resticIn, sh } from './fixture.ts';
import { repositoryNeeds } from '../../../src/worker/volumes/restic/repository.ts';

const bed = await makeTestBed({ hosts: 1 });
const host = bed.hosts[0] ?? assert.fail();
const root = host.directory;
const [, , holder] = host.command([]);
const leave = enterNetwork(`/proc/${holder}/ns/net`);
after(() => {
  leave();
  bed.remove();
});
const s3 = startS3(host);
const restic = resticIn(root);
const volume = makeVolume(root, 'volume');

function repositoryAt({ url, credentials }: BackupServer, changes = {}) {
  return repositoryOf({ url, key: 'the-key', credentials: { ...credentials, ...changes } }, 'volumes/v/1');
}

async function backUpAndRestore(server: BackupServer, name: string): Promise<void> {
  const repository = repositoryAt(server);
  assert.equal(await restic.exists(repository, plain), false);
  const { snapshot } = await restic.backup(repository, volume, creating);
  await restic.restore(repository, snapshot, join(root, name), plain);
  assert.deepEqual(contentsOf(join(root, name)), contentsOf(volume));
  const local = { directory: join(root, `${name}-local`), password: 'local-password' };
  const captured = await restic.backup(local, volume, { ...creating, like: repository });
  const copy = await checkCopy(root, local, repository, captured.snapshot);
  assert.equal(await restic.check(repository, [snapshot, copy], plain), '');
}

/** restic's cache has the index and the directories, and would hide their loss. */
async function requireDamageFound(server: BackupServer, lose: () => unknown): Promise<void> {
  await lose();
  await assert.rejects(restic.backup(repositoryAt(server), volume, plain), {
    code: 'CORRUPT',
    details: { damagedPath: 'volumes/v/1' },
  });
}

/** A probe that the server refused by mistake would blame every failure on the login. */
async function requireNoCause(server: BackupServer): Promise<void> {
  const error = new SwarmdError('RUNTIME', 'failed', { details: { exit: 1 } });
  sh(root, 'mkdir -p empty');
  const probe = {
    ...plain,
    repository: repositoryAt(server),
    root: join(root, 'empty'),
    clock: systemClock(),
  };
  for (const isWrite of [false, true]) assert.equal(await withCause(error, { ...probe, isWrite }), error);
}

/** A stand-in on loopback serves the role's keys. */
async function requireRoleWorks({ url, credentials }: BackupServer): Promise<void> {
  const { AWS_ACCESS_KEY_ID: AccessKeyId, AWS_SECRET_ACCESS_KEY: SecretAccessKey } = credentials;
  const keys = JSON.stringify({ AccessKeyId, SecretAccessKey, Expiration: '2100-01-01T00:00:00Z' });
  const hosts = new Set<string | undefined>();
  await using service = createServer((request, response) => {
    hosts.add(request.headers.host);
    response.writeHead(request.url === '/keys' ? 200 : 403).end(keys);
  });
  await once(service.listen(8400, '127.0.0.1'), 'listening');
  const [name, address] = ['AWS_CONTAINER_CREDENTIALS_FULL_URI', 'http://127.0.0.1:8400'];
  const { env: original } = process;
  using _restore = { [Symbol.dispose]: () => void (process.env = original) };
  process.env = { PATH: original['PATH'], [name]: `${address}/keys` };
  const role = repositoryOf(
    { url, key: 'the-key', credentials: { AWS_INSTANCE_ROLE: 'true' } },
    'volumes/v/1',
  );
  assert.ok(repositoryNeeds(role, 'read').some(({ env }) => env?.[name] === `${address}/keys`));
  assert.equal(await restic.exists(role, plain), true);

  // As a proxy, the stand-in sees which host restic asks for.
  process.env['http_proxy'] = address;
  const named = { ...credentials, AWS_DEFAULT_REGION: 'here', S3_BUCKET_LOOKUP: 'dns' };
  await assert.rejects(
    restic.exists({ ...role, url: 's3:http://store.test/bucket', credentials: named }, plain),
  );
  assert.ok(hosts.has('bucket.store.test'));
}

it('uses SFTP, but only with the pinned host key', async () => {
  const server = await startSftp(host);
  await backUpAndRestore(server, 'from-sftp');
  const SSH_KNOWN_HOSTS = `[${host.address}]:2222 ${sh(root, 'cat sftp/user.pub')}`;
  await assert.rejects(restic.exists(repositoryAt(server, { SSH_KNOWN_HOSTS }), plain), {
    code: 'PERMISSION_DENIED',
    message: /Host key verification failed.*SSH_KNOWN_HOSTS/,
  });
  const SSH_PRIVATE_KEY = sh(root, 'cat sftp/host');
  await assert.rejects(restic.exists(repositoryAt(server, { SSH_PRIVATE_KEY }), plain), {
    code: 'PERMISSION_DENIED',
    message: /Permission denied.*SSH_PRIVATE_KEY/,
  });
  await requireNoCause(server);
  const small = join(root, 'sftp/backups/small');
  await host.run(['sh', '-ec', 'mkdir "$0"; mount -t tmpfs -o size=64k tmpfs "$0"', small]);
  await assert
    .rejects(restic.backup(repositoryAt({ ...server, url: `${server.url}/small` }), volume, creating), {
      code: 'RESOURCE_EXHAUSTED',
    })
    .finally(() => host.run(['umount', '-l', small]));
  let seen: string[] | undefined;
  const onProgress = (): void => {
    seen ??= readdirSync(`/proc/${sh(root, `pgrep -P ${process.pid} -x restic`)}/root/ssh`);
    abort.abort(new Error('enough'));
  };
  const abort = new AbortController();
  sh(root, 'mkdir endless; truncate -s 1T endless/file');
  await assert.rejects(
    restic.backup(repositoryAt(server), join(root, 'endless'), {
      signal: abort.signal,
      onProgress,
      skipsCheck: true,
    }),
    /enough/,
  );
  assert.deepEqual(
    seen,
    ['config', 'connect', 'known_hosts', 'login', 'shared'],
    'the private key is gone while the volume is read',
  );
  await requireDamageFound(server, () =>
    sh(root, 'truncate -s 100 $(ls -Sr sftp/backups/volumes/v/1/data/*/* | head -1)'),
  );
  // sshd's sessions outlast it, and the shared connection has one.
  await host.run([
    'sh',
    '-c',
    'ss -Htnp sport = :2222 | grep -o "pid=[0-9]*" | cut -c5- | xargs -r kill || :',
  ]);
  await server.process.stop(0);
  await assert.rejects(restic.exists(repositoryAt(server), plain), { code: 'UNAVAILABLE' });
});

it('uses S3, and gives up on wrong credentials or a server that is gone', async () => {
  const server = await s3;
  await backUpAndRestore(server, 'from-s3');
  await requireNoCause(server);
  await requireRoleWorks(server);
  const packs = `http://${host.address}:8888/buckets/backups/volumes/v/1/data?recursive=true`;
  await requireDamageFound(server, () => host.fetch(packs, { args: ['-X', 'DELETE'] }));
  const wrong = repositoryAt(server, { AWS_SECRET_ACCESS_KEY: 'another' });
  await assert.rejects(restic.backup(wrong, volume, creating), {
    code: 'PERMISSION_DENIED',
    message: /Access Denied|signature/,
  });
  await server.process.stop(0);
  await assert.rejects(restic.exists(repositoryAt(server), plain), { code: 'UNAVAILABLE' });
  await assert.rejects(restic.check(repositoryAt(server), [], plain), { code: 'UNAVAILABLE' });
});

it('copies restic out of an image once', async () => {
  const engine = new Engine(host);
  await engine.start();
  const image = '127.0.0.1:5000/restic:1';
  const env = { SWARMD_RESTIC_IMAGE: image };
  const options = {
    directory: join(root, 'brought'),
    dockerHost: `unix://${engine.socketPath}`,
    clock: systemClock(),
    env,
  };
  const brought = new Restic(options);
  await assert.rejects(
    brought.ready(plain.signal),
    /cannot get restic from the image .*refused.*install restic/,
  );
  const from = sh(root, 'command -v restic');
  await importImage(engine.socketPath, image, [{ kind: 'file', path: 'usr/bin/restic', mode: 0o755, from }], {
    command: ['restic'],
  });
  await brought.ready(plain.signal);
  assert.deepEqual(await engine.callJson({ method: 'GET', path: '/containers/json?all=1' }), []);
  await engine.stop();
  await assert.doesNotReject(new Restic(options).ready(plain.signal));
});
