import assert from 'node:assert/strict';
import { test } from 'node:test';
import { maskTaskSpec } from '../../../../src/model/access/masks.ts';
import {
  deploy,
  emptyCluster,
  object,
  podSpec,
  taskOf,
  workload,
} from '../../../support/fixtures/kubernetes.ts';

const secret = object('Secret', 'db', {
  data: { password: btoa('old') },
  stringData: { password: 'hunter2' },
});
const settings = object('ConfigMap', 'settings', { data: { MODE: 'fast', 'app.ini': 'a=1' } });
const fromSecret = (name: string, key = 'password', optional = false) => ({
  name,
  valueFrom: { secretKeyRef: { name: 'db', key, optional } },
});
const web = (container: object, pod: object = {}) =>
  workload('Deployment', 'web', {}, podSpec(container, pod));

test('known variables are expanded at once but not into arguments, and braces stay text', () => {
  const env = [
    { name: 'A', value: '$(MODE)-$(B)-$$(MODE)-$$' },
    { name: 'B', value: '{{.Task.ID}}' },
    { name: 'MODE', value: 'slow' },
  ];
  const { container } = taskOf(
    { envFrom: [{ configMapRef: { name: 'settings' } }], env, args: ['$(MODE) $(date) $(', null] },
    {},
    settings,
  );
  assert.deepEqual(container.env, [
    'A=fast-$$(B)-$$(MODE)-$',
    'B={{"{{"}}.Task.ID}}',
    'MODE=slow',
    'app.ini=a=1',
  ]);
  assert.deepEqual([container.args, container.expandVariables], [['$(MODE) $$(date) $$(', ''], true]);
});

test('the node expands secrets and placeholders, and nothing else', () => {
  const env = [
    { name: 'EARLY', value: '$(PW)' },
    fromSecret('PW'),
    { name: 'IP', valueFrom: { fieldRef: { fieldPath: 'status.podIP' } } },
    { name: 'PW', value: '$(PW)@$(IP)' },
  ];
  const { plan, service } = deploy([
    web({ env, command: ['run', '$(IP)', '$(date)', '$(DB_SERVICE_HOST)'] }),
    secret,
  ]);
  const { container } = service('web').task;
  assert.deepEqual(container.env, ['EARLY=$$(PW)', 'IP={{.Task.Address}}', 'PW=$(PW_)@{{.Task.Address}}']);
  assert.deepEqual(container.command, ['run', '$(IP)', '$$(date)', '$(DB_SERVICE_HOST)']);
  assert.deepEqual(
    container.secrets.map(({ name, file, variable }) => [name, file.name, variable]),
    [['shop_db.password', 'PW_', true]],
  );
  assert.equal(plan.secrets[0]?.data, btoa('hunter2'));
  assert.doesNotMatch(JSON.stringify(plan.services), /hunter2/);
});

test('variables that multiply are refused', () => {
  const env = Array.from({ length: 40 }, (_, i) => ({ name: `V${i}`, value: `x$(V${i - 1})$(V${i - 1})` }));
  assert.throws(() => taskOf({ env }), /expand to more than 131072 characters/);
});

test('a missing key is refused unless it is optional', () => {
  assert.throws(
    () => deploy([web({ env: [fromSecret('PW', 'pasword')] }), secret]),
    /app\.yaml:1: .*Secret db \(app\.yaml:2\) has no key "pasword".*password/,
  );
  assert.deepEqual(taskOf({ env: [fromSecret('PW', 'other', true)] }, {}, secret).container.secrets, []);
});

test("a Secret outside the files is the cluster's", () => {
  const files = [web({ env: [fromSecret('PW')], envFrom: [{ prefix: 'S_', secretRef: { name: 'db' } }] })];
  assert.throws(() => deploy(files, emptyCluster), /swarmd secret create db\.password FILE/);
  const { plan, service } = deploy(files, {
    ...emptyCluster,
    secrets: ['db.password', 'db.user', 'dbx.user'],
  });
  assert.deepEqual(plan.external.secrets, ['db.password', 'db.user']);
  assert.deepEqual(
    service('web')
      .task.container.secrets.map(({ file }) => file.name)
      .sort(),
    ['PW', 'S_password', 'S_user'],
  );
});

test('invalid base64 is one error, which does not quote the value', () => {
  const broken = object('Secret', 'db', { data: { password: 'hunter2' } });
  assert.throws(
    () => deploy([web({ env: [fromSecret('PW')] }), broken]),
    ({ message }: Error) =>
      /^app\.yaml:2: Secret\/db\.data\.password: invalid base64[^\n]*$/.test(message) &&
      !message.includes('hunter2'),
  );
});

