/**
 * `up --follow` of a project that `up` deployed with values that git ignores, on one manager with process tasks.
 * @needs git
 */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { TestRepository } from '../../support/git-repository.ts';
import { LocalCluster } from '../lib/cluster.ts';

const cluster = new LocalCluster();
const manager = await cluster.init();
after(() => cluster.remove());
const repository = new TestRepository(join(cluster.place.directory, 'checkout'));
repository.commit('Start', {
  '.gitignore': '*.env\n',
  '.env': '\uFEFFPASSWORD="PLANTED 1"\r\n',
  'app.env': 'KEY=PLANTED2\n',
  'unused.env': 'A=1\n',
  'compose.yaml': `
name: shop
services:
  web:
    runtime: process
    command: sleep 3600
    env_file: [{path: app.env, required: false}]
    environment: {PASSWORD: "\${PASSWORD:-default}"}
`,
});
const FOLLOW = ['up', '--follow', repository.path, '--monitor', '100ms'];

async function run(args: readonly string[], exitCode = 0, cwd = repository.path, env = {}): Promise<string> {
  const { stdout, stderr, code } = await manager.cli(args, { cwd, env });
  assert.equal(code, exitCode, stderr);
  assert.doesNotMatch(stdout + stderr, /PLANTED/);
  return stdout + stderr;
}

const variables = async (): Promise<string[]> =>
  (await manager.call('service.inspect', { ref: 'shop_web' })).spec.task.container.env.toSorted();

test('elsewhere, the password does not become its default', async () => {
  await run(['up', '-q', '--monitor', '100ms']);
  assert.match(await run(FOLLOW, 1, '/'), /\n {2}shop_web: variable KEY, variable PASSWORD\n/);
});

test('the checkout gives the ignored values that the project uses, and nothing of the shell', async () => {
  assert.match(await run(FOLLOW, 1, repository.path, { PASSWORD: 'PLANTED' }), /only if you add -e PASSWORD/);
  assert.match(await run(FOLLOW), /not in git: PASSWORD, app.env\n/);
  writeFileSync(join(repository.path, '.env'), 'PASSWORD=development\n');
  assert.match(await run(FOLLOW), /.env is not sent/);
  assert.deepEqual(await variables(), ['KEY=PLANTED2', 'PASSWORD=PLANTED 1']);
});

test('a change of values is deployed, and no record has them', async () => {
  await run(['stack', 'values', 'shop', '-e', 'PASSWORD', '--rm', 'app.env'], 0, '/', {
    PASSWORD: 'PLANTED3',
  });
  assert.deepEqual(await variables(), ['PASSWORD=PLANTED3']);
  assert.equal(await run(['stack', 'values', 'shop', '-q']), 'PASSWORD\n');
  assert.match(await run(['stack', 'commits', 'shop']), /refused[^]*deployed +\d+ +Start\n$/);
  assert.match(await run(['stack', 'commits', 'shop', 'last']), /: Start\n[^]*Outcome: deployed/);
  assert.match(await run(['audit', '--format', 'json']), /source.setValues/);
});

test('a flag that cannot apply to each commit is refused by name', async () => {
  assert.match(await run([...FOLLOW, '--no-build'], 125), /--no-build cannot be combined with --follow/);
});
