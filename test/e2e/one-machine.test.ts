/**
 * What happens to one machine with a real engine: a prune, a shutdown, a copy of its data directory, a restore.
 * @needs hosts
 */
import assert from 'node:assert/strict';
import { cpSync, existsSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { isAlive, readBootId } from '../../src/worker/runtime/process/shim.ts';
import { waitFor } from '../support/wait.ts';
import { Daemon, type TaskProcess } from './lib/daemon.ts';
import { BUSYBOX_IMAGE } from './lib/images.ts';
import { type OneHost, startOneHost } from './lib/one-host.ts';

let one: OneHost;
before(async () => {
  one = await startOneHost();
});
after(() => one.bed.remove());

/** Exits with 0 on SIGTERM, and when the file `$0` appears. */
const POLITE = 'trap "exit 0" TERM; while [ ! -e "$0" ]; do sleep 0.1; done';
const patient = { timeoutMs: 60_000 };

const flag = (name: string): string => join(one.host.directory, `${name}.flag`);
const engineFlags = (): string[] => ['--engine-host', `unix://${one.engine.socketPath}`];
const runs = (task: TaskProcess): boolean => isAlive({ ...task, bootId: readBootId() });

async function create(name: string, runtime: 'docker' | 'process', ...flags: string[]): Promise<void> {
  const { directory } = one.host;
  const where =
    runtime === 'docker'
      ? ['--mount', `type=bind,src=${directory},dst=${directory}`, BUSYBOX_IMAGE]
      : ['--runtime', 'process'];
  await one.daemon.run(
    'service',
    'create',
    '-d',
    '--name',
    name,
    '--restart-delay',
    '0s',
    ...flags,
    ...where,
    '/bin/sh',
    '-c',
    POLITE,
    flag(name),
  );
}

/** Waits until the tasks of a service, oldest first, are in these states. */
async function reaches(service: string, ...states: string[]): Promise<void> {
  const check = async (): Promise<true> => {
    const tasks = (await one.daemon.tasks(service)).toSorted((a, b) => a.meta.createdAt - b.meta.createdAt);
    assert.deepEqual(
      tasks.map(({ status }) => status.state),
      states,
    );
    return true;
  };
  await waitFor(`${service} to be ${states.join()}`, check, patient);
}

async function containers(): Promise<string[]> {
  const found = await one.engine.callJson<{ Id: string }[]>({ method: 'GET', path: '/containers/json' });
  return found.map(({ Id }) => Id);
}

test('a task that waits for its start survives a prune of its container and network', async () => {
  await one.daemon.run('network', 'create', 'app');
  writeFileSync(flag('tick'), '');
  await create('tick', 'docker', '--network', 'app', '--restart-delay', '4s', '--restart-max-attempts', '1');
  await reaches('tick', 'complete', 'ready');
  for (const kind of ['containers', 'networks'])
    await one.engine.call({ method: 'POST', path: `/${kind}/prune` });
  await reaches('tick', 'complete', 'complete');
});

test('after a shutdown, interrupted jobs run again, and those that finished without the daemon do not', async () => {
  const jobs = {
    cut: 'docker',
    done: 'docker',
    'cut-process': 'process',
    'done-process': 'process',
  } as const;
  for (const [name, runtime] of Object.entries(jobs)) await create(name, runtime, '--mode', 'replicated-job');
  for (const name of Object.keys(jobs)) await reaches(name, 'running');
  await one.daemon.stop();
  for (const name of ['done', 'done-process']) writeFileSync(flag(name), '');
  await waitFor(
    'two jobs to finish',
    async () => (await containers()).length + one.daemon.taskProcesses().length === 2,
    patient,
  );
  await one.engine.stop();
  for (const { pid } of one.daemon.taskProcesses()) {
    process.kill(-pid, 'SIGTERM');
  }
  await waitFor('the process to exit', () => one.daemon.taskProcesses().length === 0, patient);
  await one.engine.start();
  await one.daemon.start('daemon');
  for (const name of ['cut', 'cut-process']) await reaches(name, 'failed', 'running');
  for (const name of ['done', 'done-process']) await reaches(name, 'complete');
});

test('a copy of the data directory is refused, and leaves without harm to the original', async () => {
  const copy = new Daemon(one.host, 'copy');
  cpSync(one.daemon.dataDir, copy.dataDir, { recursive: true, filter: (path) => !path.endsWith('.sock') });
  const running = [await containers(), one.daemon.taskProcesses()];
  const { code, stderr } = await copy.attempt('daemon', '--listen-addr', '0.0.0.0:2399');
  assert.equal(code, 125, stderr);
  assert.match(stderr, /node \w+ is already running on .* is a copy/);
  assert.equal((await copy.attempt('leave', '--force')).code, 0);
  assert.equal(existsSync(join(copy.dataDir, 'identity.json')), false);
  assert.deepEqual([await containers(), one.daemon.taskProcesses()], running);
});

test('a restored node removes its predecessor’s tasks, but not its volumes or the tasks of a running daemon', async (t) => {
  const neighbour = new Daemon(one.host, 'neighbour');
  t.after(() => neighbour.destroy());
  const snapshot = join(one.host.directory, 'cluster.snap');
  const { address } = one.host;
  await create('db', 'docker', '--network', 'app', '--mount', 'type=volume,dst=/data');
  await reaches('db', 'running');
  await one.daemon.run('snapshot', 'save', snapshot);
  const [former, processes] = [await containers(), one.daemon.taskProcesses()];
  const volumes = async (): Promise<string[]> =>
    (
      await one.engine.callJson<{ Volumes: { Name: string }[] }>({ method: 'GET', path: '/volumes' })
    ).Volumes.map(({ Name }) => Name);
  const [volume = assert.fail('no volume')] = await volumes();
  // It joins after the snapshot, so only its running daemon protects its container.
  const token = (await one.daemon.run('join-token', '-q', 'worker')).trim();
  await neighbour.start(
    'join',
    ...engineFlags(),
    '--listen-addr',
    `${address}:2398`,
    '--token',
    token,
    `${address}:2377`,
  );
  const { nodeId } = await neighbour.call('info', {});
  const labels = {
    'swarmd.task': nodeId,
    'com.docker.swarm.node.id': nodeId,
    'swarmd.cluster': (await one.daemon.call('info', {})).clusterId,
  };
  neighbour.signal('SIGSTOP');
  const kept = await one.engine.runContainer(
    { Image: BUSYBOX_IMAGE, Cmd: ['sh', '-c', POLITE, '/never'], Labels: labels },
    `web.1.${nodeId}`,
  );

  await one.daemon.kill();
  rmSync(one.daemon.dataDir, { recursive: true });
  assert.equal(
    (await one.daemon.attempt('snapshot', 'restore', snapshot, '--advertise-addr', address)).code,
    0,
  );
  await one.daemon.start('daemon', ...engineFlags());
  const { nodeId: restored } = await one.daemon.call('info', {});
  const isUp = async (): Promise<boolean> =>
    (await one.daemon.tasks('db')).some(
      (task) => task.nodeId === restored && task.status.state === 'running',
    );
  await waitFor('db on the restored node', isUp, patient);
  await waitFor('the former process to exit', () => !processes.some(runs), patient);
  assert.deepEqual(
    (await containers()).filter((id) => id === kept || former.includes(id)),
    [kept],
  );
  assert.ok((await volumes()).includes(volume));
});