test('files form directories, single files and nested mounts', () => {
  const volumes = [
    { name: 'conf', configMap: { name: 'settings', defaultMode: 0o400 } },
    { name: 'db', secret: { secretName: 'db' } },
  ];
  const volumeMounts = [
    { name: 'conf', mountPath: '/etc/app/' },
    { name: 'conf', mountPath: '/app.ini', subPath: 'app.ini' },
    { name: 'db', mountPath: '/etc/app/MODE', subPath: 'password' },
  ];
  const { container } = taskOf(
    { volumeMounts },
    { volumes, securityContext: { fsGroup: 7 } },
    settings,
    secret,
  );
  assert.deepEqual(
    [...container.configs, ...container.secrets].map(({ name, directory, file }) => [
      name,
      directory,
      file.name,
      file.gid,
      file.mode,
    ]),
    [
      ['shop_settings.app.ini', '/etc/app', 'app.ini', '7', 0o440],
      ['shop_settings.app.ini', undefined, '/app.ini', '7', 0o440],
      ['shop_db.password', '/etc/app', 'MODE', '7', 0o644],
    ],
  );
  assert.deepEqual(container.groups, ['7']);
});

test('volumes become task volumes, binds, NFS volumes and templated configs', () => {
  const volumes = [
    { name: 'tmp', emptyDir: { medium: 'Memory', sizeLimit: '1Mi' } },
    { name: 'logs', hostPath: { path: '/var/log' } },
    { name: 'share', nfs: { server: 'nas', path: '/x' } },
    { name: 'info', downwardAPI: { items: [{ path: 'name', fieldRef: { fieldPath: 'metadata.name' } }] } },
  ];
  const volumeMounts = volumes.map(({ name }) => ({
    name,
    mountPath: name,
    ...(name === 'logs' && { subPathExpr: '$(POD)' }),
  }));
  const env = [{ name: 'POD', valueFrom: { fieldRef: { fieldPath: 'metadata.name' } } }];
  const { plan, service } = deploy([web({ env, volumeMounts }, { volumes })]);
  const [tmp, logs, share] = service('web').task.container.mounts;
  assert.deepEqual(tmp?.volume, { noCopy: true, scope: 'task', memory: { sizeBytes: 1_048_576 } });
  assert.deepEqual([logs?.source, logs?.target], ['/var/log/web-{{.Task.ID}}', '/logs']);
  assert.deepEqual(share?.volume?.driverOptions, { type: 'nfs', o: 'addr=nas', device: ':/x' });
  assert.deepEqual(
    plan.configs.map(({ data, templating }) => [atob(data), templating]),
    [['web-{{.Task.ID}}', 'golang']],
  );
});

test('a cloud disk is refused', () => {
  const volumes = [{ name: 'data', awsElasticBlockStore: { volumeID: 'v' } }];
  assert.throws(
    () => taskOf({ volumeMounts: [{ name: 'data', mountPath: '/d' }] }, { volumes }),
    /awsElasticBlockStore: swarmd cannot attach a cloud disk/,
  );
});

test('the task reserves the most that runs at one time', () => {
  const init = (name: string, requests: object, rest = {}) => ({
    name,
    image: 'init:1',
    resources: { requests },
    ...rest,
  });
  const initContainers = [
    init('proxy', { cpu: 0.07, memory: '128M' }, { restartPolicy: 'Always' }),
    init('setup', { cpu: '1e0' }),
  ];
  const task = taskOf({ resources: { limits: { cpu: '100m', memory: '128Mi' } } }, { initContainers });
  assert.deepEqual(task.resources, {
    limits: { nanoCpus: 100_000_000, memoryBytes: 134_217_728 },
    reservations: { nanoCpus: 1_070_000_000, memoryBytes: 262_217_728 },
  });
  assert.deepEqual(
    task.initContainers?.map(({ sidecar }) => sidecar),
    [true, undefined],
  );
  assert.throws(() => taskOf({ resources: { limits: { memory: '1GB' } } }), /invalid quantity "1GB"/);
});

