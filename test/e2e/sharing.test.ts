/**
 * Services that share namespaces and volumes, on two hosts with real engines.
 * @needs hosts
 */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import type { Task } from '../../src/model/objects.ts';
import { waitFor } from '../support/wait.ts';
import { Daemon, describeTask } from './lib/daemon.ts';
import { Engine } from './lib/engine.ts';
import { type Host, makeTestBed, type TestBed } from './lib/hosts.ts';
import { BUSYBOX_IMAGE, makeBusyboxImage } from './lib/images.ts';

/** Busybox with `VOLUME /image`. */
const VOLUME_IMAGE = 'swarmd-test/volume:1';

let bed: TestBed;
let manager: Daemon;
let worker: Daemon;

async function startEngine(host: Host): Promise<string[]> {
  await host.run(['hostname', `node-${host.index}`]);
  const engine = new Engine(host);
  await engine.start();
  await makeBusyboxImage(engine);
  const json = { Image: BUSYBOX_IMAGE, Volumes: { '/image': {} } };
  const { Id } = await engine.callJson<{ Id: string }>({ method: 'POST', path: '/containers/create', json });
  await engine.call({ method: 'POST', path: `/commit?container=${Id}&repo=${VOLUME_IMAGE}` });
  return ['--advertise-addr', host.address, '--engine-host', `unix://${engine.socketPath}`];
}

before(async () => {
  bed = await makeTestBed({ hosts: 2 });
  const [one, two] = bed.hosts as [Host, Host];
  const [first, second] = await Promise.all([startEngine(one), startEngine(two)]);
  [manager, worker] = [new Daemon(one, 'node'), new Daemon(two, 'node')];
  await manager.start('init', ...first);
  const token = (await manager.run('join-token', '-q', 'worker')).trim();
  await worker.start('join', ...second, '--token', token, `${one.address}:2377`);
});
after(() => bed.remove());

const runs = (script: string, more: object = {}): object => ({
  image: BUSYBOX_IMAGE,
  command: ['sh', '-c', script],
  stop_signal: 'KILL',
  ...more,
});

async function deploy(stack: string, content: object): Promise<void> {
  const file = join((bed.hosts[0] as Host).directory, `${stack}.yml`);
  writeFileSync(file, JSON.stringify(content));
  await manager.run('stack', 'deploy', '-c', file, stack);
}

/** The running task of a service, other than `old`. */
function runningTask(service: string, old?: Task): Promise<Task> {
  const look = async (): Promise<Task> => {
    const tasks = await manager.tasks(service);
    const isUp = ({ id, status, desiredState }: Task): boolean =>
      id !== old?.id && status.state === 'running' && desiredState === 'running' && status.healthy !== false;
    return tasks.find(isUp) ?? assert.fail(tasks.map(describeTask).join('\n'));
  };
  return waitFor(`a task of ${service}`, look, { timeoutMs: 60_000 });
}

function exec(service: string, script: string): Promise<string> {
  return waitFor(`${script} in ${service}`, () => manager.run('exec', service, 'sh', '-c', script));
}

async function hostOf(service: string): Promise<string> {
  const { nodeId } = await runningTask(service);
  return /"hostname": *"(.*?)"/.exec(await manager.run('node', 'inspect', nodeId))?.[1] ?? '';
}

const NAMESPACES = 'for one in net ipc pid; do readlink /proc/self/ns/$one; done';

test("classic Swarm's constraint on one member places the whole group", async () => {
  await deploy('classic', {
    version: '2',
    services: {
      client: runs('sleep 3600', {
        volumes_from: ['files'],
        network_mode: 'service:router',
        environment: ['constraint:node==node-1'],
      }),
      files: runs('sleep 3600', { environment: ['constraint:node==/node-[12]/'] }),
      router: runs('sleep 3600', { environment: ['constraint:node==~node-2'] }),
    },
  });
  for (const service of ['client', 'files', 'router'])
    assert.equal(await hostOf(`classic_${service}`), 'node-1');
  assert.doesNotMatch(await exec('classic_client', 'env'), /constraint/);
  await manager.run('stack', 'rm', 'classic');
});

