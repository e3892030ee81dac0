/**
 * A chart's life under the real helm, and the streams of the real kubectl to its pod.
 * @needs hosts kubectl helm
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { waitFor } from '../../support/wait.ts';
import { BUSYBOX_IMAGE } from '../lib/images.ts';
import { type OneHost, startOneHost } from '../lib/one-host.ts';
import { object, podSpec, workload } from '../../support/fixtures/kubernetes.ts';

const CHART = join(import.meta.dirname, 'chart');
let one: OneHost;
let env: Record<string, string>;

const run = (...argv: string[]): Promise<string> => one.host.run(argv, { env, timeoutMs: 60_000 });
const helm = (...args: string[]): Promise<string> => run('helm', ...args, '--wait');

/** The page of the one pod, once its predecessor is gone. */
async function page(): Promise<string> {
  await run('kubectl', 'rollout', 'status', 'deployment/site');
  return await run('kubectl', 'exec', 'deployment/site', '--', 'cat', '/site/index.html');
}

before(async () => {
  one = await startOneHost('--kube-api-addr', '127.0.0.1:6443');
  env = { HOME: one.host.directory, KUBECONFIG: join(one.host.directory, 'kubeconfig') };
  const file = await one.daemon.run('kubeconfig', '--role', 'deployer', '--stack', 'shop');
  writeFileSync(env['KUBECONFIG'] as string, file, { mode: 0o600 });
  await waitFor('the API', () => run('kubectl', 'get', 'pods'));
  await helm('install', 'site', CHART, '--set', `image=${BUSYBOX_IMAGE}`);
});
after(() => one.bed.remove());

for (const [transport, usesWebSocket, port] of [
  ['WebSocket', 'true', 8081],
  ['SPDY', 'false', 8082],
] as const) {
  test(`exec, cp and port-forward over ${transport}`, async () => {
    const options = {
      env: {
        ...env,
        KUBECTL_REMOTE_COMMAND_WEBSOCKETS: usesWebSocket,
        KUBECTL_PORT_FORWARD_WEBSOCKETS: usesWebSocket,
      },
    };
    const pod = await run('kubectl', 'get', 'pods', '-o', 'jsonpath={.items[0].metadata.name}');
    const script = ['sh', '-c', 'cat; exit 3'];
    const { code, stdout } = await one.host.exec(['kubectl', 'exec', '-i', pod, '--', ...script], {
      ...options,
      input: 'in',
    });
    assert.deepEqual([code, stdout], [3, 'in']);
    const [sent, received] = [join(one.host.directory, 'sent'), join(one.host.directory, 'received')];
    writeFileSync(sent, randomBytes(1_000_000));
    await one.host.run(['kubectl', 'cp', sent, `${pod}:/site/file`], options);
    const forwarder = one.host.spawn(
      ['kubectl', 'port-forward', 'service/site', `${port}:80`],
      transport,
      options,
    );
    try {
      await waitFor('the port', () => forwarder.output().includes('Forwarding from'));
      await run('curl', '-fsS', '-o', received, `http://127.0.0.1:${port}/file`);
    } finally {
      await forwarder.stop();
    }
    assert.ok(readFileSync(received).equals(readFileSync(sent)));
  });
}

test('a followed log ends with its pod, which is replaced', async () => {
  const pod = (await run('kubectl', 'get', 'pods', '-o', 'name')).trim();
  assert.match(await run('kubectl', 'logs', '--timestamps', pod), /^\d{4}-\S+\.\d{9}Z serving\n$/);
  const follower = one.host.spawn(['kubectl', 'logs', '-f', pod], 'logs', { env });
  await waitFor('the line', () => follower.output() !== '');
  await run('kubectl', 'delete', pod);
  assert.deepEqual([(await follower.ended).code, follower.output()], [0, 'serving\n']);
  assert.match(await page(), /^one /);
});

