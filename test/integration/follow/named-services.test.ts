/**
 * `up --follow URL SERVICE`, on one manager with process tasks.
 * @needs git
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { refollowCommand } from '../../../src/model/follow/source.ts';
import { TestRepository } from '../../support/git-repository.ts';
import { LocalCluster } from '../lib/cluster.ts';

const cluster = new LocalCluster();
const manager = await cluster.init();
after(() => cluster.remove());
const repository = new TestRepository(join(cluster.place.directory, 'shop'));
const composeFile = (needs: string): string => `
services:
  web: {runtime: process, command: sleep 3600, depends_on: [${needs}]}
  db: {runtime: process, command: sleep 3600}
  cache: {runtime: process, command: sleep 3600}
  tool: {runtime: process, command: "false"}
`;
repository.commit('Start', { 'compose.yaml': composeFile('db') });
const FOLLOW = ['up', '--follow', repository.path, '--monitor', '100ms', '--remove-orphans'];

async function run(args: readonly string[], exitCode = 0): Promise<string> {
  const { stdout, stderr, code } = await manager.cli(args, { cwd: '/' });
  assert.equal(code, exitCode, stderr);
  return stdout + stderr;
}

const deployed = async (): Promise<string[]> =>
  (await manager.call('service.list', { stack: 'shop' })).map(({ spec }) => spec.name).toSorted();

test('each commit deploys the named service with the dependencies that it has then', async () => {
  await run([...FOLLOW, 'web']);
  assert.deepEqual(await deployed(), ['shop_db', 'shop_web']);
  repository.commit('Use the cache', { 'compose.yaml': composeFile('db, cache') });
  await run(['stack', 'sync', 'shop']);
  assert.deepEqual(await deployed(), ['shop_cache', 'shop_db', 'shop_web']);
});

test('an unknown service leaves the settings as they were', async () => {
  assert.match(await run([...FOLLOW, 'shop'], 1), /no such service: shop/);
  const { source } = await manager.call('stack.inspect', { stack: 'shop' });
  assert.equal(source?.state, 'synced');
  assert.match(refollowCommand('shop', source.spec), / -p shop web$/);
});

test('a service that is no longer named is not an orphan', async () => {
  await run([...FOLLOW, 'db']);
  assert.deepEqual(await deployed(), ['shop_cache', 'shop_db', 'shop_web']);
});
