import assert from 'node:assert/strict';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, it } from 'node:test';
import { readSavedOptions, saveOptions } from '../../../src/cli/daemon/saved-options.ts';
import type { NodeOptions } from '../../../src/membership/options.ts';

const directory = mkdtempSync(join(tmpdir(), 'swarmd-saved-'));
after(() => rmSync(directory, { recursive: true }));

const options = {
  dataDir: directory,
  engineHost: null,
  dns: null,
  socketPath: '/run/s.sock',
} as unknown as NodeOptions;

it('the options of a daemon are read back', () => {
  saveOptions(options);
  assert.deepEqual(readSavedOptions(directory), {
    engineHost: 'none',
    dnsAddress: 'none',
    socket: '/run/s.sock',
  });
  const genericResources = { generic: { ssd: 3, gpu: 2 }, genericNames: { gpu: ['U1', 'U2'] } };
  saveOptions({ ...options, genericResources });
  assert.deepEqual(readSavedOptions(directory).genericResources, ['ssd=3', 'gpu=U1', 'gpu=U2']);
  saveOptions({ ...options, engineHost: 'unix:///e.sock', dns: { host: '127.0.0.1', port: 5353 } });
  assert.deepEqual(readSavedOptions(directory), {
    engineHost: 'unix:///e.sock',
    dnsAddress: '127.0.0.1:5353',
    socket: '/run/s.sock',
  });
});

it('a missing or damaged file counts as nothing saved', () => {
  assert.deepEqual(readSavedOptions(join(directory, 'none')), {});
  writeFileSync(join(directory, 'daemon.json'), '{"engineHost": 7, "socket"');
  assert.deepEqual(readSavedOptions(directory), {});
  writeFileSync(join(directory, 'daemon.json'), '{"engineHost": 7, "socket": "/x"}');
  assert.deepEqual(readSavedOptions(directory), { socket: '/x' });
});

it('the file states its format, and a newer one is refused as newer', () => {
  saveOptions(options);
  assert.match(readFileSync(join(directory, 'daemon.json'), 'utf8'), /"format": 1,/);
  writeFileSync(join(directory, 'daemon.json'), '{"format": 2}');
  assert.throws(() => readSavedOptions(directory), /daemon\.json was written by a newer swarmd/);
});

function pathsIn(dataDir: string): unknown[] {
  const { socket, apiCertificates } = readSavedOptions(dataDir);
  return [socket, apiCertificates];
}

it('paths inside the data directory follow it, and others stay', () => {
  const [before, moved] = [join(directory, 'a'), join(directory, 'b')];
  mkdirSync(before);
  const api = { host: '::', port: 1, files: { cert: `${before}-certs/cert.pem`, key: '', ca: '' } };
  saveOptions({ ...options, dataDir: before, socketPath: join(before, 'run/api.sock'), api });
  renameSync(before, moved);
  assert.deepEqual(pathsIn(moved), [join(moved, 'run/api.sock'), `${before}-certs`]);
});

it('paths that version 0.1.0 saved follow a directory that was copied or moved', () => {
  const [before, copy, sockets] = [
    join(directory, 'old'),
    join(directory, 'copy'),
    join(directory, 'sockets'),
  ];
  for (const path of [join(before, 'tls'), sockets]) mkdirSync(path, { recursive: true });
  const write = (dataDir: string, socket: string): void =>
    writeFileSync(
      join(dataDir, 'daemon.json'),
      JSON.stringify({ socket, apiCertificates: join(before, 'tls') }),
    );
  write(before, join(before, 'swarmd.sock'));
  cpSync(before, copy, { recursive: true });
  assert.deepEqual(pathsIn(before), [join(before, 'swarmd.sock'), join(before, 'tls')]);
  assert.deepEqual(pathsIn(copy), [join(copy, 'swarmd.sock'), join(copy, 'tls')]);
  rmSync(before, { recursive: true });
  assert.deepEqual(pathsIn(copy), [join(copy, 'swarmd.sock'), join(copy, 'tls')]);
  for (const chosen of [join(sockets, 'swarmd.sock'), '/run/not-created-yet/swarmd.sock']) {
    write(copy, chosen);
    assert.deepEqual(pathsIn(copy), [chosen, join(copy, 'tls')]);
  }
});
