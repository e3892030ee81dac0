/**
 * Names the paths that a project writes, which makes them volumes too (ADR 144).
 * Invariant: once swarmd has moved a directory's data, no checkout's files take its place.
 */
import { relative, resolve } from 'node:path/posix';
import { deepEqual } from '../../base/deep-equal.ts';
import { failedPrecondition } from '../../base/errors.ts';
import { nodeSupports } from '../../base/feature-level.ts';
import type { ClusterNode } from '../../model/objects.ts';
import { abandonAdvice, fallbackAdvice } from '../../model/placement/local-volumes.ts';
import { allMounts, mapContainers } from '../../model/pod.ts';
import type { Mount, ServiceSpec } from '../../model/spec.ts';
import { type KnownDirectory, pinsOf, type StackInventory } from '../../model/stack/project.ts';
import {
  boundPath,
  DATA_NAME_MAX,
  type Directory,
  directoryAmong,
  directoryAt,
  homeAt,
  isBindName,
  isHome,
  isOfSystem,
  isSameHome,
  NO_HOME,
  overlaps,
  pathInside,
  withDirectoriesOf,
  rebased,
} from '../../model/volumes/directories.ts';
import { isNamedVolume } from '../../model/volumes/mounts.ts';
import { isDeclaredData, isMountSource, mountsOfVolume } from '../../model/volumes/policy-rules.ts';
import type { StackBind } from '../../stacks/compose/load-context.ts';
import type { StackPlan } from '../../stacks/compose/load-stack.ts';
import { directoryVolume, pathOfName } from '../../stacks/plan/project/directory-volumes.ts';
import { copyAt } from '../../model/stack/file-copies.ts';

export interface DirectoryFacts {
  readonly inventory: StackInventory;
  readonly nodes: readonly ClusterNode[];
  /** The node of the machine that has the project's files; undefined for a remote daemon. */
  readonly local: string | undefined;
  /** Looks at this machine. `other`: a socket, a device, a source tree, or a link to a path of the system. */
  kindOf(path: string): 'directory' | 'file' | 'other';
}

/** A mount of a host path. */
interface PathUse {
  readonly service: ServiceSpec;
  readonly mount: Mount;
  readonly path: string;
  /** Absent for a named volume with `o: bind`. */
  readonly bind: StackBind | undefined;
  /** The path as every checkout has it: `data`, `../data`, `~/data` or `/srv/data`. */
  readonly key: string;
}

function keyOf(path: string, { directory, isRelative, inHome }: StackBind): string {
  return inHome ?? pathInside(directory, path) ?? (isRelative ? relative(directory, path) : path);
}

export function pathUses({ services, binds }: StackPlan): PathUse[] {
  return services.flatMap((service) =>
    allMounts(service.task).flatMap((mount) => {
      const path = boundPath(mount);
      if (path === undefined || copyAt(service.task, mount)) return [];
      const bind = binds.find((one) => one.service === service.name && one.source === mount.source);
      return { service, mount, path, bind, key: bind === undefined ? path : keyOf(path, bind) };
    }),
  );
}

/** Where this checkout has a known directory; undefined if no mount shows it. */
export function pathHere(
  stack: string,
  uses: readonly PathUse[],
  { name, path }: Directory,
): string | undefined {
  const key = pathOfName(stack, name);
  const shown = uses.filter((one) => !isOfSystem(one.path));
  const named = shown.find((one) =>
    key === null
      ? one.mount.source === name
      : one.bind && overlaps(one.key, key) && (one.key !== '' || !/^(?:\/|~\/|\.\.\/)/.test(key)),
  );
  if (named === undefined) return shown.some((one) => overlaps(one.path, path)) ? path : undefined;
  if (key === null) return named.path;
  const below = pathInside(named.key, key);
  return below === null ? named.path.slice(0, key.length - named.key.length) : resolve(named.path, below);
}

/** A directory whose data counts instead of the files at `path`. */
interface Moved {
  readonly path: string;
  readonly directory: Directory;
  readonly node: ClusterNode;
}

