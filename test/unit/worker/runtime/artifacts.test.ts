/** The formats of artifacts, as the entries that a container's volume gets. */
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer, text } from 'node:stream/consumers';
import { after, test } from 'node:test';
import { crc32, gzipSync } from 'node:zlib';
import { defaultContainerSpec } from '../../../../src/model/defaults.ts';
import type { Artifact } from '../../../../src/model/spec.ts';
import { contentOf } from '../../../../src/worker/runtime/artifacts/content.ts';
import { type Entry, tarEntries, tarOf } from '../../../../src/worker/runtime/artifacts/entries.ts';
import { artifactEntries } from '../../../../src/worker/runtime/docker/storage/artifacts.ts';
import { openBeneath } from '../../../../src/worker/runtime/docker/storage/host-mounts.ts';

const directory = mkdtempSync(join(tmpdir(), 'swarmd-artifacts-'));
after(() => rmSync(directory, { recursive: true }));

function stored(name: string, content: Uint8Array | string): string {
  writeFileSync(join(directory, name), content, { mode: 0o644 });
  return join(directory, name);
}

const sourcesOf = (artifact: Artifact) => ({
  downloads: directory,
  taskId: 't',
  container: { ...defaultContainerSpec, artifacts: [artifact] },
  configs: new Map<string, Uint8Array>(),
});

/** `NAME MODE CONTENT` of each entry, after it was written as a tar archive and read again. */
async function listing(artifact: Artifact): Promise<string[]> {
  const lines: string[] = [];
  const archive = await buffer(tarOf(artifactEntries(sourcesOf(artifact), { uid: 7, gid: 7 })));
  for await (const { name, mode, content } of tarEntries(Readable.from([archive])))
    lines.push(
      `${name} ${mode.toString(8)} ${content === undefined ? '' : await text(content.chunks)}`.trim(),
    );
  return lines;
}

function tarWith(name: string): Promise<Buffer> {
  const content = { size: 2, chunks: Readable.from([Buffer.from('hi')]) };
  return buffer(tarOf([{ name, type: 'file', mode: 0o4750, content } satisfies Entry]));
}

/** One stored entry, made on Unix. */
function zipWith(name: string): Buffer {
  const [local, central, end] = [Buffer.alloc(30), Buffer.alloc(46), Buffer.alloc(22)];
  local.write('PK\x03\x04');
  local.writeUInt16LE(name.length, 26);
  central.write('PK\x01\x02\x14\x03');
  for (const [at, value] of [
    [16, crc32('hi')],
    [20, 2],
    [24, 2],
    [28, name.length],
    [38, 0o100750 * 2 ** 16],
  ] as const)
    central.writeUInt32LE(value, at);
  end.write('PK\x05\x06\0\0\0\0\x01\0\x01\0');
  end.writeUInt32LE(46 + name.length, 12);
  end.writeUInt32LE(32 + name.length, 16);
  return Buffer.concat([local, Buffer.from(`${name}hi`), central, Buffer.from(name), end]);
}

const tar = await tarWith('bin/x');
const UNPACKED = ['to 755', 'to/bin 755', 'to/bin/x 750 hi'];

test('tar, tgz and zip are unpacked below the target, without set-id bits', async () => {
  for (const [name, content] of Object.entries({
    'a.tar': tar,
    'a.tgz': gzipSync(tar),
    'a.zip': zipWith('bin/x'),
  }))
    assert.deepEqual(
      await listing({ source: stored(name, content), target: 'to', unpack: true }),
      UNPACKED,
      name,
    );
});

for (const [program, name] of [
  ['xz', 'a.tar.xz'],
  ['bzip2', 'a.tar.bz2'],
] as const) {
  test(`${name} is unpacked, and refused if it is cut short`, {
    skip: spawnSync(program, ['--help']).error?.message ?? false,
  }, async () => {
    const content = execFileSync(program, [], { input: tar });
    assert.deepEqual(await listing({ source: stored(name, content), target: 'to', unpack: true }), UNPACKED);
    await assert.rejects(listing({ source: stored(name, content.subarray(0, -9)), unpack: true }), {
      code: 'INVALID_ARGUMENT',
    });
  });
}

test('a gzip file that is no archive loses its suffix', async () => {
  assert.deepEqual(await listing({ source: stored('notes.txt.gz', gzipSync('hi')) }), ['notes.txt 755 hi']);
});

test('a zip archive stays as it is without `unpack`, as a jar does with it, and an executable always', async () => {
  for (const [artifact, start] of [
    [{ source: stored('b.zip', zipWith('x')) }, /^b.zip 644 PK/],
    [{ source: stored('b.jar', zipWith('x')), unpack: true }, /^b.jar 644 PK/],
    [{ source: stored('b.tar', tar), executable: true }, /^b.tar 755 bin/],
  ] as const)
    assert.match((await listing(artifact)).join(), start);
});

test('an entry cannot leave its archive', async () => {
  for (const source of [stored('c.tar', await tarWith('../x')), stored('c.zip', zipWith('../x'))])
    await assert.rejects(listing({ source, unpack: true }), { code: 'INVALID_ARGUMENT', message: /\.\.\/x/ });
});

test('unpacking stops at the limit', async () => {
  const artifact = { source: stored('zeros.gz', gzipSync(Buffer.alloc(1e6, 1))) };
  const content = await contentOf(artifact, sourcesOf(artifact), 1e5);
  await assert.rejects(buffer(content.read()), /more than 100000 bytes/);
});

test('a subpath follows links only inside its volume', async () => {
  const volume = join(directory, 'volume');
  mkdirSync(join(volume, 'a'), { recursive: true });
  writeFileSync(join(volume, 'a', 'f'), 'inside');
  stored('f', 'outside');
  for (const [name, target] of Object.entries({ near: 'a', up: '..', far: directory }))
    symlinkSync(target, join(volume, name));
  await using handle = await openBeneath(volume, 'near/f');
  assert.equal(readFileSync(`/proc/self/fd/${handle.fd}`, 'utf8'), 'inside');
  for (const subpath of ['up', 'up/f', 'far/f'])
    await assert.rejects(openBeneath(volume, subpath), /leaves its volume/);
});
