/** Converts a service's `volumes` and `tmpfs` to mounts. */
import { deepEqual } from '../../../base/deep-equal.ts';
import { didYouMean } from '../../../base/nearest-name.ts';
import { STACK_LABEL } from '../../../model/objects.ts';
import type { Mount } from '../../../model/spec.ts';
import { composeError } from '../compose-error.ts';
import type { Declared, LoadContext, StackBind } from '../load-context.ts';
import { absolutePath } from '../paths.ts';
import {
  bool,
  bytes,
  checkKeys,
  choice,
  fileMode,
  get,
  integer,
  itemsOf,
  mapping,
  mappingWith,
  optional,
  parsed,
  text,
  textMap,
  textOrList,
  warn,
} from '../yaml/reader.ts';
import {
  bindKeys,
  imageMountKeys,
  tmpfsKeys,
  volumeMountKeys,
  volumeOptionKeys,
  projectBindKeys,
} from './keys.ts';
import { isHostPath, parseVolumeShort, PROPAGATIONS } from './volume-syntax.ts';
import type { MappingNode, Mark, YamlNode } from '../yaml/tree.ts';
import { compact } from '../../../base/compact.ts';
import { TMPFS_OPTION } from '../../../model/workload/mount-options.ts';

export function readMounts(
  service: MappingNode,
  path: string,
  context: LoadContext,
  declared: Declared,
): Mount[] {
  const volumes = get(service, 'volumes');
  const mounts = new Map<string, { mount: Mount; item: YamlNode; at: string }>();
  for (const [item, at] of volumes === undefined ? [] : itemsOf(volumes, `${path}.volumes`)) {
    const mount =
      item.kind === 'mapping'
        ? readLong(item, at, context, declared)
        : readShort(text(item, at), item.mark, at, context, declared);
    const target = mount.target.replace(/(.)\/+$/, '$1');
    // As in Compose, the last mount of a target wins.
    const earlier = mounts.get(target);
    if (earlier !== undefined && !deepEqual(earlier.mount, mount))
      warn(
        context.warnings,
        earlier.item.mark,
        earlier.at,
        `ignored: ${at} has the same target; remove one of them`,
      );
    mounts.set(target, { mount, item, at });
  }
  for (const { mount, item, at } of mounts.values())
    if (mount.type === 'bind')
      context.binds?.push({ ...describeBind(mount, item, at), directory: context.directory });
  const tmpfs = optional(service, path, 'tmpfs', (node, at) =>
    textOrList(node, at).map((entry) => readTmpfsShort(entry, node.mark, at, context)),
  );
  return [...[...mounts.values()].map(({ mount }) => mount), ...(tmpfs ?? [])];
}

function describeBind(
  { source = '', bind }: Mount,
  item: YamlNode,
  path: string,
): Omit<StackBind, 'service' | 'directory'> {
  const written = item.kind === 'mapping' ? get(item, 'source') : item;
  const [inHome] = written?.kind === 'scalar' ? (/^~\/[^:]*[^:/]/.exec(written.text) ?? []) : [];
  return {
    source,
    ...compact({ inHome }),
    origin: `${item.mark.file}:${item.mark.line}: ${path}`,
    isRelative:
      written?.kind === 'scalar' && (written.wasRelative === true || !written.text.startsWith(source)),
    isCreated: item.kind !== 'mapping' || bind?.createMountpoint === true,
    isCreatedByNode: bind?.createMountpoint === true,
  };
}

/** The options that the engine gives every tmpfs. */
const TMPFS_DEFAULTS: ReadonlySet<string> = new Set(['', 'rw', 'noexec', 'nosuid', 'nodev']);

/** `/run` or `/run:ro,size=64m,mode=1777`. */
function readTmpfsShort(entry: string, mark: Mark, path: string, context: LoadContext): Mount {
  const [target = '', options = ''] = entry.split(':');
  const tmpfs: { sizeBytes?: number; mode?: number; options?: string[] } = {};
  let readOnly = false;
  for (const option of options.split(',')) {
    const [, size, unit = ''] = /^size=([0-9]+)([kmg]?)b?$/i.exec(option) ?? [];
    if (size !== undefined)
      tmpfs.sizeBytes = Number(size) * 1024 ** ['', 'k', 'm', 'g'].indexOf(unit.toLowerCase());
    else if (/^mode=[0-7]+$/.test(option)) tmpfs.mode = Number.parseInt(option.slice('mode='.length), 8);
    else if (option === 'ro') readOnly = true;
    else if (TMPFS_DEFAULTS.has(option)) continue;
    else if (context.isProject === true && TMPFS_OPTION.test(option)) (tmpfs.options ??= []).push(option);
    else
      warn(
        context.warnings,
        mark,
        path,
        `the tmpfs option "${option}" is ignored${context.isProject === true ? '' : '; supported: size in bytes, mode and ro'}`,
      );
  }
  return { type: 'tmpfs', target, readOnly, ...(Object.keys(tmpfs).length === 0 ? {} : { tmpfs }) };
}

