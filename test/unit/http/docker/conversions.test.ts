/** Round trips between Docker's JSON and swarmd's specs. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { decode } from '../../../../src/http/docker/go-json.ts';
import { serviceSpec } from '../../../../src/http/docker/schema.ts';
import {
  serviceSpecFromDocker,
  serviceSpecToDocker,
} from '../../../../src/http/docker/convert/service-spec.ts';
import { defaultAutoscaleConfig, defaultUpdateConfig } from '../../../../src/model/defaults.ts';
import type { ConfigId, NetworkId, SecretId } from '../../../../src/model/ids.ts';
import type {
  ContainerSpec,
  HealthCheck,
  Mount,
  PortConfig,
  Privileges,
  ServiceMode,
  ServiceSpec,
  TaskSpec,
} from '../../../../src/model/spec.ts';
import { parseServiceSpec } from '../../../../src/model/validation/service.ts';

const word = fc.stringMatching(/^[a-z][a-z0-9]{1,7}$/);
const words = fc.array(word, { minLength: 1, maxLength: 3 });
const labels = fc.dictionary(word, word, { minKeys: 1, maxKeys: 3 });
const count = fc.integer({ min: 1, max: 9_000 });
/** Durations of any precision Docker has. */
const durationMs = fc.integer({ min: 1, max: 10 ** 12 }).map((ns) => ns / 1e6);

/** Members that may be missing. */
function some<T>(
  model: { readonly [K in keyof T]-?: fc.Arbitrary<Exclude<T[K], undefined>> },
): fc.Arbitrary<T> {
  return fc
    .record(model as Record<string, fc.Arbitrary<unknown>>, { requiredKeys: [] })
    .filter((value) => Object.keys(value).length > 0) as fc.Arbitrary<T>;
}

const mount: fc.Arbitrary<Mount> = fc.oneof(
  fc.record({
    type: fc.constant('bind' as const),
    source: word.map((name) => `/${name}`),
    target: word.map((name) => `/${name}`),
    readOnly: fc.boolean(),
    bindPropagation: fc.constantFrom('private', 'rprivate', 'shared', 'rshared', 'slave', 'rslave'),
    bind: some<NonNullable<Mount['bind']>>({
      createMountpoint: fc.constant(true),
      nonRecursive: fc.constant(true),
      readOnlyNonRecursive: fc.constant(true),
      readOnlyForceRecursive: fc.constant(true),
    }),
  }),
  fc.record({
    type: fc.constant('volume' as const),
    source: word,
    target: word.map((name) => `/${name}`),
    readOnly: fc.boolean(),
    consistency: fc.constant('cached'),
    volume: some<NonNullable<Mount['volume']>>({
      noCopy: fc.constant(true),
      labels,
      driver: word,
      driverOptions: labels,
      subpath: word,
    }),
  }),
  fc.record({
    type: fc.constant('tmpfs' as const),
    target: word.map((name) => `/${name}`),
    readOnly: fc.boolean(),
    tmpfs: some<NonNullable<Mount['tmpfs']>>({ sizeBytes: count, mode: count }),
  }),
);

const healthCheck: fc.Arbitrary<HealthCheck> = fc.record(
  {
    test: fc.constantFrom(['NONE'], ['CMD', 'true'], ['CMD-SHELL', 'exit 0'], []),
    intervalMs: durationMs,
    timeoutMs: durationMs,
    startPeriodMs: durationMs,
    startIntervalMs: durationMs,
    retries: count,
  },
  { requiredKeys: ['test'] },
);

const privileges = some<Privileges>({
  noNewPrivileges: fc.constant(true),
  seccomp: fc.constantFrom(
    { mode: 'default' as const },
    { mode: 'unconfined' as const },
    { mode: 'custom' as const, profile: '{"defaultAction":"é"}' },
  ),
  appArmor: fc.constantFrom('default', 'disabled'),
  seLinux: some<NonNullable<Privileges['seLinux']>>({
    disable: fc.constant(true),
    user: word,
    role: word,
    type: word,
    level: word,
  }),
  credentialSpec: some<NonNullable<Privileges['credentialSpec']>>({
    config: word,
    file: word,
    registry: word,
  }),
});

function file<Id extends SecretId | ConfigId>() {
  return fc.record({
    id: word as unknown as fc.Arbitrary<Id>,
    name: word,
    file: fc.record({ name: word, uid: word, gid: word, mode: fc.integer({ min: 0, max: 0o777 }) }),
  });
}

