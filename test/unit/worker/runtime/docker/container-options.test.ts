import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ConfigId, NodeId, SecretId } from '../../../../../src/model/ids.ts';
import type { Task } from '../../../../../src/model/objects.ts';
import type { ContainerSpec } from '../../../../../src/model/spec.ts';
import { taskName } from '../../../../../src/model/task-template.ts';
import { containerCreateOptions } from '../../../../../src/worker/runtime/docker/container-options.ts';
import type { TaskNetworking } from '../../../../../src/worker/types.ts';
import { makeTask, plainSetup } from '../../../../support/fixtures/worker.ts';

const identity = { nodeId: 'node1', clusterId: 'cluster1' };

function plan(parts: Parameters<typeof makeTask>[0] = {}, networking: Partial<TaskNetworking> = {}) {
  const task = makeTask({ spec: { runtime: 'docker', ...parts?.spec }, ...parts });
  const setup = { ...plainSetup, networking: { ...plainSetup.networking, ...networking } };
  return { task, ...containerCreateOptions(task, setup, identity) };
}

const host = (container: Partial<ContainerSpec>) => plan({ container }).body.HostConfig;

test('the name is service.slot.task, with the node for global tasks', () => {
  const task = makeTask({ slot: 3 });
  assert.equal(taskName(task), `web.3.${task.id}`);
  const global: Task = { ...task, slot: 0, nodeId: 'abc' as NodeId };
  assert.equal(taskName(global), `web.abc.${task.id}`);
});

test('labels: the user’s, the stack, and those that tools look for', () => {
  const { task, body, name } = plan({
    serviceAnnotations: { name: 'web', labels: { 'com.docker.stack.namespace': 'shop' } },
    container: { labels: { tier: 'front', 'swarmd.task': 'forged', 'swarmd.ports': '22:80/tcp' } },
  });
  assert.deepEqual(body.Labels, {
    tier: 'front',
    'com.docker.stack.namespace': 'shop',
    'com.docker.swarm.node.id': 'node1',
    'com.docker.swarm.service.id': task.serviceId,
    'com.docker.swarm.service.name': 'web',
    'com.docker.swarm.task': '',
    'com.docker.swarm.task.id': task.id,
    'com.docker.swarm.task.name': name,
    'swarmd.task': task.id,
    'swarmd.cluster': 'cluster1',
    'swarmd.ports': '',
  });
});

test('command, environment and stop settings', () => {
  const { body } = plan({
    container: {
      image: 'nginx:1',
      command: ['/entry'],
      args: ['-v'],
      env: ['A=1', 'B'],
      hostname: 'h',
      user: '33:33',
      dir: '/srv',
      tty: true,
      openStdin: true,
      stopSignal: 'SIGQUIT',
      stopGraceMs: 1_500,
    },
    genericResources: { gpu: 2 },
  });
  assert.equal(body.Image, 'nginx:1');
  assert.deepEqual([body.Entrypoint, body.Cmd], [['/entry'], ['-v']]);
  assert.deepEqual(body.Env, ['A=1', 'B', 'DOCKER_RESOURCE_GPU=2']);
  assert.deepEqual([body.Hostname, body.User, body.WorkingDir], ['h', '33:33', '/srv']);
  assert.deepEqual([body.Tty, body.OpenStdin], [true, true]);
  assert.deepEqual([body.StopSignal, (body as { StopTimeout?: number }).StopTimeout], ['SIGQUIT', 2]);
});

test('settings that the spec omits keep the defaults of the image', () => {
  const { body } = plan({ container: { image: 'nginx' } });
  for (const key of [
    'Entrypoint',
    'Cmd',
    'Hostname',
    'User',
    'WorkingDir',
    'Tty',
    'StopSignal',
    'Healthcheck',
  ]) {
    assert.equal(Object.hasOwn(body, key), false, key);
  }
  assert.equal(Object.hasOwn(body.HostConfig ?? {}, 'Init'), false);
});

test('the engine never restarts a task', () => {
  assert.deepEqual(host({})?.RestartPolicy, { Name: 'no' });
});

test('durations of a health check are nanoseconds', () => {
  const healthCheck = {
    test: ['CMD', 'true'],
    intervalMs: 1_500,
    timeoutMs: 2,
    startPeriodMs: 0.5,
    startIntervalMs: 3,
    retries: 4,
  };
  assert.deepEqual(plan({ container: { healthCheck } }).body.Healthcheck, {
    Test: ['CMD', 'true'],
    Interval: 1_500_000_000,
    Timeout: 2_000_000,
    StartPeriod: 500_000,
    StartInterval: 3_000_000,
    Retries: 4,
  });
});

