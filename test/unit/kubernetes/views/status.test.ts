/** The status of stored objects, and the objects that follow from the state. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LOCAL_ADMIN } from '../../../../src/model/access/caller.ts';
import type { KubernetesDocument } from '../../../../src/model/kubernetes/document.ts';
import type { Task, TaskStatus } from '../../../../src/model/objects.ts';
import { isLive } from '../../../../src/model/task-state.ts';
import { pullError } from '../../../../src/worker/runtime/docker/errors.ts';
import { object, podSpec, workload } from '../../../support/fixtures/kubernetes.ts';
import { at, ReadCluster, running } from '../../../support/fixtures/kubernetes-reader.ts';

const web = (image: string, spec: object = {}) =>
  running('Deployment', 'web', image, { replicas: 3, ...spec });
const once = (image: string) => ({ template: { spec: podSpec({ image }, { restartPolicy: 'Never' }) } });
const job = (image: string, spec: object = {}) =>
  object('Job', 'task', { apiVersion: 'batch/v1', spec: { ...once(image), ...spec } });
const count = (document: unknown, path: string): number => Number(at(document, path) ?? 0);

function conditionOf(document: KubernetesDocument, type: string): string {
  const found = (at(document, 'status.conditions') as Record<string, string>[] | undefined)?.find(
    (one) => one['type'] === type,
  );
  return [found?.['status'], found?.['reason'], found?.['message']].filter(Boolean).join(' ');
}

function report(cluster: ReadCluster, { id, nodeId }: Task, status: Partial<TaskStatus>): void {
  assert.ok(nodeId !== '');
  const whole = { state: 'running' as const, at: cluster.log.nowMs, message: '', error: '', ...status };
  cluster.log.apply([{ kind: 'report-task', id, nodeId, status: whole }]);
}

/** What `kubectl rollout status` waits for. */
const isRolledOut: Record<string, (document: KubernetesDocument) => boolean> = {
  Deployment: (one) =>
    count(one, 'status.updatedReplicas') >=
      Math.max(count(one, 'spec.replicas'), count(one, 'status.replicas')) &&
    count(one, 'status.availableReplicas') >= count(one, 'status.updatedReplicas'),
  StatefulSet: (one) =>
    Math.min(count(one, 'status.readyReplicas'), count(one, 'status.updatedReplicas')) >=
    count(one, 'spec.replicas'),
  DaemonSet: (one) =>
    Math.min(count(one, 'status.updatedNumberScheduled'), count(one, 'status.numberAvailable')) >=
    count(one, 'status.desiredNumberScheduled'),
};
const surge = { updateStrategy: { rollingUpdate: { maxSurge: 1, maxUnavailable: 0 } } };

for (const [kind, spec, pods] of [
  ['Deployment', { replicas: 3 }, 3],
  ['Deployment', { replicas: 3, strategy: { type: 'Recreate' } }, 3],
  ['StatefulSet', { replicas: 3 }, 3],
  ['DaemonSet', {}, 1],
  ['DaemonSet', surge, 1],
] as const)
  test(`no version of a ${kind} with ${JSON.stringify(spec)} is rolled out before its new pods run`, async () => {
    const cluster = new ReadCluster();
    await cluster.list(kind);
    const take = cluster.watch(kind, cluster.store.index);
    for (const image of ['app:1', 'app:2', 'app:1']) {
      const readyAt = new Map<string, number>();
      cluster.listeners.add(() => {
        const up = cluster.store
          .all('task')
          .filter((one) => one.status.state === 'running' && one.spec.container.image === image);
        readyAt.set(String(cluster.store.index), up.length);
      });
      await cluster.put(running(kind, 'web', image, spec));
      await cluster.run(40);
      const versions = (await take()).flatMap((event) => ('object' in event ? [event.object] : []));
      const done = versions.filter((one) => isRolledOut[kind]?.(one));
      assert.equal(done.at(-1), versions.at(-1));
      assert.equal(at(done.at(-1), 'status.observedGeneration'), at(done.at(-1), 'metadata.generation'));
      for (const { metadata } of done) assert.equal(readyAt.get(metadata.resourceVersion ?? ''), pods);
      assert.deepEqual(
        await cluster.rows('Pod', 'Ready', 'Status', 'Restarts'),
        Array(pods).fill('1/1 Running 0'),
      );
    }
    const revisions = await cluster.list(kind === 'Deployment' ? 'ReplicaSet' : 'ControllerRevision');
    const numbers = revisions.map((one) =>
      Number(one['revision'] ?? one.metadata.annotations?.['deployment.kubernetes.io/revision']),
    );
    assert.deepEqual(
      numbers.toSorted((a, b) => a - b),
      [2, 3],
    );
  });

