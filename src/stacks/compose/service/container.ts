/** Reads the container spec of a compose service. */
import { defaultContainerSpec } from '../../../model/defaults.ts';
import { STACK_LABEL } from '../../../model/objects.ts';
import type { ConfigId, SecretId } from '../../../model/ids.ts';
import type { ContainerSpec, FileReference, HealthCheck, RuntimeKind } from '../../../model/spec.ts';
import { imageReferenceProblem } from '../../../model/image-reference.ts';
import { effectiveCapabilities } from './capabilities.ts';
import { composeError } from '../compose-error.ts';
import { type Declared, declaredName, type LoadContext } from '../load-context.ts';
import { readPullPolicy } from './engine.ts';
import { readEnvironment, readLabels } from './environment.ts';
import { readMounts } from './mounts.ts';
import { absolutePath } from '../paths.ts';
import { noteFileMode } from '../project/differences.ts';
import { readArtifacts, readHooks, readMoreProbes, readProbes } from './probes.ts';
import {
  bool,
  checkKeys,
  choice,
  command,
  durationMs,
  fileMode,
  get,
  integer,
  itemsOf,
  mapping,
  mappingWith,
  optional,
  type Reader,
  text,
  textList,
  textOrList,
  warn,
  wrongKind,
} from '../yaml/reader.ts';
import { fileReferenceKeys, healthKeys, ulimitKeys } from './keys.ts';
import type { MappingNode, YamlNode } from '../yaml/tree.ts';
import { containerEntries } from '../../../model/settings/entries.ts';
import { readSettings } from './settings.ts';
import { compact, omitEmptyList } from '../../../base/compact.ts';
import { isDigest } from '../../../model/images/reference.ts';

/** Mode of a secret or config file when none is given. */
const FILE_MODE = 0o444;
const EXECUTABLE_MODE = 0o555;

export function readContainer(
  service: MappingNode,
  path: string,
  runtime: RuntimeKind,
  context: LoadContext,
  declared: Declared,
): ContainerSpec {
  const entrypoint = optional(service, path, 'entrypoint', command);
  const plain = readSettings(containerEntries, defaultContainerSpec, service, path, context.warnings);
  return {
    ...plain,
    image: readImage(service, path, runtime, context),
    env: readEnvironment(service, path, context),
    labels: { ...readLabels(service, path, context), [STACK_LABEL]: context.stack },
    mounts: readMounts(service, path, context, declared),
    secrets: readReferences<SecretId>(service, path, 'secrets', context, declared),
    configs: readReferences<ConfigId>(service, path, 'configs', context, declared),
    ...readCapabilities(service, path),
    ...(runtime === 'docker' ? readImageUse(service, path, context) : {}),
    ...compact({
      command: runtime === 'docker' ? entrypoint : omitEmptyList(entrypoint),
      args: omitEmptyList(optional(service, path, 'command', command)),
      // A process's working directory is a host path, so it is resolved; a container's is inside the container.
      dir: plain.dir !== undefined && runtime === 'process' ? absolutePath(context, plain.dir) : plain.dir,
      healthCheck: optional(service, path, 'healthcheck', (node, at) => readHealthCheck(node, at, context)),
      hosts: optional(service, path, 'extra_hosts', readHosts),
      dns: readDns(service, path),
      ulimits: optional(service, path, 'ulimits', (node, at) => readUlimits(node, at, context)),
      probes: readProbes(service, path, context),
      moreProbes: readMoreProbes(service, path, context),
      hooks: readHooks(service, path, context),
      artifacts: readArtifacts(service, path, context, declared),
    }),
  };
}

/** The keys that the process runtime ignores. */
function readImageUse(service: MappingNode, path: string, context: LoadContext): Partial<ContainerSpec> {
  const args = get(service, 'command');
  return compact({
    // An empty string clears nothing: it usually comes from an unset variable, and Compose then runs the image's command.
    clearArgs: (args?.kind === 'sequence' && args.items.length === 0) || undefined,
    pullPolicy: readPullPolicy(service, path, context),
    privileged: optional(service, path, 'privileged', bool) || undefined,
  });
}

function readImage(service: MappingNode, path: string, runtime: RuntimeKind, context: LoadContext): string {
  const node = get(service, 'image');
  if (runtime === 'process') {
    if (get(service, 'command') === undefined && get(service, 'entrypoint') === undefined) {
      throw composeError(service.mark, `${path} needs a \`command\` to run with \`runtime: process\``);
    }
    return '';
  }
  if (node === undefined && get(service, 'x-selector') !== undefined) return '';
  if (node === undefined) throw composeError(service.mark, `${path} has no \`image\`.`);
  const written = text(node, `${path}.image`);
  // `up` brings an image to the other nodes, so a project may name one by its id.
  const image = context.isProject === true && isDigest(`sha256:${written}`) ? `sha256:${written}` : written;
  const problem = imageReferenceProblem(image);
  if (problem !== null)
    throw composeError(node.mark, `${path}.image: invalid image reference "${image}": ${problem}`);
  return image;
}

function readHealthCheck(node: YamlNode, path: string, context: LoadContext): HealthCheck {
  const check = mappingWith(node, path, healthKeys, context.warnings);
  const disable = optional(check, path, 'disable', bool) ?? false;
  const test = optional(check, path, 'test', readHealthTest);
  if (disable) {
    if ((test?.[0] ?? 'NONE') !== 'NONE') {
      throw composeError(check.mark, `${path}: \`disable: true\` and a \`test\` cannot be combined`);
    }
    return { test: ['NONE'] };
  }
  return {
    test: test ?? [],
    ...compact({
      intervalMs: optional(check, path, 'interval', durationMs),
      timeoutMs: optional(check, path, 'timeout', durationMs),
      startPeriodMs: optional(check, path, 'start_period', durationMs),
      startIntervalMs: optional(check, path, 'start_interval', durationMs),
      retries: optional(check, path, 'retries', integer(0)),
    }),
  };
}

