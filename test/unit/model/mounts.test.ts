/** The classification of mounts, and the selections that rest on it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { storageOf } from '../../../src/manager/controllers/stacks/volume-secrets.ts';
import { localVolumeSources } from '../../../src/model/placement/local-volumes.ts';
import type { Mount, ServiceSpec } from '../../../src/model/spec.ts';
import { classifyMount } from '../../../src/model/volumes/mounts.ts';
import { makeTaskSpec } from '../../support/fixtures/planner.ts';

const mount = (type: Mount['type'], source: string, volume?: Mount['volume']): Mount => ({
  type,
  target: '/data',
  readOnly: false,
  ...(source !== '' && { source }),
  ...(volume && { volume }),
});

const nfs = { driverOptions: { type: 'nfs', device: ':/export' } };
const bound = { driverOptions: { type: 'none', o: 'bind', device: '/srv' } };

/** Each mount with its kind, lifetime, locality, and what its name depends on. */
const cases: readonly (readonly [Mount, string])[] = [
  [mount('volume', 'data'), 'named unlimited node nothing'],
  [mount('volume', 'app.Node.data'), 'named unlimited node nothing'],
  [mount('volume', '{{.Service.Name}}-data'), 'named unlimited node nothing'],
  [mount('volume', 'data-{{.Task.Ordinal}}'), 'named unlimited node ordinal'],
  [mount('volume', 'data-{{.Task.Slot}}'), 'named unlimited node slot'],
  [mount('volume', '{{.Task.Ordinal}}-{{.Task.Slot}}'), 'named unlimited node slot'],
  [mount('volume', '{{.Task.Slot}}-{{.Node.Hostname}}'), 'named unlimited node node'],
  [mount('volume', '{{.Node.ID}}-{{.Task.ID}}'), 'named unlimited node task'],
  [mount('volume', '{{.Task.Name}}'), 'named unlimited node task'],
  [mount('volume', 'data', { driver: 'local' }), 'named unlimited node nothing'],
  [mount('volume', 'data', bound), 'named unlimited node nothing'],
  [mount('volume', 'data', nfs), 'named unlimited driver nothing'],
  [mount('volume', 'data', { driverOptions: { type: 'tmpfs' } }), 'named unlimited driver nothing'],
  [mount('volume', 'data-{{.Task.Slot}}', { driver: 'ebs' }), 'named unlimited driver slot'],
  [mount('volume', ''), 'anonymous slot node nothing'],
  [mount('volume', '', { noCopy: true }), 'anonymous slot node nothing'],
  [mount('volume', '', { driver: 'local' }), 'anonymous task node nothing'],
  [mount('volume', '', nfs), 'anonymous task driver nothing'],
  [mount('volume', 'cache', { scope: 'task' }), 'task-volume task node nothing'],
  [mount('bind', '/srv/data'), 'bind unlimited node nothing'],
  [mount('bind', '/devices'), 'bind unlimited node nothing'],
  [mount('bind', '/var/run/docker.sock'), 'bind unlimited none nothing'],
  [mount('bind', '/sys/fs/cgroup'), 'bind unlimited none nothing'],
  [mount('bind', '/etc/localtime'), 'bind unlimited none nothing'],
  [mount('tmpfs', ''), 'tmpfs task none nothing'],
  [mount('image', 'tools:1'), 'image task none nothing'],
];

for (const [one, expected] of cases) {
  test(`${one.type} "${one.source ?? ''}" with ${JSON.stringify(one.volume ?? {})} is ${expected}`, () => {
    const [kind, lifetime, locality, nameDependsOn] = expected.split(' ');
    for (const readOnly of [false, true]) {
      const facts = { kind, lifetime, locality, nameDependsOn, isWritten: !readOnly };
      assert.deepEqual(classifyMount({ ...one, readOnly }), facts);
    }
  });
}

test('a task follows a volume whose fixed name only looks like a placeholder', () => {
  const mounts = [mount('volume', 'app.Node.data'), mount('volume', '{{.Node.ID}}')];
  assert.deepEqual(localVolumeSources(makeTaskSpec({ container: { mounts } })), ['app.Node.data']);
});

test('a socket that is mounted without "ro" is not storage that could hold an old password', () => {
  const mounts = [mount('bind', '/var/run/docker.sock'), mount('bind', '/srv/data')];
  const spec = { task: makeTaskSpec({ container: { mounts } }) } as ServiceSpec;
  assert.deepEqual([...storageOf(spec)], ['/srv/data']);
});