test('mounts of each type', () => {
  const mounts = host({
    mounts: [
      { type: 'bind', source: '/a', target: '/b', readOnly: true, bindPropagation: 'rslave' },
      {
        type: 'volume',
        source: 'data',
        target: '/d',
        readOnly: false,
        volume: { noCopy: true, labels: { l: '1' }, driver: 'nfs', driverOptions: { o: 'x' } },
      },
      { type: 'volume', target: '/anonymous', readOnly: false },
      { type: 'tmpfs', target: '/t', readOnly: false, tmpfs: { sizeBytes: 4_096, mode: 0o700 } },
    ],
  })?.Mounts as unknown[];
  assert.deepEqual(mounts, [
    { Type: 'bind', Source: '/a', Target: '/b', ReadOnly: true, BindOptions: { Propagation: 'rslave' } },
    {
      Type: 'volume',
      Source: 'data',
      Target: '/d',
      ReadOnly: false,
      VolumeOptions: { NoCopy: true, Labels: { l: '1' }, DriverConfig: { Name: 'nfs', Options: { o: 'x' } } },
    },
    { Type: 'volume', Source: '', Target: '/anonymous', ReadOnly: false },
    {
      Type: 'tmpfs',
      Source: '',
      Target: '/t',
      ReadOnly: false,
      TmpfsOptions: { SizeBytes: 4_096, Mode: 0o700 },
    },
  ]);
});

test('reservations change nothing in the container', () => {
  const reserved = plan({ spec: { resources: { reservations: { memoryBytes: 64e6, nanoCpus: 1e8 } } } });
  assert.deepEqual(reserved.body.HostConfig, plan({}).body.HostConfig);
});

test('a CPU limit above what the node has is lowered to that', () => {
  const { task } = plan({ spec: { resources: { limits: { nanoCpus: 8e9 } } } });
  assert.equal(containerCreateOptions(task, plainSetup, identity, 2e9).body.HostConfig?.NanoCpus, 2e9);
});

test('a CPU limit below what the kernel can enforce is raised to 0.01', () => {
  const limited = (nanoCpus: number) =>
    plan({ spec: { resources: { limits: { nanoCpus } } } }).body.HostConfig;
  assert.deepEqual([limited(2e6)?.NanoCpus, limited(0)?.NanoCpus], [1e7, 0]);
});

test('limits, reservations, and what a container may do', () => {
  const { body } = plan({
    spec: {
      resources: {
        limits: { nanoCpus: 5e8, memoryBytes: 64e6, pids: 50 },
        reservations: { memoryBytes: 32e6, nanoCpus: 1e8 },
      },
      logDriver: { name: 'json-file', options: { 'max-size': '1m' } },
    },
    container: {
      readOnly: true,
      init: true,
      groups: ['audio'],
      capabilityAdd: ['NET_ADMIN'],
      capabilityDrop: ['ALL'],
      sysctls: { 'net.core.somaxconn': '1024' },
      ulimits: [{ name: 'nofile', soft: 1, hard: 2 }],
      hosts: ['10.0.0.1 db cache', '::1 six'],
    },
  });
  const { HostConfig } = body;
  assert.deepEqual(
    [HostConfig?.NanoCpus, HostConfig?.Memory, HostConfig?.PidsLimit, HostConfig?.MemoryReservation],
    [5e8, 64e6, 50, undefined],
  );
  assert.deepEqual(
    [HostConfig?.ReadonlyRootfs, HostConfig?.Init, HostConfig?.GroupAdd],
    [true, true, ['audio']],
  );
  assert.deepEqual([HostConfig?.CapAdd, HostConfig?.CapDrop], [['NET_ADMIN'], ['ALL']]);
  assert.deepEqual(HostConfig?.Sysctls, { 'net.core.somaxconn': '1024' });
  assert.deepEqual(HostConfig?.Ulimits, [{ Name: 'nofile', Soft: 1, Hard: 2 }]);
  assert.deepEqual(HostConfig?.ExtraHosts, ['db:10.0.0.1', 'cache:10.0.0.1', 'six:::1']);
  assert.deepEqual(HostConfig?.LogConfig, { Type: 'json-file', Config: { 'max-size': '1m' } });
});

