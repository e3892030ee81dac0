/**
 * A node's volume steps with restic and an engine, whose volumes are on XFS. A volume that binds a directory of another
 * file system is captured without reflinks.
 * @needs hosts docker restic xfs btrfs
 */
import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { STACK_LABEL } from '../../src/model/objects.ts';
import type { CapturePolicy } from '../../src/model/volumes/policy.ts';
import type { StepName, Steps, VolumeRef } from '../../src/model/volumes/steps.ts';
import { readStat } from '../../src/worker/runtime/process/shim.ts';
import { Engine } from '../e2e/lib/engine.ts';
import { type Host, makeTestBed, type TestBed } from '../e2e/lib/hosts.ts';
import { BUSYBOX_IMAGE, makeBusyboxImage } from '../e2e/lib/images.ts';
import { putVolumesOnXfs } from '../e2e/lib/xfs.ts';
import { waitFor } from '../support/wait.ts';

let bed: TestBed;
let host: Host;
let engineHost: string;
let node: ChildProcess;

/** In the host's directory. `$V` has the volumes. */
async function sh(script: string): Promise<string> {
  const setup = `cd ${host.directory}; V=engine/data/volumes; export DOCKER_HOST=${engineHost} RESTIC_PASSWORD=key`;
  return (await host.run(['sh', '-ec', `${setup}\n${script}`])).trim();
}

function startNode(): void {
  const script = join(import.meta.dirname, '../support/volume-node.ts');
  const [program = '', ...args] = host.command([
    process.execPath,
    script,
    join(host.directory, 'node'),
    engineHost,
  ]);
  node = spawn(program, args, { stdio: ['ignore', 'ignore', 'inherit', 'ipc'] });
}

async function step<N extends StepName>(name: N, params: Steps[N]['params']): Promise<Steps[N]['result']> {
  node.send({ step: name, params });
  const [{ result, error }] = (await once(node, 'message')) as [
    { result: Steps[N]['result']; error?: string },
  ];
  if (error !== undefined) throw new Error(error);
  return result;
}

const ref = (name: string, epoch = 1): VolumeRef => ({
  id: name,
  name,
  epoch,
  runtime: 'docker',
  labels: { [STACK_LABEL]: 's' },
});
const repository = (name: string): string => `node/volume-data/volumes/${name}/repositories/repository`;
const paused = (): Promise<string> => sh('docker ps -f status=paused --format {{.Names}} | sort | xargs');
const run = (name: string, volume: string): Promise<string> =>
  sh(
    `docker run -d --network none --name ${name} -v ${volume}:/data ${BUSYBOX_IMAGE} sh -c 'while :; do echo >>/data/log; usleep 20000; done'`,
  );

/** The engine's list of containers can lag behind the end of `docker kill`. */
async function kill(name: string): Promise<void> {
  await sh(`docker kill ${name}`);
  await waitFor(`the end of ${name}`, async () => (await sh(`docker ps -qf name=^${name}$`)) === '');
}

async function capture(
  name: string,
  policy: Partial<CapturePolicy> = {},
  runsHooks = false,
): Promise<string> {
  const items = [{ volume: ref(name), key: 'key', keep: [] }];
  const { captured } = await step('capture', {
    items,
    capture: { mode: 'pause', maxPauseMs: 60_000, ...policy },
    runsHooks,
  });
  return captured[0]?.snapshot ?? '';
}

/** Runs `script` as soon as a capture has paused the container `slow`, while the node stands still. */
async function duringPause(script: string): Promise<void> {
  writeFileSync(join(host.directory, 'node/stall'), '');
  await waitFor('the pause', () => readStat(node.pid ?? 0)?.state === 'T');
  await waitFor('the paused container', async () => (await paused()) === 'slow');
  await sh(script).finally(() => node.kill('SIGCONT'));
}

