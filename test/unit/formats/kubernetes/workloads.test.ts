import assert from 'node:assert/strict';
import { test } from 'node:test';
import { deploy, emptyCluster, object, podSpec, workload } from '../../../support/fixtures/kubernetes.ts';

const web = workload('Deployment', 'web');
const mounting = (claimName: string) =>
  podSpec(
    { volumeMounts: [{ name: 'data', mountPath: '/data' }] },
    { volumes: [{ name: 'data', persistentVolumeClaim: { claimName } }] },
  );

test('each API version of a Deployment has its own defaults', () => {
  const limits = (one: object) => {
    const { maxSurge, maxUnavailable, parallelism } = deploy([one]).service('web').update;
    return [maxSurge, maxUnavailable, parallelism];
  };
  assert.deepEqual(limits(web), ['25%', '25%', 1]);
  assert.deepEqual(limits({ ...web, apiVersion: 'extensions/v1beta1' }), [1, 1, 1]);
  assert.deepEqual(limits(workload('Deployment', 'web', { strategy: { type: 'Recreate' } })), [
    undefined,
    undefined,
    0,
  ]);
});

test('a StatefulSet has ordinals in its host names and volumes', () => {
  const spec = {
    replicas: 3,
    serviceName: 'peers',
    ordinals: { start: 1 },
    updateStrategy: { rollingUpdate: { partition: 2 } },
    volumeClaimTemplates: [{ metadata: { name: 'data' }, spec: { accessModes: ['ReadWriteOnce'] } }],
  };
  const { service, warnings } = deploy([
    workload('StatefulSet', 'db', spec, podSpec({ volumeMounts: [{ name: 'data', mountPath: '/d' }] })),
  ]);
  const {
    identity,
    task: { container },
  } = service('db');
  assert.deepEqual(identity, { start: 'ordered', firstOrdinal: 1, partition: 2 });
  assert.deepEqual(
    [container.hostname, container.domainname, container.mounts[0]?.source, warnings],
    ['db-{{.Task.Ordinal}}', 'peers.default.svc.cluster.local', 'shop_data-db-{{.Task.Ordinal}}', ''],
  );
});

test('jobs keep their counts, indexes and schedules', () => {
  const job = {
    completions: 5,
    parallelism: 2,
    completionMode: 'Indexed',
    template: { spec: podSpec({}, { restartPolicy: 'Never' }) },
  };
  const cron = object('CronJob', 'report', {
    spec: { schedule: 'CRON_TZ=Europe/Paris 0 */24 ? * *', jobTemplate: { spec: job } },
  });
  const { mode, schedule, task } = deploy([cron]).service('report');
  assert.deepEqual(mode, { kind: 'replicated-job', maxConcurrent: 2, totalCompletions: 5, indexed: true });
  assert.deepEqual([schedule?.cron, schedule?.timeZone], ['0 0 * * *', 'Europe/Paris']);
  assert.deepEqual(
    [task.restart.maxAttempts, task.container.env],
    [6, ['JOB_COMPLETION_INDEX={{.Task.Ordinal}}']],
  );
});

test('all versions of an autoscaler give the same targets', () => {
  const target = workload('Deployment', 'web', {}, podSpec({ resources: { requests: { cpu: 1 } } }));
  for (const metrics of [
    { targetCPUUtilizationPercentage: 60 },
    { metrics: [{ type: 'Resource', resource: { name: 'cpu', targetAverageUtilization: 60 } }] },
    {
      metrics: [
        {
          type: 'Resource',
          resource: { name: 'cpu', target: { type: 'Utilization', averageUtilization: 60 } },
        },
      ],
    },
  ]) {
    const spec = {
      scaleTargetRef: { kind: 'Deployment', name: 'web' },
      minReplicas: 2,
      maxReplicas: 4,
      ...metrics,
    };
    const { autoscale, mode } = deploy([target, object('HorizontalPodAutoscaler', 'web', { spec })]).service(
      'web',
    );
    assert.deepEqual(autoscale, { min: 2, max: 4, cpu: { percent: 60 }, shrinkAfterMs: 300_000 });
    assert.deepEqual(mode, { kind: 'replicated', replicas: 2 });
  }
});

test('a budget over several workloads is a group', () => {
  const budget = object('PodDisruptionBudget', 'all', {
    spec: { minAvailable: '50%', selector: { matchLabels: { tier: 'all' } } },
  });
  const { plan } = deploy([web, workload('StatefulSet', 'db'), budget]);
  assert.deepEqual(
    plan.services.map((one) => one.disruptionBudget),
    Array(2).fill({ minAvailable: '50%', group: 'all' }),
  );
});

