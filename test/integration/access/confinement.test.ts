/**
 * A deployer's token against a real daemon, with swarmd's CLI and Docker's. The node has no engine, so no container runs.
 * @needs docker
 */
import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import type { Daemon } from '../../e2e/lib/daemon.ts';
import { suggestedGrants } from '../../support/fixtures/ways-out.ts';
import { waitFor } from '../../support/wait.ts';
import { LocalCluster, publishedPort } from '../lib/cluster.ts';

interface Outcome {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

const ordinary = (port: number): string => `
services:
  web:
    image: web:1
    ports: ["${port}:80"]
    networks: [front, back]
    configs: [site]
    healthcheck: {test: [CMD, "true"]}
  db:
    image: db:1
    networks: [back]
    secrets: [password]
    volumes: ["db_data:/data"]
networks: {front: {}, back: {internal: true}}
volumes: {db_data: {}}
secrets: {password: {file: ./payload}}
configs: {site: {file: ./payload}}
`;
const GREEDY = 'services: {agent: {image: agent:1, cap_add: [SYS_ADMIN], volumes: ["/srv/shop:/data:ro"]}}';

let cluster: LocalCluster;
let daemon: Daemon;
let token: string;

function file(name: string, text: string): string {
  const path = join(cluster.place.directory, name);
  writeFileSync(path, text);
  return path;
}

const swarmd = (...args: string[]): Promise<Outcome> => daemon.cli(args, { env: { SWARMD_TOKEN: token } });

function docker(...args: string[]): Promise<Outcome> {
  const env = {
    DOCKER_HOST: `unix://${daemon.socketPath}`,
    DOCKER_CONFIG: join(cluster.place.directory, 'docker'),
  };
  return cluster.place.exec(['docker', ...args], { env });
}

const deploy = (client: typeof swarmd, path: string, stack: string): Promise<Outcome> =>
  client('stack', 'deploy', '--detach=true', '--resolve-image=never', '-c', path, stack);

async function succeeds(command: Promise<Outcome>): Promise<string> {
  const { code, stdout, stderr } = await command;
  assert.equal(code, 0, stdout + stderr);
  return stdout;
}

async function fails(command: Promise<Outcome>, pattern: RegExp): Promise<string> {
  const { code, stdout, stderr } = await command;
  assert.notEqual(code, 0);
  assert.match(stdout + stderr, pattern);
  return stderr;
}

before(async () => {
  cluster = new LocalCluster();
  daemon = await cluster.init();
  token = (
    await daemon.run('token', 'create', '-q', '--name', 'ci', '--role', 'deployer', '--stack', 'shop*')
  ).trim();
  mkdirSync(join(cluster.place.directory, 'docker'));
  file('docker/config.json', JSON.stringify({ HttpHeaders: { Authorization: `Bearer ${token}` } }));
  file('payload', 'text');
});
after(() => cluster.remove());

test('an ordinary file needs no grant, with either client', async () => {
  for (const [client, stack] of [
    [swarmd, 'shop1'],
    [docker, 'shop2'],
  ] as const) {
    const path = file(`${stack}.yml`, ordinary(await publishedPort()));
    await succeeds(deploy(client, path, stack));
    await succeeds(deploy(client, path, stack));
    assert.equal((await daemon.call('service.list', { stack })).length, 2);
  }
});

test('a package is confined too', async () => {
  const path = file('agent.yml', `x-package: {name: agent, version: 1.0.0}\n${GREEDY}`);
  await fails(swarmd('package', 'install', path, 'shop3'), /swarmd grant add shop3 /);
  assert.deepEqual(await daemon.call('service.list', { stack: 'shop3' }), []);
});

test('a service without a stack label is told what to add', async () => {
  for (const client of [swarmd, docker])
    await fails(
      client('service', 'create', '-d', '--no-resolve-image', '--name', 'web', 'web:1'),
      /add --label com.docker.stack.namespace=/,
    );
});

test('host access is refused, allowed by the suggested command, and locked by its removal', async () => {
  const path = file('greedy.yml', GREEDY);
  await fails(deploy(docker, path, 'shop'), /swarmd grant add shop /);
  const grants = suggestedGrants(await fails(deploy(swarmd, path, 'shop'), /swarmd grant add shop /));
  assert.deepEqual(await daemon.call('service.list', { stack: 'shop' }), []);
  await fails(swarmd('grant', 'add', 'shop', ...grants), /needs the role admin/);

  await daemon.run('grant', 'add', 'shop', ...grants);
  assert.equal(
    await succeeds(swarmd('grant', 'ls', '--format', '{{.Grant}}')),
    'bind=/srv/shop:ro\ncapability=SYS_ADMIN\n',
  );
  await succeeds(deploy(swarmd, path, 'shop'));

  const removal = await daemon.cli(['grant', 'rm', 'shop', 'capability=SYS_ADMIN']);
  assert.match(removal.stderr, /warning: service shop_agent keeps running with this access/);
  const locked = /swarmd grant add shop capability=SYS_ADMIN$/m;
  for (const [client, replicas] of [
    [swarmd, 2],
    [docker, 3],
  ] as const) {
    await fails(client('service', 'update', '-d', '--env-add', 'A=b', 'shop_agent'), locked);
    await succeeds(client('service', 'scale', '-d', `shop_agent=${replicas}`));
  }
  await waitFor('a task', async () => (await daemon.tasks('shop_agent')).length > 0);
  await fails(swarmd('exec', 'shop_agent.1', 'true'), locked);
  await succeeds(docker('stack', 'rm', 'shop'));
});
