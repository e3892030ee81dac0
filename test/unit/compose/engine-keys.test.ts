/** Keys of a service that its container engine honours, and services of other files. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ServiceSpec } from '../../../src/model/spec.ts';
import { load, type LoadOptions } from '../../support/fixtures/stack-files.ts';

function web(keys: string, options: LoadOptions = {}, top = ''): ServiceSpec {
  const [service] = load(`services: {web: {image: x, ${keys}}}\n${top}`, options).services;
  return service as ServiceSpec;
}

const container = (keys: string, options: LoadOptions = {}, top = '') =>
  web(keys, options, top).task.container;

describe('devices', () => {
  it('by path, in both forms', () => {
    assert.deepEqual(
      container('devices: [/dev/a, "/dev/b:/dev/c", "/dev/d:r", {source: /dev/e, permissions: rw}]').devices,
      [
        { source: '/dev/a', target: '/dev/a', permissions: 'rwm' },
        { source: '/dev/b', target: '/dev/c', permissions: 'rwm' },
        { source: '/dev/d', target: '/dev/d', permissions: 'r' },
        { source: '/dev/e', target: '/dev/e', permissions: 'rw' },
      ],
    );
  });

  it('by request: gpus, reservations and interface names', () => {
    const gpu = { driver: '', count: -1, deviceIds: [], capabilities: [['gpu']], options: {} };
    assert.deepEqual(container('gpus: all').deviceRequests, [gpu]);
    assert.deepEqual(container('gpus: [{count: 2, driver: nvidia}]').deviceRequests, [
      { ...gpu, count: 2, driver: 'nvidia' },
    ]);
    const reserved = '{capabilities: [gpu, compute], device_ids: ["0"], options: {a: b}}';
    assert.deepEqual(
      container(`deploy: {resources: {reservations: {devices: [${reserved}]}}}`).deviceRequests,
      [{ driver: '', count: 0, deviceIds: ['0'], capabilities: [['gpu', 'compute']], options: { a: 'b' } }],
    );
    assert.deepEqual(container('devices: [vendor.com/gpu=0]').deviceRequests, [
      { driver: 'cdi', count: 0, deviceIds: ['vendor.com/gpu=0'], capabilities: [], options: {} },
    ]);
  });
});

describe('privileges and namespaces', () => {
  it('security options', () => {
    const profile = '{"defaultAction":"SCMP_ACT_ALLOW"}';
    const options = [
      'no-new-privileges:true',
      'seccomp:./seccomp.json',
      'apparmor=unconfined',
      'label:type:svirt_t',
      'label=user:me',
    ];
    assert.deepEqual(
      container(`security_opt: [${options.map((option) => `"${option}"`).join(', ')}]`, {
        files: { '/cwd/seccomp.json': profile },
      }).privileges,
      {
        noNewPrivileges: true,
        seccomp: { mode: 'custom', profile },
        appArmor: 'disabled',
        seLinux: { type: 'svirt_t', user: 'me' },
      },
    );
  });

  it('unsupported options produce warnings', () => {
    const plan = load(
      'services: {web: {image: x, pid: other, ipc: other, security_opt: ["systempaths=unconfined"], uts: host}}',
    );
    assert.deepEqual(
      plan.warnings.map(({ key }) => key).sort(),
      ['ipc', 'pid', 'security_opt[0]', 'uts'].map((key) => `services.web.${key}`),
    );
  });

  it('a credential spec names a config of the file', () => {
    const { privileges } = container('credential_spec: {config: c}', {}, 'configs: {c: {content: "{}"}}');
    assert.deepEqual(privileges, { credentialSpec: { config: 'stack_c' } });
  });

  it('other container settings', () => {
    const spec = container(
      'ipc: host, pid: host, shm_size: 64m, oom_score_adj: -500, isolation: default, healthcheck: {start_interval: 2s}',
    );
    assert.deepEqual(
      [spec.ipc, spec.pid, spec.shmSizeBytes, spec.oomScoreAdj, spec.isolation],
      ['host', 'host', 64 * 1024 ** 2, -500, 'default'],
    );
    assert.equal(spec.healthCheck?.startIntervalMs, 2_000);
  });
});

it('swap is memswap_limit minus the memory limit', () => {
  const limits = (keys: string) => web(keys).task.resources.limits;
  assert.deepEqual(limits('mem_limit: 1g, memswap_limit: 3g, mem_swappiness: 10'), {
    memoryBytes: 1024 ** 3,
    swapBytes: 2 * 1024 ** 3,
    swappiness: 10,
  });
  assert.deepEqual(limits('memswap_limit: -1'), { swapBytes: -1 });
});

it('mounts in detail', () => {
  const list = [
    '{type: volume, source: vol, target: /v, volume: {subpath: a/b}}',
    '{type: bind, source: ./d, target: /d, bind: {create_host_path: true, recursive: readonly}}',
    '{type: image, source: "busybox:1", target: /i}',
  ];
  const { mounts } = container(`volumes: [${list.join(', ')}]`, {}, 'volumes: {vol: {external: true}}');
  assert.deepEqual(mounts, [
    { type: 'volume', source: 'vol', target: '/v', readOnly: false, volume: { subpath: 'a/b' } },
    {
      type: 'bind',
      source: '/cwd/d',
      target: '/d',
      readOnly: false,
      bind: { createMountpoint: true, readOnlyForceRecursive: true },
    },
    { type: 'image', source: 'busybox:1', target: '/i', readOnly: false },
  ]);
});

it('addresses and options on a network', () => {
  const top = 'networks: {n: {}}';
  const keys = 'networks: {n: {ipv4_address: 10.1.0.9, ipv6_address: "fd00::9", driver_opts: {a: b}}}';
  assert.deepEqual(web(keys, {}, top).task.networks, [
    {
      target: 'stack_n',
      aliases: ['web'],
      ipv4Address: '10.1.0.9',
      ipv6Address: 'fd00::9',
      driverOptions: { a: 'b' },
    },
  ]);
});

it('inline labels override label files, and templates keep their driver', () => {
  const files = { '/cwd/l': 'a=1\nb=2\n' };
  const { labels } = container('label_file: l, labels: {b: "3"}', { files });
  assert.deepEqual([labels['a'], labels['b']], ['1', '3']);
  const plan = load('services: {web: {image: x}}\nconfigs: {c: {content: a, template_driver: golang}}');
  assert.equal(plan.configs[0]?.templating, 'golang');
});

describe('other files', () => {
  it('a service extends one in another directory, against which its paths are resolved', () => {
    const files = {
      '/cwd/common/base.yml':
        'services: {root: {image: y, environment: {A: "1"}}, base: {extends: root, command: a, env_file: e, volumes: ["./d:/d"]}}',
      '/cwd/common/e': 'B=2',
    };
    const spec = container(
      'extends: {file: common/base.yml, service: base}, environment: {C: "3"}, command: b',
      { files },
    );
    assert.deepEqual([spec.image, spec.args, spec.env], ['x', ['b'], ['A=1', 'B=2', 'C=3']]);
    assert.equal(spec.mounts[0]?.source, '/cwd/common/d');
  });

  it('a file is included with its objects, variables and directory', () => {
    const files = {
      '/cwd/db/compose.yml':
        'services: {db: {image: "pg:${TAG}", configs: [c], networks: [n]}}\nconfigs: {c: {file: ./c}}\nnetworks: {n: {}}',
      '/cwd/db/.env': 'TAG=9',
      '/cwd/db/c': 'content',
    };
    const text = 'include: [{path: db/compose.yml, env_file: db/.env}]\nservices: {web: {image: x}}';
    const plan = load(text, { files });
    assert.deepEqual(
      plan.services.map(({ name, task }) => [name, task.container.image]),
      [
        ['stack_db', 'pg:9'],
        ['stack_web', 'x'],
      ],
    );
    assert.equal(Buffer.from(plan.configs[0]?.data ?? '', 'base64').toString(), 'content');
    const clash = { files: { '/cwd/o.yml': 'services: {web: {image: y, user: u}}' } };
    const merged = load('include: [o.yml]\nservices: {web: {image: x}}', clash).services[0]?.task.container;
    assert.deepEqual([merged?.image, merged?.user], ['x', 'u']);
    const loop = { files: { '/cwd/o.yml': 'include: [o.yml]' } };
    assert.throws(() => load('include: [o.yml]\nservices: {web: {image: x}}', loop), {
      message: /include one another/,
    });
  });
});

describe('network_mode', () => {
  const modeOf = (mode: string, more = '') =>
    load(`services: {web: {image: x, network_mode: "${mode}"${more}}}`);

  it("host and none are the node's own, which belong to no stack", () => {
    for (const [mode, driver] of [
      ['host', 'host'],
      ['none', 'null'],
    ] as const) {
      const plan = modeOf(mode);
      assert.deepEqual(plan.warnings, []);
      assert.deepEqual(plan.services[0]?.task.networks, [{ target: mode, aliases: [] }]);
      assert.deepEqual(
        plan.networks.map(({ name, driver: of, labels }) => [name, of, labels]),
        [[mode, driver, {}]],
      );
    }
  });

  it('ingress ports are dropped with a warning, and host ports are kept', () => {
    const plan = modeOf('host', ', ports: ["80:80", {target: 81, published: 81, mode: host}]');
    assert.deepEqual(
      plan.services[0]?.endpoint.ports.map(({ targetPort }) => targetPort),
      [81],
    );
    assert.match(plan.warnings[0]?.message ?? '', /listens directly on its node/);
    const cutOff = modeOf('none', ', ports: [{target: 81, published: 81, mode: host}]');
    assert.deepEqual(cutOff.services[0]?.endpoint.ports, []);
    assert.match(cutOff.warnings[0]?.message ?? '', /the task is unreachable/);
  });

  it('an external network of such a name is the same', () => {
    const text = 'services: {web: {image: x, networks: [n]}}\nnetworks: {n: {external: true, name: host}}';
    const plan = load(text);
    assert.deepEqual(plan.external.networks, []);
    assert.deepEqual(
      plan.networks.map(({ driver }) => driver),
      ['host'],
    );
  });

  it('warns about other modes, and rejects contradictory settings', () => {
    for (const [mode, reason] of [
      ['bridge', /on the stack's networks/],
      ['other', /under `networks`/],
    ] as const) {
      const plan = modeOf(mode);
      assert.match(plan.warnings[0]?.message ?? '', reason);
      assert.deepEqual(plan.services[0]?.task.networks, [{ target: 'stack_default', aliases: ['web'] }]);
    }
    assert.throws(() => modeOf('host', ', networks: [default]'), /cannot join other networks/);
    assert.throws(() => modeOf('none', ', runtime: process, command: x'), /always has a network/);
  });
});
