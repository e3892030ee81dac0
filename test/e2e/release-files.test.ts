/**
 * `npm run dist` as it is run for a release, and its arm64 executable under user-mode emulation.
 * @needs hosts arm64 registry packaging
 */
import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { linkSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { version } from '../../src/system/program.ts';
import { projectRoot } from '../../tools/imports/check.ts';
import { waitFor } from '../support/wait.ts';
import { Daemon } from './lib/daemon.ts';
import { type Host, makeTestBed, type TestBed } from './lib/hosts.ts';
import { execChecked } from './lib/processes.ts';

interface Sbom {
  metadata: { component: { hashes: { content: string }[] } };
  components: { name: string; version: string }[];
}

let bed: TestBed;
let dist: string;

before(async () => {
  bed = await makeTestBed({ hosts: 1 });
  dist = join(bed.directory, 'dist');
  const build = [process.execPath, join(projectRoot, 'tools/dist/main.ts'), '--out', dist];
  await execChecked(build, { timeoutMs: 400_000 });
});
after(() => bed.remove());

test('every file of a release exists and is listed in the checksums', async () => {
  const files = [
    'LICENSES.txt',
    ...['arm64', 'x64'].flatMap((arch) => [`swarmd-linux-${arch}`, `swarmd-linux-${arch}.cdx.json`]),
    ...['amd64', 'arm64'].map((arch) => `swarmd_${version}_${arch}.deb`),
  ];
  assert.deepEqual(readdirSync(dist).toSorted(), [...files, 'SHA256SUMS'].toSorted());
  const checked = await execChecked(['sha256sum', '--check', 'SHA256SUMS'], {
    cwd: dist,
    env: { LC_ALL: 'C' },
  });
  assert.deepEqual(checked.trim().split('\n').toSorted(), files.map((name) => `${name}: OK`).toSorted());
});

for (const arch of ['x64', 'arm64'])
  test(`${arch}: the SBOM and the licences name what is inside, and nothing that is not`, () => {
    const sbom = JSON.parse(readFileSync(join(dist, `swarmd-linux-${arch}.cdx.json`), 'utf8')) as Sbom;
    const digest = hash('sha256', readFileSync(join(dist, `swarmd-linux-${arch}`)));
    assert.equal(sbom.metadata.component.hashes[0]?.content, digest);
    const names = sbom.components.map(({ name }) => name);
    const { dependencies } = JSON.parse(readFileSync(join(projectRoot, 'package.json'), 'utf8'));
    for (const name of [...Object.keys(dependencies), 'node', 'leveldb', `@lydell/node-pty-linux-${arch}`])
      assert.ok(names.includes(name), `${name} is missing`);
    for (const name of ['ssh2', 'typescript', 'fast-check']) assert.ok(!names.includes(name), name);
    const licenses = readFileSync(join(dist, 'LICENSES.txt'), 'utf8');
    assert.match(licenses, /etcd Authors/, 'the NOTICE is missing');
    assert.match(
      licenses,
      /\nagent-base .*\n=+\n\n\(The MIT License\)\n\nCopyright/,
      'a licence in a README',
    );
    for (const { name, version } of sbom.components)
      assert.ok(licenses.includes(`\n${name} ${version} (`), `${name} has no licence`);
  });

/**
 * The emulator does not follow exec(2): tasks are the machine's own programs, and --detach cannot be tried. Once the daemon runs,
 * its file is replaced with a script that calls the emulator, so that it can start its data plane.
 */
async function startEmulated(daemon: Daemon, ...args: readonly string[]): Promise<void> {
  const emulator = ['qemu-aarch64-static', '-L', '/usr/aarch64-linux-gnu'];
  const [executable, path] = [join(dist, 'swarmd-linux-arm64'), join(bed.directory, 'swarmd')];
  rmSync(path, { force: true });
  linkSync(executable, path);
  daemon.command = [...emulator, path];
  await daemon.start(...args);
  writeFileSync(`${path}.new`, `#!/bin/sh\nexec ${emulator.join(' ')} '${executable}' "$@"\n`, {
    mode: 0o755,
  });
  renameSync(`${path}.new`, path);
  daemon.command = [path];
}

test('arm64: a manager keeps its log across a crash, runs a task and gives it a terminal', async (t) => {
  const host = bed.hosts[0] as Host;
  const daemon = new Daemon(host, 'node');
  t.after(() => daemon.destroy());
  daemon.readyTimeoutMs = 180_000;
  await startEmulated(daemon, 'init', '--advertise-addr', host.address, '--engine-host', 'none');
  const serve = 'echo hello > index.html; exec busybox httpd -f -p $PORT';
  await daemon.run(
    'service',
    'create',
    '--detach',
    '--name',
    'web',
    '--runtime',
    'process',
    '-p',
    '8000:80',
    'sh',
    '-c',
    serve,
  );
  const [task] = await daemon.waitForRunning('web', 1, 60_000);

  await daemon.kill();
  await startEmulated(daemon, 'daemon');
  const [adopted] = await daemon.waitForRunning('web', 1, 60_000);
  assert.equal(adopted?.id, task?.id);
  const page = await waitFor('the page', () => host.fetch(`http://${host.address}:8000/`), {
    timeoutMs: 60_000,
  });
  assert.equal(page.body, 'hello\n');
  assert.match(await daemon.run('exec', '-t', task?.id ?? '', 'tty'), /^\/dev\/pts\/\d+\r\n$/);
});
