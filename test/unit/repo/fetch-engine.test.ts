/**
 * `.ci/fetch-engine` delivers the requested engine or says why it cannot. Scripts stand in for apt and dpkg.
 * @needs packaging
 */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, test } from 'node:test';
import { projectRoot } from '../../../tools/imports/check.ts';

let root: string;

beforeEach(() => {
  root = realpathSync(mkdtempSync(join(tmpdir(), 'swarmd-fetch-engine-')));
});
afterEach(() => rmSync(root, { recursive: true }));

function writeScript(directory: string, name: string, body: string): void {
  mkdirSync(join(root, directory), { recursive: true });
  writeFileSync(join(root, directory, name), `#!/bin/sh\n${body}\n`, { mode: 0o755 });
}

function writeEngine(directory: string, version: string): void {
  for (const name of ['dockerd', 'docker-proxy', 'containerd', 'containerd-shim-runc-v2'])
    writeScript(directory, name, `echo 'Docker version ${version}, build 1'`);
}

/** Requests an engine from a mirror whose packages have the versions `offered` and hold a dockerd of version `actual`. */
function fetchEngine(
  offered: string,
  actual = offered,
  wanted = '28',
): { status: number | null; stdout: string; stderr: string } {
  writeEngine('package', actual);
  writeScript(
    'bin',
    'apt-get',
    'case "$*" in indextargets*) echo file:/mirror ;; *" download "*) touch docker.deb ;; esac',
  );
  writeScript('bin', 'apt-cache', `printf ' docker.io | %s | file:/mirror\\n' ${offered}`);
  writeScript('bin', 'dpkg-deb', 'cp -r "$PACKAGE" "$3"');
  const env = {
    PATH: `${join(root, 'bin')}:${process.env['PATH']}`,
    PACKAGE: join(root, 'package'),
    SWARMD_CI_CACHE: join(root, 'cache'),
  };
  return spawnSync('bash', [join(projectRoot, '.ci/fetch-engine'), wanted], { env, encoding: 'utf8' });
}

function cachedVersion(): string {
  return spawnSync(join(root, 'cache/engine-28/dockerd'), { encoding: 'utf8' }).stdout;
}

test('prints the directory of the engine, and keeps it when the mirror moves on', () => {
  for (const offered of ['28.5.2', '29.0.0']) {
    const { status, stdout, stderr } = fetchEngine(offered);
    assert.equal(status, 0, stderr);
    assert.equal(stdout, `${join(root, 'cache/engine-28')}\n`);
    assert.match(cachedVersion(), /28\.5\.2/);
  }
});

test('28+ is the newest engine that runs here, and never an older one than 28', () => {
  assert.equal(fetchEngine('27.5.1', '27.5.1', '28+').status, 1);
  for (const [offered, actual, major] of [
    ['28.5.2 30.1.0', '28.5.2', 28],
    ['28.5.2 1:30.1.0 29.0.0', '30.1.0', 30],
    ['27.5.1', '27.5.1', 30],
  ] as const)
    assert.equal(fetchEngine(offered, actual, '28+').stdout, `${join(root, 'cache')}/engine-${major}\n`);
});

test('replaces a cached engine of another version', () => {
  writeEngine('cache/engine-28', '26.1.5');
  assert.equal(fetchEngine('28.5.2').status, 0);
  assert.match(cachedVersion(), /28\.5\.2/);
});

test('lists what Debian offers when it has no such version', () => {
  const { status, stderr } = fetchEngine('29.0.0');
  assert.equal(status, 1);
  assert.match(stderr, /cannot get Docker Engine 28 from Debian:\n {2}forky: docker\.io 29\.0\.0/);
});

test('refuses a package whose dockerd has another version, and caches nothing', () => {
  const { status, stderr } = fetchEngine('28.5.2', '27.5.1');
  assert.equal(status, 1);
  assert.match(stderr, /dockerd reports: Docker version 27\.5\.1/);
  assert.equal(existsSync(join(root, 'cache/engine-28')), false);
});
