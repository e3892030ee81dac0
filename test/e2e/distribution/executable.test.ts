/**
 * The single executable alone is the whole product: on a host without Node, checkout or executable temporary directory.
 * @needs hosts binary
 */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { projectRoot } from '../../../tools/imports/check.ts';
import { builtBinary } from '../../support/swarmd-command.ts';
import { type Host, makeTestBed, type TestBed } from '../lib/hosts.ts';
import { checkQuickstart, checkWholeProduct, type Installed } from '../lib/main-job.ts';

const STRIP_HOST = `
set -e
mount -t tmpfs tmpfs /usr/local/bin
cp "$BINARY" /usr/local/bin/swarmd
mount -t tmpfs tmpfs "$PROJECT"
while node=$(command -v node); do mount --bind /dev/null "$node"; hash -r; done
mount --rbind "$TMP" "$TMP"
mount -o remount,bind,noexec "$TMP"`;
const PATH = '/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

let bed: TestBed;
let host: Host;
let installed: Installed;

before(async () => {
  bed = await makeTestBed({ hosts: 1 });
  host = bed.hosts[0] as Host;
  const env = { PATH, BINARY: builtBinary(), PROJECT: projectRoot, TMP: tmpdir() };
  await host.run(['sh', '-c', STRIP_HOST], { env });
  installed = { host, command: ['swarmd'], env: { PATH } };
});
after(() => bed.remove());

test('the host has no Node and cannot execute from its temporary directory', async () => {
  assert.notEqual((await host.exec(['node', '--version'], { env: { PATH } })).code, 0);
  const script = join(host.directory, 'script');
  writeFileSync(script, '#!/bin/sh\n', { mode: 0o755 });
  assert.equal((await host.exec([script])).code, 126);
});

test('it serves a stack, with terminals, dashboard and completions', async () => {
  await checkWholeProduct(installed, join(host.directory, 'data'));
});

test('quickstart serves its sample and proposes commands without npx', async () => {
  const output = await checkQuickstart(installed, join(host.directory, 'quickstart'));
  assert.match(output, /^ {2}swarmd --data-dir \S+ service ls$/m);
});

test('addons are mapped from memory, never from a file', async () => {
  const dataDir = join(host.directory, 'addons');
  const swarmd = (...args: string[]) =>
    host.run(['swarmd', ...args, '--data-dir', dataDir], { env: { PATH } });
  await swarmd('init', '--detach', '--advertise-addr', host.address, '--engine-host', 'none');
  const pid = Number.parseInt(readFileSync(join(dataDir, 'swarmd.pid'), 'utf8'), 10);
  const code = new Set(readFileSync(`/proc/${pid}/maps`, 'utf8').match(/(?<= r-xp .* )\/\S+/g));
  await swarmd('leave', '--force');
  assert.deepEqual([...code].filter((path) => !/^(\/usr)?\/lib(64)?\//.test(path)).toSorted(), [
    '/memfd:swarmd-classic-level',
    ...(process.arch === 'x64' ? ['/memfd:swarmd-msgpackr-extract'] : []),
    '/usr/local/bin/swarmd',
  ]);
});

test("Node's own flags and NODE_OPTIONS do not reach its Node", async () => {
  const env = { PATH, NODE_OPTIONS: '--require /no/such/module' };
  const args = ['service', 'create', '--data-dir', host.directory, '--env-file', '/no/such/file', 'image'];
  const { code, stderr } = await host.exec(['swarmd', ...args], { env });
  assert.match(stderr, /^Error: --env-file: .*\/no\/such\/file/);
  assert.notEqual(code, 0);
});
