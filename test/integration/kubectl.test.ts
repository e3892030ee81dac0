/**
 * The real kubectl with the files of `swarmd kubeconfig`, against three managers without an engine.
 * @needs kubectl
 */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import type { Daemon } from '../e2e/lib/daemon.ts';
import { execCommand, type ExecResult } from '../e2e/lib/processes.ts';
import { freePort } from '../support/free-port.ts';
import { waitFor } from '../support/wait.ts';
import { LocalCluster } from './lib/cluster.ts';

const cluster = new LocalCluster();
const slow = { timeoutMs: 60_000 };
let first: Daemon;
let second: Daemon;
let third: Daemon;
let thirdAddress: string;
let admin: Kubectl;

type Kubectl = (args: string, input?: string) => Promise<ExecResult>;

async function kubectlOf(
  name: string,
  daemon: Daemon,
  flags: readonly string[] = [],
  env = {},
): Promise<Kubectl> {
  const { code, stdout, stderr } = await daemon.cli(['kubeconfig', ...flags], { env });
  assert.equal(code, 0, stderr);
  const { directory: HOME } = cluster.place;
  const KUBECONFIG = join(HOME, `${name}.yaml`);
  writeFileSync(KUBECONFIG, stdout);
  return (args, input = '') =>
    execCommand(['kubectl', ...args.split(' ')], { input, env: { HOME, KUBECONFIG }, ...slow });
}

async function output(result: Promise<ExecResult>): Promise<string> {
  const { code, stdout, stderr } = await result;
  assert.equal(code, 0, stderr);
  return stdout;
}

async function failure(result: Promise<ExecResult>): Promise<string> {
  const { code, stderr } = await result;
  assert.equal(code, 1, stderr);
  return stderr;
}

const web = (image: string): string => `
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template: {metadata: {labels: {app: web}}, spec: {containers: [{name: web, image: "${image}"}]}}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 80}]}
`;

before(async () => {
  first = await cluster.init('m1');
  second = await cluster.join('m2', first, 'manager', '--kube-api-addr', `127.0.0.1:${await freePort()}`);
  thirdAddress = `127.0.0.1:${await freePort()}`;
  third = await cluster.join('m3', first, 'manager', '--kube-api-addr', thirdAddress);
  admin = await waitFor('the feature level', () => kubectlOf('admin', second), slow);
  await waitFor('the first write', () => output(admin('create secret generic key --from-literal a=b')), slow);
});
after(() => cluster.remove());

test('kubeconfig issues nothing while the API is off, and gives a deployer its own token', async () => {
  const { token } = await first.call('identity.create', { name: 'ci', role: 'deployer', stacks: ['shop'] });
  const identities = await first.call('identity.list', {});
  assert.match(await failure(first.cli(['kubeconfig'])), /start it with --kube-api-addr/);
  const deployer = await kubectlOf('ci', second, [], { SWARMD_TOKEN: token });
  assert.deepEqual(await first.call('identity.list', {}), identities);
  assert.match(await output(deployer('auth whoami')), /Username +ci\n/);
  await output(deployer('create configmap app'));
  assert.match(await output(admin('get configmaps -n shop')), /^app /m);
  assert.match(await failure(deployer('get secrets -n default')), /Forbidden/);
  for (const verb of ['cordon', 'drain'])
    assert.match(await failure(deployer(`${verb} -l !missing`)), /Forbidden/);
});

test('apply, diff, scale, rollout, describe and delete change the services of a stack', async () => {
  const spec = async () => (await first.call('service.inspect', { ref: 'default_web' })).spec;
  await output(admin('apply -f -', web('web:1')));
  assert.equal(await output(admin('diff -f -', web('web:1'))), '');
  assert.match((await admin('diff -f -', web('web:2'))).stdout, /^- +- image: web:1\n\+ +- image: web:2$/m);
  assert.equal((await spec()).task.container.image, 'web:1');
  await output(admin('apply --server-side -f -', web('web:2')));
  assert.equal((await spec()).task.container.image, 'web:2');
  await output(admin('rollout undo deployment/web'));
  assert.equal((await spec()).task.container.image, 'web:1');
  await output(admin('scale deployment/web --replicas 3 --current-replicas 1'));
  assert.match(await output(admin('get deployments')), /^NAME +READY .*\nweb +0\/3 /);
  assert.match(await output(admin('describe deployment web')), /Replicas: +3 desired/);
  assert.match(await failure(admin('delete replicasets --all')), /read-only: change its Deployment/);
  await output(admin('delete -f -', web('web:1')));
  await assert.rejects(spec, /not found/);
});

test('a Service before its workload gives no warning, and the Events of both groups say what it waits for', async () => {
  assert.equal((await admin('create service clusterip early --tcp 80')).stderr, '');
  const waits = /waits for pods with app=early/;
  assert.match(await output(admin('describe service early')), waits);
  assert.match(await output(admin('get events.events.k8s.io')), waits);
  const selected =
    'get events.events.k8s.io --field-selector regarding.name=early -o jsonpath={.items[0].note}';
  assert.match(await output(admin(selected)), waits);
  assert.match(await output(admin('get events -o jsonpath={.items[*].message}')), waits);
});

test("kubeconfig warns when the new deployer's pods reach other stacks", async () => {
  await first.run('grant', 'add', 'blog', 'reach=*');
  const { stderr } = await second.cli(['kubeconfig', '--role', 'deployer', '--stack', 'blog']);
  assert.match(stderr, /warning: whoever deploys stack blog can connect/);
});