before(async () => {
  bed = await makeTestBed({ hosts: 1 });
  host = bed.hosts[0] as Host;
  await putVolumesOnXfs(host);
  const engine = new Engine(host);
  engineHost = `unix://${engine.socketPath}`;
  await engine.start();
  await makeBusyboxImage(engine);
  startNode();
  await sh('mkdir plain; docker volume create -o type=none -o o=bind -o device=$PWD/plain plain');
  await Promise.all([run('slow', 'plain'), run('writer', 'db'), run('idle', 'db')]);
});
after(async () => {
  await sh('docker ps -aq | xargs -r docker rm -f');
  bed.remove();
});

test('a capture tells an emptied volume, and one that was created again', async () => {
  const following = async (script: string) => {
    await sh(script);
    const items = [{ volume: ref('again'), key: 'key', keep: [] }];
    const { captured } = await step('capture', {
      items,
      capture: { mode: 'pause', maxPauseMs: 60_000 },
      runsHooks: false,
    });
    return captured[0] ?? assert.fail();
  };
  const fill = 'docker volume create again; mkdir $V/again/_data/d; echo x >$V/again/_data/d/file';
  const first = await following(fill);
  const emptied = await following('rm $V/again/_data/d/file');
  assert.deepEqual([first.sizeBytes, emptied.sizeBytes, emptied.createdAt], [2, 0, first.createdAt]);
  assert.notEqual((await following(`docker volume rm again; ${fill}`)).createdAt, first.createdAt);
  await sh('docker volume rm again');
});

test('a clone misses no change that keeps size and mtime, and what a user paused stays paused', async () => {
  await sh(`docker pause idle; cd $V/db/_data; echo old >file; touch -d 2020-01-01 file; ln file hard; ln -s /etc soft
    truncate -s 64M holes; chown 70:71 . file; chmod 750 .`);
  await capture('db');
  await sh('cd $V/db/_data; echo new >file; touch -d 2020-01-01 file');
  // Without GNU's cp, the node makes the clone itself.
  await sh('mount --bind "$(command -v busybox)" /bin/cp');
  const snapshot = await capture('db').finally(() => sh('umount /bin/cp'));
  assert.equal(await sh(`restic --no-cache -r ${repository('db')} dump ${snapshot} /data/file`), 'new');
  assert.equal(await sh(`ls ${repository('db')}/snapshots`), snapshot, 'the earlier snapshot is pruned');
  assert.match(
    await sh('cat node/volume-data/volumes/db/parents/local/parent.json'),
    /"taken":null/,
    'it was a clone',
  );
  assert.equal(await paused(), 'idle');
  assert.equal(await sh('docker volume ls -q | xargs'), 'db plain');
});

test('activation waits for containers, keeps what it replaces, and happens once', async () => {
  const [volume, snapshot] = [ref('db', 2), await sh(`ls ${repository('db')}/snapshots`)];
  const staging = { volume, snapshot, source: { key: 'key' } };
  await assert.rejects(
    step('stage', { ...staging, sizeBytes: 2 ** 40 }),
    /not enough room for the data of volume db/,
  );
  await step('stage', { ...staging, sizeBytes: 1 });
  const activate = async (): Promise<unknown> => {
    const answer = await step('activate', { items: [{ volume, snapshot }] });
    if ('refusal' in answer) return answer;
    const { placed, ...rest } = answer;
    assert.equal(placed?.[0]?.createdAt, await sh('stat -c %.9W $V/db/_data'));
    return rest;
  };
  await kill('writer');
  await sh('DOCKER_API_VERSION=1.41 docker volume prune -f; echo later >$V/db/_data/file');
  assert.deepEqual(await activate(), { refusal: 'container idle runs on volume db; stop it first' });
  await sh('docker rm -f idle');
  const result = await activate();
  const kept = await sh(`docker volume ls -qf label=${STACK_LABEL}=s`);
  assert.deepEqual([result, await activate()], [{ keptAs: [kept] }, { keptAs: [kept] }]);
  assert.equal(await sh(`cat $V/db/_data/file $V/${kept}/_data/file`), 'new\nlater');
  assert.equal(
    await sh(
      'cd $V/db/_data; echo $(stat -c %u:%g:%a .; stat -c %u:%h file; readlink soft; stat -c %s:%b holes)',
    ),
    '70:71:750 70:2 /etc 67108864:0',
  );
  await assert.rejects(step('setAside', { volume: ref('db') }), /newer data of volume db/);
});