test('a pod that waits for its node does not keep a DaemonSet from being rolled out', async () => {
  const cluster = new ReadCluster();
  const [node] = cluster.store.all('node');
  cluster.log.apply([{ kind: 'create', table: 'node', object: { ...node, id: 'other' as typeof node.id } }]);
  await cluster.put(running('DaemonSet', 'web', 'app:1'));
  await cluster.run(5);
  cluster.changeNodes((one) =>
    one.id === node.id ? one : { ...one, status: { ...one.status, state: 'down' } },
  );
  for (const image of ['app:1', 'app:2']) {
    await cluster.put(running('DaemonSet', 'web', image));
    await cluster.run(20);
    const set = await cluster.get('DaemonSet', 'web');
    assert.ok(isRolledOut['DaemonSet']?.(set));
    assert.deepEqual([count(set, 'status.numberReady'), count(set, 'status.numberMisscheduled')], [1, 1]);
  }
});

test('pods belong to the ReplicaSet of their template, and have their host names', async () => {
  const cluster = new ReadCluster();
  await cluster.put(web('app:1'));
  await cluster.run(5);
  assert.match(
    conditionOf(await cluster.get('Deployment', 'web'), 'Progressing'),
    /^True NewReplicaSetAvailable/,
  );
  await cluster.put(web('stuck'));
  await cluster.run(5);
  assert.deepEqual(await cluster.rows('Deployment', 'Ready', 'Up-to-date', 'Available'), ['3/3 1 3']);
  assert.deepEqual((await cluster.rows('ReplicaSet', 'Images', 'Current', 'Ready')).sort(), [
    'app:1 3 3',
    'stuck 1 0',
  ]);
  for (const pod of await cluster.list('Pod')) {
    const set = await cluster.get('ReplicaSet', String(at(pod, 'metadata.ownerReferences.0.name')));
    assert.equal(at(pod, 'metadata.ownerReferences.0.uid'), set.metadata.uid);
    assert.deepEqual(pod.metadata.labels, at(set, 'spec.template.metadata.labels'));
    assert.deepEqual(at(pod, 'spec.containers'), at(set, 'spec.template.spec.containers'));
    const { task, containers } =
      (await cluster.reader.findPod('shop', pod.metadata.name, AbortSignal.timeout(1e4), LOCAL_ADMIN)) ?? {};
    assert.equal(task?.spec.container.hostname?.replace('{{.Task.ID}}', task.id), pod.metadata.name);
    assert.deepEqual(containers, new Map([['main', '']]));
    assert.equal(`${String(at(pod, 'status.podIP'))}/`, task.networks[0]?.address.replace(/\d+$/, ''));
  }
});

test('a pod is available after minReadySeconds, and a rollout that stalls says so', async () => {
  const cluster = new ReadCluster();
  const limits = { minReadySeconds: 5, progressDeadlineSeconds: 10 };
  await cluster.put(web('app:1', limits));
  await cluster.run(3);
  assert.deepEqual(await cluster.rows('Deployment', 'Ready', 'Available'), ['3/3 0']);
  await cluster.run(4);
  assert.deepEqual(await cluster.rows('Deployment', 'Ready', 'Available'), ['3/3 3']);
  await cluster.put(web('stuck', limits));
  await cluster.run(20);
  assert.match(
    conditionOf(await cluster.get('Deployment', 'web'), 'Progressing'),
    /^False ProgressDeadlineExceeded/,
  );
});

