/**
 * `npm run test:slow -- push`: 20 pushes to Gitea deploy a project on three hosts, under reads and writes.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { type EngineNode, saveLogs } from '../../e2e/lib/engine-cluster.ts';
import { makeTestBed } from '../../e2e/lib/hosts.ts';
import { waitFor } from '../../support/wait.ts';
import { step } from '../cluster.ts';
import type { Files } from './gitea.ts';
import type { Exchange } from './outside.ts';
import {
  attemptAt,
  followShop,
  outcomeOf,
  PASSWORD,
  PATIENT,
  servedVersion,
  SHOP,
  startScene,
} from './scene.ts';

const bed = await makeTestBed({ hosts: 3 });
after(() => bed.remove());
const scene = await startScene(bed);
const { home, nodes } = scene;
const repository = await followShop(scene);
await home.daemon.run('webhook', 'create', 'ops', `http://${bed.client.address}:9000/`);
const program = [process.execPath, join(import.meta.dirname, 'outside.ts')];
const outside = bed.client.spawn([...program, ...bed.hosts.map(({ address }) => address)], 'outside');

let pushes = 0;
let lost: { readonly node: EngineNode; readonly at: number } | undefined;

const original = (path: string): string => readFileSync(join(SHOP, path), 'utf8');
const code = (version: number): Files => ({ 'web/version': `${version}\n` });
const configuration = (version: number): Files => ({ 'conf/version': `${version}\n` });
const push = (files: Files): Promise<string> => repository.push(`Push ${++pushes}`, files);

/** Code that fails every write unless its migration has run. */
function migration(version: number): Files {
  const schema = `${original('web/schema.sql')}alter table orders add if not exists c${version} int;\n`;
  return { ...code(version), 'web/schema.sql': schema, 'web/column': `c${version}\n` };
}

function recorded(): (Exchange | { readonly type: string; readonly text: string })[] {
  return outside
    .output()
    .split('\n')
    .slice(0, -1)
    .map((line) => JSON.parse(line) as Exchange);
}

async function query(sql: string): Promise<string> {
  return await home.daemon.run(
    'exec',
    'shop_db',
    'env',
    `PGPASSWORD=${PASSWORD}`,
    'psql',
    '-h/tmp',
    '-Upostgres',
    '-Atc',
    sql,
  );
}

async function taskIds(service: string): Promise<string[]> {
  return (await home.daemon.tasks(`shop_${service}`)).map(({ id }) => id).sort();
}

/** Returns the attempt's log. */
async function expectOutcome(commit: string, state: string, version: string): Promise<string> {
  const attempt = await outcomeOf(scene, 'shop', commit);
  assert.equal(attempt.state, state, JSON.stringify(attempt));
  assert.ok(!attempt.log.includes(PASSWORD));
  for (const node of nodes.filter((one) => one !== lost?.node))
    assert.equal(await servedVersion(scene, node), version, `push ${pushes} through ${node.host.name}`);
  return attempt.log;
}

async function deploy(files: Files, version: string): Promise<void> {
  await expectOutcome(await push(files), 'deployed', version);
}

async function fail(files: Files, state: string, version: string): Promise<string> {
  const commit = await push(files);
  const log = await expectOutcome(commit, state, version);
  const { revision } = await attemptAt(scene, 'shop', commit);
  const subject = revision === undefined ? commit.slice(0, 12) : `stack shop revision ${revision} `;
  const hasAlert = (): boolean => recorded().some((one) => 'text' in one && one.text.includes(subject));
  await waitFor(`the alert of push ${pushes}`, hasAlert, { timeoutMs: 120_000, everyMs: 500 });
  return log;
}

/** The database has one copy, so its machine must not be the one that is lost. */
function leaderWithoutDatabase(): Promise<EngineNode> {
  const find = async (): Promise<EngineNode | undefined> => {
    const listed = await home.daemon.run('node', 'ls', '--format', '{{.ID}} {{.ManagerStatus}}');
    const id = /(\w+) Leader/.exec(listed)?.[1];
    if (id !== home.id) return nodes.find((node) => node.id === id);
    await home.daemon.stop();
    await home.daemon.start('daemon');
    return undefined;
  };
  return waitFor('another leader', find, PATIENT);
}

async function lose(node: EngineNode): Promise<void> {
  lost = { node, at: Date.now() };
  await node.host.run(['ip', 'link', 'set', 'eth0', 'down']);
  node.daemon.destroy();
  await node.engine.kill();
}

