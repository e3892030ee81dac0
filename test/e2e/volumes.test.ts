/**
 * A database with a local volume on two hosts with an engine each: a lost cable, a rejoin, a deleted volume, and the removal of its node.
 * @needs hosts
 */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { waitFor } from '../support/wait.ts';
import { Daemon } from './lib/daemon.ts';
import { Engine } from './lib/engine.ts';
import { type Host, makeTestBed, type TestBed } from './lib/hosts.ts';
import { BUSYBOX_IMAGE, makeBusyboxImage } from './lib/images.ts';

interface Machine {
  readonly host: Host;
  readonly engine: Engine;
  readonly daemon: Daemon;
}

const slow = { timeoutMs: 60_000 };
let bed: TestBed;
let manager: Daemon;
let worker: Machine;

function flagsOf({ host, engine }: Machine): string[] {
  return ['--advertise-addr', host.address, '--engine-host', `unix://${engine.socketPath}`];
}

async function joinWorker(): Promise<void> {
  const token = (await manager.run('join-token', '-q', 'worker')).trim();
  await worker.daemon.start('join', ...flagsOf(worker), '--token', token, '10.77.0.1:2377');
}

/** Deploys the database, which logs each start and stop to its volume. Returns the warnings. */
async function deploy(deployKeys: string): Promise<string> {
  const script = "trap 'sleep 1; echo stop >>/data/log; exit' TERM; echo start >>/data/log; sleep 999 & wait";
  const db = `{ image: "${BUSYBOX_IMAGE}", command: [sh, -c, "${script}"], volumes: ["data:/data"], deploy: ${deployKeys} }`;
  const file = join(bed.directory, 'compose.yml');
  writeFileSync(file, `services: { db: ${db} }\nvolumes: { data: {} }\n`);
  const { stderr } = await manager.cli([
    'stack',
    'deploy',
    '-d',
    '--strict',
    '--resolve-image',
    'never',
    '-c',
    file,
    's',
  ]);
  return stderr;
}

async function expectLog(...lines: string[]): Promise<void> {
  await waitFor(
    `the log ${lines.join(', ')}`,
    async () => {
      assert.equal(await manager.run('exec', 's_db', 'cat', '/data/log'), `${lines.join('\n')}\n`);
      return true;
    },
    slow,
  );
}

async function expectPs(pattern: RegExp): Promise<void> {
  await waitFor(
    String(pattern),
    async () => pattern.test(await manager.run('service', 'ps', '--no-trunc', 's_db')),
    slow,
  );
}

async function untilTaskWaits(): Promise<void> {
  await waitFor('the task to wait for its node', async () =>
    (await manager.tasks('s_db')).some(({ outage }) => outage === 'waiting'),
  );
}

before(async () => {
  bed = await makeTestBed({ hosts: 2 });
  const machines = bed.hosts.map((host) => ({
    host,
    engine: new Engine(host),
    daemon: new Daemon(host, 'node'),
  }));
  const [first, second] = machines as [Machine, Machine];
  [manager, worker] = [first.daemon, second];
  await Promise.all(machines.map(({ engine }) => engine.start().then(() => makeBusyboxImage(engine))));
  await manager.start('init', ...flagsOf(first));
  await joinWorker();
  await waitFor(
    'the worker',
    async () => (await manager.call('node.inspect', { ref: 'h2' })).description.volumes,
    slow,
  );
});
after(() => bed.remove());

test('a deploy warns once, and not where the volume is required', async () => {
  const onWorker = 'placement: { x-preferred-constraints: [node.role==worker] }';
  assert.match(
    await deploy(`{ ${onWorker} }`),
    /^warning: .*s_db \(s_data\).*x-volume-affinity: required.*\n$/,
  );
  await expectLog('start');
  assert.equal(await deploy(`{ ${onWorker} }`), '');
  assert.equal(await deploy('{ x-volume-affinity: required }'), '');
  assert.equal(await deploy('{ placement: { x-volume-affinity: preferred } }'), '');
});

test('the database runs on through a network disconnect that outlasts its wait', async () => {
  const [task] = await manager.waitForRunning('s_db', 1);
  await bed.router.run(['ip', 'link', 'set', 'port-h2', 'down']);
  await untilTaskWaits();
  await expectPs(/waiting up to 5 minutes for node h2, which has volume s_data/);
  await bed.router.run(['ip', 'link', 'set', 'port-h2', 'up']);
  await waitFor('the recall', async () => {
    const desired = (await manager.tasks('s_db')).filter(({ desiredState }) => desiredState === 'running');
    return desired.length === 1 && desired[0]?.id === task?.id;
  });
  await expectLog('start');
});