test('pods that a pause or OnDelete spares are not up to date', async () => {
  for (const [kind, spec] of [
    ['Deployment', { paused: true }],
    ['StatefulSet', { updateStrategy: { type: 'OnDelete' } }],
  ] as const) {
    const cluster = new ReadCluster();
    await cluster.put(running(kind, 'web', 'app:1'));
    await cluster.run(3);
    await cluster.put(running(kind, 'web', 'app:2', spec));
    await cluster.run(3);
    assert.equal(count(await cluster.get(kind, 'web'), 'status.updatedReplicas'), 0);
    assert.deepEqual(
      (await cluster.list('Pod')).map((pod) => at(pod, 'spec.containers.0.image')),
      ['app:1'],
    );
  }
});

test("the replicas are the service's, and a deleted workload's pods stay until they have stopped", async () => {
  const cluster = new ReadCluster();
  await cluster.put(web('app:1'));
  await cluster.update('shop_web', (spec) => ({ ...spec, mode: { kind: 'replicated', replicas: 2 } }));
  await cluster.run(5);
  assert.deepEqual(await cluster.rows('Deployment', 'Ready'), ['2/2']);
  await cluster.delete(web('app:1'));
  assert.deepEqual(await cluster.names('ReplicaSet'), []);
  assert.deepEqual(await cluster.rows('Pod', 'Status'), ['Terminating', 'Terminating']);
  await cluster.run(5);
  assert.deepEqual(await cluster.names('Pod'), []);
});

test('a StatefulSet has pods and claims by ordinal, and a partition leaves the lower pods at their revision', async () => {
  const cluster = new ReadCluster();
  const claims = {
    volumeClaimTemplates: [
      {
        metadata: { name: 'data' },
        spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } },
      },
    ],
  };
  const db = (image: string, spec: object) =>
    running(
      'StatefulSet',
      'db',
      image,
      { ...claims, ...spec },
      { volumeMounts: [{ name: 'data', mountPath: '/data' }] },
    );
  await cluster.put(db('db:1', { replicas: 3 }));
  await cluster.run(10);
  await cluster.put(db('db:2', { replicas: 3, updateStrategy: { rollingUpdate: { partition: 2 } } }));
  await cluster.run(20);
  const set = await cluster.get('StatefulSet', 'db');
  const ofRevision = (which: string) =>
    cluster.names('Pod', { labelSelector: `controller-revision-hash=${String(at(set, `status.${which}`))}` });
  assert.deepEqual(
    [await ofRevision('currentRevision'), await ofRevision('updateRevision')],
    [['db-0', 'db-1'], ['db-2']],
  );
  assert.equal(at(set, 'status.updatedReplicas'), 1);
  await cluster.put(db('db:2', { replicas: 1 }));
  await cluster.run(20);
  assert.deepEqual(await cluster.names('Pod'), ['db-0']);
  assert.deepEqual(
    await cluster.rows('PersistentVolumeClaim', 'Name', 'Status', 'Capacity', 'Access Modes'),
    [0, 1, 2].map((ordinal) => `data-db-${ordinal} Bound 1Gi RWO`),
  );
});