/** Every field that Docker's API can express. */
const dockerContainer = {
  image: word,
  command: words,
  args: words,
  env: words,
  labels,
  hostname: word,
  user: word,
  groups: words,
  dir: word,
  tty: fc.constant(true),
  openStdin: fc.constant(true),
  readOnly: fc.constant(true),
  init: fc.boolean(),
  stopSignal: word,
  stopGraceMs: durationMs,
  healthCheck,
  hosts: words,
  dns: fc.record({ nameservers: words, search: fc.constant([]), options: words }),
  mounts: fc.array(mount, { maxLength: 3 }),
  secrets: fc.array(file<SecretId>(), { maxLength: 2 }),
  configs: fc.array(file<ConfigId>(), { maxLength: 2 }),
  capabilityAdd: words,
  capabilityDrop: words,
  sysctls: labels,
  ulimits: fc.array(fc.record({ name: word, soft: count, hard: count }), { minLength: 1, maxLength: 2 }),
  privileges,
  isolation: fc.constantFrom('process' as const, 'hyperv' as const),
  oomScoreAdj: count,
} satisfies { readonly [K in keyof ContainerSpec]?: fc.Arbitrary<ContainerSpec[K]> };

/** Fields that only swarmd has. */
const ownContainer = {
  shmSizeBytes: count,
  devices: fc.constant([{ source: '/dev/a', target: '/dev/b', permissions: 'rwm' }]),
  deviceRequests: fc.constant([{ driver: 'x', count: 1, deviceIds: [], capabilities: [], options: {} }]),
  ipc: fc.constant('host' as const),
  pid: fc.constant('host' as const),
  probes: fc.constant({ readiness: { action: { kind: 'tcp' as const, port: 80 } } }),
  artifacts: fc.constant([{ source: '/x.tar' }]),
} satisfies { readonly [K in keyof ContainerSpec]?: fc.Arbitrary<ContainerSpec[K]> };

const alwaysThere = ['image', 'env', 'labels', 'stopGraceMs', 'mounts', 'secrets', 'configs'];

const port: fc.Arbitrary<PortConfig> = fc.record(
  {
    name: word,
    protocol: fc.constantFrom('tcp', 'udp', 'sctp'),
    targetPort: count,
    publishedPort: fc.integer({ min: 0, max: 9_000 }),
    publishMode: fc.constantFrom('ingress', 'host'),
  },
  { requiredKeys: ['protocol', 'targetPort', 'publishedPort', 'publishMode'] },
);

const mode: fc.Arbitrary<ServiceMode> = fc.oneof(
  fc.record({ kind: fc.constant('replicated' as const), replicas: fc.nat(9) }),
  fc.constant({ kind: 'global' as const }),
  fc.record({ kind: fc.constant('replicated-job' as const), maxConcurrent: count, totalCompletions: count }),
  fc.constant({ kind: 'global-job' as const }),
);

const update = fc.oneof(
  fc.constant(defaultUpdateConfig),
  fc.record({
    parallelism: fc.nat(9),
    delayMs: durationMs,
    failureAction: fc.constantFrom('pause' as const, 'continue' as const, 'rollback' as const),
    monitorMs: durationMs,
    maxFailureRatio: fc.constantFrom(0, 0.25, 1),
    order: fc.constantFrom('stop-first' as const, 'start-first' as const),
  }),
);

function task(container: fc.Arbitrary<unknown>): fc.Arbitrary<TaskSpec> {
  return fc.record(
    {
      runtime: fc.constant('docker' as const),
      container: container as fc.Arbitrary<ContainerSpec>,
      resources: some<TaskSpec['resources']>({
        limits: some({
          nanoCpus: count,
          memoryBytes: count,
          pids: count,
          swapBytes: count,
          swappiness: count,
        }),
        reservations: some({
          nanoCpus: count,
          memoryBytes: count,
          generic: fc.dictionary(word, count, { minKeys: 1 }),
        }),
      } as never),
      restart: fc.record({
        condition: fc.constantFrom('any' as const, 'none' as const, 'on-failure' as const),
        delayMs: durationMs,
        maxAttempts: fc.nat(9),
        windowMs: durationMs,
      }),
      placement: fc.record({
        constraints: words,
        preferences: fc.array(fc.record({ spread: word })),
        maxReplicasPerNode: fc.nat(9),
        platforms: fc.array(fc.record({ os: word, architecture: word })),
      }),
      networks: fc.uniqueArray(
        fc.record({
          target: word as unknown as fc.Arbitrary<NetworkId>,
          aliases: words,
          driverOptions: labels,
        }),
        { selector: ({ target }) => target, maxLength: 2 },
      ),
      logDriver: fc.record({ name: word, options: labels }),
      forceUpdate: fc.nat(9),
    },
    {
      requiredKeys: ['runtime', 'container', 'resources', 'restart', 'placement', 'networks', 'forceUpdate'],
    },
  );
}

