import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { databasesAmong, onFormerFiles } from '../../../../../src/worker/runtime/docker/data-inventory.ts';

test('a database in a volume with a device is listed by its name and by its path', async (t) => {
  const root = mkdtempSync(join(tmpdir(), 'swarmd-databases-'));
  t.after(() => rmSync(root, { recursive: true }));
  const directoryWith = (name, file) => {
    mkdirSync(join(root, name));
    writeFileSync(join(root, name, file), '');
    return join(root, name);
  };
  const device = directoryWith('pgdata', 'PG_VERSION');
  const Volumes = [
    { Name: 'rows', Driver: 'local', Mountpoint: join(root, 'unmounted'), Options: { device } },
    { Name: 'plain', Driver: 'local', Mountpoint: directoryWith('plain', 'ibdata1') },
    { Name: 'uploads', Driver: 'local', Mountpoint: directoryWith('uploads', 'cat.png') },
  ];
  const names = Volumes.map(({ Name }) => Name);
  const found = await databasesAmong(async () => JSON.stringify({ Volumes }), names, []);
  assert.deepEqual(found, ['rows', device, 'plain']);
});

test('a container is outdated if a bound directory or file is another than the one that it has', async (t) => {
  const root = mkdtempSync(join(tmpdir(), 'swarmd-former-'));
  t.after(() => rmSync(root, { recursive: true }));
  for (const name of ['new', 'old', 'node']) {
    mkdirSync(join(root, name));
    writeFileSync(join(root, name, 'conf'), '');
  }
  symlinkSync('old', join(root, 'link'));
  // This process stands in for each container, so a destination is a path of the machine.
  const containers = Object.entries({
    directory: ['new', 'old'],
    file: ['new/conf', 'old/conf'],
    same: ['new/conf', 'new/conf'],
    unusable: ['new', 'old/conf'],
    written: ['new/conf', 'old/conf', true],
    missing: ['gone', 'old'],
    linked: ['new/conf', 'link/conf'],
    own: ['node/conf', 'old/conf'],
  }).map(([Id, [from, to, RW]]) => ({
    Id,
    Mounts: [{ Type: 'bind', Source: join(root, from), Destination: join(root, to), RW }],
  }));
  const request = async (_method, path) =>
    JSON.stringify(
      path.startsWith('/containers/json')
        ? containers
        : { State: { Pid: process.pid, StartedAt: '2020-01-01T00:00:00Z' } },
    );
  const node = { nodeId: 'n1', stack: 'shop', dataDir: join(root, 'node') };
  assert.deepEqual(await onFormerFiles(request, node, []), ['directory', 'file']);
});
