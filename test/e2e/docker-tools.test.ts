/**
 * Real Ansible and real Traefik, used as their tutorials say, on a manager and a worker. The tests build on one another.
 * @needs tunnel ansible traefik
 */
import assert from 'node:assert/strict';
import { chownSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import Docker from 'dockerode';
import { waitFor } from '../support/wait.ts';
import { Daemon } from './lib/daemon.ts';
import { Engine } from './lib/engine.ts';
import { type Host, makeTestBed, type TestBed } from './lib/hosts.ts';
import { BUSYBOX_IMAGE, makeBusyboxImage } from './lib/images.ts';

const PLAYBOOK = join(import.meta.dirname, 'lib/docker-tools-playbook.yml');
const SOCKET_GROUP = 4321;
const SLOW = { timeoutMs: 60_000 };

interface Node {
  readonly host: Host;
  readonly engine: Engine;
  readonly daemon: Daemon;
  readonly docker: Docker;
}

let bed: TestBed;
let manager: Node;
let worker: Node;

async function startNode(host: Host): Promise<Node> {
  const [engine, daemon] = [new Engine(host), new Daemon(host, 'node')];
  await engine.start();
  chownSync(engine.socketPath, 0, SOCKET_GROUP);
  await makeBusyboxImage(engine);
  const node = { host, engine, daemon, docker: new Docker({ socketPath: daemon.socketPath }) };
  await startDaemon(node);
  return node;
}

function startDaemon({ daemon, engine }: Node): Promise<void> {
  return daemon.start('daemon', '--engine-host', `unix://${engine.socketPath}`);
}

before(async () => {
  bed = await makeTestBed({ hosts: 2 });
  [manager, worker] = (await Promise.all(bed.hosts.map(startNode))) as [Node, Node];
});
after(() => bed.remove());

/** Reads the node and writes it back at once, as provisioning scripts do. */
async function labelNode(hostname: string): Promise<void> {
  const node = manager.docker.getNode(hostname);
  const { Status, Spec, Version } = await node.inspect();
  assert.equal(Status.State, 'ready');
  const change: object = { ...Spec, Labels: { seen: 'yes' }, version: Version.Index };
  await node.update(change);
}

test('a node is ready and can be updated as soon as init or join has returned', async () => {
  await manager.docker.swarmInit({ AdvertiseAddr: manager.host.address });
  await labelNode('h1');
  const { JoinTokens } = await manager.docker.swarmInspect();
  const remote = { RemoteAddrs: [`${manager.host.address}:2377`], JoinToken: JoinTokens.Worker };
  await worker.docker.swarmJoin({ AdvertiseAddr: worker.host.address, ...remote });
  await labelNode('h2');
});

/** Runs the playbook; returns its output. */
async function play(): Promise<string> {
  const { host, daemon } = manager;
  const traefik = realpathSync((await host.run(['sh', '-c', 'command -v traefik'])).trim());
  // Traefik uses no library, but names the dynamic loader, which the image lacks.
  const [loader] = /\/\S*\/ld-\S+/.exec(await host.run(['ldd', '/bin/sh'])) ?? [];
  const variables = { image: BUSYBOX_IMAGE, traefik, loader, ansible_python_interpreter: '/usr/bin/python3' };
  const env = {
    DOCKER_HOST: `unix://${daemon.socketPath}`,
    HOME: host.directory,
    LC_ALL: 'C.UTF-8',
    ANSIBLE_PIPELINING: 'true',
    ANSIBLE_REMOTE_TEMP: join(host.directory, 'ansible'),
  };
  // Ansible insists on blocking standard streams, which Node's pipes are not.
  const script = 'set -o pipefail; ansible-playbook -i localhost, --diff -e "$0" "$1" </dev/null 2>&1 | cat';
  return await host.run(['bash', '-c', script, JSON.stringify(variables), PLAYBOOK], {
    env,
    timeoutMs: 180_000,
  });
}

test('Ansible changes nothing in its second run', async () => {
  assert.match(await play(), /ok=7 +changed=7 /);
  assert.match(await play(), /ok=7 +changed=0 /);
});

async function routed(hostname: string): Promise<void> {
  const url = `http://${manager.host.address}:8000/`;
  const ask = async (): Promise<boolean> => {
    const answer = await bed.client.fetch(url, { args: ['-H', `Host: ${hostname}`] });
    assert.deepEqual(answer, { status: 200, body: 'hello from the app' });
    return true;
  };
  await waitFor(`Traefik to route ${hostname}`, ask, SLOW);
}

/** The process of a service's only running container. */
async function pidOf(service: string): Promise<number> {
  const [task] = await manager.daemon.waitForRunning(service, 1, SLOW.timeoutMs);
  assert.ok(task?.status.container !== undefined);
  return task.status.container.pid;
}

test('Traefik finds services through /var/run/docker.sock, also after the daemon crashed', async () => {
  await routed('app.test');
  const pid = await pidOf('traefik');
  await manager.daemon.kill();
  await startDaemon(manager);
  const rule = 'traefik.http.routers.app.rule=Host(`renamed.test`)';
  await manager.daemon.run('service', 'update', '--detach', '--label-add', rule, 'app');
  await routed('renamed.test');
  assert.equal(await pidOf('traefik'), pid, 'it is the same container');
});

/** Starts a service on the worker that mounts `source`; returns its process. */
async function mounting(name: string, source: string, ...flags: readonly string[]): Promise<number> {
  const mount = ['--mount', `type=bind,src=${source},dst=/api.sock,ro`, '--constraint', 'node.role==worker'];
  await manager.daemon.run(
    'service',
    'create',
    '--detach',
    '--name',
    name,
    ...mount,
    ...flags,
    BUSYBOX_IMAGE,
  );
  return await pidOf(name);
}

const socketIn = (pid: number): string => `/proc/${pid}/root/api.sock`;

async function swarmStateIn(pid: number): Promise<string> {
  return (await new Docker({ socketPath: socketIn(pid) }).info()).Swarm.LocalNodeState;
}

test('on a worker the socket serves the engine, keeps its permissions and outlives a restart', async () => {
  const [agent, own, optedOut] = await Promise.all([
    mounting('agent', worker.engine.socketPath),
    mounting('own', worker.daemon.socketPath),
    mounting('opted-out', worker.engine.socketPath, '--container-label', 'swarmd.docker-socket=engine'),
  ]);
  assert.equal(await swarmStateIn(optedOut), 'inactive');
  worker.daemon.signal('SIGUSR2');
  await worker.daemon.ended();
  await startDaemon(worker);

  for (const pid of [agent, own]) {
    assert.equal(await waitFor('the socket', () => swarmStateIn(pid), SLOW), 'active');
    const { gid, mode } = statSync(socketIn(pid));
    assert.deepEqual([gid, mode], [SOCKET_GROUP, statSync(worker.engine.socketPath).mode]);
    assert.match(readFileSync(`/proc/${pid}/mountinfo`, 'utf8'), / \/api\.sock ro,/);
  }
  const inside = new Docker({ socketPath: socketIn(agent) });
  assert.ok((await inside.listContainers()).some(({ Names }) => Names[0]?.startsWith('/agent.1.')));
  await assert.rejects(inside.listServices(), /503.*not a swarm manager/s);
});