test('a pod says why it does not run', async () => {
  const cluster = new ReadCluster();
  const missing = { envFrom: [{ configMapRef: { name: 'settings' } }] };
  await cluster.put(running('Deployment', 'a', 'app:1', {}, missing));
  await cluster.put(running('Deployment', 'b', 'app:1', {}, { resources: { requests: { cpu: '900' } } }));
  await cluster.put(running('Deployment', 'c', 'stuck'));
  await cluster.put(
    workload(
      'Deployment',
      'd',
      {},
      podSpec({ image: 'stuck' }, { initContainers: [{ name: 'init', image: 'app:1' }] }),
    ),
  );
  await cluster.put(running('Deployment', 'e', 'stuck'));
  await cluster.run(3);
  const taskOf = (name: string) =>
    [...cluster.store.tasksOfService(cluster.service(`shop_${name}`).id)][0] as Task;
  report(cluster, taskOf('c'), { state: 'rejected', error: pullError('stuck', 'manifest unknown').message });
  const run = { startedAt: cluster.log.nowMs - 3_000, finishedAt: cluster.log.nowMs - 1_000, exitCode: 3 };
  report(cluster, taskOf('e'), {
    healthy: false,
    members: [{ name: '', state: 'backoff', isReady: false, restarts: 4, run }],
  });
  await cluster.run(1);
  assert.deepEqual(await cluster.rows('Pod', 'Ready', 'Status', 'Restarts'), [
    '0/1 CreateContainerConfigError 0',
    '0/1 Pending 0',
    '0/1 ImagePullBackOff 0',
    '0/1 Init:0/1 0',
    '0/1 CrashLoopBackOff 4 (2s ago)',
  ]);
  assert.match(
    conditionOf(await cluster.get('Deployment', 'a'), 'Pending'),
    /^True Waiting waits for ConfigMap settings/,
  );
  const warnings = (await cluster.rows('Event', 'Type', 'Object', 'Reason', 'Message'))
    .filter((row) => row.startsWith('Warning'))
    .join('\n');
  assert.match(warnings, /deployment\/a Waiting waits for ConfigMap settings/);
  assert.match(warnings, /pod\/b-\w+ FailedScheduling .*insufficient resources/);
  assert.match(warnings, /pod\/c-\w+ Failed image stuck is not in its registry/);
  assert.match(warnings, /pod\/e-\w+ BackOff/);
});

test('a pod that its node rejects during the restart delay stays, with the reason', async () => {
  const cluster = new ReadCluster();
  await cluster.put(running('Deployment', 'web', 'stuck'));
  for (const error of ['no command specified', pullError('stuck', 'manifest unknown').message]) {
    await cluster.run(1);
    report(cluster, cluster.store.all('task').find(isLive) as Task, { state: 'rejected', error });
  }
  await cluster.run(1);
  assert.equal(cluster.store.all('task').find(isLive), undefined);
  assert.deepEqual(await cluster.rows('Pod', 'Ready', 'Status'), ['0/1 ImagePullBackOff']);
});

test('a Job keeps its pods, and is complete or has failed only at its end', async () => {
  for (const [image, spec, row, pods] of [
    ['app:1', { completions: 3 }, 'Complete 3/3', Array<string>(3).fill('Completed')],
    ['crash', { backoffLimit: 1 }, 'Failed 0/1', ['Error', 'Error']],
  ] as const) {
    const cluster = new ReadCluster();
    await cluster.list('Job');
    const take = cluster.watch('Job', cluster.store.index);
    await cluster.put(job(image, spec));
    await cluster.run(30);
    assert.deepEqual(await cluster.rows('Job', 'Status', 'Completions'), [row]);
    assert.deepEqual(await cluster.rows('Pod', 'Status'), pods);
    const selector =
      Object.entries(at(await cluster.get('Job', 'task'), 'spec.selector.matchLabels') as object)[0]?.join(
        '=',
      ) ?? '';
    assert.equal(
      (await cluster.names('Pod', { labelSelector: `job-name=task,${selector}` })).length,
      pods.length,
    );
    const ended = (await take()).filter((event) => at(event, 'object.status.conditions') !== undefined);
    for (const event of ended)
      assert.equal(
        count(event, 'object.status.succeeded') + count(event, 'object.status.failed'),
        pods.length,
      );
  }
});

test("a CronJob's runs are Jobs", async () => {
  const cluster = new ReadCluster();
  await cluster.list('Job');
  await cluster.put(
    object('CronJob', 'tick', {
      apiVersion: 'batch/v1',
      spec: { schedule: '* * * * *', jobTemplate: { spec: once('app:1') } },
    }),
  );
  for (let minute = 0; minute < 2; minute++) {
    cluster.log.nowMs += 60_000;
    await cluster.run(2);
  }
  assert.deepEqual(await cluster.rows('Job', 'Status', 'Completions'), ['Complete 1/1', 'Complete 1/1']);
  const owners = (await cluster.list('Pod')).map((pod) => String(at(pod, 'metadata.ownerReferences.0.name')));
  assert.deepEqual(owners.sort(), await cluster.names('Job'));
  assert.ok(at(await cluster.get('CronJob', 'tick'), 'status.lastSuccessfulTime'));
});