test('probes find named ports, and the container overrides the security of its pod', () => {
  const { container } = taskOf(
    {
      ports: [{ name: 'http', containerPort: 8080 }],
      readinessProbe: { httpGet: { port: 'http', path: 'ready' }, periodSeconds: 2 },
      livenessProbe: { grpc: { port: 9 } },
      lifecycle: { preStop: { sleep: { seconds: 3 } } },
      securityContext: { runAsUser: 5, allowPrivilegeEscalation: false },
    },
    { securityContext: { runAsUser: 1, runAsGroup: 2 } },
  );
  assert.deepEqual(container.probes, {
    readiness: { action: { kind: 'http', port: 8080, path: '/ready' }, intervalMs: 2_000 },
    liveness: { action: { kind: 'grpc', port: 9 } },
  });
  assert.deepEqual(container.hooks, { preStop: { kind: 'sleep', durationMs: 3_000 } });
  assert.deepEqual(
    [container.user, container.privileges, container.stopGraceMs],
    ['5:2', { noNewPrivileges: true }, 30_000],
  );
});

test("a pod on the node's network searches the cluster's domains only if it asks to", () => {
  assert.equal(taskOf({}, { hostNetwork: true }).container.dns, undefined);
  const task = taskOf({}, { hostNetwork: true, dnsPolicy: 'ClusterFirstWithHostNet' });
  assert.equal(task.container.dns?.search[0], 'default.svc.cluster.local');
  assert.ok(task.networks.some(({ namesOnly }) => namesOnly));
});

test('node selectors, affinity terms and tolerations become placement', () => {
  const term = (key: string, operator: string, ...values: string[]) => ({
    matchExpressions: [{ key, operator, values }],
  });
  const nodeSelectorTerms = [
    term('disk', 'In', 'a', 'b'),
    term('node-role.kubernetes.io/control-plane', 'DoesNotExist'),
  ];
  const { placement } = taskOf(
    {},
    {
      nodeSelector: { 'kubernetes.io/os': 'linux' },
      affinity: { nodeAffinity: { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms } } },
      tolerations: [{ key: 'gpu', operator: 'Exists', effect: 'NoSchedule' }],
      topologySpreadConstraints: [
        { topologyKey: 'zone', maxSkew: 1, labelSelector: { matchLabels: { app: 'web' } } },
      ],
    },
  );
  assert.deepEqual(placement.constraints, ['node.platform.os==linux']);
  assert.deepEqual(placement.anyOf, [['node.labels.disk in (a, b)'], ['node.role!=manager']]);
  assert.deepEqual(placement.tolerations, [{ key: 'gpu', effect: 'no-schedule' }]);
  assert.deepEqual(placement.spreadLimits, [{ key: 'node.labels.zone', maxSkew: 1 }]);
});

test('a relative path on the node is refused', () => {
  const volumes = [{ name: 'data', hostPath: { path: './data' } }];
  const volumeMounts = [{ name: 'data', mountPath: '/d' }];
  assert.throws(() => taskOf({ volumeMounts }, { volumes }), /hostPath\.path: must be an absolute path/);
});

test('a value in a probe or path stays hidden when only its variable changes', () => {
  const task = taskOf(
    {
      env: ['A', 'B'].map((name) => ({ name, value: `sesame${name}` })),
      readinessProbe: { exec: { command: ['check', '-p$(A)'] } },
      volumeMounts: ['own', 'host'].map((name) => ({ name, mountPath: `/${name}`, subPathExpr: '$(B)' })),
    },
    {
      volumes: [
        { name: 'own', emptyDir: {} },
        { name: 'host', hostPath: { path: '/srv' } },
      ],
    },
  );
  const env = task.container.env.map((entry) => entry.replace(/^([AB])=.*/, '$1=other'));
  assert.equal(task.container.mounts.find(({ type }) => type === 'bind')?.source, '/srv/sesameB');
  assert.doesNotMatch(
    JSON.stringify(maskTaskSpec({ ...task, container: { ...task.container, env } })),
    /sesame/,
  );
});

test("the node checks runAsNonRoot where the image has the user, and a probe's grace period is kept", () => {
  const pod = { securityContext: { runAsNonRoot: true } };
  const livenessProbe = { tcpSocket: { port: 80 }, terminationGracePeriodSeconds: 5 };
  const { nonRoot, probes } = taskOf({ livenessProbe }, pod).container;
  assert.deepEqual([nonRoot, probes?.liveness?.stopGraceMs], [true, 5_000]);
  for (const securityContext of [{ runAsUser: 7 }, { runAsNonRoot: false }])
    assert.equal(taskOf({ securityContext }, pod).container.nonRoot, undefined);
});

test('only dnsPolicy None makes the added name servers the only ones', () => {
  const isOwn = (dnsPolicy: string): boolean =>
    'swarmd.own-dns' in
    taskOf({}, { dnsPolicy, dnsConfig: { nameservers: ['192.0.2.53'] } }).container.labels;
  assert.deepEqual(['None', 'Default', 'ClusterFirst'].map(isOwn), [true, false, false]);
});
