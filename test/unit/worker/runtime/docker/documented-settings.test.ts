/** Each field in the manual's table of container settings changes the engine setting that the table names for it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NetworkId } from '../../../../../src/model/ids.ts';
import type { TaskSpec } from '../../../../../src/model/spec.ts';
import { containerCreateOptions } from '../../../../../src/worker/runtime/docker/container-options.ts';
import { makeTask, plainSetup } from '../../../../support/fixtures/worker.ts';
import { documentedFields } from '../../../../support/spec-fields.ts';

const base = makeTask();
const identity = { nodeId: 'node1', clusterId: 'cluster1' };
const mount = { source: '/a', target: '/b', readOnly: false };
const bind = { nonRecursive: true, readOnlyNonRecursive: true, readOnlyForceRecursive: true };
const volume = { noCopy: true, labels: {}, driver: 'd', driverOptions: {}, subpath: 's' };

/** A spec in which every documented field is set. */
function fullSpec(): TaskSpec {
  return makeTask({
    spec: {
      resources: {
        limits: { nanoCpus: 5e8, memoryBytes: 64e6, pids: 50, swapBytes: 32e6, swappiness: 1 },
        reservations: { generic: { ssd: 1 } },
      },
      networks: [{ target: 'app' as NetworkId, aliases: [], driverOptions: {}, ipv4Address: '10.0.1.5' }],
    },
    container: {
      image: 'nginx',
      command: ['a'],
      args: ['b'],
      hostname: 'h',
      domainname: 'd',
      user: 'u',
      groups: ['g'],
      dir: '/d',
      tty: true,
      openStdin: true,
      readOnly: true,
      init: true,
      stopSignal: 'SIGQUIT',
      healthCheck: {
        test: ['CMD'],
        intervalMs: 1,
        timeoutMs: 1,
        startPeriodMs: 1,
        startIntervalMs: 1,
        retries: 1,
      },
      hosts: ['10.0.0.1 db'],
      dns: { nameservers: [], search: [], options: [] },
      mounts: [
        { ...mount, type: 'bind', bindPropagation: 'rslave', consistency: 'cached', bind: { ...bind } },
        { ...mount, type: 'bind', bind: { createMountpoint: true } },
        { ...mount, type: 'bind', bind: { selinux: 'z' } },
        { type: 'tmpfs', target: '/x', readOnly: false, tmpfs: { options: ['exec'] } },
        { ...mount, type: 'volume', volume: { ...volume } },
        { type: 'tmpfs', target: '/t', readOnly: false, tmpfs: { sizeBytes: 1, mode: 0o700 } },
      ],
      capabilityAdd: ['NET_ADMIN'],
      capabilityDrop: ['CHOWN'],
      sysctls: {},
      ulimits: [{ name: 'nofile', soft: 1, hard: 2 }],
      privileged: true,
      privileges: {
        noNewPrivileges: true,
        seccomp: { mode: 'custom', profile: '{}' },
        appArmor: 'disabled',
        seLinux: { disable: true, user: 'u', role: 'r', type: 't', level: 'l' },
      },
      isolation: 'default',
      oomScoreAdj: 1,
      shmSizeBytes: 1,
      devices: [{ source: '/dev/a', target: '/dev/b', permissions: 'r' }],
      deviceRequests: [{ driver: 'nvidia', count: 1, deviceIds: [], capabilities: [], options: {} }],
      ipc: 'shareable',
      pid: 'host',
    },
  }).spec;
}

type Tree = Record<string, unknown>;

/** Every object that has the last key of a dotted path. Lists, and endpoints by network name, are searched item by item. */
function parentsAt(value: unknown, [key = '', ...rest]: readonly string[]): Tree[] {
  if (Array.isArray(value)) return value.flatMap((item) => parentsAt(item, [key, ...rest]));
  const child = (value as Tree | undefined)?.[key];
  if (child === undefined) return [];
  if (rest.length === 0) return [value as Tree];
  return parentsAt(key === 'EndpointsConfig' ? Object.values(child as Tree) : child, rest);
}

function different(value: unknown): unknown {
  if (typeof value === 'boolean') return !value;
  if (typeof value === 'number') return value + 1_000;
  if (typeof value === 'string') return value === 'bind' ? 'volume' : `${value}1`;
  return Array.isArray(value) ? [...value, '10.0.0.2 other'] : { ...(value as Tree), other: 1 };
}

function change(spec: TaskSpec, field: string): void {
  const path = field.split('.');
  const key = path.at(-1) ?? '';
  // The three sources of a credential spec exclude each other.
  if (path.includes('credentialSpec')) {
    Object.assign(spec.container.privileges ?? {}, { credentialSpec: { [key]: 'name' } });
    return;
  }
  const parents =
    path[0] === 'resources' ? parentsAt(Object.values(spec.resources), [key]) : parentsAt(spec, path);
  assert.notEqual(parents.length, 0, `fullSpec does not set ${field}`);
  for (const parent of parents) parent[key] = different(parent[key]);
}

/** The engine's setting for a spec. The managers and the network driver would fill in resources and attachments. */
function engineSetting(spec: TaskSpec, setting: string): unknown[] {
  const task = { ...base, spec, genericResources: spec.resources.reservations?.generic ?? {} };
  const attachments = spec.networks.map(({ target, ipv4Address = '', driverOptions = {} }) => ({
    engineNetwork: target,
    address: ipv4Address,
    aliases: [],
    driverOptions,
  }));
  const setup = { ...plainSetup, networking: { ...plainSetup.networking, attachments } };
  const { body } = containerCreateOptions(task, setup, identity);
  const path = setting.split('.');
  return parentsAt(body, path).map((parent) => parent[path.at(-1) ?? '']);
}

for (const { field, engineSettings } of documentedFields()) {
  for (const setting of engineSettings) {
    test(`${field} changes ${setting}`, () => {
      const [before, after] = [fullSpec(), fullSpec()];
      assert.deepEqual(engineSetting(after, setting), engineSetting(before, setting));
      change(after, field);
      assert.notDeepEqual(engineSetting(after, setting), engineSetting(before, setting));
    });
  }
}
