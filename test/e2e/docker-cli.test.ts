/**
 * Docker's own command on two hosts with real engines: on one the answers that Docker's Swarm mode gave, then a cluster
 * of both, made and taken apart by `docker swarm`.
 * @needs hosts
 */
import assert from 'node:assert/strict';
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { answersFile, clientVersion, unexpectedDifferences } from '../support/docker/responses.ts';
import { type Answer, answersOf, DockerSide } from '../support/docker/side.ts';
import { steps } from '../support/docker/steps.ts';
import { waitFor } from '../support/wait.ts';
import { Daemon } from './lib/daemon.ts';
import { Engine } from './lib/engine.ts';
import { type Host, makeTestBed, type TestBed } from './lib/hosts.ts';
import { BUSYBOX_IMAGE, makeBusyboxImage } from './lib/images.ts';
import { execChecked } from './lib/processes.ts';

const COMMAND = '/usr/bin/docker';

interface Node {
  readonly host: Host;
  readonly engine: Engine;
  readonly daemon: Daemon;
  readonly directory: string;
}

let bed: TestBed;
let nodes: readonly [Node, Node];

before(async () => {
  bed = await makeTestBed({ hosts: 2 });
  nodes = (await Promise.all(
    bed.hosts.map(async (host) => {
      const engine = new Engine(host);
      await engine.start();
      // What publishes port 80 answers on it, with the name of its host.
      await makeBusyboxImage(engine, 'hostname > /tmp/index.html; httpd -p 80 -h /tmp');
      const daemon = new Daemon(host, 'node');
      await daemon.start('daemon', '--engine-host', `unix://${engine.socketPath}`);
      const directory = join(host.directory, 'client');
      mkdirSync(directory);
      return { host, engine, daemon, directory };
    }),
  )) as [Node, Node];
  await docker(nodes[0], 'swarm', 'init', '--advertise-addr', nodes[0].host.address);
});
after(() => bed.remove());

/** Runs a command that must succeed against a node's daemon. */
async function docker({ daemon, directory }: Node, ...args: readonly string[]): Promise<string> {
  const env = { DOCKER_HOST: `unix://${daemon.socketPath}`, DOCKER_CONFIG: directory };
  return (await execChecked([COMMAND, ...args], { env })).trim();
}

/** Replaces the log drivers of the engine that was recorded with those of the engine under test, which has others. */
function withLogDrivers(recording: string, drivers: readonly string[]): Record<string, Answer> {
  return JSON.parse(recording, (key, value: unknown) => {
    if (typeof value === 'string') return value.replace(/^( Log: +)awslogs, .*$/m, `$1${drivers.join(', ')}`);
    if (key !== 'Plugins' || !Array.isArray(value)) return value;
    const others = (value as { Type: string }[]).filter(({ Type }) => Type !== 'Log');
    return [...drivers.map((Name) => ({ Type: 'Log', Name })), ...others];
  }) as Record<string, Answer>;
}

test('every response matches Docker’s Swarm mode or differs intentionally', async () => {
  const [{ host, engine, daemon, directory }] = nodes;
  const { Version } = await engine.callJson<{ Version: string }>({ method: 'GET', path: '/version' });
  const side = new DockerSide({
    command: COMMAND,
    socketPath: daemon.socketPath,
    hostname: host.name,
    directory,
    own: { [Version]: '<engine version>' },
  });
  const found = await answersOf(side, steps);
  const file = answersFile(await clientVersion(COMMAND));
  const { Plugins } = await engine.callJson<{ Plugins: { Log: string[] } }>({ method: 'GET', path: '/info' });
  const expected = withLogDrivers(readFileSync(file, 'utf8'), Plugins.Log);
  assert.deepEqual(unexpectedDifferences(expected, found), []);
});