test('networks: the first at create with the highest gateway priority, the others connected later', () => {
  const { body, furtherNetworks } = plan(
    {},
    {
      attachments: [
        { engineNetwork: '0sw-ingress', address: '10.0.0.5', mac: '02:42:0a:00:00:05', aliases: [] },
        { engineNetwork: 'app', address: '10.0.1.5', aliases: ['web'], driverOptions: { a: 'b' } },
      ],
      dnsServers: ['10.0.1.1'],
    },
  );
  assert.equal(body.HostConfig?.NetworkMode, '0sw-ingress');
  assert.deepEqual(body.NetworkingConfig?.EndpointsConfig, {
    '0sw-ingress': {
      IPAMConfig: { IPv4Address: '10.0.0.5' },
      MacAddress: '02:42:0a:00:00:05',
      GwPriority: 1,
    },
  });
  assert.deepEqual(furtherNetworks, [
    {
      network: 'app',
      endpoint: { IPAMConfig: { IPv4Address: '10.0.1.5' }, Aliases: ['web'], DriverOpts: { a: 'b' } },
    },
  ]);
  assert.deepEqual(body.HostConfig?.Dns, ['10.0.1.1']);
});

test('the host network gets no addresses', () => {
  const { body } = plan({}, { attachments: [{ engineNetwork: 'host', address: '', aliases: [] }] });
  assert.equal(body.HostConfig?.NetworkMode, 'host');
  assert.equal(body.NetworkingConfig, undefined);
});

test('the user’s resolvers come after the node’s', () => {
  const dns = { nameservers: ['9.9.9.9'], search: ['lan'], options: ['ndots:2'] };
  const { HostConfig } = plan({ container: { dns } }, { dnsServers: ['10.0.1.1'] }).body;
  assert.deepEqual(
    [HostConfig?.Dns, HostConfig?.DnsSearch, HostConfig?.DnsOptions],
    [['10.0.1.1', '9.9.9.9'], ['lan'], ['ndots:2']],
  );
});

test('ports: host mode always, ingress ports only in the host-ports network mode', () => {
  const endpointPorts: Task['endpointPorts'] = [
    { protocol: 'tcp', targetPort: 80, publishedPort: 30_000, publishMode: 'ingress' },
    { protocol: 'udp', targetPort: 53, publishedPort: 5_353, publishMode: 'host' },
    { protocol: 'tcp', targetPort: 53, publishedPort: 0, publishMode: 'host' },
  ];
  const overlay = plan({ endpointPorts }).body;
  assert.deepEqual(overlay.HostConfig?.PortBindings, {
    '53/udp': [{ HostPort: '5353' }],
    '53/tcp': [{ HostPort: '' }],
  });
  assert.deepEqual(overlay.ExposedPorts, { '53/udp': {}, '53/tcp': {} });
  const onNode = plan({ endpointPorts }, { publishOnNode: true }).body;
  assert.deepEqual((onNode.HostConfig?.PortBindings as Record<string, unknown> | undefined)?.['80/tcp'], [
    { HostPort: '' },
  ]);
});

test('secrets and configs become files with owner and mode', () => {
  const [secret, config] = ['s'.repeat(25) as SecretId, 'c'.repeat(25) as ConfigId];
  const task = makeTask({
    container: {
      secrets: [{ id: secret, name: 'key', file: { name: 'key', uid: '33', gid: '34', mode: 0o400 } }],
      configs: [{ id: config, name: 'conf', file: { name: 'conf', uid: '0', gid: '0', mode: 0o444 } }],
    },
  });
  const setup = {
    ...plainSetup,
    secrets: new Map([[secret as string, new Uint8Array([1])]]),
    configs: new Map([[config as string, new Uint8Array([2])]]),
  };
  assert.deepEqual(containerCreateOptions(task, setup, identity).files, [
    { path: '/run/secrets/key', uid: 33, gid: 34, mode: 0o400, content: new Uint8Array([1]) },
    { path: '/conf', uid: 0, gid: 0, mode: 0o444, content: new Uint8Array([2]) },
  ]);
});