test('top measures the pod and its node, and a drain waits for the budget', async () => {
  const file = join(one.host.directory, 'operator');
  writeFileSync(file, await one.daemon.run('kubeconfig', '--role', 'operator'), { mode: 0o600 });
  const operator = (line: string): Promise<string> =>
    run('kubectl', ...line.split(' '), '--kubeconfig', file);
  assert.match(await run('kubectl', 'top', 'pod'), /^site-\S+ +\d+m +\d+Mi/m);
  const raw = await run('kubectl', 'get', 'pods.metrics.k8s.io', '-o', 'jsonpath={..memory}');
  assert.match(raw, /^[1-9]\d*Ki$/);
  assert.match(await operator('top node'), / \d+m +\d+% +[1-9]\d*Mi/);
  await run('kubectl', 'create', 'pdb', 'all', '--selector', '!missing', '--min-available', '1');
  const drain = 'drain -l !missing --delete-emptydir-data';
  await assert.rejects(operator(`${drain} --timeout 3s`), /would violate the pod's disruption budget/);
  await run('kubectl', 'delete', 'pdb', 'all');
  assert.match(await operator(drain), /pod\/site-\S+ evicted/);
  await operator('uncordon -l !missing');
  assert.match(await page(), /^one /);
});

test('an upgrade and a rollback keep the generated password, and uninstall removes the service', async () => {
  const installed = await page();
  assert.match(installed, /^one \w{16}\n$/);
  await helm('upgrade', 'site', CHART, '--reuse-values', '--set', 'page=two');
  assert.equal(await page(), installed.replace('one', 'two'));
  await helm('rollback', 'site', '1');
  assert.equal(await page(), installed);
  await helm('uninstall', 'site');
  assert.deepEqual(await one.daemon.call('service.list', { stack: 'shop' }), []);
});

test("a deleted claim's data is kept under another name, and its replica starts empty", async () => {
  const volumeMounts = [{ name: 'data', mountPath: '/data' }];
  const pod = podSpec(
    { image: BUSYBOX_IMAGE, command: ['sleep', '900'], volumeMounts },
    { terminationGracePeriodSeconds: 0 },
  );
  const spec = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } };
  const set = {
    selector: { matchLabels: { app: 'db' } },
    volumeClaimTemplates: [{ metadata: { name: 'data' }, spec }],
  };
  const input = JSON.stringify(workload('StatefulSet', 'db', set, pod));
  await one.host.run(['kubectl', 'apply', '-f', '-'], { env, input });
  await waitFor('the pod', () => run('kubectl', 'exec', 'db-0', '--', 'mkdir', '-v', '/data/rows'));
  await run('kubectl', 'delete', 'pvc/data-db-0', 'pod/db-0');
  await waitFor('an empty volume', () => run('kubectl', 'exec', 'db-0', '--', 'mkdir', '-v', '/data/rows'));
  await waitFor('the kept data', async () =>
    (await one.daemon.run('volume', 'ls')).includes('shop_data-db-0.kept-'),
  );
});

test('a piped run ends with its input, and has all its output once, its exit code and its message', async () => {
  const script = 'printf early-; cat; echo why >/dev/termination-log; exit 3';
  const flags = ['-qi', '--rm', '--restart=Never', '--image', BUSYBOX_IMAGE, '--command'];
  const argv = ['kubectl', 'run', 'piped', ...flags, '--', 'sh', '-c', script];
  const { code, stdout, stderr } = await one.host.exec(argv, { env, input: 'in' });
  assert.deepEqual([code, stdout, stderr], [3, 'early-in', 'pod shop/piped terminated (Error)\nwhy\n']);
});

test("a new image keeps a bare Pod's emptyDir, and the end of the log can be its message", async () => {
  const container = {
    image: BUSYBOX_IMAGE,
    command: ['sh', '-c', 'echo last words; sleep 900'],
    terminationMessagePolicy: 'FallbackToLogsOnError',
    volumeMounts: [{ name: 'data', mountPath: '/data' }],
  };
  const spec = podSpec(container, {
    terminationGracePeriodSeconds: 0,
    volumes: [{ name: 'data', emptyDir: {} }],
  });
  await one.host.run(['kubectl', 'apply', '-f', '-'], {
    env,
    input: JSON.stringify(object('Pod', 'bare', { spec })),
  });
  const until = (goal: string) =>
    run('kubectl', 'wait', 'pod/bare', `--for=jsonpath=${goal}`, '--timeout=50s');
  await until('{.status.phase}=Running');
  await run('kubectl', 'exec', 'bare', '--', 'touch', '/data/kept');
  const flood = `f=/dev/termination-log; for round in 1 2; do yes | head -c 3000000 >>$f
    for i in $(seq 100); do [ $(wc -c <$f) -le 1048576 ] && echo small && break; sleep 0.2; done; sleep 1; done; : >$f`;
  assert.equal(await run('kubectl', 'exec', 'bare', '--', 'sh', '-c', flood), 'small\nsmall\n');
  await run('kubectl', 'set', 'image', 'pod/bare', `*=docker.io/${BUSYBOX_IMAGE}`);
  await until('{.status.observedGeneration}=2');
  assert.equal(await run('kubectl', 'exec', 'bare', '--', 'ls', '/data'), 'kept\n');
  assert.equal(
    await run('kubectl', 'get', 'pod/bare', '-o', 'jsonpath={..lastState.terminated.message}'),
    'last words\n',
  );
});