function movedOf(
  plan: StackPlan,
  uses: readonly PathUse[],
  facts: DirectoryFacts,
  known: KnownDirectory & {
    /** Also for an `up` in the very checkout that has the directory. */
    readonly isAlwaysKept?: boolean;
  },
): Moved[] {
  const { directory, nodeId, hasMoved } = known;
  const path = hasMoved ? pathHere(plan.name, uses, directory) : undefined;
  if (path === undefined) return [];
  // With ":ro", a file is configuration again.
  if (directory.isFile && !uses.some((one) => !one.mount.readOnly && overlaps(one.path, path))) return [];
  const node = facts.nodes.find(({ id }) => id === nodeId);
  if (node === undefined)
    throw failedPrecondition(
      `the data of ${path} is volume ${directory.name}, whose node was removed. Wait if "swarmd volume ls" shows a restore of it; ${fallbackAdvice('backup', `swarmd volume restore ${directory.name}`)}; ${abandonAdvice([directory.name])}`,
    );
  if (!known.isAlwaysKept && nodeId === facts.local && isHome(directory.home, node)) {
    const held = facts.inventory.nodes.find((one) => one.nodeId === nodeId)?.boundPaths;
    // It is back, and the user may have renamed the project's directory since.
    const isGone = isBindName(directory.name) && held?.some((one) => overlaps(one, directory.path)) === false;
    if (path === directory.path || isGone) return [];
  }
  return [
    { path, node, directory: isSameHome(directory.home, NO_HOME) ? { ...directory, path } : directory },
  ];
}

/** The mount with the recorded path, and a mount for each moved directory below it. */
function redirected(mount: Mount, siblings: readonly Mount[], moved: readonly Moved[]): Mount[] {
  const path = boundPath(mount);
  if (path === undefined || isOfSystem(path)) return [mount];
  const inner = moved.flatMap((one): Mount[] => {
    const rest = pathInside(path, one.path);
    const target = resolve('/', mount.target, rest ?? '');
    const covers = (at: string): boolean =>
      Boolean(pathInside(resolve('/', mount.target), at)) && pathInside(at, target) !== null;
    if (!rest || siblings.some((other) => covers(resolve('/', other.target)))) return [];
    return [{ type: 'bind', source: one.directory.path, target, readOnly: mount.readOnly }];
  });
  const own = directoryAmong(moved, mount);
  return [own === undefined ? mount : rebased(mount, own.path, own.directory.path), ...inner];
}

function movedLine(
  { path, directory: { name, home, isFile, path: recorded }, node }: Moved,
  { nodes }: DirectoryFacts,
): string {
  const place = isHome(home, node) ? recorded : `volume ${name}`;
  const origin = path === recorded ? nodes.find((one) => one !== node && isHome(home, one)) : undefined;
  return [
    `note: ${path} is not used: its data is in ${place} on node ${node.description.hostname}`,
    ...(origin ? [`"swarmd volume move ${name} ${origin.description.hostname}" brings it back`] : []),
    ...(isFile ? ['add ":ro" to use the file here'] : []),
  ].join('; ');
}

/** Leads the mounts of moved directories to their data. They are no binds of this machine any more. */
export function withMovedDirectories(
  plan: StackPlan,
  facts: DirectoryFacts,
): { readonly plan: StackPlan; readonly lines: readonly string[] } {
  const uses = pathUses(plan);
  const moved = (facts.inventory.directories ?? []).flatMap((one) => movedOf(plan, uses, facts, one));
  if (moved.length === 0) return { plan, lines: [] };
  const services = plan.services.map((spec) => {
    const task = mapContainers(spec.task, (container) => ({
      ...container,
      mounts: container.mounts.flatMap((one) => redirected(one, container.mounts, moved)),
    }));
    return {
      ...spec,
      task: withDirectoriesOf(
        task,
        moved.map(({ directory }) => directory),
      ),
    };
  });
  const binds = plan.binds.filter(
    ({ source }) => !moved.some(({ path }) => pathInside(path, resolve(source)) !== null),
  );
  return {
    plan: { ...plan, services, binds, relativeBinds: binds.filter(({ isRelative }) => isRelative) },
    lines: moved
      .filter(
        ({ path, directory, node }) =>
          path !== directory.path || node.id !== facts.local || !isHome(directory.home, node),
      )
      .map((one) => movedLine(one, facts)),
  };
}