test('a sharer has the namespaces, ports, names and volumes of its providers', async () => {
  await deploy('s', {
    services: {
      vpn: runs('sleep 3600', {
        ports: ['8080:80'],
        // The bind mount contains the engine's own directory, for which the engine chooses the propagation.
        volumes: ['/state', `${bed.directory}:/host:ro`],
        secrets: ['key'],
        environment: ['constraint:node==~node-2'],
        deploy: { restart_policy: { delay: '100ms' } },
      }),
      data: runs('echo from-data > /image/index.html', { image: VOLUME_IMAGE }),
      app: runs('httpd -f -h /image', {
        network_mode: 'service:vpn',
        ipc: 'service:vpn',
        pid: 'service:vpn',
        volumes_from: ['data:ro', 'vpn'],
        deploy: { restart_policy: { delay: '100ms' } },
        'x-probes': { readiness: { http: { port: 80 }, interval: '200ms' } },
      }),
      tail: runs('sleep 3600', { network_mode: 'service:app', volumes_from: ['app'] }),
      other: runs('sleep 3600', { environment: ['affinity:container!=~s_vpn*'] }),
    },
    secrets: { key: { content: 'sesame' } },
  });
  assert.equal(await hostOf('s_app'), 'node-2');
  await assertServing();
  assert.equal(await exec('s_other', 'wget -qO- app && wget -qO- s_app'), 'from-data\nfrom-data\n');
  assert.match(await exec('s_app', 'nslookup -type=a other'), /Name:\s+other/);
  assert.match(await exec('s_app', 'touch /image/x 2>&1; echo written > /state/x'), /Read-only/);
  assert.equal(await exec('s_vpn', 'cat /state/x'), 'written\n');
  assert.equal(await exec('s_tail', 'cat /state/x /image/index.html'), 'written\nfrom-data\n');
  assert.match(await exec('s_tail', 'ls /host'), /^h1$/m);
  assert.equal(await exec('s_app', 'test -e /run/secrets/key || echo private'), 'private\n');
  const forward = manager.follow(['port-forward', 's_app', '9080:80'], 'forward');
  const forwarded = await waitFor('the forwarded port', () =>
    (bed.hosts[0] as Host).fetch('http://127.0.0.1:9080/'),
  );
  assert.equal(forwarded.body, 'from-data\n');
  await forward.stop();
});

async function assertServing(): Promise<void> {
  await runningTask('s_tail');
  assert.equal(await exec('s_app', NAMESPACES), await exec('s_vpn', NAMESPACES));
  assert.equal(await exec('s_tail', 'wget -qO- 127.0.0.1'), 'from-data\n');
  const { address } = bed.hosts[0] as Host;
  const { body } = await waitFor('the published port', () => bed.client.fetch(`http://${address}:8080/`));
  assert.equal(body, 'from-data\n');
}

test("the tasks survive a restart of their node's daemon, and follow a provider that is replaced", async () => {
  const before = await runningTask('s_tail');
  worker.signal('SIGUSR2');
  await worker.ended();
  await worker.start('daemon');
  await assertServing();
  assert.equal((await runningTask('s_tail')).id, before.id);

  await manager.run('service', 'update', '--detach', '--force', 's_vpn');
  await runningTask('s_tail', before);
  await assertServing();
});

test('the group leaves a drained node together, and its data container runs again', async () => {
  const before = await runningTask('s_tail');
  await manager.run('node', 'update', '--availability', 'drain', 'node-2');
  await runningTask('s_tail', before);
  assert.equal(await hostOf('s_app'), 'node-1');
  await assertServing();
});

test('a task that dies with the provider of its PID namespace has not failed', async () => {
  const owner = runs('until [ -e /crash ]; do sleep 0.1; done; exit 1', {
    deploy: { restart_policy: { delay: '0s' } },
  });
  await deploy('pids', { services: { owner, guest: runs('sleep 600', { pid: 'service:owner' }) } });
  const guest = await runningTask('pids_guest');
  await manager.run('exec', '-d', 'pids_owner', 'touch', '/crash');
  await runningTask('pids_guest', guest);
  const { status } = await manager.call('task.inspect', { ref: guest.id });
  assert.equal(status.state, 'shutdown');
});

test('a one-off that loses its client has not failed', async () => {
  await deploy('lone', { services: { app: runs('sleep 600') } });
  const file = join((bed.hosts[0] as Host).directory, 'lone.yml');
  const client = manager.follow(['compose', '-p', 'lone', '-f', file, 'run', '-T', 'app'], 'client');
  const status = async (): Promise<Task['status'] | undefined> =>
    (await manager.tasks('lone_app-run-1'))[0]?.status;
  await waitFor('the command', async () => (await status())?.state === 'running');
  client.kill('SIGKILL');
  await waitFor('its stop', async () => (await status())?.state !== 'running');
  assert.partialDeepStrictEqual(await status(), {
    state: 'shutdown',
    error: 'stopped by swarmd: its client disconnected',
  });
});
