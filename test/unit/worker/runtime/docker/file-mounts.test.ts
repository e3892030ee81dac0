/** How secrets and configs are mounted, and what is reported of an engine's volumes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type Dockerode from 'dockerode';
import { STACK_LABEL } from '../../../../../src/model/objects.ts';
import type { Mount } from '../../../../../src/model/spec.ts';
import { mountPointSettings, withFileMounts } from '../../../../../src/worker/runtime/docker/mounts.ts';
import { staleOptionsWarning, volumeReport } from '../../../../../src/worker/runtime/docker/volumes.ts';

const bind = (Target: string, ReadOnly: boolean): Dockerode.MountSettings => ({
  Type: 'bind',
  Source: '/srv',
  Target,
  ReadOnly,
});
const files = (...targets: string[]) => targets.map((target, index) => ({ source: `/m/${index}`, target }));

test('files are read-only, labelled for SELinux, and hide a mount of the same target', () => {
  const config = { Binds: ['/srv/a:/a:rw'], Mounts: [bind('/b/', false), bind('/etc', false)] };
  assert.deepEqual(withFileMounts(config, files('/a', '/b', '/etc/x:y')), {
    Binds: ['/m/0:/a:ro,Z', '/m/1:/b:ro,Z'],
    Mounts: [bind('/etc', false), { Type: 'bind', Source: '/m/2', Target: '/etc/x:y', ReadOnly: true }],
  });
});

test('only a file directly in a read-only mount needs its mount point created', () => {
  const config = { Binds: ['/srv/a:/a:ro,rslave'], Mounts: [bind('/ro', true), bind('/ro/rw', false)] };
  assert.equal(mountPointSettings(config, files('/ro/rw/x', '/root/x', '/ro')), null);
  assert.equal(mountPointSettings({ Binds: ['/run/swarmd-subpaths/n/t/0:/s:ro'] }, files('/s/x')), null);
  assert.deepEqual(mountPointSettings(config, files('/ro/x', '/a/y', '/z')), {
    Binds: ['/srv/a:/a', '/m/0:/ro/x:ro,Z', '/m/1:/a/y:ro,Z'],
    Mounts: [bind('/ro', false)],
  });
});

test('options that an existing volume does not have are named, without their values', () => {
  const existing = { Name: 'v', Driver: 'local', Options: { type: 'cifs', o: 'password=old' } };
  const warning = (volume: NonNullable<Mount['volume']>): string | null =>
    staleOptionsWarning({ type: 'volume', source: 'v', target: '/v', readOnly: false, volume }, existing);
  assert.equal(warning({ driverOptions: existing.Options }), null);
  assert.equal(warning({ noCopy: true }), null);
  const changed = warning({ driverOptions: { type: 'cifs', o: 'password=new' } }) ?? '';
  assert.match(changed, /^volume v keeps its old options on this node, which differ in o;/);
  assert.doesNotMatch(changed, /password/);
  assert.match(warning({ labels: { [STACK_LABEL]: 's' } }) ?? '', /differ in o, type;/);
  assert.match(warning({ driver: 'ebs', driverOptions: existing.Options }) ?? '', /differ in driver;/);
});

test('a node reports its newest named volumes, by where their data is', () => {
  const local = (Name: string, CreatedAt = '2026-01-02T00:00:00Z') => ({ Name, Driver: 'local', CreatedAt });
  const others = [
    { ...local('nfs'), Options: { type: 'nfs' } },
    { Name: 'ebs', Driver: 'ebs' },
  ];
  assert.deepEqual(
    volumeReport('e', [local('b'), local('f'.repeat(64)), local('swarmd-files-1'), local('a'), ...others]),
    {
      engineId: 'e',
      local: ['a', 'b'],
      other: ['ebs', 'nfs'],
    },
  );
  const many = Array.from({ length: 256 }, (_, index) => local(`v${index}`));
  assert.equal(
    volumeReport('e', [local('old', '2020-01-01T00:00:00Z'), ...many]).local.includes('old'),
    false,
  );
});
