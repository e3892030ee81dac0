/**
 * Real restic, with repositories in directories.
 *
 * @needs restic
 */
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, it } from 'node:test';
import { systemClock } from '../../../src/base/clock.ts';
import { repositoryOf } from '../../../src/model/volumes/target.ts';
import { NetworkNamespace } from '../../../src/system/network-namespace.ts';
import { copyTree, removeTree, usedBytes } from '../../../src/worker/volumes/disk.ts';
import { adoptRepository } from '../../../src/worker/volumes/mirror.ts';
import { createRepository } from '../../../src/worker/volumes/restic/create.ts';
import { probeRestic } from '../../../src/worker/volumes/restic/probe.ts';
import { localSnapshots } from '../../../src/worker/volumes/restic/restic.ts';
import { unlinkShared } from '../../../src/worker/volumes/restic/staging.ts';
import { startMirrors } from '../../support/fixtures/mirrors.ts';
import { waitFor } from '../../support/wait.ts';
import { LineReader } from '../../../src/base/line-reader.ts';
import { saveDirectory, saveFile } from '../../../src/cli/commands/volume/save.ts';
import { readFiles } from '../../../src/worker/volumes/restic/files.ts';
import {
  checkCopy,
  contentsOf,
  creating,
  enterNetwork,
  makeVolume,
  plain,
  resticIn,
  sh,
  unshareMounts,
} from './fixture.ts';

enterNetwork(new NetworkNamespace().path);
unshareMounts();
sh('/', 'ip link set lo up');
const root = mkdtempSync(join(tmpdir(), "swarmd-restic it's,"));
after(() => rmSync(root, { recursive: true }));
const restic = resticIn(root);
const volume = makeVolume(root, 'volume');
const local = { directory: join(root, 'local'), password: 'local-password' };
const first = await restic.backup(local, volume, creating);
const targetAt = (name: string) =>
  repositoryOf({ url: join(root, name), key: 'the-key', credentials: {} }, 'volumes/v/1');

function cloneOf(name: string): typeof local {
  sh(root, `cp -a local ${name}`);
  return { ...local, directory: join(root, name) };
}