test('a stored Pod is its task', async () => {
  const cluster = new ReadCluster();
  const pod = object('Pod', 'one', { spec: podSpec({ image: 'once' }, { restartPolicy: 'Never' }) });
  const { document } = await cluster.put(pod);
  assert.deepEqual(await cluster.rows('Pod', 'Name', 'Status'), ['one Pending']);
  assert.equal(at(await cluster.get('Pod', 'one'), 'status.qosClass'), 'BestEffort');
  const take = cluster.watch('Pod', cluster.store.index);
  await cluster.run(5);
  assert.match(
    (await take()).map((event) => String(at(event, 'object.status.phase'))).join(),
    /^(Pending,)*Succeeded$/,
  );
  assert.deepEqual(await cluster.rows('Pod', 'Name', 'Status'), ['one Completed']);
  assert.equal((await cluster.get('Pod', 'one')).metadata.uid, document.metadata.uid);
  await cluster.delete(pod);
  assert.deepEqual(await cluster.names('Pod'), []);
});

test('Services have their addresses, ports and endpoints, and budgets and autoscalers their counts', async () => {
  const cluster = new ReadCluster();
  const service = (name: string, spec: object) =>
    object('Service', name, {
      spec: { selector: { app: 'web' }, ports: [{ port: 81, targetPort: 8080 }], ...spec },
    });
  await cluster.put(web('app:1'));
  for (const one of [
    service('balanced', { type: 'LoadBalancer' }),
    service('headless', { clusterIP: 'None' }),
    service('port', { type: 'NodePort' }),
    object('PodDisruptionBudget', 'web', {
      apiVersion: 'policy/v1',
      spec: { minAvailable: 2, selector: { matchLabels: { app: 'web' } } },
    }),
    object('HorizontalPodAutoscaler', 'web', {
      apiVersion: 'autoscaling/v2',
      spec: {
        scaleTargetRef: { kind: 'Deployment', name: 'web' },
        minReplicas: 3,
        maxReplicas: 5,
        metrics: [
          {
            type: 'Resource',
            resource: { name: 'cpu', target: { type: 'AverageValue', averageValue: '100m' } },
          },
        ],
      },
    }),
  ])
    await cluster.put(one);
  await cluster.run(20);
  const address = cluster.store.all('node')[0]?.status.address;
  // The first rows are those of default/kubernetes.
  const [, balanced, headless, port] = await cluster.rows('Service', 'Cluster-IP', 'External-IP', 'Port(s)');
  assert.equal(balanced?.replace(/^10[\d.]+/, 'IP'), `IP ${address} 81/TCP`);
  assert.equal(headless, 'None <none> 81/TCP');
  assert.match(
    port ?? '',
    new RegExp(
      `^10[\\d.]+ <none> 81:${cluster.service('shop_port-svc').endpoint.ports[0]?.publishedPort}/TCP$`,
    ),
  );
  const ips = await cluster.rows('Pod', 'IP');
  assert.equal((await cluster.rows('Endpoints', 'Endpoints'))[1], ips.map((ip) => `${ip}:8080`).join(','));
  assert.equal((await cluster.rows('EndpointSlice', 'Ports', 'Endpoints'))[1], `8080 ${ips.join(',')}`);
  assert.deepEqual(await cluster.rows('PodDisruptionBudget', 'Allowed Disruptions'), ['1']);
  assert.deepEqual(await cluster.rows('HorizontalPodAutoscaler', 'Reference', 'Replicas'), [
    'Deployment/web 3',
  ]);
  assert.deepEqual(await cluster.names('Namespace'), ['default', 'shop']);
  assert.deepEqual(await cluster.rows('Node', 'Status'), ['Ready']);
});
