/** Managers with BuildKit, and beside them a registry and Gitea, which reaches the dashboard by its host name. */
import assert from 'node:assert/strict';
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { buildExecutable } from '../../../bench/lib/bed.ts';
import { type Attempt, isOpen } from '../../../src/model/follow/attempt.ts';
import { type EngineNode, startEngineCluster } from '../../e2e/lib/engine-cluster.ts';
import type { TestBed } from '../../e2e/lib/hosts.ts';
import { missingFor, thisMachine } from '../../support/needs.ts';
import { makePostgresImage } from '../../support/postgres-image.ts';
import { waitFor } from '../../support/wait.ts';
import { CACHE, condaPrefix } from '../downloads.ts';
import { createRepository, type Repository, startGitea, writeFiles } from './gitea.ts';

export const PATIENT = { timeoutMs: 400_000, everyMs: 250 };
export const SHOP = join(import.meta.dirname, 'shop');
export const PASSWORD = 'not-in-git';
export const REGISTRY = '10.77.0.254:5000';
export const BASE_IMAGE = `${REGISTRY}/postgres:15`;
const DASHBOARD = 'swarmd.test';

export interface Scene {
  readonly bed: TestBed;
  readonly nodes: readonly EngineNode[];
  /** The last node. It has the database, and gets the commands and the webhooks. */
  readonly home: EngineNode;
}

/** Debian 12 has no buildx. */
async function addBuildxToPath(): Promise<void> {
  const prefix = await condaPrefix(join(CACHE, 'buildx'), '--no-deps', 'docker-buildx');
  process.env['PATH'] += `:${prefix}/bin`;
}

/** Builds the executable, unless SWARMD_TEST_BINARY names one. */
export async function startScene(bed: TestBed): Promise<Scene> {
  const missing = [...missingFor('images', thisMachine), ...missingFor('postgres', thisMachine)];
  assert.deepEqual(missing, [], 'this machine lacks what the test needs');
  await addBuildxToPath();
  const { router, hosts } = bed;
  const storage = { filesystem: { rootdirectory: join(router.directory, 'registry') } };
  writeFiles(router.directory, {
    'registry.yml': JSON.stringify({ version: '0.1', storage, http: { addr: REGISTRY } }),
  });
  router.spawn(['docker-registry', 'serve', join(router.directory, 'registry.yml')], 'registry');
  const command = [process.env['SWARMD_TEST_BINARY'] || (await buildExecutable(bed.directory))];
  const engineConfig = { 'insecure-registries': [REGISTRY] };
  const nodes = await startEngineCluster(
    hosts,
    hosts.map(() => ({ role: 'manager', command, engineConfig, flags: ['--api-addr', '127.0.0.1:2376'] })),
  );
  const home = nodes.at(-1) as EngineNode;
  await makePostgresImage(home.engine, BASE_IMAGE);
  await home.docker('push', BASE_IMAGE);
  await home.daemon.run('swarm', 'update', '--dashboard-host', DASHBOARD);
  const authority = await waitFor("the cluster's CA", () => home.daemon.run('route', 'ca'));
  await startGitea(router, `${home.host.address} ${DASHBOARD}`, authority);
  return { bed, nodes, home };
}

/** Deploys the project in `shop/` from Gitea. Polls are so rare that only the webhook brings a commit. */
export async function followShop({ bed, home }: Scene): Promise<Repository> {
  const repository = await createRepository(bed.router, 'shop');
  cpSync(SHOP, repository.directory, { recursive: true });
  await repository.push('Open the shop', {});
  const up = ['up', '--follow', repository.url, '--interval', '1h', '-e', `PASSWORD=${PASSWORD}`];
  const { code, stdout, stderr } = await home.daemon.cli(up, PATIENT);
  assert.equal(code, 0, stdout + stderr);
  const hook = JSON.parse(await home.daemon.run('stack', 'hook', 'shop', '--format=json')) as Record<
    'url' | 'secret',
    string
  >;
  assert.equal(new URL(hook.url).origin, `https://${DASHBOARD}`);
  await repository.addHook(hook.url, hook.secret);
  return repository;
}

/** The latest attempt at a commit, with its log. */
export async function attemptAt(
  { home }: Scene,
  stack: string,
  commit: string,
): Promise<Attempt & { log: string }> {
  const attempts = await home.daemon.call('source.attempts', { stack });
  const number = attempts.findLast((one) => one.commit.id === commit)?.number;
  assert.ok(number !== undefined, 'the commit has not been noticed');
  const { attempt, log } = await home.daemon.call('source.attempt', { stack, number, offset: 0 });
  return { ...attempt, log };
}

export function outcomeOf(scene: Scene, stack: string, commit: string): ReturnType<typeof attemptAt> {
  const ended = async (): ReturnType<typeof attemptAt> => {
    const attempt = await attemptAt(scene, stack, commit);
    assert.ok(!isOpen(attempt) && attempt.problem?.reason !== 'BuildInterrupted', JSON.stringify(attempt));
    return attempt;
  };
  return waitFor(`the outcome of ${commit}`, ended, PATIENT);
}

/** `CODE/CONFIGURATION`, as a request through this node gets it. */
export async function servedVersion(
  { bed }: Scene,
  { host }: EngineNode,
  site = 'shop.test',
): Promise<string> {
  const options = { args: ['-H', `Host: ${site}`], timeoutMs: 20_000 };
  return (await bed.client.fetch(`http://${host.address}/cgi-bin/shop`, options)).body;
}
