/**
 * Replaces the relative binds of a project whose directory is not on the node (ADR 100).
 *
 * Invariants:
 * - What is sent is read-only, and nothing is sent into a volume. So no deployment overwrites what a service wrote.
 * - A directory that has a volume keeps it, whatever it holds here and wherever `up` runs.
 */
import { basename, join, resolve } from 'node:path/posix';
import type { SecretId } from '../../../../model/ids.ts';
import { STACK_LABEL } from '../../../../model/objects.ts';
import { mapContainers } from '../../../../model/pod.ts';
import type { ContainerSpec, Mount, SecretSpec, ServiceSpec } from '../../../../model/spec.ts';
import type { StackInventory } from '../../../../model/stack/project.ts';
import type { StackPlan } from '../../../../stacks/compose/load-stack.ts';
import { engineVolumes } from '../../../../stacks/plan/project/ties.ts';
import { directoryOf, directoryVolume } from '../../../../stacks/plan/project/directory-volumes.ts';
import {
  dataError,
  requireCopyable,
  requireDispensable,
  requireInProject,
  writtenOnNode,
} from './refusals.ts';
import {
  bindError,
  type BindReader,
  type BindUse,
  bindUses,
  pathInside,
  type ProjectFile,
  shownPath,
} from './uses.ts';

export interface BindFacts {
  readonly deployed: readonly ServiceSpec[];
  readonly inventory: StackInventory;
  /** Null on the daemon's machine, where only directories that already have a volume are replaced. */
  readonly reader: BindReader | null;
}

interface Scene extends BindFacts {
  readonly plan: StackPlan;
  readonly uses: readonly BindUse[];
  /** The directories that have a volume, and with them those that get one now; parents first. */
  readonly held: readonly string[];
  readonly stored: readonly string[];
}

interface Treatment {
  readonly use: BindUse;
  readonly mounts: readonly Mount[];
  readonly files: readonly ProjectFile[];
  readonly text: string;
  readonly isWarning: boolean;
}

/** `lines` tell the user how each bind is treated. Throws for one that cannot be replaced safely. */
export function replaceBinds(
  plan: StackPlan,
  facts: BindFacts,
): { readonly plan: StackPlan; readonly lines: readonly string[] } {
  const { reader } = facts;
  const uses = bindUses(plan);
  if (reader !== null) uses.forEach(requireInProject);
  const held = heldDirectories(plan.name, facts);
  const stored = [...held];
  for (const use of uses.toSorted((a, b) => a.path.length - b.path.length)) {
    if (reader === null || use.path === '' || rootOf(stored, use) !== undefined) continue;
    const kind = reader.kindOf(use);
    if (kind === 'missing') requireDispensable(use, facts.deployed);
    if (isBlank(kind) && mayBeWritten(plan, uses, held, use)) stored.push(use.path);
  }
  const scene = { ...facts, plan, uses, held, stored: stored.toSorted() };
  const treatments = uses.flatMap((use) => treat(scene, use) ?? []);
  const lines = treatments.map(
    ({ use, text, isWarning }) =>
      `${isWarning ? 'warning' : 'note'}: ${use.service.name}: ${shownPath(use)} ${text}`,
  );
  for (const { service, source, isRelative } of reader === null ? [] : plan.binds)
    if (!isRelative) lines.push(`note: ${service}: ${source} is a path on the node; nothing is sent`);
  return { plan: treatments.length === 0 ? plan : treated(plan, treatments), lines: [...new Set(lines)] };
}

function isBlank(kind: string | undefined): boolean {
  return kind === 'missing' || kind === 'empty';
}

/** A service of an inactive profile may be the writer. */
function mayBeWritten(
  plan: StackPlan,
  uses: readonly BindUse[],
  held: readonly string[],
  { path }: BindUse,
): boolean {
  const written = [...held, ...uses.flatMap((one) => (one.mount.readOnly ? [] : one.path))];
  return (
    plan.disabledServices.length > 0 ||
    written.some((one) => (pathInside(path, one) ?? pathInside(one, path)) !== null)
  );
}

function heldDirectories(stack: string, { inventory, deployed }: BindFacts): string[] {
  const known = [
    ...inventory.nodes.flatMap(({ volumes }) => volumes),
    ...inventory.records,
    ...engineVolumes(deployed),
  ];
  return [...new Set(known.flatMap(({ name }) => directoryOf(stack, name) ?? []))];
}