it('restores contents, owners, modes, links, holes and attributes from a target, as restic alone does', async () => {
  sh(
    root,
    'mkdir target outside restored; echo mine >outside/text; ln -s "$PWD/outside" restored/sub; touch restored/extra',
  );
  const target = targetAt('target');
  await assert.rejects(restic.copy(local, target, first.snapshot, creating), /not the target's storage/);
  assert.deepEqual(readdirSync(target.url), []);
  sh(root, 'mkdir target/cluster; touch target/cluster/config');
  const id = await checkCopy(root, local, target, first.snapshot);
  await restic.restore(target, id, join(root, 'restored'), plain);
  assert.deepEqual(contentsOf(join(root, 'restored')), contentsOf(volume));
  assert.ok(statSync(join(root, 'restored/holes')).blocks < 4096);
  assert.equal(sh(root, 'cat outside/*'), 'mine');
  sh(
    root,
    `printf %s volumes/v/1 | openssl dgst -sha256 -hmac the-key -r | cut -c-64 | restic -q --no-cache -r target/volumes/v/1 restore ${id} --target alone`,
  );
  assert.deepEqual(contentsOf(join(root, 'alone/data')), contentsOf(volume));
  const direct = await restic.backup(target, volume, { ...plain, parent: 'a'.repeat(64) });
  assert.ok(direct.addedBytes < 10_000, 'both repositories split files alike');
  assert.ok(
    JSON.parse(sh(root, 'cat target/volumes/v/1/keys/*')).N >= 16_384,
    "a target's password is stretched",
  );
});

it('creates repositories that restic accepts, with secrets of their own, and replaces none', async () => {
  const read = (name: string, file: string) =>
    JSON.parse(sh(root, `echo ${local.password} | restic -q --no-cache --no-lock -r ./${name} cat ${file}`));
  const seen = new Set<string>();
  for (let n = 0; n < 10; n++) {
    await createRepository({ ...local, directory: join(root, `new${n}`) });
    const { id, chunker_polynomial } = read(`new${n}`, 'config');
    seen
      .add(id)
      .add(chunker_polynomial)
      .add(read(`new${n}`, 'masterkey').encrypt);
  }
  assert.equal(seen.size, 30);
  await assert.rejects(createRepository(local), /exists already/);
  assert.equal(await restic.check(local, [first.snapshot], plain), '');
  const remains = cloneOf('remains');
  sh(root, 'rm remains/config');
  await restic.ensure(remains, { ...creating, like: local });
  assert.equal(await restic.check(remains, [], plain), '');
  assert.equal(read('remains', 'config').chunker_polynomial, read('local', 'config').chunker_polynomial);
});

it('updates an earlier restore, also where size and mtime stayed the same', async () => {
  const repository = cloneOf('updated');
  const [changing, staging] = [join(root, 'changing'), join(root, 'staging')];
  sh(root, 'cp -a volume changing; cp -a volume staging');
  let base = first.snapshot;
  for (const change of [
    `echo two >sub/text; touch -r ../volume/sub/text sub/text; echo more >>hard; rm sub/twin; cp -p twin sub/twin
     rmdir empty; echo file >empty; rm link fifo; mkdir link; chown 5 random; echo more >>holes`,
    'for name in a*b; do echo new >"$name"; touch -r "../volume/$name" "$name"; done; echo more >>holes',
  ]) {
    sh(changing, change);
    const { snapshot } = await restic.backup(repository, changing, plain);
    await restic.restore(repository, snapshot, staging, { ...plain, base });
    assert.deepEqual(contentsOf(staging), contentsOf(changing));
    assert.ok(statSync(join(staging, 'holes')).blocks < 4096);
    base = snapshot;
  }
});

it('copies, measures and removes a tree as GNU coreutils do', async () => {
  const copy = join(root, 'copié');
  await copyTree(volume, copy, plain.signal);
  assert.deepEqual(contentsOf(copy), contentsOf(volume));
  assert.ok(statSync(join(copy, 'holes')).blocks < 4096);
  assert.equal(await usedBytes(copy, plain.signal), Number(sh(copy, 'du -sB1 | cut -f1')));
  sh(copy, 'ln -s ../volume up');
  await removeTree(copy);
  assert.deepEqual([copy, join(volume, 'random')].map(existsSync), [false, true]);
});

it('trusts no name of a hard link, which a live backup may have read at different times', async () => {
  const staging = join(root, 'linked');
  sh(root, 'cp -a volume linked; cd linked; echo TWIN >twin; touch -r ../volume/twin twin');
  await unlinkShared(staging, plain.signal);
  assert.equal(sh(staging, 'find . -name twin -o -name hard'), '');
  await restic.restore(local, first.snapshot, staging, { ...plain, base: first.snapshot });
  assert.deepEqual(contentsOf(staging), contentsOf(volume));
});

it('restores from a mirror, and goes on capturing into it', async (t) => {
  sh(root, 'mkdir owner; cp -a local owner/repository');
  await (await startMirrors(t, root)).pull(first.snapshot);
  const adopted = { ...local, directory: await adoptRepository(join(root, 'holder'), first.snapshot) };
  const moved = join(root, 'moved');
  await restic.restore(adopted, first.snapshot, moved, plain);
  assert.deepEqual(contentsOf(moved), contentsOf(volume));
  assert.ok((await restic.backup(adopted, moved, plain)).addedBytes < 10_000);
});

it('takes neither a wrong key nor a target that is gone for an empty target', async (t) => {
  const wrong = { ...local, password: 'another' };
  await assert.rejects(restic.backup(wrong, volume, creating), {
    code: 'PERMISSION_DENIED',
    message: /wrong key$/,
  });
  const disk = targetAt('disk');
  await assert.rejects(restic.backup(disk, volume, creating), {
    code: 'UNAVAILABLE',
    message: /has no directory/,
  });
  sh(root, 'mkdir disk');
  await assert.rejects(restic.backup(disk, volume, plain), { code: 'NOT_FOUND' });
  writeFileSync(join(root, 'fstab'), `tmpfs ${disk.url.replaceAll(' ', '\\040')} tmpfs size=1m\n`);
  sh(root, 'mount --bind fstab /etc/fstab');
  await assert.rejects(restic.backup(disk, volume, creating), {
    code: 'UNAVAILABLE',
    message: /not mounted/,
  });
  assert.deepEqual(readdirSync(disk.url), []);
  sh(root, 'mount "$PWD/disk"; mkdir disk/cluster; touch disk/cluster/config');
  t.after(() => sh(root, 'umount disk /etc/fstab'));
  await assert.rejects(restic.backup(disk, volume, creating), {
    code: 'RESOURCE_EXHAUSTED',
    message: /no space/,
  });
});

it('reports a missing snapshot, and a damaged or missing pack', async () => {
  const repository = cloneOf('damaged');
  assert.match(await restic.check(repository, [first.snapshot, 'a'.repeat(64)], plain), /missing: aaaaaaaa$/);
  const pack = sh(root, 'ls -S damaged/data/*/* | head -1');
  for (const damage of [`dd if=/dev/zero of=${pack} seek=9 count=1 conv=notrunc status=none`, `rm ${pack}`]) {
    sh(root, damage);
    assert.match(await restic.check(repository, [], plain), /it is damaged/);
    await assert.rejects(restic.restore(repository, first.snapshot, join(root, 'partial'), plain), {
      code: 'CORRUPT',
    });
  }
});

it('fails a backup that lacks a file', async () => {
  // Its path is longer than the kernel accepts.
  sh(root, `mkdir -p deep/${`${'x'.repeat(250)}/`.repeat(17)}`);
  const backup = restic.backup(cloneOf('incomplete'), join(root, 'deep'), { ...plain, isLive: true });
  await assert.rejects(
    backup.finally(() => sh(root, 'rm -r deep')),
    /could not process every file/,
  );
});

it('accepts a directory that becomes a link only while writers run', async () => {
  const repository = cloneOf('live');
  for (const isLive of [true, false]) {
    // The large files hold restic up, after it has listed the directory.
    sh(root, 'rm -rf busy gone; mkdir -p busy/sub; cd busy/sub; truncate -s 1T a b c d e; touch z');
    const onProgress = ({ doneBytes }: { doneBytes: number }): void => {
      if (doneBytes > 0)
        sh(root, '[ -d gone ] || { mv busy/sub gone; ln -s sub busy/sub; truncate -s 0 gone/*; }');
    };
    const backup = restic.backup(repository, join(root, 'busy'), { ...plain, isLive, onProgress });
    await (isLive ? assert.doesNotReject(backup) : assert.rejects(backup, /every file.*data\/sub/));
  }
});

it('reports progress, and leaves no lock when it is aborted', async () => {
  const repository = cloneOf('aborted');
  sh(root, 'mkdir -p endless; truncate -s 1T endless/file');
  const abort = new AbortController();
  const backup = restic.backup(repository, join(root, 'endless'), {
    signal: abort.signal,
    onProgress: ({ doneBytes, totalBytes }) => {
      if (doneBytes > 0 && totalBytes === 2 ** 40) abort.abort(new Error('enough'));
    },
  });
  await assert.rejects(backup, /enough/);
  assert.equal(sh(root, 'ls aborted/locks'), '');
});

it('sees only its volume, dies with the daemon, and leaves a lock that only the writer clears', async (t) => {
  const repository = cloneOf('killed');
  sh(root, 'mkdir -p endless; truncate -s 1T endless/file');
  const script = `const { resticIn, plain } = await import(${JSON.stringify(import.meta.resolve('./fixture.ts'))});
    await resticIn('.').backup(${JSON.stringify(repository)}, 'endless', plain);`;
  const daemon = spawn(process.execPath, ['-e', script], { cwd: root, stdio: 'inherit' });
  t.after(() => daemon.kill());
  await waitFor('the lock', () => /^\w{64}$/.test(sh(root, 'ls killed/locks')));
  const proc = `/proc/${sh(root, `ps -o pid= --ppid ${daemon.pid}`)}`;
  assert.doesNotMatch(readFileSync(`${proc}/cmdline`, 'utf8'), /local-password/);
  assert.deepEqual(readdirSync(`${proc}/root/etc`), ['passwd']);
  for (const path of [root, '/proc', '/var', '/run']) assert.ok(!existsSync(`${proc}/root${path}`), path);
  assert.match(readFileSync(`${proc}/mounts`, 'utf8'), / \/data \w+ ro,nosuid,nodev/);
  daemon.kill('SIGKILL');
  await waitFor('the end of restic', () => !existsSync(`${proc}/root`));
  await assert.rejects(restic.forget(repository, [first.snapshot], { ...plain, isWriter: false }), {
    code: 'LOCKED',
  });
  await restic.forget(repository, [first.snapshot, 'a'.repeat(64)], { ...plain, prunes: true });
  assert.deepEqual(await localSnapshots(repository.directory), []);
  assert.equal(sh(root, 'find killed/data -type f'), '');
});

it('is checked by doctor, which warns only on a node that has needed it', async () => {
  const probe = async (name: string, env: NodeJS.ProcessEnv, dockerHost: string | null = null) =>
    (await probeRestic({ directory: join(root, name), dockerHost, env }, systemClock(), plain.signal)).status;
  sh(root, "mkdir old; printf '#!/bin/sh\\necho restic 0.14.0' >old/restic; chmod +x old/restic");
  assert.equal(await probe('restic', process.env), 'ok');
  assert.equal(await probe('restic', { PATH: join(root, 'old') }), 'warning');
  assert.equal(await probe('unused', {}), 'skipped');
  assert.equal(await probe('unused', {}, `unix://${root}/engine.sock`), 'ok');
});

it("works with BusyBox's shell and tools", async (t) => {
  const tools = '$(for name in sh ls grep mkdir mkfifo; do readlink -f /bin/$name; done | sort -u)';
  const paths = sh(root, `echo ${tools}`);
  sh(root, `for path in ${paths}; do mount --bind "$(command -v busybox)" $path; done`);
  t.after(() => execFileSync('umount', ['--lazy', ...paths.split(' ')]));
  const repository = { ...local, directory: join(root, 'busybox/new') };
  const { snapshot } = await restic.backup(repository, volume, creating);
  await restic.restore(repository, snapshot, join(root, 'by-busybox'), plain);
  assert.equal(readFileSync(join(root, 'by-busybox/sub/text'), 'utf8'), 'one\n');
});

it('says so when the daemon may not make mounts', () => {
  const script = `const { resticIn, plain } = await import(${JSON.stringify(import.meta.resolve('./fixture.ts'))});
    await resticIn('.').ready(plain.signal).catch((error) => console.log(error.message));`;
  const argv = ['--bounding-set=-sys_admin', '--inh-caps=-all', process.execPath, '-e', script];
  assert.match(execFileSync('setpriv', argv, { cwd: root }).toString(), /^cannot confine restic \(unshare: /);
});

it('fetches pipes, holes and the bits of directories, and names what it skips', async () => {
  sh(
    root,
    `mkdir -p odd/top/shared; cd odd/top; chmod 2770 .; chmod 3777 shared; mkfifo -m 640 pipe shared/pipe
    mknod device c 0 0; : >tool; chmod 2755 tool; seq 9999 >holes; truncate -s 4M holes; seq 99999 >>holes; truncate -s 9M holes`,
  );
  const repository = { directory: join(root, 'odd-repository'), password: 'local-password' };
  const { snapshot } = await restic.backup(repository, join(root, 'odd'), creating);
  const read = (args: readonly string[]) => restic.output(repository, args, plain.signal);
  const skipped: string[] = [];
  for (const [path, to, save] of [
    ['top', 'got', saveDirectory],
    ['top/holes', 'got/one', saveFile],
    ['top/holes', 'got/one', saveFile],
  ] as const) {
    await using reader = new LineReader(readFiles(read, snapshot, 'odd', { kind: 'backup-out', path }));
    await save(join(root, to), JSON.parse((await reader.line()) ?? ''), reader.rest(), (what) =>
      skipped.push(what),
    );
  }
  assert.deepEqual(skipped, ['the setgid bit of top/tool', 'the device top/device']);
  assert.equal(
    sh(root, 'cd got; [ -p pipe ] && [ ! -e device ] && echo $(stat -c %A . shared shared/pipe tool)'),
    'drwxrws--- drwxrwsrwt prw-r----- -rwxr-xr-x',
  );
  for (const copy of ['got/holes', 'got/one'])
    assert.ok(Number(sh(root, `cmp odd/top/holes ${copy} && stat -c %b ${copy}`)) < 2_000);
});
