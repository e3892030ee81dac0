/** Reads a service's low-level container settings: devices, privileges, namespaces and swap. */
import { decodeText } from '../../../base/text-file.ts';
import { isPullPolicy, PULL_POLICIES } from '../../../model/workload/pull-policy.ts';
import type {
  ContainerSpec,
  DeviceMapping,
  DeviceRequest,
  Privileges,
  TaskSpec,
} from '../../../model/spec.ts';
import { composeError } from '../compose-error.ts';
import { type Declared, declaredName, type LoadContext } from '../load-context.ts';
import { absolutePath } from '../paths.ts';
import {
  bytes,
  fields,
  get,
  integer,
  itemsOf,
  mappingWith,
  optional,
  type Reader,
  text,
  textList,
  textMap,
  warn,
  wrongKind,
} from '../yaml/reader.ts';
import { deviceRequestKeys } from './keys.ts';
import type { MappingNode, YamlNode } from '../yaml/tree.ts';
import { compact } from '../../../base/compact.ts';
import { nodeAt } from './settings.ts';

export function readEngineSettings(
  service: MappingNode,
  deploy: MappingNode,
  path: string,
  context: LoadContext,
  declared: Declared,
): Partial<ContainerSpec> {
  const { devices, requests } = readDevices(service, path, context);
  const all = [
    ...requests,
    ...readReservedDevices(deploy, path, context),
    ...readGpus(service, path, context),
  ];
  return compact({
    privileges: readPrivileges(service, path, context, declared),
    devices: devices.length === 0 ? undefined : devices,
    deviceRequests: all.length === 0 ? undefined : all,
    ipc: readNamespace(service, path, 'ipc', ['none', 'private', 'shareable', 'host'], context),
    pid: readNamespace(service, path, 'pid', ['host'], context),
  });
}

/** `ipc` or `pid`. The namespace of another service is read by sharing.ts. */
function readNamespace<const T extends string>(
  service: MappingNode,
  path: string,
  key: 'ipc' | 'pid',
  modes: readonly T[],
  context: LoadContext,
): T | undefined {
  const node = get(service, key);
  if (node === undefined) return undefined;
  const value = text(node, `${path}.${key}`);
  const found = modes.find((mode) => mode === value);
  if (found === undefined && value !== '') {
    const reason = `"${value}" is ignored: use ${modes.join(', ')} or, on a service, service:NAME`;
    warn(context.warnings, node.mark, `${path}.${key}`, reason);
  }
  return found;
}

/** `docker` and `process` are swarmd's runtimes; any other name is one of the engine's. */
export function runtimeOf(name = ''): Pick<TaskSpec, 'runtime' | 'engineRuntime'> {
  if (name === 'process') return { runtime: name };
  return name === '' || name === 'docker'
    ? { runtime: 'docker' }
    : { runtime: 'docker', engineRuntime: name };
}

/** `pull_policy`. `build` concerns the client alone, and leaves the nodes to the default. */
export function readPullPolicy(service: MappingNode, path: string, context: LoadContext): string | undefined {
  const written = optional(service, path, 'pull_policy', text) ?? '';
  const period = optional(service, path, 'pull_refresh_after', text);
  const warnOf = (key: string, message: string): void =>
    warn(context.warnings, service.entries.get(key)?.mark ?? service.mark, `${path}.${key}`, message);
  if (period !== undefined && written !== 'refresh')
    warnOf('pull_refresh_after', 'ignored: it requires `pull_policy: refresh`');
  if (written === '' || written === 'build') return undefined;
  if (written === 'if_not_present' || (written === 'refresh' && period === undefined)) return 'missing';
  const policy = written === 'refresh' ? `every_${period}` : written;
  if (isPullPolicy(policy)) return policy;
  warnOf('pull_policy', `"${policy}" is ignored: use ${PULL_POLICIES}`);
  return undefined;
}

function readDevices(
  service: MappingNode,
  path: string,
  context: LoadContext,
): { devices: DeviceMapping[]; requests: DeviceRequest[] } {
  const devices: DeviceMapping[] = [];
  const named: string[] = [];
  const node = get(service, 'devices');
  for (const [item, at] of node === undefined ? [] : itemsOf(node, `${path}.devices`)) {
    if (item.kind === 'mapping') {
      const readers = { source: text, target: text, permissions: text };
      const { source, target, permissions = 'rwm' } = fields(context.warnings, readers)(item, at);
      if (source === undefined) throw composeError(item.mark, `${at} needs a \`source\``);
      devices.push({ source, target: target ?? source, permissions });
      continue;
    }
    const value = text(item, at);
    // `vendor.com/class=name` is a Container Device Interface (CDI) name, not a path.
    if (!value.startsWith('/') && value.includes('=')) named.push(value);
    else devices.push(shortDevice(value));
  }
  const requests =
    named.length === 0 ? [] : [{ driver: 'cdi', count: 0, deviceIds: named, capabilities: [], options: {} }];
  return { devices, requests };
}

/** `/dev/a`, `/dev/a:/dev/b`, `/dev/a:rw` or `/dev/a:/dev/b:rw`. */
export function shortDevice(value: string): DeviceMapping {
  const [source = '', second, third] = value.split(':');
  const isPermissions = second !== undefined && third === undefined && /^[rwm]+$/.test(second);
  return {
    source,
    target: isPermissions || second === undefined ? source : second,
    permissions: (isPermissions ? second : third) ?? 'rwm',
  };
}