test('setting data aside frees its name from stopped tasks, but removes no other container', async () => {
  const volume = ref('db', 3);
  await assert.rejects(step('setAside', { volume }), /stopped container writer still has volume db/);
  await sh(`docker rm writer; docker create -l swarmd.task=t -v db:/data ${BUSYBOX_IMAGE}`);
  const { keptAs } = await step('setAside', { volume });
  assert.equal(await sh(`cat $V/${keptAs[0]}/_data/file`), 'new');
  assert.match(await sh('docker volume ls -q | xargs'), /^(db\.kept-\S+ ){2}plain$/);
  assert.deepEqual(await step('setAside', { volume }), { keptAs: [] });
});

test('volumes with driver options are not moved, and those of other file systems not read', async () => {
  await sh('docker volume create -o type=tmpfs -o device=tmpfs memory');
  const { volumes } = await step('measure', { names: ['plain', 'memory', 'db'], withinMs: 60_000 });
  assert.deepEqual(
    volumes.map(({ sizeBytes, unmovable }) => [sizeBytes !== null, unmovable]),
    [
      [true, `its driver options bind ${host.directory}/plain`],
      [false, 'its driver options mount another file system'],
    ],
  );
  await assert.rejects(capture('memory'), /volume memory cannot be read/);
});

test("a mount inside a volume fails the capture, unless it is a container's own or hidden from containers", async () => {
  await sh(`mkdir -p bound/sub; mount -t tmpfs tmpfs bound/sub
    for o in bind rbind; do docker volume create -o type=none -o o=$o -o device=$PWD/bound $o; done`);
  await run('nested', 'inner:/data/inner --tmpfs /data/tmp -v bind:/bind -v outer');
  for (const name of ['outer', 'bind']) await capture(name, { mode: 'live' });
  await assert.rejects(capture('rbind'), /mounted at \S+\/bound\/sub,/);
  await sh('mkdir "$V/outer/_data/a b"; mount --bind $V/inner/_data "$V/outer/_data/a b"');
  await assert.rejects(capture('outer'), /mounted at \S+\/outer\/_data\/a b,/);
  await assert.rejects(
    step('stage', { volume: ref('outer', 2), snapshot: 'any', source: { key: 'key' }, sizeBytes: 1 }),
    /a b, which would go with the replaced data/,
  );
  await sh(
    'docker rm -f nested; umount bound/sub "$V/outer/_data/a b"; docker volume rm outer inner bind rbind',
  );
});

test('a snapshot becomes kept data beside a volume that is in use', async () => {
  await run('user', 'small');
  await sh('echo old >$V/small/_data/file');
  const snapshot = await capture('small', { mode: 'live' });
  await sh('echo new >$V/small/_data/file');
  const { keptAs } = await step('keep', {
    volume: ref('small'),
    source: { key: 'key' },
    snapshot,
    sizeBytes: 1,
  });
  assert.equal(await sh(`cat $V/${keptAs}/_data/file $V/small/_data/file`), 'old\nnew');
  assert.doesNotMatch(await sh(`docker rm -f user; docker volume rm small ${keptAs}; ls $V`), /scratch/);
});

const atPath = (id: string, path: string, epoch = 1): VolumeRef => ({
  ...ref(id, epoch),
  name: `s_host.${id}`,
  path: join(host.directory, path),
});
const captureOf = (volume: VolumeRef): Promise<Steps['capture']['result']> =>
  step('capture', {
    items: [{ volume, key: 'key', keep: [] }],
    capture: { mode: 'pause', maxPauseMs: 60_000 },
    runsHooks: false,
  });