test('the only pod on a claim stops before its replacement starts, unless none may be unavailable', () => {
  const claim = object('PersistentVolumeClaim', 'files', { spec: { accessModes: ['ReadWriteOnce'] } });
  const surgeWith = (maxUnavailable: number | string): unknown => {
    const strategy = { rollingUpdate: { maxSurge: '25%', maxUnavailable } };
    return deploy([workload('Deployment', 'a', { strategy }, mounting('files')), claim]).service('a').update
      .maxSurge;
  };
  assert.deepEqual([surgeWith('25%'), surgeWith(0)], [undefined, '25%']);
});

test('the users of a claim stay on one node, or are warned', () => {
  const claim = object('PersistentVolumeClaim', 'files', { spec: { accessModes: ['ReadWriteOnce'] } });
  const user = (kind: string, name: string) => workload(kind, name, {}, mounting('files'));
  const { service, warnings } = deploy([user('Deployment', 'a'), user('Deployment', 'b'), claim]);
  const [term] = service('a').task.placement.affinities ?? [];
  assert.deepEqual([term?.kind, term?.required, warnings], ['affinity', true, '']);
  assert.equal(service('b').labels[term?.label?.split('=')[0] ?? ''], 'shop');
  assert.match(deploy([user('DaemonSet', 'a'), claim]).warnings, /each gets a volume of its own/);
});

test('a claim binds the smallest volume that fits, on its node', () => {
  const nodeSelectorTerms = [
    { matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'In', values: ['n1'] }] },
  ];
  const volume = (storage: string) =>
    object('PersistentVolume', storage.toLowerCase(), {
      spec: {
        capacity: { storage },
        local: { path: `/${storage}` },
        nodeAffinity: { required: { nodeSelectorTerms } },
      },
    });
  const claim = object('PersistentVolumeClaim', 'files', {
    spec: { resources: { requests: { storage: '2G' } } },
  });
  const { task } = deploy([
    workload('Deployment', 'a', {}, mounting('files')),
    claim,
    ...['9G', '1G', '3G'].map(volume),
  ]).service('a');
  assert.deepEqual(
    [task.container.mounts[0]?.source, task.placement.constraints],
    ['/3G', ['node.hostname==n1']],
  );
});

test("Helm's hooks run by weight and name, for this operation only", () => {
  const hook = (name: string, events: string, weight = '0') =>
    workload('Job', name, {}, podSpec(), {
      annotations: { 'helm.sh/hook': events, 'helm.sh/hook-weight': weight },
    });
  const files = [
    ...[hook('b', 'pre-install'), hook('a', 'pre-install'), hook('z', 'pre-install, pre-upgrade', '-5')],
    ...[web, hook('seed', 'post-install'), hook('check', 'test'), hook('clean', 'pre-delete')],
  ];
  const order = (isUpgrade: boolean) =>
    deploy(files, { ...emptyCluster, isUpgrade }).plan.services.map(({ name, dependsOn = [] }) =>
      [name, ...dependsOn.flatMap(({ service, condition }) => [service, condition])]
        .join(' ')
        .replaceAll('shop_', ''),
    );
  assert.deepEqual(order(false), [
    'a z completed',
    'b a completed',
    'seed web started',
    'web b completed',
    'z',
  ]);
  assert.deepEqual(order(true), ['web z completed', 'z']);
  assert.match(deploy(files).warnings, /^Job\/clean: ignored: swarmd runs no Helm hooks for pre-delete$/);
});

test('an export runs nothing twice, and its bookkeeping raises no warning', () => {
  const owned = (kind: string, name: string) => ({
    ownerReferences: [{ kind, name }],
    uid: 'u',
    managedFields: [{ manager: 'x' }],
  });
  const items = [
    { ...web, status: { replicas: 1 } },
    workload('ReplicaSet', 'web-5d4', {}, podSpec(), owned('Deployment', 'web')),
    object('Pod', 'web-5d4-x', { spec: podSpec() }, owned('ReplicaSet', 'web-5d4')),
    object('Pod', 'web-777-x', { spec: podSpec() }, owned('ReplicaSet', 'web-777')),
  ];
  const { names, warnings } = deploy([{ apiVersion: 'v1', kind: 'List', items }]);
  assert.deepEqual([names, warnings], [['shop_web'], '']);
});