test('rollout status fails at the progress deadline, which starts again after resume, restart and undo', async () => {
  await output(admin('apply -f -', web('web:1').replace('spec:', 'spec:\n  progressDeadlineSeconds: 1')));
  const stalls = async (): Promise<void> =>
    assert.match(await failure(admin('rollout status deployment/web')), /exceeded its progress deadline/);
  await stalls();
  await output(admin('rollout pause deployment/web'));
  assert.match(await output(admin('describe deployment web')), /Progressing +Unknown +DeploymentPaused/);
  for (const verb of ['resume', 'restart', 'undo']) {
    await output(admin(`rollout ${verb} deployment/web`));
    await stalls();
    const shown = await output(admin('get deployment web -o jsonpath={.spec.template.metadata}'));
    assert.equal(shown.includes('restartedAt'), verb === 'restart');
  }
  await output(admin('delete -f -', web('web:1')));
});

test('kubectl warns of the policies of a Job that have no effect', async () => {
  const job = `
apiVersion: batch/v1
kind: Job
metadata: {name: once}
spec:
  completionMode: Indexed
  completions: 2
  podFailurePolicy: {rules: [{action: Ignore, onExitCodes: {operator: In, values: [42]}}]}
  successPolicy: {rules: [{succeededCount: 1}, {succeededIndexes: "0"}]}
  template: {spec: {restartPolicy: Never, containers: [{name: main, image: "app:1"}]}}
`;
  const { stderr } = await admin('create --dry-run=server -f -', job);
  assert.match(
    stderr,
    /^Warning: .*podFailurePolicy.rules\S+ ignored: .*\nWarning: .*successPolicy.rules\S+ ignored: /,
  );
});

test('kubectl shows what swarmd lacks', async () => {
  const objects = [
    'apiextensions.k8s.io/v1, kind: CustomResourceDefinition',
    'admissionregistration.k8s.io/v1, kind: MutatingWebhookConfiguration',
    'apiregistration.k8s.io/v1, kind: APIService',
  ].map((type) => `---\n{apiVersion: ${type}, metadata: {name: a.example.com}}\n`);
  const said = await failure(admin('apply -f -', objects.join('')));
  assert.match(said, /no custom resources.*\n.*no admission webhooks.*\n.*no aggregated APIs/);
  assert.match(await failure(admin('create token default')), /pods have no access to the API/);
  assert.match(await failure(admin('delete nodes --all')), /swarmd node rm/);
});

test("cordon, label, annotate, taint and apply change a node's spec, wholly or not at all", async () => {
  const field = (path: string) => output(admin(`get nodes -o jsonpath={.items[0].metadata.${path}}`));
  const [name, ref] = [await field('name'), await field('uid')];
  const spec = async () => (await first.call('node.inspect', { ref })).spec;
  const original = await spec();
  const changeAll = (...commands: string[]) =>
    Promise.all(commands.map((one) => output(admin(one.replace('NODE', name)))));
  await changeAll('cordon NODE --dry-run=server');
  assert.match(
    await failure(admin(`label node ${name} --overwrite a=b kubernetes.io/os=plan9`)),
    /follows from/,
  );
  assert.match(await failure(admin(`patch node ${name} -p {"spec":{"providerID":"a"}}`)), /only labels/);
  assert.match(await failure(admin(`label node ${name} a=b --resource-version 1`)), /has been modified/);
  assert.deepEqual(await spec(), original);
  await changeAll(
    'cordon NODE',
    'label node NODE a=b',
    'annotate node NODE c=d',
    'taint node NODE e=f:NoSchedule',
  );
  const taints = [{ key: 'e', value: 'f', effect: 'no-schedule' }];
  assert.deepEqual(await spec(), {
    ...original,
    availability: 'pause',
    labels: { a: 'b' },
    annotations: { c: 'd' },
    taints,
  });
  await changeAll('uncordon NODE', 'label node NODE a-', 'annotate node NODE c-', 'taint node NODE e-');
  assert.deepEqual(await spec(), original);
  for (const labels of [{ a: 'b' }, { c: 'd' }]) {
    await output(
      admin(
        'apply --server-side -f -',
        JSON.stringify({ apiVersion: 'v1', kind: 'Node', metadata: { name, labels } }),
      ),
    );
    assert.deepEqual((await spec()).labels, labels);
  }
});

test('the account `default` can be patched, and outlasts its deletion', async () => {
  const secrets = () => output(admin('get serviceaccount default -o jsonpath={.imagePullSecrets[*].name}'));
  await output(admin('patch serviceaccount default -p {"imagePullSecrets":[{"name":"pull"}]}'));
  assert.equal(await secrets(), 'pull');
  for (const target of ['default', '--all']) await output(admin(`delete serviceaccount ${target}`));
  assert.equal(await secrets(), '');
});

test('it works through the loss of the leader, and a demoted manager says what it is', async () => {
  await waitFor(
    'three voters',
    async () =>
      (await first.call('node.list', {})).every(({ managerStatus }) => managerStatus?.reachable === true),
    slow,
  );
  await first.kill();
  await output(admin('create configmap after'));
  assert.match(await output(admin(`get configmaps --server https://${thirdAddress}`)), /^after /m);
  await first.start('daemon');
  const { nodeId } = await third.call('info', {});
  await waitFor('the demotion', () => second.run('node', 'demote', nodeId), slow);
  await waitFor('a worker', async () => (await third.call('info', {})).role === 'worker', slow);
  assert.match(
    await failure(admin(`get pods --server https://${thirdAddress}`)),
    /this node is a worker.*use a manager/,
  );
});
