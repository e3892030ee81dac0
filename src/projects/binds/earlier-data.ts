/**
 * Finds the data that an `up` on a node has left in its own directory, for a deployment from elsewhere (ADR 157).
 * Invariant: a path that is missing or empty in these files never takes the place of such data.
 */
import { join } from 'node:path/posix';
import { isNodeUp } from '../../model/objects.ts';
import { allMounts } from '../../model/pod.ts';
import type { Mount, ServiceSpec, TaskSpec } from '../../model/spec.ts';
import { SENT_FILES_MAX } from '../../model/stack/bundle.ts';
import { copyAt } from '../../model/stack/file-copies.ts';
import { type KnownDirectory, type StackInventory } from '../../model/stack/project.ts';
import { isStoppedService } from '../../model/stack/stopped.ts';
import {
  directoryAmong,
  directoryAt,
  isHome,
  mapMounts,
  overlaps,
  pathInside,
  rebased,
  type Directory,
  boundPath,
} from '../../model/volumes/directories.ts';
import type { StackBind } from '../../stacks/compose/load-context.ts';
import type { StackPlan } from '../../stacks/compose/load-stack.ts';
import { pathOfName, directoryVolume } from '../../stacks/plan/project/directory-volumes.ts';
import { realPath, statTarget } from '../files.ts';
import { withoutStaleRecords } from '../inventory.ts';
import { type ProjectPlan, withRelativeBinds } from '../load.ts';
import type { ProjectFiles } from '../ports.ts';
import { type DirectoryFacts, pathHere, pathUses, withoutDirectories } from './directories.ts';
import { isEmpty } from './reader.ts';
import { heldRoots } from './roots.ts';
import { looksLikeData, seedsOf } from './seeds.ts';
import { type BindUse, bindUses, isOutside, shownPath } from './uses.ts';

export interface EarlierFacts extends DirectoryFacts {
  readonly files: ProjectFiles;
  readonly deployed: readonly ServiceSpec[];
  /** The paths of the project that are named like data, but are none. */
  readonly notData?: ReadonlySet<string>;
}

/** People commit an empty file so that the engine does not make a directory of it. */
export function isVacant(files: ProjectFiles, path: string): boolean {
  try {
    const stat = statTarget(files, path);
    return (
      stat === undefined || (stat.type === 'file' ? stat.size === 0 : isEmpty(files, realPath(files, path)))
    );
  } catch {
    return false;
  }
}

/** Whether only a first deployment would send the files, as it does those of a database that ran on a laptop. */
function isSeed({ files, notData }: EarlierFacts, use: BindUse): boolean {
  if (use.mount.readOnly || notData?.has(use.path)) return false;
  if (isOutside(use) || looksLikeData(use)) return true;
  try {
    const names = files.list(realPath(files, use.bind.source), SENT_FILES_MAX);
    return seedsOf(
      [],
      names.map((name) => ({ name, type: 'file', data: '' })),
    ).includes('');
  } catch {
    return false;
  }
}

/** The paths of the project that have volumes. */
function volumePaths(stack: string, { inventory, deployed }: EarlierFacts): string[] {
  const held = withoutDirectories(withoutStaleRecords(inventory));
  return heldRoots(stack, { deployed, inventory: held }).map(({ path }) => path);
}

export function isInVolume(stack: string, path: string, facts: EarlierFacts): boolean {
  return volumePaths(stack, facts).some((root) => pathInside(root, path) !== null);
}

/**
 * On a disk, `${PWD}/data` is an absolute path. git and the dashboard read it as `./data`, and keep it in the
 * volume `shop_bind.data`. After such a deployment it means `./data` on a disk too, so that the service keeps
 * that volume.
 */
export function withPwdBinds(plan: ProjectPlan, facts: EarlierFacts): ProjectPlan {
  const meansRelative = ({ directory, source, service }: StackBind): boolean => {
    const path = pathInside(directory, source);
    if (path === null) return false;
    const before = facts.deployed.find(({ name }) => name === service);
    if (!plan.checkout?.usesPwd || (before && allMounts(before.task).some((one) => one.source === source)))
      return false;
    const isSent =
      facts.local === undefined &&
      before?.task.container.mounts.every((one) => pathInside(directory, one.source ?? '') === null);
    return isSent === true || isInVolume(plan.name, path, facts);
  };
  return withRelativeBinds(plan, meansRelative);
}

/**
 * git and the dashboard have no home directory, so they keep `~/data` in a volume. A later `up` mounts that
 * volume too, and not `/home/ann/data`.
 */
