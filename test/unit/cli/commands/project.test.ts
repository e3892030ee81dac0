/** `swarmd up` and `swarmd down`, against managers that store stacks. */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { ManagedCli } from '../../../support/fixtures/managed-cli.ts';

const WEB = 'services: {web: {image: "nginx:${TAG:-none}"}}';

/** A command line in a directory `My App.v2` that has these files. */
async function project(t: TestContext, files: Record<string, string>) {
  const cli = await ManagedCli.start(t);
  const parent = mkdtempSync(join(tmpdir(), 'swarmd-project-'));
  t.after(() => rmSync(parent, { recursive: true }));
  const root = join(parent, 'My App.v2');
  const write = (file: string, text: string): void => {
    mkdirSync(dirname(join(root, file)), { recursive: true });
    writeFileSync(join(root, file), text);
  };
  mkdirSync(root);
  for (const [file, text] of Object.entries(files)) write(file, text);
  cli.cwd = root;
  const run = async (exitCode: number, ...args: string[]): Promise<string> => {
    const result = await cli.run(...args);
    assert.equal(result.exitCode, exitCode, result.stdout + result.stderr);
    return result.stdout + result.stderr;
  };
  return {
    cli,
    root,
    write,
    run,
    up: (...args: string[]) => run(0, 'up', '--no-wait', ...args),
    refused: (...args: string[]) => run(1, 'up', '--no-wait', ...args),
    services: async () => (await run(0, 'service', 'ls', '--format', '{{.Name}} {{.Image}}')).trim(),
  };
}

test('up reads the nearest compose file, its override and .env, and names the stack after the directory', async (t) => {
  const { cli, root, up, services } = await project(t, {
    'compose.yaml': WEB,
    'docker-compose.yml': 'services: {old: {image: x}}',
    'docker-compose.override.yml': 'services: {cache: {image: "redis:${TAG}"}}',
    '.env': 'TAG=1\n',
    'src/.env/python': '',
  });
  cli.cwd = join(root, 'src');
  const output = await up();
  assert.match(output, /warning: using \.\.\/compose\.yaml, and not \.\.\/docker-compose\.yml/);
  assert.match(output, /^\+ service myappv2_web$/m);
  assert.equal(await services(), 'myappv2_cache redis:1\nmyappv2_web nginx:1');
});

test('variables come from the environment, then the working directory, then the project', async (t) => {
  const { cli, root, up, services } = await project(t, {
    'compose.yml': WEB,
    '.env': 'TAG=project',
    'sub/.env': 'TAG=here',
    'sub/other.env': 'TAG=named',
  });
  cli.cwd = join(root, 'sub');
  const tagAfter = async (...args: string[]) => (await up(...args).then(services)).split(':')[1];
  assert.equal(await tagAfter(), 'here');
  assert.equal(await tagAfter('-f', '../compose.yml'), 'project');
  assert.equal(await tagAfter('--env-file', 'other.env'), 'named');
  cli.env['TAG'] = 'shell';
  assert.equal(await tagAfter(), 'shell');
});

test('the name is the flag, COMPOSE_PROJECT_NAME or the name in the file; COMPOSE_FILE lists the files', async (t) => {
  const { write, up, services } = await project(t, {
    'a.yml': `name: file\n${WEB}`,
    'b.yml': 'services: {web: {image: b}}',
    'compose.override.yml': 'services: {unread: {image: x}}',
    '.env': 'COMPOSE_FILE=a.yml:b.yml',
  });
  await up();
  write('.env', 'COMPOSE_FILE=a.yml:b.yml\nCOMPOSE_PROJECT_NAME=variable');
  await up();
  await up('-p', 'flag');
  assert.equal(await services(), 'file_web b\nflag_web b\nvariable_web b');
});

test('without a compose file, up and down say where they looked', async (t) => {
  const { run } = await project(t, {});
  for (const command of ['up', 'down'])
    assert.match(await run(1, command), /no compose\.yaml or docker-compose\.yml in .*My App\.v2 or above/);
});

const WITH_DATA = `
services:
  db: {image: postgres, volumes: ["data:/data"]}
  cache: {image: redis, volumes: ["data:/data"], deploy: {placement: {x-volume-affinity: preferred}}}
  web: {image: nginx, volumes: ["./site/public:/site", "/etc/ssl:/ssl"]}
volumes: {data: {}}`;

test('services stay with their volumes and relative binds', async (t) => {
  const { cli, root, up } = await project(t, { 'compose.yaml': WITH_DATA });
  assert.match(await up('--dry-run'), /^note: myappv2_web mounts .*site\/public, so it stays on this node$/m);
  assert.equal(existsSync(join(root, 'site')), false);
  await up();
  assert.ok(existsSync(join(root, 'site/public')));
  const api = cli.cliEnv().connect('');
  const call = { signal: cli.interrupt.signal };
  const { nodeId } = await api.call('info', {}, call);
  assert.deepEqual(
    (await api.call('service.list', { stack: null }, call))
      .map(({ spec: { name, task } }) => [name, task.placement.volumeAffinity, ...task.placement.constraints])
      .toSorted((a, b) => String(a).localeCompare(String(b))),
    [
      ['myappv2_cache', 'preferred'],
      ['myappv2_db', 'required'],
      ['myappv2_web', undefined, `node.id==${nodeId}`],
    ],
  );
});

