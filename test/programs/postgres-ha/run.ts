/**
 * `npm run test:slow -- postgres-ha`: examples/postgres-ha takes numbered writes while it loses its primary
 * in three ways.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import type { EngineNode } from '../../e2e/lib/engine-cluster.ts';
import { waitFor } from '../../support/wait.ts';
import { type Cluster, partition, startCluster, step } from '../cluster.ts';
import { Database, PASSWORD } from '../one-writer/database.ts';
import { makeBaseImage } from './base-image.ts';

const EXAMPLE = join(import.meta.dirname, '../../../examples/postgres-ha');
const SLOW = { timeoutMs: 600_000, everyMs: 2_000 };

async function swarmd({ daemon }: EngineNode, args: readonly string[], input = ''): Promise<string> {
  const { code, stdout, stderr } = await daemon.cli(args, { input, timeoutMs: SLOW.timeoutMs });
  assert.equal(code, 0, stdout + stderr);
  return stdout;
}

async function containerOf(node: EngineNode, service: string): Promise<string> {
  return (await node.docker('ps', '-qf', `label=com.docker.swarm.service.name=pg_${service}`)).trim();
}

async function inTask(node: EngineNode, service: string, ...argv: string[]): Promise<string> {
  return (await node.docker('exec', await containerOf(node, service), ...argv)).trim();
}

function sql(node: EngineNode, query: string): Promise<string> {
  return inTask(node, 'db', 'psql', '-XAtc', query);
}

/** Waits until a primary streams to both standbys, and etcd names the one that may take over. That comes seconds later. */
function settledPrimary({ nodes }: Cluster): Promise<EngineNode> {
  const query = "select sync_state from pg_stat_replication where state = 'streaming' order by 1";
  const find = async (): Promise<EngineNode | undefined> => {
    const primary = nodes[(await Promise.all(nodes.map((node) => sql(node, query)))).indexOf('async\nsync')];
    const members = primary && (await inTask(primary, 'db', 'with-secrets', 'patronictl', 'list'));
    return members?.includes('Sync Standby') ? primary : undefined;
  };
  return waitFor('a primary with two standbys', find, SLOW);
}

async function etcdIds(node: EngineNode): Promise<Set<string>> {
  const members = await inTask(node, 'etcd', 'curl', '-fsS', '127.0.0.1:2380/members');
  return new Set(members.match(/"id":\d+/g));
}

async function deploy({ nodes: [manager] }: Cluster): Promise<void> {
  await makeBaseImage(manager, join(EXAMPLE, 'image/Dockerfile'));
  for (const name of ['postgres', 'replication', 'patroni', 'etcd'])
    await swarmd(
      manager,
      ['secret', 'create', `pg_${name}`, '-'],
      `${name === 'postgres' ? PASSWORD : `${name}-$"secret`}\n`,
    );
  const files = ['-c', join(EXAMPLE, 'compose.yml'), '-c', join(import.meta.dirname, 'published.yml')];
  await swarmd(manager, ['stack', 'deploy', '--build', '--detach=false', ...files, 'pg']);
  await assert.rejects(inTask(manager, 'etcd', 'etcdctl', 'get', '/service/'), /user name is empty/);
  await assert.rejects(inTask(manager, 'db', 'curl', '-fsSd', '{}', '127.0.0.1:8008/reload'), /401/);
  assert.match(await swarmd(manager, ['exec', 'pg_db.1', 'with-secrets', 'patronictl', 'list']), /Leader/);
}

/** Returns once the primary holds a commit that no standby has, which asynchronous replication would acknowledge. */
async function isolate({ bed }: Cluster, primary: EngineNode): Promise<() => Promise<unknown>> {
  const repair = await partition(bed, primary);
  const waiting = "select count(*) > 0 from pg_stat_activity where wait_event = 'SyncRep'";
  await waitFor('a commit that waits for its standby', async () => (await sql(primary, waiting)) === 't');
  return repair;
}

async function loseMachine(cluster: Cluster, database: Database): Promise<void> {
  const victim = await settledPrimary(cluster);
  const survivor = cluster.nodes.find((node) => node !== victim) ?? assert.fail();
  const idsBefore = await etcdIds(survivor);
  const list = async (...args: string[]): Promise<string[]> =>
    (await victim.docker(...args)).trim().split('\n');
  const volumes = await list('volume', 'ls', '-qf', 'name=pg_');
  assert.equal(volumes.length, 2);
  const repair = await isolate(cluster, victim);
  await victim.daemon.kill();
  await victim.docker('rm', '--force', ...(await list('ps', '-aq')));
  await victim.docker('volume', 'rm', ...volumes);
  await database.verify();

  await swarmd(survivor, ['volume', 'abandon', ...volumes]);
  await repair();
  await victim.daemon.start('daemon', '--engine-host', `unix://${victim.engine.socketPath}`);
  assert.notEqual(await settledPrimary(cluster), victim);
  await waitFor('etcd', () => inTask(victim, 'etcd', 'curl', '-fsS', '127.0.0.1:2379/health'), SLOW);
  const ids = await etcdIds(victim);
  assert.deepEqual([ids.size, ids.difference(idsBefore).size], [3, 1]);
}

async function cutOff(cluster: Cluster, database: Database): Promise<void> {
  const victim = await settledPrimary(cluster);
  const repair = await isolate(cluster, victim);
  await database.verify();
  await repair();
  assert.notEqual(await settledPrimary(cluster), victim);
}

async function update(cluster: Cluster): Promise<void> {
  const primary = await settledPrimary(cluster);
  const log = primary.daemon.follow(['service', 'logs', '--follow', 'pg_db'], 'members');
  const force = (name: string): Promise<string> => swarmd(primary, ['service', 'update', '--force', name]);
  await Promise.all(['pg_db', 'pg_etcd'].map(force));
  assert.match(log.output(), /switchover: demot/);
  await log.stop();
}

test('examples/postgres-ha keeps every acknowledged commit', async (t) => {
  const cluster = await startCluster(t, 'postgres');
  await step(t, 'it starts, and requires passwords', () => deploy(cluster));
  const database = new Database(cluster.bed, 'postgres-ha', 5432);
  await database.createTable();
  const done = new AbortController();
  const writer = database.write(done.signal);
  try {
    await database.verify();
    for (const [name, disrupt] of [
      ["the primary's machine is lost, and its members are rebuilt on empty volumes", loseMachine],
      ['a primary that was cut off returns as a standby', cutOff],
      ['an update switches over', update],
    ] as const)
      await step(t, name, () => disrupt(cluster, database).then(() => database.verify()));
  } catch (error) {
    for (const { host, daemon } of cluster.nodes) {
      t.diagnostic(`${host.name}:\n${daemon.log().slice(-4_000)}`);
      t.diagnostic(await daemon.run('stack', 'ps', '--no-trunc', 'pg').catch(String));
    }
    const logs = 'for id in $(docker -H $0 ps -q); do docker -H $0 logs --tail 25 $id 2>&1; done';
    for (const { host, engine } of cluster.nodes)
      t.diagnostic(await host.run(['sh', '-c', logs, `unix://${engine.socketPath}`]));
    throw error;
  } finally {
    done.abort();
    await writer;
  }
  await waitFor('the same rows on all members', async () => {
    const tables = await Promise.all(cluster.nodes.map((node) => sql(node, 'table writes order by n')));
    return new Set(tables).size === 1;
  });
  t.diagnostic(`${database.rows} acknowledged rows`);
});
