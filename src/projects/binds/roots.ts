/** Chooses the paths of a project that live in volumes. Invariant: one that has a volume keeps it while it is written. */
import type { ServiceSpec } from '../../model/spec.ts';
import type { StackInventory } from '../../model/stack/project.ts';
import { overlaps, pathInside } from '../../model/volumes/directories.ts';
import type { StackPlan } from '../../stacks/compose/load-stack.ts';
import { bundleVolume, directoryOf, directoryVolume } from '../../stacks/plan/project/directory-volumes.ts';
import { engineVolumes } from '../../stacks/plan/project/ties.ts';
import type { CommitFacts } from '../ports.ts';
import { requireDispensable } from './refusals.ts';
import { type BindReader, type BindUse, isBlank, isOutside } from './uses.ts';

export interface BindFacts {
  readonly deployed: readonly ServiceSpec[];
  readonly inventory: StackInventory;
  /** The binds of services whose profiles are inactive. */
  readonly inactive: readonly BindUse[];
  readonly reader: BindReader;
  /** The root of the repository, if the files are a commit's. */
  readonly filesRoot?: string | undefined;
  readonly commit: CommitFacts | undefined;
  /** Paths on the nodes that lose no data: the plan still mounts them, or they have only the project's files. */
  readonly safePaths: readonly string[];
  /** On the daemon's machine, only paths that already have a volume are replaced. */
  readonly isRemote: boolean;
  /** Also describes the binds that need no attention. */
  readonly explains: boolean;
  /** False during an upgrade. */
  readonly hasBundles: boolean;
  /** Whether the cluster's level allows `BLANK_LABEL`. A worker before 0.4.0 ignores it, and keeps the files. */
  readonly marksBlank: boolean;
}

export interface Root {
  readonly path: string;
  readonly volume: string;
  /** Whether it was made for the project's files. Only a commit sends files into any other. */
  readonly isSent: boolean;
  readonly isNew: boolean;
}

export function heldRoots(
  stack: string,
  { inventory, deployed }: Pick<BindFacts, 'inventory' | 'deployed'>,
): Root[] {
  const known = [
    ...inventory.nodes.flatMap(({ volumes }) => volumes),
    ...inventory.records,
    ...engineVolumes(deployed),
  ];
  return [...new Set(known.map(({ name }) => name))].flatMap((volume) => {
    const path = directoryOf(stack, volume);
    return path === null ? [] : { path, volume, isSent: volume === bundleVolume(stack, path), isNew: false };
  });
}

/** The innermost root that holds the source. */
export function rootOf(roots: readonly Root[], use: BindUse): Root | undefined {
  return roots
    .filter(({ path }) => !isOutside(use) && pathInside(path, use.path) !== null)
    .toSorted((a, b) => b.path.length - a.path.length)[0];
}

/** Parents come first. */
export function chooseRoots(plan: StackPlan, uses: readonly BindUse[], facts: BindFacts): Root[] {
  const { reader } = facts;
  const writers = [...uses, ...facts.inactive.filter((use) => !isOutside(use))].filter(
    ({ mount }) => !mount.readOnly,
  );
  // A service of an inactive profile may be the writer, even if it does not load now.
  const mayBeWritten = (path: string): boolean =>
    plan.disabledServices.length > 0 || writers.some((one) => overlaps(path, one.path));
  const roots = heldRoots(plan.name, facts).filter(({ isSent, path }) => !isSent || mayBeWritten(path));
  for (const use of facts.isRemote ? uses.toSorted((a, b) => a.path.length - b.path.length) : []) {
    const { path } = use;
    const outer = rootOf(roots, use);
    if (outer !== undefined && !(outer.isNew && outer.isSent)) continue;
    const kind = reader.kindOf(use);
    if (kind === 'missing') requireDispensable(use, facts.deployed);
    if (isOutside(use)) continue;
    if (isBlank(kind)) {
      if (path !== '' && (mayBeWritten(path) || roots.some((one) => overlaps(path, one.path))))
        roots.push({ path, volume: directoryVolume(plan.name, path), isSent: false, isNew: true });
      continue;
    }
    const writesFiles = (one: BindUse): boolean =>
      pathInside(path, one.path) !== null && (rootOf(roots, one)?.isSent ?? !isBlank(reader.kindOf(one)));
    if (outer === undefined && facts.hasBundles && writers.some(writesFiles))
      roots.push({ path, volume: bundleVolume(plan.name, path), isSent: true, isNew: true });
  }
  return roots.sort((a, b) => (a.path < b.path ? -1 : 1));
}