test('a bind outside the project is refused for a remote daemon', async (t) => {
  const { refused, services } = await project(t, { 'compose.yaml': WITH_DATA.replace('./site', '../site') });
  assert.match(
    await refused('-H', 'ssh://server'),
    /compose\.yaml:5: services\.web\.volumes\[0\]: .*site\/public is outside the project/,
  );
  assert.equal(await services(), '');
});

test('a relative bind is refused if a constraint excludes this node', async (t) => {
  const on = (host: string): string =>
    `services:\n  web: {image: x, volumes: ["./d:/d"], deploy: {placement: {constraints: [node.hostname==${host}]}}}`;
  const { root, write, up, refused, services } = await project(t, { 'compose.yaml': on('other') });
  assert.match(
    await refused(),
    /compose\.yaml:2: services\.web\.volumes\[0\]: .* this node \(vm\), which the constraint node\.hostname==other excludes/,
  );
  assert.equal(existsSync(join(root, 'd')), false);
  assert.equal(await services(), '');
  write('compose.yaml', on('vm'));
  await up();
});

test('up warns when a service leaves the node that has its relative binds', async (t) => {
  const { run, up } = await project(t, { 'compose.yaml': WITH_DATA });
  await up();
  assert.doesNotMatch(await up(), /moves here/);
  await run(0, 'service', 'update', '-d', '--constraint-add', `node.id==${'a'.repeat(25)}`, 'myappv2_web');
  assert.match(await up(), /^warning: myappv2_web moves here from another node;/m);
});

test('conflicts with the cluster name the file and the line', async (t) => {
  const file = (service: string, network: string): string =>
    `services:\n  web: {image: x, networks: [back], ${service}}\nnetworks:\n  back: {${network}}`;
  const subnet = 'ipam: {config: [{subnet: 10.9.0.0/24}]}';
  const { write, up, refused } = await project(t, { 'compose.yaml': file('ports: ["80:80"]', subnet) });
  await up('-p', 'first');
  const output = await refused();
  assert.match(output, /compose\.yaml:2: services\.web: .*80.*first_web/);
  assert.match(output, /compose\.yaml:4: networks\.back: .*10\.9\.0\.0/);
  write('compose.yaml', file('', 'external: true'));
  assert.match(await refused(), /compose\.yaml:4: networks\.back: .*swarmd network create back/);
});

test('the difference abbreviates digests and platforms', async (t) => {
  const pinned = (digit: string): string => `services: {web: {image: "x:1@sha256:${digit.repeat(64)}"}}`;
  const { write, up } = await project(t, { 'compose.yaml': pinned('a') });
  await up();
  write('compose.yaml', pinned('b').replace('}}', ', platform: linux/arm64}}'));
  const difference = await up('--dry-run');
  assert.match(difference, /^ {4}image: x:1@sha256:a{12} -> x:1@sha256:b{12}$/m);
  assert.match(difference, /: \[\] -> \[linux\/arm64\]$/m);
});

test('up refuses while Compose runs the same project', async (t) => {
  const { cli, refused, services } = await project(t, { 'compose.yaml': WEB });
  cli.askEngine = (path) => ({
    status: 200,
    body: decodeURIComponent(path).includes('"com.docker.compose.project=myappv2"') ? [{ Id: 'a' }] : [],
  });
  assert.match(await refused(), /Docker Compose runs the project myappv2 .*"docker compose down"/);
  assert.equal(await services(), '');
});

test('a service that left the file stays until --remove-orphans', async (t) => {
  const { write, up, services } = await project(t, {
    'compose.yaml': 'services: {a: {image: x}, b: {image: x}}',
  });
  await up();
  write('compose.yaml', 'services: {a: {image: x}}');
  assert.match(await up(), /warning: not in your files: myappv2_b;/);
  assert.equal(await services(), 'myappv2_a x\nmyappv2_b x');
  await up('--remove-orphans');
  assert.equal(await services(), 'myappv2_a x');
});

test('down needs only the name, outwaits no lost node, and succeeds twice', async (t) => {
  const { cli, write, run, up, services } = await project(t, { 'compose.yaml': WEB });
  await up();
  cli.node.plan();
  const { log, nodeId } = cli.node;
  const node = log.store.get('node', nodeId);
  assert.ok(node);
  const object = { ...node, status: { ...node.status, state: 'down' as const } };
  log.apply([{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
  write('compose.yaml', 'services: {web: {image: "${REQUIRED:?}"}}');
  assert.match(await run(1, 'down', '-v'), /REQUIRED/);
  assert.match(await run(0, 'down'), /Removing service myappv2_web[^]*nodes are down.*: vm/);
  assert.equal(await services(), '');
  assert.match(await run(0, 'down'), /stack myappv2 is not deployed/);
});

test('during an upgrade, up omits the mount options that older nodes lack, and says so', async (t) => {
  const { cli, up, run } = await project(t, {
    'compose.yml': 'services: {web: {image: a, tmpfs: "/t:uid=7"}}',
  });
  cli.hidesLevel = true;
  assert.match(await up(), /warning: until all nodes are upgraded: z, Z and tmpfs options/);
  assert.doesNotMatch(await run(0, 'service', 'inspect', 'myappv2_web'), /uid=7/);
});