test('privileges become security options', () => {
  const id = 'c'.repeat(25);
  const privileges = {
    noNewPrivileges: true,
    seccomp: { mode: 'custom' as const, profile: '{}' },
    appArmor: 'disabled' as const,
    seLinux: { disable: true, user: 'u', role: 'r', type: 't', level: 'l' },
    credentialSpec: { config: id },
  };
  const task = makeTask({ container: { privileges } });
  const setup = { ...plainSetup, configs: new Map([[id, Buffer.from('{"a":1}')]]) };
  assert.deepEqual(containerCreateOptions(task, setup, identity).body.HostConfig?.SecurityOpt, [
    'credentialspec=raw://{"a":1}',
    'label=disable',
    'label=user:u',
    'label=role:r',
    'label=type:t',
    'label=level:l',
    'seccomp={}',
    'apparmor=unconfined',
    'no-new-privileges=true',
  ]);
  const plain = { seccomp: { mode: 'default' as const }, appArmor: 'default' as const };
  assert.equal(host({ privileges: plain })?.SecurityOpt, undefined);
  const unconfined = { seccomp: { mode: 'unconfined' as const }, credentialSpec: { file: 'f.json' } };
  assert.deepEqual(host({ privileges: unconfined })?.SecurityOpt, [
    'credentialspec=file://f.json',
    'seccomp=unconfined',
  ]);
  assert.deepEqual(host({ privileges: { credentialSpec: { registry: 'k' } } })?.SecurityOpt, [
    'credentialspec=registry://k',
  ]);
});

test('devices, namespaces and host resources', () => {
  const { HostConfig } = plan({
    spec: { resources: { limits: { memoryBytes: 64e6, swapBytes: 32e6, swappiness: 0 } } },
    container: {
      isolation: 'default',
      oomScoreAdj: -5,
      shmSizeBytes: 1e6,
      ipc: 'shareable',
      pid: 'host',
      devices: [{ source: '/dev/a', target: '/dev/b', permissions: 'rw' }],
      deviceRequests: [
        { driver: 'nvidia', count: -1, deviceIds: [], capabilities: [['gpu']], options: { a: 'b' } },
      ],
    },
  }).body;
  const { MemorySwap, MemorySwappiness, Isolation, OomScoreAdj, ShmSize, IpcMode, PidMode } =
    HostConfig ?? {};
  assert.deepEqual(
    [MemorySwap, MemorySwappiness, Isolation, OomScoreAdj, ShmSize, IpcMode, PidMode],
    [96e6, 0, 'default', -5, 1e6, 'shareable', 'host'],
  );
  assert.deepEqual(HostConfig?.Devices, [
    { PathOnHost: '/dev/a', PathInContainer: '/dev/b', CgroupPermissions: 'rw' },
  ]);
  assert.deepEqual(HostConfig?.DeviceRequests, [
    { Driver: 'nvidia', Count: -1, DeviceIDs: [], Capabilities: [['gpu']], Options: { a: 'b' } },
  ]);
  const unlimited = plan({ spec: { resources: { limits: { swapBytes: -1 } } } }).body.HostConfig;
  assert.equal(unlimited?.MemorySwap, -1);
});

test('mount options; a missing source directory is requested in the form that every engine honours', () => {
  const directory = { type: 'bind' as const, source: '/a', target: '/b', readOnly: true };
  const settings = host({
    mounts: [
      { ...directory, bindPropagation: 'rslave', bind: { createMountpoint: true } },
      {
        ...directory,
        consistency: 'cached',
        bind: { createMountpoint: true, nonRecursive: true, readOnlyNonRecursive: true },
      },
      { ...directory, bind: { readOnlyForceRecursive: true } },
      { type: 'image', source: 'busybox:1', target: '/i', readOnly: true },
      {
        type: 'volume',
        source: 'v',
        target: '/v',
        readOnly: false,
        volume: { subpath: 'x', driverOptions: { o: 'y' } },
      },
    ],
  });
  assert.deepEqual(settings?.Binds, ['/a:/b:ro,rslave']);
  assert.deepEqual(settings?.Mounts as unknown[], [
    {
      Type: 'bind',
      Source: '/a',
      Target: '/b',
      ReadOnly: true,
      Consistency: 'cached',
      BindOptions: { CreateMountpoint: true, NonRecursive: true, ReadOnlyNonRecursive: true },
    },
    {
      Type: 'bind',
      Source: '/a',
      Target: '/b',
      ReadOnly: true,
      BindOptions: { ReadOnlyForceRecursive: true },
    },
    { Type: 'image', Source: 'busybox:1', Target: '/i', ReadOnly: true },
    {
      Type: 'volume',
      Source: 'v',
      Target: '/v',
      ReadOnly: false,
      VolumeOptions: {
        NoCopy: false,
        Labels: {},
        Subpath: 'x',
        DriverConfig: { Name: 'local', Options: { o: 'y' } },
      },
    },
  ]);
});