/** Whether the request was sent to the lost machine, or may have been in a task there. A write is never repeated. */
function wasOnLostMachine({ address, method, startedAt, endedAt }: Exchange): boolean {
  if (lost === undefined || endedAt < lost.at) return false;
  return address === lost.node.host.address || (method === 'POST' && startedAt < lost.at + 250);
}

test('20 pushes fail no request and lose no row', async (t) => {
  t.after(async () => {
    if (t.passed) return;
    t.diagnostic(await home.daemon.run('stack', 'commits', 'shop').catch(String));
    t.diagnostic(
      JSON.stringify(
        recorded()
          .filter((one) => 'text' in one)
          .map(({ text }) => text),
      ),
    );
    t.diagnostic(`logs: ${await saveLogs(nodes, 'shop')}`);
  });
  const database = async (): Promise<unknown> => [
    await taskIds('db'),
    await query('select pg_postmaster_start_time()'),
  ];
  const databaseAtStart = await database();

  await step(t, 'code, configuration and a migration are deployed', async () => {
    await deploy(code(1), '1/0');
    await deploy(configuration(2), '1/2');
    await deploy(migration(3), '3/2');
  });

  await step(t, 'an unused file and a broken Dockerfile restart nothing', async () => {
    const before = await taskIds('web');
    await expectOutcome(await push({ 'README.md': 'A shop.\n' }), 'unchanged', '3/2');
    const broken = { 'web/Dockerfile': `${original('web/Dockerfile')}RUN compile\n`, ...configuration(5) };
    assert.match(await fail(broken, 'failed', '3/2'), /compile: not found/);
    assert.deepEqual(await taskIds('web'), before);
    await deploy({ 'web/Dockerfile': original('web/Dockerfile'), ...code(6) }, '6/5');
  });

  await step(t, 'a crashing version and a failing migration are rolled back', async () => {
    await fail({ 'web/start.sh': 'exit 1\n', ...code(7), ...configuration(7) }, 'rolled-back', '6/5');
    await deploy({ 'web/start.sh': original('web/start.sh'), ...code(8) }, '8/7');
    await fail(
      { ...migration(9), 'web/schema.sql': 'alter table missing add c9 int;\n' },
      'rolled-back',
      '8/7',
    );
    await deploy(migration(10), '10/7');
  });

  await step(t, 'of five quick pushes, the last one serves', async () => {
    for (const version of [11, 12, 13, 14]) await push(code(version));
    await deploy(code(15), '15/7');
  });

  await step(t, 'a commit is deployed although the leader is lost during its build', async () => {
    const leader = await leaderWithoutDatabase();
    const commit = await push({
      ...code(16),
      'web/build.sh': `echo compiling; sleep 15\n${original('web/build.sh')}`,
    });
    const isCompiling = async (): Promise<boolean> =>
      (await attemptAt(scene, 'shop', commit)).log.includes('compiling');
    await waitFor('the build', isCompiling, PATIENT);
    assert.equal((await attemptAt(scene, 'shop', commit)).state, 'building');
    await lose(leader);
    await expectOutcome(commit, 'deployed', '16/7');
    await waitFor(
      'the alert',
      () => recorded().some((one) => 'type' in one && one.type === 'alert.node_lost'),
      PATIENT,
    );
  });

  await step(t, 'the two other hosts go on', async () => {
    await expectOutcome(await push({ 'README.md': 'Still a shop.\n' }), 'unchanged', '16/7');
    await deploy({ ...migration(18), 'web/build.sh': original('web/build.sh') }, '18/7');
    await deploy(configuration(19), '18/19');
    await deploy({ ...code(20), ...configuration(20) }, '20/20');
    assert.equal(pushes, 20);
  });

  await outside.stop();
  const exchanges = recorded().filter((one) => 'status' in one);
  const failed = exchanges.filter(({ status }) => status !== 200);
  const written = exchanges.filter(({ method, status }) => method === 'POST' && status === 200);
  const relayed = failed.filter(({ address }) => address !== lost?.node.host.address);
  t.diagnostic(
    `${exchanges.length} requests, ${written.length} rows; ${relayed.length} failed through the other hosts`,
  );
  const rows = new Set((await query('select id from orders')).split('\n').map(Number));
  assert.ok(written.some(({ body }) => body === '20/20'));
  assert.deepEqual(
    written.filter(({ id }) => !rows.has(id)),
    [],
  );
  assert.deepEqual(await database(), databaseAtStart);
  assert.deepEqual(
    exchanges.filter(({ body }) => /^(?:7\/|9\/|3\/5)/.test(body)),
    [],
    'a failed commit served',
  );
  assert.deepEqual(
    failed.filter((one) => !wasOnLostMachine(one)),
    [],
    `the leader was lost at ${lost?.at}`,
  );
});