function readReservedDevices(deploy: MappingNode, path: string, context: LoadContext): DeviceRequest[] {
  const key = 'resources.reservations.devices';
  const node = nodeAt(deploy, `${path}.deploy`, key);
  if (node === undefined) return [];
  return itemsOf(node, `${path}.deploy.${key}`).map((item) => readRequest(...item, [], context));
}

/** `gpus: all`, or a list of requests. */
function readGpus(service: MappingNode, path: string, context: LoadContext): DeviceRequest[] {
  const node = get(service, 'gpus');
  if (node === undefined) return [];
  const at = `${path}.gpus`;
  if (node.kind === 'sequence') {
    return itemsOf(node, at).map(([item, place]) => readRequest(item, place, ['gpu'], context));
  }
  if (text(node, at) !== 'all') throw wrongKind(node, at, '`all` or a list of device requests');
  return [{ driver: '', count: -1, deviceIds: [], capabilities: [['gpu']], options: {} }];
}

function readRequest(
  node: YamlNode,
  path: string,
  always: readonly string[],
  context: LoadContext,
): DeviceRequest {
  const request = mappingWith(node, path, deviceRequestKeys, context.warnings);
  const given = optional(request, path, 'capabilities', textList) ?? [];
  const capabilities = [...new Set([...given, ...always])];
  if (capabilities.length === 0)
    throw composeError(node.mark, `${path} needs \`capabilities\`, such as [gpu]`);
  const deviceIds = optional(request, path, 'device_ids', textList) ?? [];
  const count = optional(request, path, 'count', readCount);
  return {
    driver: optional(request, path, 'driver', text) ?? '',
    count: count ?? (deviceIds.length === 0 ? -1 : 0),
    deviceIds,
    capabilities: [capabilities],
    options: optional(request, path, 'options', textMap) ?? {},
  };
}

function readCount(node: YamlNode, path: string): number {
  return node.kind === 'scalar' && node.text === 'all' ? -1 : integer(-1)(node, path);
}

function readPrivileges(
  service: MappingNode,
  path: string,
  context: LoadContext,
  declared: Declared,
): Privileges | undefined {
  let result: Privileges = {};
  const options = get(service, 'security_opt');
  for (const [item, at] of options === undefined ? [] : itemsOf(options, `${path}.security_opt`)) {
    const read = readSecurityOption(result, text(item, at), context);
    if (typeof read === 'string') warn(context.warnings, item.mark, at, read);
    else result = read;
  }
  const credentials = get(service, 'credential_spec');
  if (credentials !== undefined) {
    const at = `${path}.credential_spec`;
    const config: Reader<string> = (node, place) =>
      declaredName(declared, 'configs', text(node, place), node.mark, place);
    const given = fields(context.warnings, { config, file: text, registry: text })(credentials, at);
    if (Object.keys(given).length !== 1) {
      throw composeError(credentials.mark, `${at} needs exactly one of config, file and registry`);
    }
    result = { ...result, credentialSpec: given };
  }
  return Object.keys(result).length === 0 ? undefined : result;
}

/** Applies one `security_opt` entry, `name:value` or `name=value`. Returns the reason as a string if it is ignored. */
export function readSecurityOption(
  before: Privileges,
  option: string,
  files: Pick<LoadContext, 'directory' | 'home' | 'readFile'>,
): Privileges | string {
  const [, name = '', value = ''] = /^([^:=]+)[:=]?(.*)$/s.exec(option) ?? [];
  const unknown = `"${option}" is ignored: unsupported security option; remove it`;
  switch (name) {
    case 'no-new-privileges':
      return { ...before, noNewPrivileges: value !== 'false' };
    case 'apparmor':
      if (value === 'unconfined') return { ...before, appArmor: 'disabled' };
      return value === 'docker-default' ? { ...before, appArmor: 'default' } : unknown;
    case 'seccomp': {
      if (value === 'unconfined') return { ...before, seccomp: { mode: 'unconfined' } };
      if (value === 'builtin') return { ...before, seccomp: { mode: 'default' } };
      const file = files.readFile(absolutePath(files, value));
      if (!file.ok) return `"${option}" is ignored: ${file.reason}`;
      const profile = decodeText(file.value);
      return { ...before, seccomp: { mode: 'custom', profile } };
    }
    case 'label': {
      if (value === 'disable') return { ...before, seLinux: { ...before.seLinux, disable: true } };
      const [, part, word] = /^(user|role|type|level):(.+)$/.exec(value) ?? [];
      return part === undefined ? unknown : { ...before, seLinux: { ...before.seLinux, [part]: word } };
    }
    default:
      return unknown;
  }
}

/** `memswap_limit` counts memory and swap together, as the engine does. */
export function readSwap(
  service: MappingNode,
  path: string,
  memoryBytes: number | undefined,
  context: LoadContext,
): { swapBytes: number | undefined; swappiness: number | undefined } {
  const swappiness = optional(service, path, 'mem_swappiness', integer(0));
  const node = get(service, 'memswap_limit');
  if (node === undefined) return { swapBytes: undefined, swappiness };
  const at = `${path}.memswap_limit`;
  const isUnlimited = node.kind === 'scalar' && Number(node.text) === -1;
  const total = isUnlimited ? -1 : bytes(node, at);
  if (total === -1 || total === 0) return { swapBytes: total === 0 ? undefined : -1, swappiness };
  if (memoryBytes === undefined) {
    warn(context.warnings, node.mark, at, 'ignored: it requires a memory limit');
    return { swapBytes: undefined, swappiness };
  }
  if (total < memoryBytes) {
    throw composeError(node.mark, `${at} counts memory and swap together and is below the memory limit`);
  }
  return { swapBytes: total - memoryBytes, swappiness };
}
