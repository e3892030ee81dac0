/**
 * No hidden value reaches a viewer: each one is marked, in every kind of input, every task fails, and every read is
 * searched. Processes fail with a message that quotes their values; containers find no node.
 * @needs git restic
 */
import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { API_PREFIX } from '../../../src/http/wire.ts';
import { decodeCheckpoint } from '../../../src/manager/state/codec.ts';
import { repositoryOf, volumePath } from '../../../src/model/volumes/target.ts';
import { MASK } from '../../../src/model/access/masks.ts';
import { isPermitted, contracts } from '../../../src/model/access/permissions.ts';
import { sendSample } from '../../support/access/requests.ts';
import { KUBERNETES_READS, isRead, type Sample, samples } from '../../support/access/samples.ts';
import { assertUnmarked, authorities, base64 } from '../../support/access/scene.ts';
import { WebhookReceiver } from '../../support/fakes/webhook-receiver.ts';
import { freePort } from '../../support/free-port.ts';
import { TestRepository } from '../../support/git-repository.ts';
import { waitFor } from '../../support/wait.ts';
import { LocalCluster } from '../lib/cluster.ts';

/** Starts and ends every marked value, so that half of one is found too. No id or certificate has a tilde. */
const MARK = 'q~z';
const marked = (what: string): string => `${MARK}-${what}-${MARK}`;

const cluster = new LocalCluster();
const receiver = await new WebhookReceiver().start();
const repository = new TestRepository(join(cluster.place.directory, 'repository'));
const git = await repository.serve(`deploy:${marked('git')}`);
const manager = await cluster.init();
const { socketPath } = manager;
after(async () => {
  cluster.remove();
  receiver.stop();
  await git.close();
});

function file(name: string, content: object | string): string {
  const path = join(cluster.place.directory, name);
  writeFileSync(path, typeof content === 'string' ? content : JSON.stringify(content));
  return path;
}

const deploy = (stack: string, content: object): Promise<string> =>
  manager.run('stack', 'deploy', '--resolve-image', 'never', '-c', file(`${stack}.json`, content), stack);

const create = (stack: string, ...flags: string[]): Promise<string> =>
  manager.run(
    ...['service', 'create', '--detach', '--name', `${stack}_web`, '--runtime', 'process'],
    ...['--label', `com.docker.stack.namespace=${stack}`, '--restart-delay', '100ms'],
    ...['--restart-max-attempts', '3', ...flags, 'sleep', '600'],
  );

const policy = { restart_policy: { delay: '100ms', max_attempts: 3, condition: 'on-failure' } };

/** A process whose probe prints `text` and fails. */
const printing = (text: string, more: object): object => ({
  runtime: 'process',
  command: 'sleep 600',
  deploy: policy,
  'x-probes': { liveness: { exec: ['sh', '-c', `echo denied: ${text}; exit 1`], interval: '100ms' } },
  ...more,
});

const closedUrl = `http://ann:${marked('login')}@127.0.0.1:${await freePort()}/a.txt?key=${marked('query')}`;

