/**
 * Automatic image updates from a registry with a password, by a manager that has no engine.
 * @needs images git
 */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { busyboxEntries, importImage, rootEntries } from '../../../examples/voting/lib/node-image.ts';
import { pinnedDigestOf } from '../../../src/model/follow/auto-update.ts';
import type { Service } from '../../../src/model/objects.ts';
import { TestRepository } from '../../support/git-repository.ts';
import { waitFor } from '../../support/wait.ts';
import { Daemon } from '../lib/daemon.ts';
import { Engine } from '../lib/engine.ts';
import { type Host, makeTestBed } from '../lib/hosts.ts';

const REGISTRY = '127.0.0.1:5000';
const IMAGE = `${REGISTRY}/app:stable`;
/** The user `deploy` with the password `secret`, by bcrypt. */
const HTPASSWD = 'deploy:$2b$04$JUo64U3884wMkIoWxTqrn.DTjMH9ZuflNduLCTM6b9h/SDZttp/Z2';

const bed = await makeTestBed({ hosts: 2 });
after(() => bed.remove());
const [host, managerHost] = bed.hosts as [Host, Host];

const path = (name: string): string => join(host.directory, name);
writeFileSync(path('htpasswd'), HTPASSWD);
writeFileSync(
  path('config.json'),
  JSON.stringify({ auths: { [REGISTRY]: { auth: btoa('deploy:secret') } } }),
);
const storage = { filesystem: { rootdirectory: path('registry') } };
const auth = { htpasswd: { realm: 'test', path: path('htpasswd') } };
writeFileSync(
  path('registry.yml'),
  JSON.stringify({ version: '0.1', storage, auth, http: { addr: REGISTRY } }),
);
const registry = host.spawn(['docker-registry', 'serve', path('registry.yml')], 'registry');
const engine = new Engine(host);
const manager = new Daemon(managerHost, 'manager');
await Promise.all([
  engine.start(),
  manager.start('init', '--advertise-addr', managerHost.address, '--engine-host', 'none'),
]);
const { worker: token } = await manager.call('cluster.tokens', { rotate: null });
const worker = new Daemon(host, 'worker');
await worker.start(
  'join',
  '--advertise-addr',
  host.address,
  '--engine-host',
  `unix://${engine.socketPath}`,
  '--token',
  token,
  `${managerHost.address}:2377`,
);

await waitFor('the worker to offer its engine', async () =>
  (await manager.call('node.list', {})).some(
    ({ status, description }) => status.state === 'ready' && description.engineVersion !== '',
  ),
);

/** Moves the tag to a new image, and returns its digest. */
async function push(script: string): Promise<string> {
  const config = { command: ['/bin/sh', '-c', script], environment: { PATH: '/bin' } };
  await importImage(engine.socketPath, IMAGE, [...rootEntries(), ...busyboxEntries()], config);
  const docker = ['docker', '--config', host.directory, '-H', `unix://${engine.socketPath}`];
  const output = await waitFor('the push', () => host.run([...docker, 'push', IMAGE]));
  return /digest: (\S+)/.exec(output)?.[1] ?? assert.fail(output);
}

function serviceWhere(what: string, accept: (service: Service) => boolean): Promise<Service> {
  return waitFor(what, async () => {
    const service = await manager.call('service.inspect', { ref: 'shop_web' });
    assert.ok(
      accept(service),
      JSON.stringify([service.spec.task.container.image, service.updateStatus, service.autoUpdateStatus]),
    );
    return service;
  });
}

async function runs(digest: string): Promise<string | undefined> {
  await serviceWhere(
    digest,
    ({ spec, updateStatus }) =>
      pinnedDigestOf(spec.task.container.image) === digest && updateStatus?.completedAt !== undefined,
  );
  const [task] = await manager.waitForTasks(
    'shop_web',
    (tasks) => tasks.length === 1 && tasks[0]?.spec.container.image === `${IMAGE}@${digest}`,
  );
  return task?.id;
}

const holds = (digest: string): Promise<Service> =>
  serviceWhere(
    'the hold',
    ({ autoUpdateStatus }) =>
      autoUpdateStatus?.problem === `its tag is at ${digest.slice(7, 19)}, which was rolled back`,
  );

const repository = new TestRepository(path('shop'));
repository.commit('Start', {
  'compose.yaml': `services:
  web:
    image: ${IMAGE}
    stop_signal: KILL
    deploy:
      x-auto-update: { interval: 1s }
      update_config: { failure_action: rollback, monitor: 3s }
      rollback_config: { monitor: 100ms }
`,
});

test('a service follows its tag, and never returns to a digest that was rolled back', async (t) => {
  await push('echo 1; exec sleep 3600');
  const follow = [
    'stack',
    'deploy',
    '--follow',
    repository.path,
    '--with-registry-auth',
    '--detach=false',
    'shop',
  ];
  const deployed = await manager.cli(follow, { env: { DOCKER_CONFIG: host.directory } });
  assert.equal(deployed.code, 0, deployed.stderr);
  const second = await push('echo 2; exec sleep 3600');

  await t.test('a new digest is a revision, and no drift', async () => {
    await runs(second);
    const { drifted, source } = await manager.call('stack.inspect', { stack: 'shop' });
    assert.deepEqual([drifted, source?.state], [[], 'synced']);
    const last = (await manager.call('stack.history', { stack: 'shop' })).at(-1);
    assert.deepEqual([last?.cause, last?.note], ['auto-update', `${IMAGE} moved to ${second.slice(7, 19)}`]);
  });

  await t.test('`stack rollback` holds the digest back', async () => {
    const third = await push('echo 3; exec sleep 3600');
    await runs(third);
    await manager.run('stack', 'rollback', 'shop');
    await holds(third);
    await runs(second);
    assert.equal((await manager.call('stack.inspect', { stack: 'shop' })).source?.state, 'synced');
  });

  await t.test('so does a failed update, also against a deployment of the same files', async () => {
    await holds(await push('exit 1'));
    const task = await runs(second);
    const { changes } = await manager.call('source.sync', { stack: 'shop', force: true });
    assert.match(changes?.warnings.join() ?? '', /service shop_web keeps its image/);
    assert.equal(await runs(second), task);
  });

  await t.test('a registry that is down is reported', async () => {
    await registry.stop(5_000);
    await serviceWhere(
      'the failure',
      ({ autoUpdateStatus }) => autoUpdateStatus?.problem.includes('lookup') === true,
    );
    assert.match(
      await manager.run('service', 'inspect', '--pretty', 'shop_web'),
      /Not updated: +the lookup of its tag failed: .*connection refused/,
    );
  });
});