test('a second host joins, runs tasks, is drained and leaves', async () => {
  const [one, two] = nodes;
  const token = await docker(one, 'swarm', 'join-token', '-q', 'worker');
  const joined = await docker(two, 'swarm', 'join', '--token', token, `${one.host.address}:2377`);
  assert.equal(joined, 'This node joined a swarm as a worker.');
  const list = ['node', 'ls', '--format', '{{.Hostname}} {{.Status}} {{.Availability}}'];
  await waitFor('both nodes', async () => {
    const lines = (await docker(one, ...list)).split('\n').toSorted();
    return lines.join() === `${one.host.name} Ready Active,${two.host.name} Ready Active`;
  });
  const flags = ['--no-resolve-image', '--name', 'web-two', '--stop-grace-period', '1s', '-p', '8090:80'];
  await docker(one, 'service', 'create', ...flags, '--replicas', '4', BUSYBOX_IMAGE);
  const places = async (): Promise<string[]> => {
    const running = ['--filter', 'desired-state=running', '--format', '{{.Node}} {{.CurrentState}}'];
    const lines = (await docker(one, 'service', 'ps', ...running, 'web-two')).split('\n');
    return lines.map((line) => line.split(' ', 2).join(' ')).toSorted();
  };
  const [here, there] = [`${one.host.name} Running`, `${two.host.name} Running`];
  assert.deepEqual(await places(), [here, here, there, there]);
  for (const { host } of nodes) {
    const { status, body } = await bed.client.fetch(`http://${host.address}:8090/`);
    assert.equal(status, 200, body);
  }
  await containersMeet();
  await docker(one, 'node', 'update', '--availability', 'drain', two.host.name);
  await waitFor('all on the first host', async () => (await places()).every((place) => place === here));
  assert.match(await docker(two, 'swarm', 'leave'), /^Node left the swarm\.$/);
  assert.equal(await docker(two, 'info', '--format', '{{.Swarm.LocalNodeState}}'), 'inactive');
  await waitFor('the node to be down', async () => /Down/.test(await docker(one, ...list)));
  await docker(one, 'node', 'rm', two.host.name);
  await docker(one, 'service', 'rm', 'web-two');
  assert.match(await docker(one, 'swarm', 'leave', '--force'), /^Node left the swarm\.$/);
});

/** Standalone containers reach each other over a cluster network, from the worker and from the manager. */
async function containersMeet(): Promise<void> {
  await docker(nodes[0], 'network', 'create', '-d', 'overlay', '--attachable', 'shared');
  const template = '{{range $name, $at := .NetworkSettings.Networks}}{{$name}} {{$at.IPAddress}}\n{{end}}';
  for (const node of nodes) {
    await docker(node, 'run', '-d', '--name', 'tool', BUSYBOX_IMAGE);
    await docker(node, 'network', 'connect', 'shared', 'tool');
  }
  for (const [at, node] of nodes.entries()) {
    const other = nodes[1 - at] as Node;
    const address = await waitFor('an address', async () => {
      const networks = await docker(other, 'inspect', '--format', template, 'tool');
      return /^shared (\S+)$/m.exec(networks)?.[1];
    });
    await waitFor('the other container', () => docker(node, 'exec', 'tool', 'ping', '-c1', '-W2', address));
  }
  for (const node of nodes) {
    const members = ['network', 'inspect', '--format', '{{range .Containers}}{{.Name}}{{end}}', 'shared'];
    assert.equal(await docker(node, ...members), 'tool');
    assert.equal(await docker(node, 'ps', '--filter', 'network=shared', '--format', '{{.Names}}'), 'tool');
  }
  // Compose compares these two ids, and recreates the container if they differ.
  assert.equal(
    await docker(nodes[0], 'inspect', '--format', '{{.NetworkSettings.Networks.shared.NetworkID}}', 'tool'),
    await docker(nodes[0], 'network', 'inspect', '--format', '{{.Id}}', 'shared'),
  );
  // As in `compose down`, the second container is removed while it is connected.
  await docker(nodes[0], 'network', 'disconnect', 'shared', 'tool');
  for (const node of nodes) await docker(node, 'rm', '-f', 'tool');
  await docker(nodes[0], 'network', 'rm', 'shared');
}