/** Each makes a stack whose service `web` fails. */
const inputs: Readonly<Record<string, (stack: string) => Promise<unknown>>> = {
  'shop-hook': (stack) => create(stack, '--post-start', `exec:sh -c 'echo ${marked('hook')}; exit 1'`),
  'shop-cut': (stack) =>
    create(
      stack,
      ...['--env', `A=${marked('cut')}`, '--env', `B=db://ann:${marked('part')}@db`, '--liveness-probe'],
      `interval=100ms,exec:sh -c '${'echo ${B#*ann:}; exit 1 #'.padEnd(50)}${marked('cut')}'`,
    ),
  'shop-invalid-url': (stack) => create(stack, '--artifact', `http://ann:${marked('a/b')}@127.0.0.1/a`),
  'shop-marathon': (stack) =>
    deploy(stack, {
      id: '/web',
      cpus: 0.01,
      cmd: 'sleep 600',
      env: { A: marked('app') },
      fetch: [{ uri: closedUrl }],
    }),
  'shop-payloads': (stack) =>
    deploy(stack, {
      services: {
        waiting: {
          runtime: 'process',
          command: 'sleep 600',
          depends_on: { web: { condition: 'service_completed_successfully' } },
        },
        web: printing('$$A $$B', {
          secrets: [{ source: 'key', 'x-variable': 'A' }],
          configs: [{ source: 'settings', 'x-variable': 'B' }],
        }),
      },
      secrets: { key: { file: file('key', marked('secret')) } },
      configs: { settings: { content: marked('config') } },
    }),
  'shop-compose': (stack) => {
    const web = {
      image: stack,
      environment: { A: marked('env') },
      command: ['serve', `-p${marked('env')}`],
      healthcheck: { test: `check ${marked('env')}` },
      logging: { driver: 'json-file', options: { tag: marked('log') } },
      volumes: ['data:/data'],
      networks: ['net'],
      deploy: policy,
      'x-probes': { readiness: { http: { port: 80, headers: { Token: marked('header') } } } },
      'x-hooks': { pre_stop: { exec: ['leave', marked('stop')] } },
    };
    const data = {
      driver_opts: { type: 'cifs', device: 'share', o: `user=ann,password=${marked('volume')}` },
    };
    const net = { driver: 'bridge', driver_opts: { note: marked('network') } };
    return deploy(stack, { services: { web }, volumes: { data }, networks: { net } });
  },
  'shop-kubernetes': (stack) => {
    const container = {
      name: 'web',
      image: stack,
      env: [{ name: 'A', value: marked('pod') }],
      command: ['serve', '$(A)'],
      args: ['-p$(A)'],
      readinessProbe: { exec: { command: ['check', '-p$(A)'] } },
      volumeMounts: ['own', 'host'].map((name) => ({ name, mountPath: `/${name}`, subPathExpr: '$(A)' })),
    };
    const volumes = [
      { name: 'own', emptyDir: {} },
      { name: 'host', hostPath: { path: cluster.place.directory } },
    ];
    const spec = { containers: [container], volumes };
    return deploy(stack, { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'web' }, spec });
  },
  'shop-package': (stack) => {
    const path = file('package.yml', {
      'x-package': {
        name: 'shop',
        version: '1.0.0',
        description: 'Fails.',
        options: { A: { default: 'a' } },
      },
      services: { web: printing('${A}', { environment: { A: '${A}' } }) },
    });
    return manager.run('package', 'install', '--detach', path, stack, '--set', `A=${marked('option')}`);
  },
  'shop-followed': async (stack) => {
    const commit = (web: object): unknown =>
      repository.commit('Change', { 'compose.yaml': JSON.stringify({ services: { web } }) });
    commit(printing('$$A', { environment: { A: marked('commit') } }));
    await manager.call('secret.create', {
      spec: { name: 'git', labels: {}, data: base64(`deploy:${marked('git')}`) },
    });
    await manager.run('stack', 'deploy', '--follow', git.url, '--git-credentials', 'git', stack);
    commit({ image: 'web', ports: [marked('invalid')] });
    await assert.rejects(manager.call('source.sync', { stack, force: false }, 120_000), new RegExp(MARK));
  },
  'shop-atomic': async (stack) => {
    await deploy(stack, { services: { web: { runtime: 'process', command: 'sleep 600' } } });
    const path = file('next.json', {
      services: {
        web: printing('$$A', {
          environment: { A: marked('next') },
          deploy: { update_config: { monitor: '1m' } },
        }),
      },
    });
    await manager.cli(['stack', 'deploy', '--atomic', '-c', path, stack]);
    assert.equal((await manager.call('stack.inspect', { stack })).atomic?.state, 'rolled-back');
  },
};

const reads = new Map<string, Sample>();

function addRead(operation: Sample['operation'], body: object): void {
  const sample: Sample = { operation, method: 'POST', path: `${API_PREFIX}/${operation}`, body };
  reads.set(JSON.stringify(sample), sample);
}

/** The passwords of the target and of the volume's repositories. */
const keys: string[] = [];

/** One backup succeeds, and the hook of a second one fails with a value. */
async function backUp(): Promise<void> {
  const url = join(cluster.place.directory, 'target');
  mkdirSync(url);
  await manager.call(
    'backup-target.create',
    { name: 'offsite', url, key: marked('target-key'), clusterSchedule: '' },
    120_000,
  );
  const hook = `echo ${marked('dump')} $$A; mkdir ${join(cluster.place.directory, 'dumped')}`;
  const db = {
    runtime: 'process',
    command: 'sleep 600',
    environment: { A: marked('database') },
    volumes: ['data:data'],
    'x-hooks': { pre_backup: { exec: ['sh', '-c', hook] } },
  };
  await deploy('shop-db', { services: { db }, volumes: { data: { 'x-backup': { to: 'offsite' } } } });
  await waitFor('the task', async () => (await manager.tasks('shop-db_db'))[0]?.status.state === 'running');
  const name = 'shop-db_data';
  await manager.run('volume', 'backup', name);
  assert.match((await manager.attempt('volume', 'backup', name)).stderr, /exit code 1/);
  const state = decodeCheckpoint(Buffer.from((await manager.call('cluster.snapshot', {})).state, 'base64'));
  assert.ok(state.ok);
  const {
    backupTarget: [target],
    managedVolume: [volume],
    volumeOperation,
  } = state.value.tables;
  assert.ok(target && volume);
  keys.push(target.key, volume.key, repositoryOf(target, volumePath(volume)).password);
  for (const { id } of volumeOperation) addRead('volume.operation', { ref: id });
  addRead('volume.list', { name });
  addRead('backup-target.inspect', { name: 'offsite' });
  addRead('event.list', { kinds: ['volume', 'backup-target'] });
}