function spec(container: fc.Arbitrary<unknown>): fc.Arbitrary<ServiceSpec> {
  const value = fc.record({
    name: word,
    labels,
    task: task(container),
    mode,
    update,
    rollback: update,
    endpoint: fc.record({ mode: fc.constantFrom('vip' as const, 'dnsrr' as const), ports: fc.array(port) }),
  });
  // As plain objects.
  return value.map((one) => structuredClone(one));
}

const dockerSpec = spec(fc.record(dockerContainer, { requiredKeys: alwaysThere as never }));
const anySpec = spec(
  fc.record({ ...dockerContainer, ...ownContainer }, { requiredKeys: alwaysThere as never }),
);

/** The spec as a client reads it, and sends it back. */
function throughClient(value: ServiceSpec, stored?: ServiceSpec): ServiceSpec {
  const json: unknown = JSON.parse(JSON.stringify(serviceSpecToDocker(value)));
  return serviceSpecFromDocker(decode(serviceSpec, json), stored);
}

describe('Docker API: service specs', () => {
  it('survive a round trip', async () => {
    await fc.assert(fc.property(dockerSpec, (value) => assert.deepEqual(throughClient(value), value)));
  });

  it('keep what only swarmd has when a docker client updates them', async () => {
    await fc.assert(
      fc.property(anySpec, word, (value, image) => {
        const stored: ServiceSpec = {
          ...value,
          rebalance: { maxMoves: 1, margin: 2, cooldownMs: 5 },
          routes: [{ scheme: 'https', host: 'a.test', path: '/', targetPort: 80, sticky: true }],
          schedule: { cron: '@daily', timeZone: 'UTC', whenRunning: 'forbid', suspended: true },
          autoscale: { ...defaultAutoscaleConfig, max: 9, cpu: { percent: 70 } },
          endpoint: {
            ...value.endpoint,
            ports: [
              {
                protocol: 'tcp',
                targetPort: 1,
                publishedPort: 2,
                publishMode: 'ingress',
                proxyProtocol: 'v2',
              },
            ],
            sessionAffinity: 'client-ip',
          },
          task: {
            ...value.task,
            whenCutOff: 'stop',
            shares: [{ kind: 'volumes', service: 'data', readOnly: true }],
            placement: { ...value.task.placement, strategy: 'binpack', preferredConstraints: ['x'] },
            networks: value.task.networks.map((network) => ({ ...network, ipv4Address: '10.0.0.9' })),
          },
        };
        assert.deepEqual(throughClient(stored, stored), stored);
        const { container } = stored.task;
        const changed = { ...stored, task: { ...stored.task, container: { ...container, image } } };
        assert.deepEqual(throughClient(changed, stored), changed);
      }),
    );
  });

  it('without a replica count keep that of an autoscaled service', () => {
    const parsed = parseServiceSpec({
      name: 'web',
      task: { container: { image: 'web:1' } },
      mode: { kind: 'replicated', replicas: 7 },
      autoscale: { min: 2, max: 9, cpu: { amount: 1 } },
    });
    assert.ok(parsed.ok);
    const spec = { ...serviceSpecToDocker(parsed.value), Mode: { Replicated: {} } };
    assert.deepEqual(serviceSpecFromDocker(spec, parsed.value), parsed.value);
    assert.deepEqual(serviceSpecFromDocker(spec).mode, { kind: 'replicated', replicas: 1 });
  });

  it('that spell out a default are left unchanged', () => {
    const parsed = parseServiceSpec({
      name: 'web',
      task: { container: { image: 'web:1', isolation: 'default', tty: false, command: [] } },
    });
    assert.ok(parsed.ok);
    assert.deepEqual(throughClient(parsed.value, parsed.value), parsed.value);
    const process = parseServiceSpec({
      name: 'web',
      task: { runtime: 'process', container: { args: ['a'] } },
    });
    assert.ok(process.ok);
    assert.deepEqual(throughClient(process.value, process.value), process.value);
  });
});