/** Whether the mount says that its path has data of the project. */
function isData({ service, mount, path, bind, key }: PathUse, facts: DirectoryFacts): boolean {
  if (mount.readOnly || isOfSystem(path) || (bind && pathInside(path, bind.directory) !== null)) return false;
  if (facts.inventory.directories?.some(({ directory }) => directory.path === path)) return true;
  const isLocal = pinsOf(service)[0] === facts.local;
  if (isLocal && facts.kindOf(path) === 'other') return false;
  return mount.type === 'volume' || (isLocal && (!key.startsWith('/') || isDeclaredData(service, mount)));
}

/** Undefined unless all that mount the path are containers on one node. */
function directoryOfUse(
  stack: string,
  use: PathUse,
  uses: readonly PathUse[],
  facts: DirectoryFacts,
): Directory | undefined {
  const { mount, path, key } = use;
  const node = facts.nodes.find(({ id }) => id === pinsOf(use.service)[0]);
  if (node === undefined || !nodeSupports(node, 'projectDirectories')) return undefined;
  const sharers = uses.filter((one) => pathInside(path, one.path) !== null).map(({ service }) => service);
  if (sharers.some((one) => one.task.runtime !== 'docker' || pinsOf(one)[0] !== node.id)) return undefined;
  const known = facts.inventory.directories?.find(
    ({ directory }) => directory.path === path && isHome(directory.home, node),
  )?.directory;
  const name = mount.type === 'volume' ? (mount.source ?? '') : (known?.name ?? directoryVolume(stack, key));
  const isFile = node.id === facts.local ? facts.kindOf(path) === 'file' : known?.isFile;
  return name.length > DATA_NAME_MAX
    ? undefined
    : { name, path, home: known?.home ?? homeAt(node), ...(isFile && { isFile }) };
}

/** A policy on a mount becomes that of its volume, which other services may mount too. */
function withNamedPolicies(spec: ServiceSpec): ServiceSpec {
  const all = spec.volumePolicies?.map((policy) => {
    const [mount] = isMountSource(policy.source) ? mountsOfVolume(spec, policy.source) : [];
    const declared = allMounts(spec.task).find(({ source }) => source === policy.source);
    const name =
      mount && isNamedVolume(mount) ? mount.source : declared && directoryAt(spec.task, declared)?.name;
    return { ...policy, source: name ?? policy.source };
  });
  const volumePolicies = all?.filter(
    (one, index) => all.findIndex((other) => deepEqual(one, other)) === index,
  );
  return volumePolicies === undefined ? spec : { ...spec, volumePolicies };
}

/** The plan's services, which have their pins, with the outermost written paths as their directories. */
export function withDirectories(plan: StackPlan, facts: DirectoryFacts): ServiceSpec[] {
  const uses = pathUses(plan).filter(({ service, mount }) => directoryAt(service.task, mount) === undefined);
  // Of two mounts of one path, a declared volume gives the name.
  const written = uses
    .filter((use) => isData(use, facts))
    .sort(
      (a, b) =>
        a.path.length - b.path.length ||
        Number(b.mount.type === 'volume') - Number(a.mount.type === 'volume'),
    );
  const found: Directory[] = [];
  for (const use of written) {
    const directory = directoryAmong(found, use.mount)
      ? undefined
      : directoryOfUse(plan.name, use, uses, facts);
    if (directory !== undefined) found.push(directory);
  }
  return plan.services.map((spec) => {
    const { directories: moved = [] } = spec.task.placement;
    return withNamedPolicies({ ...spec, task: withDirectoriesOf(spec.task, [...moved, ...found]) });
  });
}

/** The inventory without the volumes that directories are elsewhere, which no remote `up` has sent. */
export function withoutDirectories(inventory: StackInventory): StackInventory {
  const names = new Set(inventory.directories?.map(({ directory }) => directory.name).filter(isBindName));
  const isOther = ({ name }: { readonly name: string }): boolean => !names.has(name);
  const nodes = inventory.nodes.map((node) => ({ ...node, volumes: node.volumes.filter(isOther) }));
  return { ...inventory, nodes, records: inventory.records.filter(isOther) };
}
