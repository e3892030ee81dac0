import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import {
  type ArchiveFile,
  configPath,
  secretPath,
  tarArchive,
} from '../../../../../src/worker/runtime/docker/files.ts';
import { projectRoot } from '../../../../../tools/imports/check.ts';

function file(path: string, fields: Partial<ArchiveFile> = {}): ArchiveFile {
  return { path, uid: 0, gid: 0, mode: 0o640, content: Buffer.alloc(0), ...fields };
}

/** Runs GNU tar on the archive of the files. */
async function tar(files: readonly ArchiveFile[], ...args: string[]): Promise<string> {
  return execFileSync('tar', args, { input: await tarArchive(files), encoding: 'utf8' });
}

/** The lines of `tar -tv`, with single spaces. */
async function list(files: readonly ArchiveFile[]): Promise<string[]> {
  const output = await tar(files, '-tv', '--numeric-owner', '--utc', '--quoting-style=literal');
  return output.trimEnd().replace(/ +/g, ' ').split('\n');
}

test('an archive keeps every mode, also 0 and setuid', async () => {
  assert.deepEqual(await list([0, 0o400, 0o4755].map((mode) => file('/f', { mode }))), [
    '---------- 0/0 0 1970-01-01 00:00 f',
    '-r-------- 0/0 0 1970-01-01 00:00 f',
    '-rwsr-xr-x 0/0 0 1970-01-01 00:00 f',
  ]);
});

test('an archive keeps owners, also those too large for a ustar header', async () => {
  const owners = [
    { uid: 1_000, gid: 33 },
    { uid: 262_143, gid: 262_143 },
    { uid: 262_144, gid: 5 },
    { uid: 5, gid: 2_097_151 },
    { uid: 1_000_680_000, gid: 2_147_483_647 },
  ];
  assert.deepEqual(
    await list(owners.map((owner) => file('/f', owner))),
    owners.map(({ uid, gid }) => `-rw-r----- ${uid}/${gid} 0 1970-01-01 00:00 f`),
  );
});

test('an archive keeps long and non-ASCII names, with their owner and mode', async () => {
  const names = [
    'a'.repeat(100),
    'a'.repeat(101),
    `${'d'.repeat(120)}/${'f'.repeat(60)}`,
    `${'d'.repeat(200)}/${'f'.repeat(200)}`,
    'clé/秘密',
    'é'.repeat(80),
  ];
  assert.deepEqual(
    await list(names.map((name) => file(configPath(name), { uid: 7, gid: 8, mode: 0 }))),
    names.map((name) => `---------- 7/8 0 1970-01-01 00:00 ${name}`),
  );
});

test('an archive keeps contents, also those larger than a stream buffer', async () => {
  const large = 'x'.repeat(500_001);
  const files = [
    file(configPath('large'), { content: Buffer.from(large) }),
    file(configPath('empty')),
    file(secretPath('key'), { content: Buffer.from('hidden') }),
  ];
  assert.equal(await tar(files, '-xO', 'large'), large);
  assert.equal(await tar(files, '-xO', 'empty'), '');
  assert.equal(await tar(files, '-xO', 'run/secrets/key'), 'hidden');
});

test('tar-stream is not loaded until the first archive', () => {
  const module = JSON.stringify(join(projectRoot, 'src/worker/runtime/docker/files.ts'));
  const script = `
    const { tarArchive } = await import(${module});
    const { cache } = (await import('node:module')).createRequire(${module});
    const isLoaded = () => Object.keys(cache).some((path) => path.includes('/tar-stream/'));
    const before = isLoaded();
    await tarArchive([]);
    console.log(before, isLoaded());`;
  const output = execFileSync(process.execPath, ['--input-type=module', '-e', script], { encoding: 'utf8' });
  assert.equal(output, 'false true\n');
});