function rootOf(directories: readonly string[], { path }: BindUse): string | undefined {
  return directories.findLast((one) => pathInside(one, path) !== null);
}

/** Null if the bind stays as it is. */
function treat(scene: Scene, use: BindUse): Treatment | null {
  const { reader, plan, deployed } = scene;
  const root = rootOf(scene.stored, use);
  const inner = innerVolumes(scene, use);
  if (reader === null && root === undefined && inner.length === 0) return null;
  const absolute = new Set(plan.binds.flatMap(({ source, isRelative }) => (isRelative ? [] : source)));
  const onNode = writtenOnNode(use, deployed, absolute);
  const mounted = engineVolumes(deployed).map(({ name }) => directoryOf(plan.name, name));
  if (root !== undefined) {
    if (onNode === undefined || mounted.includes(root)) return asVolume(scene, use, root, inner);
    if (reader === null) return null;
  } else if (reader === null) {
    const text = `contains ${inner.map(({ source }) => `volume ${source}`).join(', ')} of a remote "up"`;
    return { use, mounts: [use.mount, ...inner], files: [], text, isWarning: true };
  } else if (onNode === undefined || (use.mount.readOnly && !isBlank(reader.kindOf(use))))
    return asCopy(scene, reader, use, inner, onNode);
  throw bindError(
    use,
    `is deployed as ${onNode} on the node, where a service may have written`,
    'To keep those files, write that path in the compose file, or run "swarmd up" there; after "swarmd down", the service would start without them. To send the files of this machine instead, add ":ro"',
  );
}

/** Whether another mount of the container hides `name` of the bind. */
function isCovered({ container, target }: BindUse, name: string): boolean {
  return container.mounts.some((other) => {
    const rest = pathInside(target, resolve('/', other.target));
    return rest !== null && rest !== '' && pathInside(rest, name) !== null;
  });
}

/** A bind of a parent directory shows what services write below it. */
function innerVolumes({ stored, plan }: Scene, use: BindUse): Mount[] {
  return stored.flatMap((directory) => {
    const name = pathInside(use.path, directory);
    if (name === null || name === '' || isCovered(use, name)) return [];
    return { ...volumeMount(plan.name, directory, use, { noCopy: true }), target: join(use.target, name) };
  });
}

function volumeMount(stack: string, directory: string, { mount }: BindUse, options: Mount['volume']): Mount {
  const { target, readOnly } = mount;
  const volume = { ...options, labels: { [STACK_LABEL]: stack } };
  return { type: 'volume', source: directoryVolume(stack, directory), target, readOnly, volume };
}

/** The numeric user that all writers of the directory have. Without one, the image decides. */
function ownerOf({ uses }: Scene, directory: string): Mount['volume'] {
  const writers = uses.filter(({ path, mount }) => !mount.readOnly && pathInside(directory, path) !== null);
  const users = new Set(writers.map(({ container }) => container.user ?? ''));
  const [, uid, gid] = /^([1-9]\d{0,8})(?::(\d{1,9}))?$/.exec([...users].join()) ?? [];
  return uid === undefined ? {} : { uid: Number(uid), ...(gid !== undefined && { gid: Number(gid) }) };
}

function asVolume(scene: Scene, use: BindUse, root: string, inner: readonly Mount[]): Treatment {
  const subpath = pathInside(root, use.path) ?? '';
  const mount = volumeMount(scene.plan.name, root, use, {
    ...(use.mount.readOnly ? { noCopy: true } : ownerOf(scene, root)),
    ...(subpath !== '' && { subpath, noCopy: true }),
  });
  const place = `lives on its node, in volume ${mount.source}`;
  const kind = scene.reader?.kindOf(use);
  if (kind === 'file') throw bindError(use, `is a file here, but ${place}`, 'Give the file another path');
  const base = { use, mounts: [mount, ...inner], files: [] };
  if (!scene.held.includes(root)) {
    const text = `is ${kind} here, so it ${place}. That is new: it has only what the image has there, and no data of an earlier run in a directory of the node`;
    return { ...base, text, isWarning: false };
  }
  if (isBlank(kind)) return { ...base, text: place, isWarning: false };
  const text = `${place}; the files here are not used. To use them instead, rename the directory, or delete the volume after "swarmd down"`;
  return { ...base, text, isWarning: true };
}

