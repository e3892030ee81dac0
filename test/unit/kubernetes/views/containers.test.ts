/** A bare Pod's status follows the reports of its node, through its start, a new image and its end. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_3, LEVEL_0_4 } from '../../../../src/base/feature-level.ts';
import { normalize } from '../../../../src/manager/controllers/kubernetes/schema/normalize.ts';
import { KeptOutputs } from '../../../../src/manager/cluster/dispatcher/kept-outputs.ts';
import { parseReports, statusAtLevel } from '../../../../src/manager/cluster/dispatcher/requests.ts';
import { MASK } from '../../../../src/model/access/masks.ts';
import type { ServiceView } from '../../../../src/model/api.ts';
import type { NodeId } from '../../../../src/model/ids.ts';
import type { KubernetesDocument } from '../../../../src/model/kubernetes/document.ts';
import type { Task, TaskStatus } from '../../../../src/model/objects.ts';
import type { MemberStatus } from '../../../../src/model/pod.ts';
import { messagesLength, withPreviousMessages } from '../../../../src/model/status/termination-messages.ts';
import { object, podSpec } from '../../../support/fixtures/kubernetes.ts';
import { at, ReadCluster, running, viewerOf } from '../../../support/fixtures/kubernetes-reader.ts';
import { updatedForm } from '../../../../src/manager/controllers/kubernetes/schema/stored-form.ts';
import { atomicVerdict } from '../../../../src/manager/controllers/stacks/atomic.ts';
import { progressView } from '../../../../src/cli/output/progress.ts';
import { ProgressDeadline, UNSCHEDULABLE_MS } from '../../../../src/cli/wait/progress-deadline.ts';

const MAIN: MemberStatus = { name: '', state: 'running', isReady: true, restarts: 0, run: { startedAt: 1 } };

/** It has many fields with defaults, which a change of its image may spell out. */
function bare(image: string, spec: object = {}): KubernetesDocument {
  const container = {
    image,
    ports: [{ containerPort: 80 }],
    env: [{ name: 'NAME', valueFrom: { fieldRef: { fieldPath: 'metadata.name' } } }],
    resources: { limits: { cpu: '0.1' } },
    startupProbe: { httpGet: { port: 80 } },
    volumeMounts: ['key', 'scratch'].map((name) => ({ name, mountPath: `/${name}` })),
  };
  const volumes = [
    { name: 'key', secret: { secretName: 'key' } },
    { name: 'scratch', emptyDir: {} },
  ];
  const initContainers = [{ name: 'first', image: 'init:1' }];
  return object(
    'Pod',
    'bare',
    {
      spec: podSpec(container, { volumes, initContainers, restartPolicy: 'Never', ...spec }),
    },
    { namespace: 'shop' },
  ) as KubernetesDocument;
}

async function aPod(featureLevel = LEVEL_0_4, isFromFiles = false) {
  const cluster = new ReadCluster(LEVEL_0_4);
  cluster.changeNodes((node) => ({ ...node, description: { ...node.description, featureLevel } }));
  await cluster.put(object('Secret', 'key', { stringData: { key: 'value-of-the-secret' } }));
  await (isFromFiles ? cluster.deployFiles('shop', [bare('app:1')]) : cluster.put(bare('app:1')));
  await cluster.run(5);
  const tasks = (): Task[] => [...cluster.store.all('task')];
  const [first] = tasks() as [Task];
  return {
    cluster,
    first,
    tasks,
    async report(change: Partial<TaskStatus>): Promise<void> {
      const updates = [{ taskId: first.id, status: { ...first.status, ...change } }];
      const outputs = new KeptOutputs(cluster.store, cluster.readerClock);
      const reports = parseReports(first.nodeId as NodeId, { updates });
      cluster.log.apply(await Promise.all(reports.map((one) => outputs.admit(one))));
      await cluster.run(1);
    },
    async status(...paths: string[]): Promise<unknown[]> {
      const status = at(await cluster.get('Pod', 'bare'), 'status') as { containerStatuses: object[] };
      return paths.map((path) => at({ ...status, ...status.containerStatuses[0] }, path));
    },
  };
}

test('a container that is only created is not running, and has started only after its startup probe', async () => {
  const pod = await aPod();
  const status = { ...pod.first.status, state: 'starting' as const, container: { containerId: 'c', pid: 0 } };
  pod.cluster.log.apply([
    { kind: 'update', table: 'task', object: { ...pod.first, status }, expect: pod.first.meta.version },
  ]);
  assert.deepEqual(await pod.status('phase', 'state.waiting.reason', 'started'), [
    'Pending',
    'PodInitializing',
    false,
  ]);
  assert.match(JSON.stringify(await pod.status('conditions')), /incomplete status: \[first\]/);
  await pod.report({ healthy: false, members: [{ ...MAIN, isReady: false, reached: 'probing' }] });
  assert.deepEqual(await pod.status('phase', 'ready', 'started'), ['Running', false, false]);
});

test('a pod whose network is not ready yet is still initializing, and says why', async () => {
  const pod = await aPod();
  const message = 'the tasks of a removed network are still stopping';
  const status = { ...pod.first.status, state: 'preparing' as const, error: message };
  pod.cluster.log.apply([
    { kind: 'update', table: 'task', object: { ...pod.first, status }, expect: pod.first.meta.version },
  ]);
  assert.deepEqual(await pod.status('state.waiting'), [{ reason: 'PodInitializing', message }]);
});