test('namesakes of other kinds and namespaces all deploy, and the last duplicate counts', () => {
  const inside = (namespace: string) => workload('Deployment', 'api', {}, podSpec(), { namespace });
  const { names, service, warnings } = deploy([
    workload('Job', 'web'),
    web,
    workload('Deployment', 'web', { replicas: 4 }),
    inside('a'),
    inside('b'),
  ]);
  assert.deepEqual(names, ['shop_a-api', 'shop_b-api', 'shop_web', 'shop_web-job']);
  assert.deepEqual(service('web').mode, { kind: 'replicated', replicas: 4 });
  assert.match(warnings, /same name at app\.yaml:3 replaces it/);
});

test('what cannot run is refused with its line, and a misspelled field is warned of', () => {
  const custom = (apiVersion: string, kind: string) => object(kind, 'x', { apiVersion });
  assert.throws(
    () => deploy([web, custom('serving.knative.dev/v1', 'Service')]),
    /app\.yaml:2: Service\/x: .* is a custom resource/,
  );
  assert.throws(
    () => deploy([web, custom('monitoring.coreos.com/v1', 'Prometheus')]),
    /is a custom resource/,
  );
  assert.throws(() => deploy([custom('apps/v1', 'Deploymnet')]), /did you mean Deployment\?/);
  assert.throws(() => deploy([object('ConfigMap', 'x')]), /the files have no workload/);
  assert.throws(
    () => deploy([workload('Deployment', 'web', { selector: { matchLabels: { app: 'db' } } })]),
    /app=db does not select/,
  );
  assert.match(
    deploy([web, custom('monitoring.coreos.com/v1', 'ServiceMonitor')]).warnings,
    /configures a Prometheus operator/,
  );
  assert.match(
    deploy([workload('Deployment', 'web', { replica: 2 })]).warnings,
    /does not know this field.*replicas/,
  );
});

test('a binding may have any name, and an empty choice is the default', () => {
  const pod = podSpec({ ports: [{ containerPort: 80, protocol: '' }] }, { restartPolicy: '' });
  const { service, warnings } = deploy([
    workload('Deployment', 'web', { strategy: { type: '' } }, pod),
    object('ClusterRoleBinding', 'web:system:auth-delegator'),
    object('DeviceClass', 'gpu'),
  ]);
  const { update, task } = service('web');
  assert.deepEqual([update.maxSurge, task.restart.condition, warnings], ['25%', 'any', '']);
});

test("an autoscaler's numbers are brought into range", () => {
  const spec = {
    scaleTargetRef: { kind: 'Deployment', name: 'web' },
    maxReplicas: 5,
    targetCPUUtilizationPercentage: 2_000,
    behavior: { scaleDown: { stabilizationWindowSeconds: 0 } },
  };
  const { service, warnings } = deploy([
    workload('Deployment', 'web', {}, podSpec({ resources: { requests: { cpu: '10m' } } })),
    object('HorizontalPodAutoscaler', 'web', { spec }),
  ]);
  assert.deepEqual(service('web').autoscale, { min: 1, max: 5, cpu: { amount: 2e8 }, shrinkAfterMs: 30_000 });
  assert.match(warnings, /stabilizationWindowSeconds: it is out of range, so 30 s apply$/);
});

test('claims of one name in two namespaces share no data, also if the files lack them', () => {
  const { service } = deploy(
    ['a', 'b'].map((namespace) => workload('Deployment', namespace, {}, mounting('data'), { namespace })),
  );
  assert.deepEqual(
    ['a', 'b'].map((key) => service(key).task.container.mounts[0]?.source),
    ['shop_data', 'shop_b-data'],
  );
});

test("a pod's containers restart in place by its policy, unless its runtime cannot share namespaces", () => {
  const podOf = (more: object) => {
    const { service, warnings } = deploy([object('Pod', 'web', { spec: podSpec({}, more) })]);
    return [service('web').task.pod, warnings];
  };
  assert.deepEqual(podOf({}), [{ restart: 'always' }, '']);
  assert.deepEqual(podOf({ restartPolicy: 'OnFailure' }), [{ restart: 'on-failure' }, '']);
  assert.deepEqual(podOf({ restartPolicy: 'Never', shareProcessNamespace: true }), [
    { restart: 'never', sharesProcesses: true },
    '',
  ]);
  const [sandboxed, warnings] = podOf({ runtimeClassName: 'gvisor' });
  assert.equal(sandboxed, undefined);
  assert.match(warnings as string, /do not restart in place/);
});