function asCopy(
  { plan, stored }: Scene,
  reader: BindReader,
  use: BindUse,
  mounts: readonly Mount[],
  onNode: string | undefined,
): Treatment {
  const { readOnly } = use.mount;
  requireCopyable(use, plan.services);
  if (isBlank(reader.kindOf(use))) {
    const text = 'has no files here, so the service gets an empty directory';
    return {
      use,
      mounts: [{ type: 'tmpfs', target: use.target, readOnly: true }],
      files: [],
      text,
      isWarning: true,
    };
  }
  const { files, omitted } = reader.read(
    use,
    (name) => isCovered(use, name) || stored.includes(join(use.path, name)),
  );
  // People create an empty file so that the engine does not make a directory of what the service will write.
  if (!readOnly && files.some(({ name, data }) => name === '' && data === '')) throw dataError(use);
  if (files.length === 0) throw bindError(use, 'has no file to send that other mounts do not cover');
  const more = omitted.length > 5 ? ` and ${omitted.length - 5} more` : '';
  const differences = [
    ...(readOnly ? [] : ['writing to it fails (add ":ro" if that is fine, or use a named volume)']),
    ...(omitted.length === 0 ? [] : [`it lacks ${omitted.slice(0, 5).join(', ')}${more}`]),
    ...(onNode === undefined ? [] : [`${onNode} stays on the node, and is no longer mounted there`]),
  ];
  const text = ['is sent as a read-only copy', ...differences].join('; ');
  return { use, mounts, files, text, isWarning: differences.length > 0 };
}

/** Short enough for a version's suffix, and recognizable in a diff. */
function secretName(stack: string, { path }: BindUse, { name, key }: ProjectFile): string {
  const hint = basename(join(path, name)).replace(/[^\w.-]/g, '-');
  return `${stack}_${key}-${hint.slice(0, Math.max(0, 42 - stack.length))}`
    .replace(/[_.-]+$/, '')
    .replace(/\.(?=v\d+$)/, '-');
}

function referencesOf(stack: string, { use, files }: Treatment): ContainerSpec['secrets'] {
  return files.map((one) => {
    // Only a private file keeps its owner, so that another person's checkout restarts nothing.
    const isPublic = (one.mode & 0o004) !== 0;
    const [uid, gid] = isPublic ? ['0', '0'] : [String(one.uid), String(one.gid)];
    const mode = isPublic ? (one.mode & 0o111 ? 0o755 : 0o644) : one.mode & 0o777;
    return {
      id: '' as SecretId,
      name: secretName(stack, use, one),
      file: { name: one.name || use.target, uid, gid, mode },
      ...(one.name !== '' && { directory: use.target }),
    };
  });
}

function treated(plan: StackPlan, treatments: readonly Treatment[]): StackPlan {
  const secrets = new Map<string, SecretSpec>();
  const labels = { [STACK_LABEL]: plan.name };
  for (const { use, files } of treatments) {
    for (const file of files) {
      const name = secretName(plan.name, use, file);
      secrets.set(name, { name, labels, data: file.data, ...(file.data === '' && { allowEmpty: true }) });
    }
  }
  const change = (container: ContainerSpec): ContainerSpec => {
    const own = treatments.filter(({ use }) => use.container === container);
    return {
      ...container,
      mounts: container.mounts.flatMap((one) => own.find(({ use }) => use.mount === one)?.mounts ?? one),
      secrets: [...container.secrets, ...own.flatMap((one) => referencesOf(plan.name, one))],
    };
  };
  const gone = treatments.flatMap(({ use, mounts }) => (mounts.includes(use.mount) ? [] : use.bind));
  const binds = plan.binds.filter(
    ({ service, source }) => !gone.some((one) => one.service === service && one.source === source),
  );
  return {
    ...plan,
    services: plan.services.map((spec) => ({ ...spec, task: mapContainers(spec.task, change) })),
    secrets: [...plan.secrets, ...secrets.values()],
    versioned: { ...plan.versioned, secrets: plan.versioned.secrets.union(secrets) },
    binds,
    relativeBinds: binds.filter(({ isRelative }) => isRelative),
  };
}