for (const [id, file, setup] of [
  ['link', '/file', 'mkdir disk; ln -s ../disk app/link'],
  ['point', '/file', 'mkdir app/point; mount -t tmpfs tmpfs app/point'],
  ['single', '', 'touch app/single'],
] as const)
  test(`a host path is restored in place, and a stopped container sees it: ${id}`, async () => {
    const path = `app/${id}`;
    await sh(`mkdir -p app; ${setup}; echo old >${path}${file}; chown 70:71 ${path}; chmod 750 ${path}
      docker run -d --network none --name ${id} -v $PWD/${path}:/data ${BUSYBOX_IMAGE} sleep 600`);
    const { captured, pausedMs } = await captureOf(atPath(id, path));
    assert.ok(pausedMs > 0);
    await sh(`echo later >${path}${file}; chown 0:0 ${path}; chmod 755 ${path}`);
    const item = { volume: atPath(id, path, 2), snapshot: captured[0]?.snapshot ?? '' };
    await step('stage', { ...item, source: { key: 'key' }, sizeBytes: 1 });
    assert.match(JSON.stringify(await step('activate', { items: [item] })), /runs on volume/);
    await kill(id);
    const result = await step('activate', { items: [item] });
    const [kept] = 'keptAs' in result ? result.keptAs : assert.fail(result.refusal);
    assert.equal(
      await sh(`echo $(docker start ${id}; docker exec ${id} cat /data${file}; stat -Lc %u:%g:%a ${path}; cat $V/${kept}/_data/file
        find . -maxdepth 3 -name .swarmd-data)`),
      `${id} old 70:71:750 later`,
    );
    await sh(`docker rm -f ${id}; docker volume rm ${kept}; ! mountpoint -q ${path} || umount ${path}`);
  });

test("a link that a container made is not followed, and the daemon's data is not read", async () => {
  await sh(
    `mkdir open private; docker run --name linker --network none -v $PWD/open:/open ${BUSYBOX_IMAGE} ln -s ../private /open/data`,
  );
  const volume = atPath('linked', 'open/data');
  await assert.rejects(captureOf(volume), /open\/data is not followed/);
  await assert.rejects(
    step('stage', { volume, snapshot: 'any', source: { key: 'key' }, sizeBytes: 1 }),
    /is not followed/,
  );
  for (const path of ['node', 'engine'])
    await assert.rejects(captureOf(atPath('own', path)), /overlaps the data of swarmd/);
  await sh('docker rm linker');
});

test('a volume may be a btrfs subvolume, but not contain one', async () => {
  await sh(`mkdir btrfs; truncate -s 128M btrfs.img; mkfs.btrfs -q btrfs.img; mount -o loop btrfs.img btrfs
    btrfs subvolume create btrfs/top; mkdir btrfs/top/d; echo x >btrfs/top/d/file
    docker volume create -o type=none -o o=bind -o device=$PWD/btrfs/top top`);
  const snapshot = await capture('top');
  assert.equal(await sh(`restic --no-cache -r ${repository('top')} dump ${snapshot} /data/d/file`), 'x');
  await sh('btrfs subvolume create btrfs/top/d/inner');
  await assert.rejects(capture('top'), /btrfs subvolume at \S+\/top\/d\/inner,/);
  await sh('docker volume rm top; umount btrfs');
});

test('a capture that cannot be consistent fails, resumes the writers, and runs the last hook', async () => {
  await assert.rejects(capture('plain', { mode: 'stop' }), /container slow still runs on volume plain/);
  await assert.rejects(capture('plain', { maxPauseMs: 10 }, true), /within max_pause \(10ms\).*reflinks/);
  await sh('touch node/preBackup');
  await assert.rejects(capture('plain', {}, true), /preBackup failed/);
  assert.equal(await sh('xargs <node/hooks'), 'preBackup postBackup preBackup postBackup');
  await Promise.all([
    assert.rejects(capture('plain'), /slow started or was resumed/),
    duringPause('docker restart -t 0 slow'),
  ]);
  assert.equal(await paused(), '');
});

