/** What tests need of a machine is found out and explained. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readSources } from '../../../tools/imports/check.ts';
import { type Machine, missingFor, needNames, needsOf } from '../../support/needs.ts';

const complete: Machine = {
  isRoot: () => true,
  isGlibcLinux: () => true,
  hasCommand: () => true,
  hasFile: () => true,
  hasCommit: () => true,
  canMakeNamespaces: () => true,
  canRunContainers: () => true,
  hasCurrentCompose: () => true,
  canReachRegistry: () => true,
};

test('a machine with everything lacks nothing', () => {
  for (const need of needNames) assert.deepEqual(missingFor(need, complete), []);
});

test('a missing command is named with the package that brings it', () => {
  const machine: Machine = {
    ...complete,
    hasCommand: (name) => !['dockerd', 'runc', 'nft'].includes(name),
  };
  assert.deepEqual(missingFor('engine', machine), ['dockerd, runc: apt-get install docker.io runc']);
  assert.deepEqual(missingFor('hosts', machine), [
    'dockerd, runc, nft: apt-get install docker.io runc nftables',
  ]);
});

test('without root nothing but plain tests run', () => {
  const machine: Machine = { ...complete, isRoot: () => false };
  assert.deepEqual(missingFor('none', machine), []);
  assert.match(missingFor('root', machine)[0] ?? '', /root/);
});

test('a machine that forbids namespaces or containers is told apart', () => {
  assert.match(
    missingFor('engine', { ...complete, canRunContainers: () => false }).join(),
    /can run containers/,
  );
  assert.match(missingFor('hosts', { ...complete, canMakeNamespaces: () => false })[0] ?? '', /namespaces/);
});

test('the executable, ssh, arm64, the release and the registry each say what is missing', () => {
  assert.match(missingFor('binary', { ...complete, isGlibcLinux: () => false }).join(), /glibc/);
  assert.deepEqual(missingFor('ssh', { ...complete, hasCommand: (name) => name !== 'sshd' }), [
    'sshd: apt-get install openssh-server',
  ]);
  assert.deepEqual(missingFor('arm64', { ...complete, hasFile: (path) => !path.includes('atomic') }), [
    '/usr/aarch64-linux-gnu/lib/libatomic.so.1: apt-get install libatomic1-arm64-cross',
  ]);
  assert.match(missingFor('release', { ...complete, hasCommit: () => false }).join(), /--unshallow/);
  assert.match(missingFor('registry', { ...complete, canReachRegistry: () => false }).join(), /npm registry/);
});

test('the needs of a file are read from its header, and an unknown word is refused', () => {
  assert.deepEqual(needsOf('a.test.ts', '/** Plain. */\n'), []);
  assert.deepEqual(needsOf('a.test.ts', '/**\n * Two machines.\n * @needs hosts\n */\n'), ['hosts']);
  assert.deepEqual(needsOf('a.test.ts', '/** @needs engine */\n'), ['engine']);
  assert.deepEqual(needsOf('a.test.ts', '/**\r\n * @needs ssh, release\r\n * @needs arm64 ssh\r\n */'), [
    'arm64',
    'release',
    'ssh',
  ]);
  assert.throws(() => needsOf('a.test.ts', ' * @needs hosts luck'), /luck/);
});

test('every end-to-end test file says what it needs', () => {
  for (const file of readSources('test/e2e/**/*.test.ts')) {
    const advice = `${file.path}: add the line "@needs ${needNames.join('|')}" to its header`;
    assert.notDeepEqual(needsOf(file.path, file.text), [], advice);
  }
});