export function withHomeVolumes(plan: ProjectPlan, facts: EarlierFacts): ProjectPlan {
  const sources = new Map<string | undefined, string>();
  for (const { source, directory, inHome } of plan.binds)
    if (inHome !== undefined && isInVolume(plan.name, inHome, facts))
      sources.set(source, join(directory, inHome));
  if (sources.size === 0) return plan;
  const moved = <T extends { readonly source?: string }>(one: T): T =>
    sources.has(one.source) ? { ...one, source: sources.get(one.source) } : one;
  const services = plan.services.map((spec) => ({ ...spec, task: mapMounts(spec.task, moved) }));
  return { ...plan, services, binds: plan.binds.map(moved), relativeBinds: plan.relativeBinds.map(moved) };
}

/** `./html/uploads` becomes a directory of its own once `./html` is sent. A name with a dot may be a file. */
function innerDirectories(stack: string, task: TaskSpec): Directory[] {
  return allMounts(task).flatMap((mount) => {
    const [outer, path = ''] = [directoryAt(task, mount), boundPath(mount)];
    if (outer === undefined || mount.readOnly) return [];
    const [key, rest] = [pathOfName(stack, outer.name), pathInside(outer.path, path)];
    if (key === null || !rest || rest.includes('.')) return [];
    return { name: directoryVolume(stack, join(key, rest)), path, home: outer.home };
  });
}

/**
 * The directories that the deployed services mount, and after `down` the recorded directories. A record is
 * skipped if it is ambiguous, as when the project has written both `/srv/shop/data` and `/srv/old/data`.
 */
function earlierDirectories(stack: string, facts: EarlierFacts): (KnownDirectory & { isMounted: boolean })[] {
  const { inventory, deployed, nodes } = facts;
  const mounted = deployed.flatMap(({ task }) => [
    ...(task.placement.directories ?? []),
    ...innerDirectories(stack, task),
  ]);
  const recorded = (inventory.directories ?? []).flatMap(({ directory, nodeId }) => {
    const key = pathOfName(stack, directory.name);
    if (key === null) return directory;
    const paths = inventory.nodes.flatMap((node) =>
      node.nodeId === nodeId && !node.isCurrent
        ? directory.path
        : (node.boundPaths ?? []).filter((one) => one === directory.path || one.endsWith(`/${key}`)),
    );
    const others = paths.filter(
      (one) =>
        !inventory.directories?.some(
          (known) => known.directory !== directory && known.directory.path === one,
        ),
    );
    return others.length === 1 && others[0] === directory.path && !volumePaths(stack, facts).includes(key)
      ? directory
      : [];
  });
  return [...new Map([...recorded, ...mounted].map((one) => [one.name, one])).values()].flatMap(
    (directory) => {
      const node = nodes.find((one) => isHome(directory.home, one));
      return node
        ? { directory, nodeId: node.id, hasMoved: true, isMounted: mounted.includes(directory) }
        : [];
    },
  );
}

function isInUse({ name }: Directory, nodeId: string, { nodes, deployed }: EarlierFacts): boolean {
  return (
    nodes.some((node) => node.id === nodeId && isNodeUp(node)) &&
    deployed.some(
      (spec) => !isStoppedService(spec) && spec.task.placement.directories?.some((one) => one.name === name),
    )
  );
}

/**
 * Once git has sent `./html` into a volume or as a copy, `/srv/shop/html` is obsolete. A drain or a recovery
 * still moves that directory, which must not bring its files back into use.
 */
function withoutObsoleteMoves(plan: ProjectPlan, facts: EarlierFacts): StackInventory {
  const { inventory, deployed, files, local } = facts;
  const mounted = deployed.flatMap(({ task }) => task.placement.directories ?? []);
  const [volumes, binds] = [volumePaths(plan.name, facts), bindUses(plan)];
  const isCopy = ({ mount, service, bind }: BindUse): boolean =>
    local === undefined &&
    mount.readOnly &&
    deployed.some(({ name }) => name === service.name) &&
    !isVacant(files, bind.source);
  const isObsolete = ({ name }: Directory): boolean => {
    const key = pathOfName(plan.name, name);
    if (key === null || mounted.some((one) => one.name === name)) return false;
    const users = binds.filter(({ path }) => pathInside(key, path) !== null);
    return volumes.includes(key) || (users.length > 0 && users.every(isCopy));
  };
  const directories = inventory.directories?.map((one) =>
    one.hasMoved && isObsolete(one.directory) ? { ...one, hasMoved: false } : one,
  );
  return { ...inventory, ...(directories && { directories }) };
}

