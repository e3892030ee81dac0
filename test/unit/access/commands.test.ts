/** The commands of each role work, and make no call that is denied. */
import assert from 'node:assert/strict';
import { it, type TestContext } from 'node:test';
import { aCaller, type CallerName } from '../../support/access/scene.ts';
import { ManagedCli } from '../../support/fixtures/managed-cli.ts';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const COMPOSE = `
services:
  web:
    image: web:1
    environment: {PASSWORD: hunter2}
    ports: ['8080:80']
    secrets: [key]
    configs: [settings]
    volumes: ['data:/data']
secrets: {key: {environment: KEY}}
configs: {settings: {content: 'a=1'}}
volumes: {data: {}}
`;
const DIGEST = `sha256:${'a'.repeat(64)}`;

async function setUp(t: TestContext, compose = COMPOSE) {
  const cli = await ManagedCli.start(t);
  cli.cwd = await mkdtemp(join(tmpdir(), 'swarmd-roles-'));
  t.after(() => rm(cli.cwd, { recursive: true }));
  await writeFile(join(cli.cwd, 'compose.yml'), compose);
  cli.env['KEY'] = 'k';
  const asked: string[] = [];
  cli.askEngine = (path) => {
    asked.push(path);
    return { status: 200, body: { Descriptor: { digest: DIGEST } } };
  };
  const run = async (name: CallerName, words: string): Promise<string> => {
    const { exitCode, stdout, stderr } = await cli.runAs(aCaller(name), ...words.split(' '));
    assert.equal(exitCode, 0, `${words} as ${name}: ${stdout}${stderr}`);
    assert.deepEqual(cli.node.denials, [], `${words} as ${name}`);
    return stdout;
  };
  return { cli, run, asked };
}

const READS = [
  'service ls',
  'service ps shop_web',
  'service inspect shop_web',
  'service inspect --pretty shop_web',
  'service explain shop_web',
  'service logs shop_web',
  'stack ls',
  'stack ps shop',
  'stack services shop',
  'stack history shop',
  'node ls',
  'node ps vm',
  'node inspect vm',
  'network ls',
  'config ls',
  'image ls',
  'info',
];

it('a deployer deploys, changes and removes its stack, with pinned images', async (t) => {
  const { run, asked } = await setUp(t);
  await run('admin', 'service create -d --no-resolve-image --name theirs web:1');
  await run('deployer', 'stack deploy -d -c compose.yml shop');
  assert.match(await run('deployer', 'service inspect shop_web'), new RegExp(`web:1@${DIGEST}[^]*hunter2`));
  for (const words of READS) assert.doesNotMatch(await run('deployer', words), /theirs/, words);
  assert.doesNotMatch(await run('deployer', 'stack export shop'), /theirs/);
  await run('deployer', 'service update -d --env-add A=1 --image web:2 shop_web');
  await run('deployer', 'service scale -d shop_web=2');
  await run('deployer', 'service rollback -d shop_web');
  await run('deployer', 'up --no-wait -p shop');
  await run('deployer', 'secret ls');
  await run('deployer', 'stack rm -d shop');
  assert.deepEqual(
    asked.filter((path) => !path.startsWith('/distribution/')),
    [],
  );
});

it('a viewer reads without values, and is told which role a change needs', async (t) => {
  const { cli, run } = await setUp(t);
  await run('admin', 'stack deploy -d --resolve-image never -c compose.yml shop');
  for (const name of ['viewer', 'scoped-viewer'] as const)
    for (const words of READS) assert.doesNotMatch(await run(name, words), /hunter2/, words);
  const exported = await cli.runAs(aCaller('viewer'), 'stack', 'export', 'shop');
  assert.deepEqual([exported.exitCode, exported.stdout], [1, '']);
  assert.match(exported.stderr, /a viewer cannot export stack shop/);
  const { exitCode, stderr } = await cli.runAs(aCaller('viewer'), 'service', 'rm', 'shop_web');
  assert.notEqual(exitCode, 0);
  assert.match(stderr, /viewer \(viewer\) may not call service\.remove: it needs the role deployer/);
});

it('an operator drains a node', async (t) => {
  const { run } = await setUp(t);
  await run('operator', 'node update --availability drain --label-add zone=a vm');
  assert.match(await run('operator', 'node ls'), /Drain/);
});

it("a deployer's build is refused before anything runs, with advice", async (t) => {
  const { cli } = await setUp(t, 'services: {web: {build: .}}');
  const { exitCode, stderr } = await cli.runAs(aCaller('deployer'), 'up', '-d', '--build', '-p', 'shop');
  assert.notEqual(exitCode, 0);
  assert.match(stderr, /building \S+ needs the role admin, .*push the image to a registry/);
});
