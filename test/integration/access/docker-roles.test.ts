/**
 * The docker CLI as each role: its swarm commands work, and make no call that is denied.
 * @needs docker
 */
import assert from 'node:assert/strict';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { type ExecResult, execCommand } from '../../e2e/lib/processes.ts';
import { aCaller, type CallerName } from '../../support/access/scene.ts';
import { type ApiNode, startApiNode } from '../../support/api-node.ts';

const COMPOSE = `
version: '3.8'
services:
  web:
    image: web:1
    environment: {PASSWORD: hunter2}
    secrets: [key]
    configs: [settings]
secrets: {key: {file: compose.yml}}
configs: {settings: {file: compose.yml}}
`;

let node: ApiNode;
let directory: string;
before(async () => {
  node = await startApiNode();
  directory = await mkdtemp(join(tmpdir(), 'swarmd-docker-roles-'));
  await writeFile(join(directory, 'compose.yml'), COMPOSE);
});
after(async () => {
  await node.close();
  await rm(directory, { recursive: true });
});

function attempt(name: CallerName, words: string): Promise<ExecResult> {
  node.caller = aCaller(name);
  node.plan();
  const env = { DOCKER_HOST: `unix://${node.socketPath}`, DOCKER_CONFIG: directory };
  return execCommand(['docker', ...words.split(' ')], { env, cwd: directory });
}

async function docker(name: CallerName, words: string): Promise<string> {
  const { code, stdout, stderr } = await attempt(name, words);
  assert.equal(code, 0, `${words} as ${name}: ${stdout}${stderr}`);
  assert.deepEqual(node.denials, [], `${words} as ${name}`);
  return stdout;
}

const READS = [
  'info',
  'stack ls',
  'stack ps shop',
  'stack services shop',
  'service ps shop_web',
  'service inspect --pretty shop_web',
  'service logs shop_web',
  'network ls',
  'node ls',
];

test('a deployer manages its stack, a viewer reads it, and neither sees the neighbour', async () => {
  await docker('admin', 'stack deploy -c compose.yml theirs');
  await docker('deployer', 'stack deploy -c compose.yml shop');
  await docker('deployer', 'stack deploy --prune -c compose.yml shop');
  await docker('deployer', 'service update -d --env-add A=1 shop_web');
  await docker('deployer', 'service scale -d shop_web=2');
  assert.match(await docker('deployer', 'service inspect shop_web'), /PASSWORD=hunter2/);
  for (const words of READS)
    assert.doesNotMatch(await docker('scoped-viewer', words), /theirs|hunter2/, words);
  await docker('operator', 'node update --availability pause vm');
  await docker('deployer', 'stack rm shop');
  assert.equal(await docker('operator', 'stack ls --format {{.Name}}'), 'theirs\n');
});

test('a denial says what is needed', async () => {
  assert.match(
    (await attempt('deployer', 'service rm theirs_web')).stderr,
    /it has access only to the stacks shop\*/,
  );
  assert.match(
    (await attempt('operator', 'ps')).stderr,
    /may not use the node's engine .*: it needs the role admin/,
  );
});