test('a new image and a toleration keep the task, and show once the node has reported the image', async () => {
  const pod = await aPod();
  await pod.report({ members: [MAIN] });
  const tolerant = normalize(bare('app:1', { tolerations: [{ key: 'a', operator: 'Exists' }] }));
  const after = JSON.parse(JSON.stringify(tolerant).replace('app:1', 'app')) as KubernetesDocument;
  await pod.cluster.put(updatedForm({ after, stated: after }, normalize(bare('app:1')), bare('app:1')));
  await pod.cluster.run(30);
  assert.deepEqual(
    pod.tasks().map(({ id, spec }) => [id, spec.container.image]),
    [[pod.first.id, 'app']],
  );
  assert.deepEqual(await pod.status('image', 'observedGeneration'), ['app:1', 1]);
  await pod.report({ members: [{ ...MAIN, restarts: 1, image: 'app' }] });
  assert.deepEqual(await pod.status('image', 'observedGeneration'), ['app', 2]);

  await pod.report({ state: 'complete', members: [{ ...MAIN, state: 'ended', image: 'app' }] });
  await pod.cluster.put(bare('app:3'));
  await pod.cluster.run(30);
  assert.deepEqual([pod.tasks().length, ...(await pod.status('phase', 'image'))], [1, 'Succeeded', 'app']);
});

test('a node that cannot change an image gets a new task, with a warning', async () => {
  const pod = await aPod(LEVEL_0_3);
  await pod.report({ members: [MAIN] });
  assert.match((await pod.cluster.put(bare('app:2'))).warnings.join(), /empties its emptyDirs.*its node/);
  await pod.cluster.run(30);
  assert.deepEqual(
    pod
      .tasks()
      .map(({ spec }) => spec.container.image)
      .sort(),
    ['app:1', 'app:2'],
  );
});

test('a termination message outlasts a restart, is stored without secrets, and is hidden from viewers', async () => {
  const pod = await aPod();
  const run = { startedAt: 5, exitCode: 1 };
  const exited = { ...MAIN, run: { ...run, message: 'bad key\nvalue-of-the-secret\n' } };
  const members = withPreviousMessages([{ ...MAIN, restarts: 1, previousRun: run }], [exited]);
  await pod.report({ members });
  assert.deepEqual(await pod.status('lastState.terminated.message'), [`bad key\n${MASK}\n`]);
  assert.doesNotMatch(JSON.stringify(await pod.cluster.get('Pod', 'bare', viewerOf(null))), /bad key/);
  assert.equal(messagesLength(statusAtLevel({ ...pod.first.status, members }, LEVEL_0_3)), 0);
});

test('the fields that an earlier release ignored replace no task', async () => {
  const cluster = new ReadCluster(LEVEL_0_4);
  const fields = {
    stdinOnce: true,
    terminationMessagePath: '/why',
    terminationMessagePolicy: 'FallbackToLogsOnError',
  };
  for (const container of [{}, fields]) {
    assert.deepEqual((await cluster.put(running('Deployment', 'web', 'app:1', {}, container))).warnings, []);
    await cluster.run(30);
  }
  assert.equal(cluster.store.count('task'), 1);
});

test('files change an image in place, an atomic deployment watches that, and a rollback undoes it', async () => {
  const pod = await aPod(LEVEL_0_4, true);
  const { cluster } = pod;
  await pod.report({ members: [MAIN] });
  const previous = cluster.store.get('stack', 'shop')?.revision ?? 0;
  const { changes, revision } = await cluster.deployFiles('shop', [bare('app:2')]);
  assert.deepEqual(
    changes.flatMap(({ restarts = [] }) => restarts),
    ['shop_bare.1'],
  );
  const verdict = (afterMs: number): string => {
    const atomic = { revision, previous, state: 'watching', deadline: 9e15, message: '' } as const;
    return atomicVerdict(cluster.store, 'shop', atomic, cluster.log.nowMs + afterMs).kind;
  };
  const images = () => pod.tasks().map(({ spec }) => spec.container.image);
  assert.equal(verdict(600_000), 'waiting');
  await cluster.run(30);
  assert.deepEqual([images(), verdict(600_000)], [['app:2'], 'waiting']);
  const changed = { ...MAIN, restarts: 1, image: 'app:2' };
  await pod.report({ members: [changed] });
  assert.deepEqual([verdict(0), verdict(600_000)], ['waiting', 'succeeded']);
  await pod.report({ members: [{ ...changed, state: 'backoff', restarts: 5, exitsInRow: 5 }] });
  assert.equal(verdict(0), 'failed');

  const { id: ref, meta } = cluster.service('shop_bare');
  await cluster.call('service.rollback', { ref, version: meta.version });
  await cluster.run(30);
  assert.deepEqual(images(), ['app:1']);
  await pod.report({ state: 'complete', members: [{ ...MAIN, state: 'ended' }] });
  await cluster.deployFiles('shop', [bare('app:3')]);
  await cluster.run(30);
  assert.deepEqual(images().sort(), ['app:1', 'app:3']);
});

test("a command waits for the new image, ignores the old one's crashes, and gives up on a failing pull", async () => {
  const pod = await aPod();
  await pod.report({ members: [MAIN] });
  await pod.cluster.put(bare('app:2'));
  await pod.cluster.run(5);
  const service = (await pod.cluster.call('service.inspect', { ref: 'shop_bare' })) as ServiceView;
  const state = () => progressView(service, pod.tasks(), [...pod.cluster.store.all('node')], 0).state;
  assert.equal(state(), 'progressing');
  const error = 'cannot change the image: not found';
  await pod.report({ error, members: [{ ...MAIN, state: 'backoff', restarts: 9, exitsInRow: 9 }] });
  const deadline = new ProgressDeadline([]);
  assert.deepEqual(
    [0, UNSCHEDULABLE_MS].map((nowMs) => deadline.check(service, pod.tasks(), 0, nowMs)?.message),
    [undefined, error],
  );
  await pod.report({ members: [{ ...MAIN, restarts: 10, image: 'app:2' }] });
  assert.equal(state(), 'converged');
});