test('updated during a disconnect, the database starts on the node with its data, once the old task has stopped', async () => {
  await bed.router.run(['ip', 'link', 'set', 'port-h2', 'down']);
  await untilTaskWaits();
  await manager.run('service', 'update', '-d', '--force', 's_db');
  await expectPs(/waiting up to 5 minutes for node h2, which has volume s_data/);
  await bed.router.run(['ip', 'link', 'set', 'port-h2', 'up']);
  await expectLog('start', 'stop', 'start');
});

test('a machine that leaves and joins again gets its database back', async () => {
  const { nodeId } = await worker.daemon.call('info', {});
  await worker.daemon.run('leave');
  await worker.daemon.ended();
  await joinWorker();
  await expectLog('start', 'stop', 'start', 'stop', 'start');
  assert.deepEqual(await manager.call('node.remove', { ref: nodeId, force: false }), null);
});

test('a required volume that was deleted on its node is created anew only after it was abandoned', async () => {
  await deploy('{ x-volume-affinity: required, replicas: 0 }');
  await manager.waitForRunning('s_db', 0, slow.timeoutMs);
  const path = '/volumes/s_data';
  await waitFor(
    'the deletion',
    async () => {
      await worker.engine.removeContainers();
      return (await worker.engine.call({ method: 'DELETE', path })) === '';
    },
    slow,
  );
  await deploy('{ placement: { x-preferred-constraints: [node.role==worker] } }');
  await expectPs(/waiting for volume s_data, which was deleted .*swarmd volume abandon s_data/);
  await assert.rejects(worker.engine.call({ method: 'GET', path }), /no such volume/);
  await manager.run('volume', 'abandon', 's_data');
  await expectLog('start');
  await deploy(
    '{ placement: { x-volume-affinity: preferred, x-preferred-constraints: [node.role==worker] } }',
  );
});

test('up keeps anonymous volumes, also those from before it, and after down -v it starts fresh', async () => {
  const file = join(bed.directory, 'project.yml');
  const write = (version: number): void => {
    const command = ['sh', '-c', `echo ${version} | tee -a /rows/log /data/log; exec sleep 999`];
    const deploy = { placement: { constraints: ['node.role==worker'] } };
    const db = { image: BUSYBOX_IMAGE, init: true, command, volumes: ['/rows', 'data:/data'], deploy };
    writeFileSync(file, JSON.stringify({ name: 'p', services: { db }, volumes: { data: {} } }));
  };
  const expectFiles = (text: string): Promise<unknown> =>
    waitFor(
      text,
      async () => (await manager.run('exec', 'p_db', 'cat', '/rows/log', '/data/log')) === text + text,
      slow,
    );
  const up = (): Promise<string> => manager.run('up', '-f', file, '--no-wait', '--resolve-image', 'never');
  write(1);
  await manager.run('stack', 'deploy', '--resolve-image', 'never', '-c', file, 'p');
  await expectFiles('1\n');
  write(2);
  await up();
  await expectFiles('1\n2\n');
  await manager.run('service', 'scale', '-d', 'p_db=0');
  const containers = { method: 'GET', path: '/containers/json?all=1' } as const;
  await waitFor(
    'their removal',
    async () => !(await worker.engine.call(containers)).includes('/p_db.'),
    slow,
  );
  await up();
  await expectFiles('1\n2\n2\n');
  assert.match(await manager.run('down', '-v', '-f', file), /Deleted volume p_data on h2/);
  assert.doesNotMatch(await worker.engine.call({ method: 'GET', path: '/volumes' }), /p_data|anonymous/);
  await up();
  await expectFiles('2\n');
  const [task] = await manager.waitForRunning('p_db', 1);
  assert.equal(task?.status.container?.hasLastingVolumes, true);
  await manager.run('down', '-f', file);
});

test('node rm names the affected data, and a start without that data is reported', async () => {
  const { stderr } = await manager.cli(['node', 'rm', '--force', 'h2']);
  assert.match(stderr, /abandoned volume s_data of s_db: its data stays on h2/);
  await expectLog('start');
  await expectPs(/h1 +Running .*starts on an empty volume s_data; its data is on h2, which was removed/);
});