const RELABELS = ['z', 'Z'] as const;

function readShort(value: string, mark: Mark, path: string, context: LoadContext, declared: Declared): Mount {
  const short = parsed(parseVolumeShort(value), mark, path);
  if (/^[A-Za-z]:\//.test(value) && !short.target.startsWith('/'))
    throw composeError(
      mark,
      `${path}: "${value}" is a path on a Windows drive, as in Compose; give the volume a longer name, or use \`source\` and \`target\``,
    );
  const ofOtherType = short.type === 'bind' ? short.noCopy && 'nocopy' : short.propagation;
  // The engine labels every volume as `z` does.
  const labels = context.isProject !== true ? [] : short.type === 'bind' ? RELABELS : (['z'] as const);
  const selinux = labels.find((label) => short.unknown.includes(label));
  const unknown = short.unknown.filter((option) => option !== selinux);
  for (const option of [...unknown, ...(typeof ofOtherType === 'string' ? [ofOtherType] : [])])
    warn(context.warnings, mark, path, `the volume option "${option}" is ignored; remove it`);
  const base = { target: short.target, readOnly: short.readOnly };
  if (short.type === 'bind') {
    const source = absolutePath(context, short.source ?? '');
    return compact({
      type: 'bind' as const,
      source,
      ...base,
      bindPropagation: short.propagation,
      bind: selinux && { selinux },
    });
  }
  return {
    type: 'volume',
    ...base,
    ...volumePart(short.source, { noCopy: short.noCopy }, mark, path, context, declared),
  };
}

interface VolumeOptions extends Omit<NonNullable<Mount['volume']>, 'noCopy'> {
  readonly noCopy?: boolean | undefined;
}

/** Source and options of a volume mount; a name must be declared at the top level, unless it is a task volume's. */
function volumePart(
  source: string | undefined,
  own: VolumeOptions,
  mark: Mark,
  path: string,
  context: LoadContext,
  declared: Declared,
): Pick<Mount, 'source' | 'volume'> {
  if (source === undefined) {
    const volume = compact(own);
    return Object.keys(volume).length === 0 ? {} : { volume };
  }
  if (own.scope === 'task') return { source, volume: compact(own) };
  const found = declared.volumes.get(source);
  if (found === undefined) {
    const near = didYouMean(source, declared.volumes.keys());
    throw composeError(
      mark,
      `${path}: the volume "${source}" is not declared under top-level \`volumes\`.${near}`,
    );
  }
  if (found.external) {
    const volume = compact(own);
    return { source: found.name, ...(Object.keys(volume).length === 0 ? {} : { volume }) };
  }
  const volume = compact({
    ...own,
    labels: { ...found.labels, ...own.labels, [STACK_LABEL]: context.stack },
    driver: found.driver,
    driverOptions: Object.keys(found.driverOptions).length === 0 ? undefined : found.driverOptions,
  });
  return { source: found.name, volume };
}

function readLong(node: MappingNode, path: string, context: LoadContext, declared: Declared): Mount {
  checkKeys(node, path, volumeMountKeys, context.warnings);
  const source = optional(node, path, 'source', text);
  const guessed = source !== undefined && isHostPath(source) ? 'bind' : 'volume';
  const type =
    optional(node, path, 'type', choice(['bind', 'volume', 'tmpfs', 'npipe', 'cluster', 'image'])) ?? guessed;
  const targetNode = get(node, 'target');
  if (targetNode === undefined)
    throw composeError(node.mark, `${path} needs a \`target\`, the path inside the task`);
  const base = {
    target: text(targetNode, `${path}.target`),
    readOnly: optional(node, path, 'read_only', bool) ?? false,
    ...compact({ consistency: optional(node, path, 'consistency', text), group: readGroup(node, path) }),
  };
  checkForeignOptions(node, path, type, context);
  switch (type) {
    case 'bind':
      if (source === undefined)
        throw composeError(node.mark, `${path}: a bind mount needs a \`source\`, a host path`);
      return compact({
        type: 'bind' as const,
        source: absolutePath(context, source),
        ...base,
        ...readBind(node, path, context),
      });
    case 'tmpfs':
      if (source !== undefined) throw composeError(node.mark, `${path}: a tmpfs has no \`source\``);
      return compact({ type: 'tmpfs' as const, ...base, tmpfs: readTmpfs(node, path, context) });
    case 'volume': {
      const own = readVolumeOptions(node, path, context);
      return { type: 'volume', ...base, ...volumePart(source, own, node.mark, path, context, declared) };
    }
    case 'image': {
      const options = get(node, 'image');
      if (options !== undefined) {
        mappingWith(options, `${path}.image`, imageMountKeys, context.warnings);
      }
      if (source === undefined) throw composeError(node.mark, `${path}: an image mount needs a \`source\``);
      return { type: 'image', source, ...base };
    }
    default:
      throw composeError(
        node.mark,
        `${path}: mounts of type ${type} are not supported; use bind, volume, tmpfs or image`,
      );
  }
}

function readGroup(node: MappingNode, path: string): Mount['group'] {
  const gid = optional(node, path, 'x-group', integer(0));
  const when = optional(node, path, 'x-group-when', choice(['always', 'root-mismatch'])) ?? 'always';
  return gid === undefined ? undefined : { gid, when };
}

function checkForeignOptions(node: MappingNode, path: string, type: string, context: LoadContext): void {
  for (const other of ['bind', 'volume', 'tmpfs', 'image']) {
    const entry = node.entries.get(other);
    if (other === type || entry === undefined || get(node, other) === undefined) continue;
    // `docker compose config` writes the options of `data:/data:z` under `bind`.
    if (other === 'bind' && type === 'volume') {
      for (const [key, { mark }] of mapping(entry.value, `${path}.bind`).entries)
        warn(context.warnings, mark, `${path}.bind.${key}`, 'ignored: the mount is a volume; remove the key');
      continue;
    }
    throw composeError(
      entry.mark,
      `${path}.${other}: these options cannot be used with a mount of type ${type}`,
    );
  }
}

/** Maps the values of `bind.recursive`, which controls submounts, to the engine's bind options. */
const RECURSION = {
  enabled: {},
  disabled: { nonRecursive: true },
  writable: { readOnlyNonRecursive: true },
  readonly: { readOnlyForceRecursive: true },
} as const;

function readBind(
  node: MappingNode,
  path: string,
  context: LoadContext,
): { bindPropagation?: Mount['bindPropagation']; bind?: Mount['bind'] } {
  const value = get(node, 'bind');
  if (value === undefined) return {};
  const at = `${path}.bind`;
  const options = mappingWith(
    value,
    at,
    context.isProject === true ? projectBindKeys : bindKeys,
    context.warnings,
  );
  const selinux =
    optional(options, at, 'x-selinux', choice(RELABELS)) ??
    (context.isProject === true ? optional(options, at, 'selinux', choice(RELABELS)) : undefined);
  const words = Object.keys(RECURSION) as (keyof typeof RECURSION)[];
  const bind = {
    ...(optional(options, at, 'create_host_path', bool) === true ? { createMountpoint: true } : {}),
    ...compact({ selinux }),
    ...RECURSION[optional(options, at, 'recursive', choice(words)) ?? 'enabled'],
  };
  return {
    bindPropagation: optional(options, at, 'propagation', choice(PROPAGATIONS)),
    ...(Object.keys(bind).length === 0 ? {} : { bind }),
  };
}

function readTmpfs(node: MappingNode, path: string, context: LoadContext): Mount['tmpfs'] {
  return optional(node, path, 'tmpfs', (value: YamlNode, at: string) => {
    const tmpfs = mappingWith(value, at, tmpfsKeys, context.warnings);
    return compact({
      sizeBytes: optional(tmpfs, at, 'size', bytes),
      mode: optional(tmpfs, at, 'mode', fileMode),
      options: optional(tmpfs, at, 'x-options', textOrList),
    });
  });
}

/** `true`, or the most that the volume may hold. */
function readMemory(node: YamlNode, path: string): VolumeOptions['memory'] {
  if (/^(?:true|false)$/i.test(text(node, path))) return bool(node, path) ? {} : undefined;
  return { sizeBytes: bytes(node, path) };
}

function readVolumeOptions(node: MappingNode, path: string, context: LoadContext): VolumeOptions {
  return (
    optional(node, path, 'volume', (value: YamlNode, at: string) => {
      const volume = mappingWith(value, at, volumeOptionKeys, context.warnings);
      return compact({
        noCopy: optional(volume, at, 'nocopy', bool),
        labels: optional(volume, at, 'labels', textMap),
        subpath: optional(volume, at, 'subpath', text),
        scope: optional(volume, at, 'x-scope', choice(['task'])),
        memory: optional(volume, at, 'x-memory', readMemory),
        uid: optional(volume, at, 'x-uid', integer(0)),
        gid: optional(volume, at, 'x-gid', integer(0)),
        mode: optional(volume, at, 'x-mode', fileMode),
      });
    }) ?? {}
  );
}