/**
 * Marks the earlier directories that the services keep as moved, so that no checkout's files replace them. In
 * the examples, an `up` in `/srv/shop` on node A came first.
 */
export function withEarlierDirectories(plan: ProjectPlan, facts: EarlierFacts): StackInventory {
  const { files, local } = facts;
  const inventory = withoutObsoleteMoves(plan, facts);
  const [uses, binds] = [pathUses(plan), bindUses(plan)];
  const kept = earlierDirectories(plan.name, facts).filter(({ directory, nodeId, isMounted }) => {
    const path = pathHere(plan.name, uses, directory);
    if (path === undefined) return false;
    const users = uses.filter((one) => overlaps(one.path, path));
    if (!isMounted && users.every(({ mount }) => mount.readOnly)) return false;
    const own = binds.filter(({ bind }) => overlaps(bind.source, path));
    // `up` in /srv/shop on A again. If git has since put ./html into a volume, ./html/uploads must stay
    // /srv/shop/html/uploads, and not become a part of that volume.
    if (path === directory.path && nodeId === local)
      return own.some((use) => use.bind.source === path && isInVolume(plan.name, use.path, facts));
    // No relative bind has the path. /mnt/media needs no change, but a volume's `device: ${PWD}/data` must
    // stay /srv/shop/data when a laptop deploys.
    if (own.length === 0)
      return (
        local === undefined &&
        path !== directory.path &&
        plan.checkout !== undefined &&
        pathInside(plan.checkout.directory, path) !== null
      );
    // A fresh clone has no ./data, or only ./data/.gitkeep.
    if (isVacant(files, path)) return true;
    // Neither a laptop's own database, nor a stale ./data on node B, replaces the data that a service is
    // using on A. To use a copy on B, the user stops the service first.
    const isElsewhere = local === undefined || (nodeId !== local && isInUse(directory, nodeId, facts));
    return isElsewhere && own.some((use) => use.bind.source === path && isSeed(facts, use));
  });
  if (kept.length === 0) return inventory;
  const known = inventory.directories ?? [];
  const moved = known.filter(({ hasMoved }) => hasMoved);
  const outermost = kept.filter(
    ({ directory }) => ![...kept, ...moved].some((one) => pathInside(one.directory.path, directory.path)),
  );
  const all = [...known, ...outermost.map((one) => ({ ...one, isAlwaysKept: true })), ...moved];
  return { ...inventory, directories: [...new Map(all.map((one) => [one.directory.name, one])).values()] };
}

/** The path on a node that the deployed service binds for the same path of the project. */
function deployedPath(
  { service, mount, path }: BindUse,
  deployed: readonly ServiceSpec[],
): string | undefined {
  const task = deployed.find(({ name }) => name === service.name)?.task;
  const before =
    task && allMounts(task).find(({ type, target }) => type === 'bind' && target === mount.target);
  if (task === undefined || before === undefined || copyAt(task, before) || directoryAt(task, before))
    return undefined;
  return before.source?.endsWith(`/${path.replace(/^(?:\.\.\/)+/, '')}`) ? before.source : undefined;
}

/**
 * Keeps the binds that are no directories of the project: those that an earlier release deployed, and
 * those that another program fills, such as certificates. The pins of their services keep them on their node.
 */
export function withEarlierPaths(
  plan: StackPlan,
  facts: EarlierFacts,
): { readonly plan: StackPlan; readonly lines: readonly string[] } {
  const { files, deployed, local } = facts;
  const kept = bindUses(plan).flatMap((use) => {
    const to = deployedPath(use, deployed);
    const path = use.bind.source;
    if (to === undefined) return [];
    const isKept =
      local === undefined
        ? isVacant(files, path) || isSeed(facts, use)
        : to === path && volumePaths(plan.name, facts).some((root) => pathInside(root, use.path));
    return isKept ? { path, to, shown: shownPath(use) } : [];
  });
  if (kept.length === 0) return { plan, lines: [] };
  const redirected = (mount: Mount): Mount => {
    const found = directoryAmong(kept, mount);
    return found === undefined ? mount : rebased(mount, found.path, found.to);
  };
  const services = plan.services.map((spec) => ({ ...spec, task: mapMounts(spec.task, redirected) }));
  const binds = plan.binds.filter(({ source }) =>
    kept.every(({ path }) => pathInside(path, source) === null),
  );
  return {
    plan: { ...plan, services, binds, relativeBinds: binds.filter(({ isRelative }) => isRelative) },
    lines: [
      ...new Set(
        (local === undefined ? kept : []).map(
          ({ shown, to }) => `note: ${shown} is not used: its data is in ${to} on the node`,
        ),
      ),
    ],
  };
}
