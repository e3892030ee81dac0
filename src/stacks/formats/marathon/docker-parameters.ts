/** Applies `container.docker.parameters`, the options of `docker run`, to a task. */
import { shortDevice } from '../../compose/service/engine.ts';
import { parseBytes, parseNanoCpus } from '../../../model/quantities.ts';
import type { ContainerSpec, Privileges, ResourceAmount, TaskSpec } from '../../../model/spec.ts';
import type { Field } from '../field.ts';
import { literal } from './values.ts';

/** A task, and the names that its parameters give to it and to other containers. */
export interface Parameterized {
  readonly task: TaskSpec;
  readonly aliases: readonly string[];
  readonly links: readonly { readonly field: Field; readonly container: string; readonly alias: string }[];
}

type Reader<T> = (value: Field, current: T) => Partial<T>;

function splitAt(text: string, separator: string): [string, string] {
  const at = text.indexOf(separator);
  return at < 0 ? [text, ''] : [text.slice(0, at), text.slice(at + 1)];
}

function pair(value: Field): Record<string, string> {
  return Object.fromEntries([splitAt(value.text(), '=')]);
}

function flag(value: Field): boolean {
  return value.text() === '' || value.boolean();
}

function bytes(value: Field): number {
  return value.parsed(parseBytes(value.text()));
}

function append(key: 'capabilityAdd' | 'capabilityDrop' | 'groups'): Reader<ContainerSpec> {
  return (value, container) => ({ [key]: [...(container[key] ?? []), value.text()] });
}

function resolver(key: 'nameservers' | 'search' | 'options'): Reader<ContainerSpec> {
  return (value, { dns = { nameservers: [], search: [], options: [] } }) => ({
    dns: { ...dns, [key]: [...dns[key], value.text()] },
  });
}

const securityOptions: ReadonlyMap<string, Privileges> = new Map([
  ['no-new-privileges', { noNewPrivileges: true }],
  ['no-new-privileges=true', { noNewPrivileges: true }],
  ['seccomp=unconfined', { seccomp: { mode: 'unconfined' } }],
  ['apparmor=unconfined', { appArmor: 'disabled' }],
  ['label=disable', { seLinux: { disable: true } }],
]);

const containerReaders: Readonly<Record<string, Reader<ContainerSpec>>> = {
  'add-host': (value, { hosts = [] }) => ({
    hosts: [...hosts, splitAt(value.text(), ':').reverse().join(' ')],
  }),
  'cap-add': append('capabilityAdd'),
  'cap-drop': append('capabilityDrop'),
  'group-add': append('groups'),
  device: (value, { devices = [] }) => ({ devices: [...devices, shortDevice(value.text())] }),
  dns: resolver('nameservers'),
  'dns-search': resolver('search'),
  'dns-option': resolver('options'),
  // Mesos puts the shell of `cmd` after the parameters, so that it wins.
  entrypoint: (value, { command }) => ({ command: command ?? [value.text()].filter(Boolean) }),
  env: (value, { env }) => {
    const [name] = splitAt(value.text(), '=');
    return { env: [...env.filter((one) => !one.startsWith(`${name}=`)), literal(value.text())].sort() };
  },
  hostname: (value) => ({ hostname: literal(value.text()) }),
  init: (value) => ({ init: flag(value) }),
  interactive: (value) => ({ openStdin: flag(value) }),
  ipc: (value) => ({ ipc: value.choice(['none', 'private', 'shareable', 'host']) }),
  label: (value, { labels }) => ({ labels: { ...labels, ...pair(value) } }),
  'oom-score-adj': (value) => ({ oomScoreAdj: value.integer(-1000, 1000) }),
  pid: (value) => ({ pid: value.choice(['host']) }),
  privileged: (value) => (flag(value) ? { privileged: true } : {}),
  'read-only': (value) => ({ readOnly: flag(value) }),
  'security-opt': (value, { privileges }) => {
    const option = securityOptions.get(value.text().replace(':', '='));
    if (option === undefined) throw value.error(`must be one of ${[...securityOptions.keys()].join(', ')}`);
    return { privileges: { ...privileges, ...option } };
  },
  'shm-size': (value) => ({ shmSizeBytes: bytes(value) }),
  'stop-signal': (value) => ({ stopSignal: value.text() }),
  'stop-timeout': (value) => ({ stopGraceMs: value.integer() * 1000 }),
  sysctl: (value, { sysctls }) => ({ sysctls: { ...sysctls, ...pair(value) } }),
  tmpfs: (value, { mounts }) => {
    const [target, options] = splitAt(literal(value.text()), ':');
    const size = /\bsize=([^,]+)/.exec(options)?.[1];
    if (options.replace(/\b(?:size=[^,]+|rw|noexec|nosuid|nodev)\b|,/g, '') !== '')
      value.warn('of the options of a tmpfs, only the size is used');
    const tmpfs = size === undefined ? {} : { tmpfs: { sizeBytes: value.parsed(parseBytes(size)) } };
    return { mounts: [...mounts, { type: 'tmpfs', target, readOnly: false, ...tmpfs }] };
  },
  tty: (value) => ({ tty: flag(value) }),
  ulimit: (value, { ulimits = [] }) => {
    const [, name, soft, hard = soft] = /^(\w+)=(-1|\d+)(?::(-1|\d+))?$/.exec(value.text()) ?? [];
    if (name === undefined) throw value.error('write NAME=SOFT or NAME=SOFT:HARD');
    return { ulimits: [...ulimits, { name, soft: Number(soft), hard: Number(hard) }] };
  },
  user: (value) => ({ user: value.text() }),
  volume: (value, { mounts }) => {
    const [source = '', target, options = ''] = literal(value.text()).split(':');
    const readOnly = options.split(',').includes('ro');
    if (target === undefined) return { mounts: [...mounts, { type: 'volume', target: source, readOnly }] };
    const bind = source.startsWith('/') && { type: 'bind' as const, bind: { createMountpoint: true } };
    return { mounts: [...mounts, { type: 'volume', source, target, readOnly, ...bind }] };
  },
  workdir: (value) => ({ dir: value.text() }),
};

