/** `depends_on` with real daemons and process tasks: the first start, a failed migration, its repair and removal. */
import assert from 'node:assert/strict';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import type { Daemon } from '../e2e/lib/daemon.ts';
import { waitFor } from '../support/wait.ts';
import { LocalCluster } from './lib/cluster.ts';

describe('depends_on', () => {
  let cluster: LocalCluster;
  let manager: Daemon;
  const path = (name: string): string => join(cluster.place.directory, name);
  const events = (): string[] =>
    existsSync(path('events')) ? readFileSync(path('events'), 'utf8').trim().split('\n') : [];

  /** Deploys a release whose services record their starts and stops. */
  function deploy(release: string, migration: string, ...flags: readonly string[]) {
    const record = (event: string): string => `echo ${event} >> ${path('events')}`;
    const server = (name: string): string =>
      `trap '${record(`${name} stops`)}; exit' TERM; ${record(name)}; sleep 600 & wait`;
    const service = (script: string) => ({
      runtime: 'process',
      command: ['sh', '-c', script],
      deploy: { update_config: { monitor: '100ms' }, restart_policy: { delay: '100ms' } },
    });
    const services = {
      db: {
        ...service(server('db')),
        healthcheck: { test: ['CMD', 'test', '-f', path('healthy')], interval: '100ms', retries: 1000 },
      },
      migrate: {
        runtime: 'process',
        command: ['sh', '-c', `${record(`migrate ${release}`)}; ${migration}`],
        restart: 'no',
        depends_on: { db: { condition: 'service_healthy' } },
      },
      seed: service(record('seed')),
      web: {
        ...service(server(`web ${release}`)),
        depends_on: {
          migrate: { condition: 'service_completed_successfully' },
          seed: { condition: 'service_completed_successfully' },
        },
      },
    };
    writeFileSync(path('compose.yml'), JSON.stringify({ services }));
    return manager.attempt('stack', 'deploy', '-c', path('compose.yml'), '--timeout=60s', ...flags, 'app');
  }

  before(async () => {
    cluster = new LocalCluster();
    manager = await cluster.init();
  });
  after(() => cluster.remove());

  test('orders the first start, also when the manager is killed meanwhile', async () => {
    const deployed = await deploy('1', 'true', '--strict');
    assert.equal(deployed.code, 0, deployed.stderr);
    await waitFor('the database and the seed', () => events().length === 2);
    assert.match(
      await manager.run('stack', 'ps', 'app'),
      /app_migrate.*waiting for dependency app_db to be healthy/,
    );
    await waitFor(
      'the seed to complete',
      async () => (await manager.tasks('app_seed'))[0]?.finished === true,
    );
    await manager.kill();
    await manager.start('daemon');
    writeFileSync(path('healthy'), '');
    await manager.waitForRunning('app_web', 1);
    await waitFor('the web tier', () => events().includes('web 1'));
    assert.deepEqual(events().slice(2), ['migrate 1', 'web 1']);
    assert.match(
      await manager.run('stack', 'services', 'app'),
      /app_seed +replicated +0\/0 \(1\/1 completed\)/,
    );
  });

  test('a failed migration holds the update, and a killed task returns with the old release', async () => {
    const failed = await deploy('2', 'exit 3', '--detach=false');
    assert.equal(failed.code, 1);
    assert.match(
      failed.stderr,
      /^Error: service app_migrate.*exit \(3\)[^]*^Error: .*dependencies: app_web$/m,
    );
    assert.match(
      await manager.run('service', 'ps', 'app_web'),
      /Running .*update held: dependency app_migrate/,
    );
    const [task] = await manager.waitForRunning('app_web', 1);
    process.kill(-(task?.status.container?.pid || assert.fail('no pid')), 'SIGKILL');
    await waitFor('the replacement', () => events().length === 6);
    assert.deepEqual(events().slice(4), ['migrate 2', 'web 1']);
  });

  test('a migration that succeeds lets the update go on', async () => {
    const repaired = await deploy('3', 'true', '--detach=false');
    assert.equal(repaired.code, 0, repaired.stderr);
    assert.match(repaired.stdout, /app_migrate: completed/);
    assert.deepEqual(events().slice(6), ['migrate 3', 'web 1 stops', 'web 3']);
  });

  test('removal stops the web tier before the database', async () => {
    await manager.run('stack', 'rm', 'app');
    await waitFor('the database to stop', () => events().includes('db stops'));
    assert.deepEqual(events().slice(9), ['web 3 stops', 'db stops']);
  });
});