before(async () => {
  await waitFor('the history', async () => (await manager.call('event.list', {})).beginsAtMs !== null);
  await manager.run('webhook', 'create', 'ops', `${receiver.origin}/${marked('webhook')}`);
  const { nodeId } = await manager.call('info', {});
  await backUp();
  for (const [stack, make] of Object.entries(inputs)) await make(stack);
  for (const stack of Object.keys(inputs)) {
    const {
      id: taskId,
      serviceId,
      meta,
    } = await waitFor(`a failure in ${stack}`, async () => {
      const tasks = await manager.tasks(`${stack}_web`);
      const found = tasks.find(({ spec, status: { error } }) =>
        spec.runtime === 'docker' ? error !== '' : error.includes(MASK) || error.includes(MARK),
      );
      return found ?? assert.fail(JSON.stringify(tasks.map(({ status }) => status)));
    });
    const more = { 'event.timeline': { ref: serviceId }, 'history.diff': { sinceMs: meta.createdAt, stack } };
    const all = samples({ stack, nodeId, serviceId, taskId, sinceMs: 0 }).filter(isRead);
    for (const operation of ['event.timeline', 'history.diff'] as const)
      all.push({ operation, method: 'POST', path: `${API_PREFIX}/${operation}`, body: more[operation] });
    for (const sample of all) reads.set(JSON.stringify(sample), sample);
  }
});

/** The scene has nothing that these could return. */
const UNANSWERED = ['certificate.root', 'framework.inspect', 'image.inspect', 'oidc.begin', 'task.image'];

for (const name of ['viewer', 'scoped-viewer'] as const) {
  test(`no read of a ${name} has a hidden value`, async () => {
    const { role, stacks } = authorities[name];
    const { token } = await manager.call('identity.create', { name, role, ...(stacks && { stacks }) });
    const answered = new Set<string>(UNANSWERED);
    // The denied ones are sent too, such as that of the audit log.
    for (const sample of reads.values()) {
      const { status, text } = await sendSample({ socketPath }, sample, token);
      assertUnmarked(
        text,
        [MARK, base64(marked('config')), ...keys],
        `${sample.path} ${JSON.stringify(sample.body)}`,
      );
      if (status === 200) answered.add(sample.operation);
    }
    const missed = Object.entries(contracts).filter(
      ([one, { effect }]) =>
        effect === 'read' &&
        isPermitted(authorities[name], one) &&
        !answered.has(one) &&
        !KUBERNETES_READS.includes(one),
    );
    assert.deepEqual(missed, [], 'every read needs a sample that succeeds');
  });
}

test('alerts quote the failures without the values', async () => {
  for (const alert of ['crash-loop', 'update-failed'])
    await waitFor(alert, () =>
      receiver.deliveries.some(({ raw }) => raw.includes(alert) && raw.includes(MASK)),
    );
  for (const { raw } of receiver.deliveries) assertUnmarked(raw, [MARK], 'an alert');
});

test('not even an admin finds the keys of backups in a read, the history or the audit log', async () => {
  for (const sample of reads.values())
    assertUnmarked((await sendSample({ socketPath }, sample)).text, keys, sample.path);
  const audit = await manager.run('audit', '--format', 'json');
  assert.match(audit, /backup-target\.create/);
  assertUnmarked(audit, keys, 'the audit log');
});

test('an admin reads the values, and why a task failed', async () => {
  const tasks = await manager.tasks('shop-followed_web');
  assert.deepEqual(tasks[0]?.spec.container.env, [`A=${marked('commit')}`]);
  assert.ok(tasks.some(({ status }) => status.error.endsWith(`exit code 1, denied: ${MASK}`)));
});