function limit(read: Reader<ResourceAmount>): Reader<TaskSpec> {
  return (value, { resources }) => ({
    resources: { ...resources, limits: { ...resources.limits, ...read(value, resources.limits ?? {}) } },
  });
}

const taskReaders: Readonly<Record<string, Reader<TaskSpec>>> = {
  cpus: limit((value) => ({ nanoCpus: value.parsed(parseNanoCpus(value.text())) })),
  'log-driver': (value, { logDriver }) => ({ logDriver: { options: {}, ...logDriver, name: value.text() } }),
  'log-opt': (value, { logDriver = { name: 'json-file', options: {} } }) => ({
    logDriver: { ...logDriver, options: { ...logDriver.options, ...pair(value) } },
  }),
  memory: limit((value) => ({ memoryBytes: bytes(value) })),
  'memory-swap': limit((value, { memoryBytes = 0 }) => ({
    swapBytes: value.text() === '-1' ? -1 : Math.max(0, bytes(value) - memoryBytes),
  })),
  'memory-swappiness': limit((value) => ({ swappiness: value.integer(0, 100) })),
  'pids-limit': limit((value) => ({ pids: Math.max(0, value.integer(-1)) })),
  runtime: (value) => ({ engineRuntime: value.text() }),
  'volume-driver': (value, { container }) => {
    const mounts = container.mounts.map((mount) =>
      mount.type === 'volume' && mount.volume === undefined
        ? { ...mount, volume: { driver: value.text() } }
        : mount,
    );
    return { container: { ...container, mounts } };
  },
};

const synonyms: ReadonlyMap<string, string> = new Map([
  ['dns-opt', 'dns-option'],
  ['net-alias', 'name'],
  ['network-alias', 'name'],
  ['net', 'network'],
]);

const notApplicable: ReadonlyMap<string, string> = new Map([
  ['rm', 'swarmd removes the containers of old tasks'],
  ['restart', 'swarmd replaces a task that exits'],
  ['expose', 'all ports are open within the stack'],
]);

/** They change no result of the program, so they are no reason to refuse it. */
const TUNING = /^(?:cpu-|cpuset-|blkio-|oom-kill-disable$|memory-reservation$|kernel-memory$|publish-all$)/;

function keyOf(parameter: Field): string {
  const key = parameter.required('key').text();
  return synonyms.get(key) ?? key;
}

export function applyParameters(parameters: readonly Field[], start: TaskSpec): Parameterized {
  let task = start;
  const aliases: string[] = [];
  const links: Parameterized['links'][number][] = [];
  // The driver applies to all volumes, wherever it stands.
  const isLast = (one: Field): number => Number(keyOf(one) === 'volume-driver');
  for (const parameter of parameters.toSorted((a, b) => isLast(a) - isLast(b))) {
    const [key, value] = [keyOf(parameter), parameter.required('value')];
    const readContainer = Object.hasOwn(containerReaders, key) ? containerReaders[key] : undefined;
    const readTask = Object.hasOwn(taskReaders, key) ? taskReaders[key] : undefined;
    const reason = notApplicable.get(key);
    if (readContainer)
      task = { ...task, container: { ...task.container, ...readContainer(value, task.container) } };
    else if (readTask) task = { ...task, ...readTask(value, task) };
    else if (key === 'name') aliases.push(value.text());
    else if (key === 'link') {
      const [container, alias] = splitAt(value.text(), ':');
      links.push({ field: parameter, container, alias: alias || container });
    } else if (reason !== undefined) parameter.notApplicable(reason);
    else if (TUNING.test(key)) parameter.ignore(`a service has no setting like --${key}`);
    else if (key === 'network')
      parameter.ignore("the task's network is that of `networks` or `docker.network`");
    else throw parameter.error(`a service has no setting like docker run's --${key}; remove it`);
  }
  return { task, aliases, links };
}