function readHealthTest(node: YamlNode, path: string): string[] {
  if (node.kind !== 'sequence') return ['CMD-SHELL', text(node, path)];
  const words = textList(node, path);
  if (words[0] === undefined || ['NONE', 'CMD', 'CMD-SHELL'].includes(words[0])) return words;
  throw composeError(node.mark, `${path} as a list must start with NONE, CMD or CMD-SHELL`);
}

/** `host:address` or `host=address` (or a mapping) as lines of a hosts file. */
function readHosts(node: YamlNode, path: string): string[] {
  if (node.kind === 'mapping') {
    return [...node.entries].flatMap(([host, entry]) =>
      textOrList(entry.value, `${path}.${host}`).map((address) => `${address} ${host}`),
    );
  }
  return itemsOf(node, path).flatMap(([item, at]) => {
    const match = /^([^:=]+)[:=]\s*(.+)$/.exec(text(item, at));
    if (match === null) throw wrongKind(item, at, 'host:address');
    const host = (match[1] ?? '').trim();
    return (match[2] ?? '').split(',').map((address) => `${address.replace(/^\[(.*)\]$/, '$1')} ${host}`);
  });
}

function readDns(service: MappingNode, path: string): ContainerSpec['dns'] {
  const nameservers = optional(service, path, 'dns', textOrList) ?? [];
  const search = optional(service, path, 'dns_search', textOrList) ?? [];
  const options = optional(service, path, 'dns_opt', textList) ?? [];
  if (nameservers.length + search.length + options.length === 0) return undefined;
  return { nameservers, search, options };
}

function readCapabilities(service: MappingNode, path: string): Partial<ContainerSpec> {
  const { add, drop } = effectiveCapabilities({
    add: optional(service, path, 'cap_add', textList) ?? [],
    drop: optional(service, path, 'cap_drop', textList) ?? [],
  });
  return compact({ capabilityAdd: omitEmptyList(add), capabilityDrop: omitEmptyList(drop) });
}

function readUlimits(node: YamlNode, path: string, context: LoadContext): ContainerSpec['ulimits'] {
  return [...mapping(node, path).entries]
    .map(([name, { value, mark }]) => {
      const at = `${path}.${name}`;
      if (value.kind !== 'mapping') {
        const limit = integer(-1)(value, at);
        return { name, soft: limit, hard: limit };
      }
      checkKeys(value, at, ulimitKeys, context.warnings);
      const single = optional(value, at, 'single', integer(-1));
      const soft = optional(value, at, 'soft', integer(-1)) ?? single;
      const hard = optional(value, at, 'hard', integer(-1)) ?? single;
      if (soft === undefined || hard === undefined)
        throw composeError(mark, `${at} needs both soft and hard`);
      return { name, soft, hard };
    })
    .sort((a, b) => (a.name < b.name ? -1 : 1));
}

/** Reads references to secrets or configs; ids are empty until the names are resolved. */
function readReferences<Id extends SecretId | ConfigId>(
  service: MappingNode,
  path: string,
  key: 'secrets' | 'configs',
  context: LoadContext,
  declared: Declared,
): FileReference<Id>[] {
  const node = get(service, key);
  if (node === undefined) return [];
  const uses = itemsOf(node, `${path}.${key}`).map(([item, at]) => {
    const long = item.kind === 'mapping' ? item : null;
    if (long !== null) checkKeys(long, at, fileReferenceKeys, context.warnings);
    const source = long === null ? text(item, at) : optional(long, at, 'source', text);
    if (source === undefined) throw composeError(item.mark, `${at} needs a \`source\``);
    const name = declaredName(declared, key, source, item.mark, at);
    const read = <T>(option: string, reader: Reader<T>): T | undefined =>
      long === null ? undefined : optional(long, at, option, reader);
    const variable = read('x-variable', text);
    if (variable !== undefined && read('target', text) !== undefined)
      throw composeError(
        item.mark,
        `${at}: a variable has no \`target\`; list "${source}" again to get a file too`,
      );
    const mode = read('mode', fileMode);
    const sourceMode = variable === undefined ? declared[key].get(source)?.sourceMode : undefined;
    if (sourceMode !== undefined) noteFileMode(context.warnings, item.mark, at, sourceMode, mode);
    return {
      ...(variable === undefined ? {} : { variable: true }),
      id: '' as Id,
      name,
      file: {
        name: variable ?? read('target', text) ?? source,
        uid: read('uid', text) ?? '0',
        gid: read('gid', text) ?? '0',
        mode: mode ?? ((sourceMode ?? 0) & 0o111 ? EXECUTABLE_MODE : FILE_MODE),
      },
      ...compact({
        directory: read('x-directory', text),
        onChange: read('x-on-change', choice(['replace', 'keep'])),
      }),
    };
  });
  return uses.sort((a, b) => (a.name < b.name ? -1 : a.name > b.name ? 1 : 0));
}

/** Warns about keys that the process runtime ignores. */
export function warnOfProcessLimits(service: MappingNode, path: string, context: LoadContext): void {
  const reasons: Record<string, string> = {
    image: 'a process has no image; its command runs on the node itself',
    pull_policy: 'a process has no image',
    privileged: 'a process has the privileges of its user',
  };
  for (const [key, reason] of Object.entries(reasons)) {
    const entry = service.entries.get(key);
    if (entry !== undefined && get(service, key) !== undefined) {
      warn(context.warnings, entry.mark, `${path}.${key}`, `ignored with \`runtime: process\`: ${reason}`);
    }
  }
}