test('staging stops before it fills the disk, and gives the space back', async () => {
  await sh('head -c 40M /dev/urandom >plain/large');
  const snapshot = await capture('plain', { mode: 'live' });
  await sh('rm plain/large; fallocate -l $(($(df -m --output=avail $V | tail -1) - 60))M $V/filler');
  const volume = { ...ref('plain'), name: 'other' };
  await assert.rejects(
    step('stage', { volume, snapshot, source: { key: 'key' }, sizeBytes: 1 }),
    /not enough room.*nearly full/,
  );
  assert.doesNotMatch(await sh('rm $V/filler; ls $V'), /scratch/);
});

test("a backup prunes the node's repository only when that frees much", async () => {
  await sh('mkdir -p target/cluster; touch target/cluster/config');
  const remote = {
    url: `${host.directory}/target`,
    path: 'plain',
    password: 'key',
    credentials: {},
    mayCreate: true,
  };
  const items = [{ volume: ref('plain'), key: 'key', keep: [], remote }];
  for (const [change, snapshots] of [
    ['head -c 9M /dev/urandom >plain/large', '1'],
    ['echo >plain/file', '3'],
  ] as const) {
    await sh(change);
    await step('capture', { items, capture: { mode: 'pause', maxPauseMs: 60_000 }, runsHooks: false });
    assert.equal(await sh(`ls ${repository('plain')}/snapshots | wc -l`), snapshots);
  }
});

test('a damaged repository is rebuilt', async () => {
  await sh(
    `echo kept >plain/file; for index in ${repository('plain')}/index/*; do echo damage >$index; done`,
  );
  const snapshot = await capture('plain', { mode: 'live' });
  assert.equal(await sh(`restic --no-cache -r ${repository('plain')} dump ${snapshot} /data/file`), 'kept');
});

test('a capture for other nodes does not build on a pack that is lost or cut short', async () => {
  for (const damage of ['rm', 'truncate -s 1M']) {
    await sh(`${damage} $(ls -S ${repository('plain')}/data/*/* | head -1)`);
    const snapshot = await capture('plain', { mode: 'live' });
    await sh(`restic --no-cache -r ${repository('plain')} dump ${snapshot} /data/large | cmp - plain/large`);
  }
});

/** Pauses `slow` anew while an exec starts, which a pipe in place of /etc/group delays. Engine 20.10 then hangs. */
const DEADLOCK = `docker unpause slow; set -- $(docker inspect -f '/proc/{{.State.Pid}}/root/etc/group' slow)
  rm -f $1; mkfifo $1; docker exec slow true >/dev/null 2>&1 &
  exec 4>$1; rm $1; docker pause slow; timeout 1 docker inspect slow || true`;

test('without its watchdog, the daemon resumes a container whose pause met an exec', async () => {
  await Promise.all([
    assert.rejects(capture('plain', { maxPauseMs: 3_000 }), /max_pause|did not pause wrote/),
    duringPause(`kill -9 $(cat /proc/${node.pid}/task/*/children); echo >>plain/log; ${DEADLOCK}`),
  ]);
  assert.equal(await paused(), '');
});

test('writers resume when the daemon is killed, and the next one removes staged data', async () => {
  const snapshot = await sh(`ls ${repository('plain')}/snapshots | head -1`);
  await step('stage', {
    volume: { ...ref('plain'), name: 'other' },
    snapshot,
    source: { key: 'key' },
    sizeBytes: 1,
  });
  void capture('plain', { maxPauseMs: 3_600_000 });
  await duringPause(`${DEADLOCK}; kill -9 ${node.pid}`);
  await waitFor('the writer', async () => (await paused()) === '');
  await waitFor('the watchdog', async () => (await sh('ls node/volume-data/paused/docker')) === '');
  assert.match(await sh('docker volume ls -q'), /scratch/);
  startNode();
  await waitFor('the cleanup', async () => !(await sh('docker volume ls -q')).includes('scratch'));
});