test('each controller has its rollout', () => {
  const rolloutOf = (kind: string, spec: object) => {
    const { service, warnings } = deploy([workload(kind, 'web', spec)]);
    assert.deepEqual([warnings, service('web').identity?.partition], ['', undefined]);
    return service('web').rollout;
  };
  assert.deepEqual(
    rolloutOf('Deployment', { paused: true, progressDeadlineSeconds: 30, strategy: { type: 'Recreate' } }),
    { strategy: 'recreate', paused: true, progressDeadlineMs: 30_000 },
  );
  for (const kind of ['StatefulSet', 'DaemonSet']) {
    assert.equal(rolloutOf(kind, {})?.strategy, 'rolling');
    assert.equal(rolloutOf(kind, { updateStrategy: { type: 'OnDelete' } })?.strategy, 'on-delete');
  }
});

test("a template's annotations change its task, whatever their order, but a Pod's do not", () => {
  const taskWith = (annotations: object) =>
    deploy([
      workload('Deployment', 'web', { template: { metadata: { annotations }, spec: podSpec() } }),
    ]).service('web').task;
  assert.deepEqual(taskWith({ a: '1', b: '2' }), taskWith({ b: '2', a: '1' }));
  assert.notDeepEqual(taskWith({ a: '1' }), taskWith({ a: '2' }));
  assert.equal(taskWith({}).container.labels['swarmd.annotations'], undefined);
  const podWith = (annotations: object) =>
    deploy([object('Pod', 'web', { spec: podSpec() }, { annotations })]).service('web').task;
  assert.deepEqual(podWith({ a: '1' }), podWith({}));
});

test('the limits of a CronJob are for its runs, and a deadline of its pods for its tasks', () => {
  const job = {
    activeDeadlineSeconds: 60,
    ttlSecondsAfterFinished: 0,
    template: { spec: podSpec({}, { restartPolicy: 'Never', activeDeadlineSeconds: 5 }) },
  };
  const serviceOf = (spec: object) =>
    deploy([
      object('CronJob', 'report', { spec: { schedule: '@daily', jobTemplate: { spec: job }, ...spec } }),
    ]).service('report');
  const limits = { failureLimit: 6, deadlineMs: 60_000, ttlMs: 0 };
  assert.deepEqual([serviceOf({}).job, serviceOf({}).taskDeadlineMs], [{ ...limits, overlap: true }, 5_000]);
  assert.deepEqual(serviceOf({ concurrencyPolicy: 'Forbid', failedJobsHistoryLimit: 0 }).job, {
    ...limits,
    keepFailed: 0,
  });
});

test('a pod stays on a node that is down as in Kubernetes, unless another one can stand in for it without loss', () => {
  const graceOf = (kind: string, pod: object = {}, container: object = {}) =>
    deploy([workload(kind, 'app', {}, podSpec(container, pod))]).service('app').unreachableGraceMs;
  const tolerating = (tolerationSeconds?: number) => ({
    tolerations: [{ key: 'node.kubernetes.io/unreachable', operator: 'Exists', tolerationSeconds }],
  });
  const volume = (source: object) => ({ volumes: [{ name: 'v', ...source }] });
  const mounted = { volumeMounts: [{ name: 'v', mountPath: '/v' }] };
  const YEAR_MS = 365 * 86_400_000;
  assert.equal(graceOf('Deployment'), undefined);
  assert.equal(graceOf('Deployment', { tolerations: [{ operator: 'Exists' }] }), undefined);
  assert.equal(
    graceOf('Deployment', volume({ configMap: { name: 'c', optional: true } }), mounted),
    undefined,
  );
  for (const source of [{ emptyDir: {} }, { emptyDir: { medium: 'Memory' } }, { hostPath: { path: '/a' } }])
    assert.equal(graceOf('Deployment', volume(source), mounted), 300_000);
  assert.equal(graceOf('StatefulSet'), 300_000);
  assert.equal(graceOf('Job', { restartPolicy: 'Never' }), 300_000);
  assert.equal(graceOf('DaemonSet', tolerating(10)), YEAR_MS);
  assert.equal(graceOf('Deployment', tolerating(20)), 20_000);
  assert.equal(graceOf('Deployment', tolerating()), YEAR_MS);
  for (const seconds of [0, -1]) assert.equal(graceOf('StatefulSet', tolerating(seconds)), undefined);
});
