/** Finds the directories of a node's checkout in which no service has written, so that sent files may replace them (ADR 157). */
import { supports } from '../../base/feature-level.ts';
import { allMounts } from '../../model/pod.ts';
import { copyAt } from '../../model/stack/file-copies.ts';
import {
  type NodeInventory,
  pinsOf,
  type SameTree,
  TREE_NAMES_MAX,
  TREES_MAX,
} from '../../model/stack/project.ts';
import { treeDigest } from '../../model/stack/tree-digest.ts';
import { boundPath } from '../../model/volumes/directories.ts';
import type { StackPlan } from '../../stacks/compose/load-stack.ts';
import type { ApiCaller } from '../ports.ts';
import { type EarlierFacts, isInVolume } from './earlier-data.ts';
import { bindReader } from './reader.ts';
import { looksLikeData, seedsOf } from './seeds.ts';
import { type BindUse, bindUses, coveredNames, isBlank, isCovered, isOutside } from './uses.ts';

type TreeFacts = EarlierFacts & { readonly level: number };

function mayBeAt(use: BindUse, nodePath: string): boolean {
  return use.path === '' || nodePath.endsWith(`/${use.path}`);
}

/** The paths that the project could write on a node, but that have just the files of these binds, or of a checkout. */
export async function unwrittenTrees(
  api: ApiCaller,
  plan: StackPlan,
  facts: TreeFacts,
  uses = bindUses(plan),
): Promise<SameTree[]> {
  if (uses.length === 0) return [];
  // A node records a path only once a task starts, which a failing dependency may have prevented.
  const pathsOn = ({ nodeId, boundPaths = [] }: NodeInventory): string[] => [
    ...boundPaths,
    ...facts.deployed
      .filter((spec) => pinsOf(spec).includes(nodeId))
      .flatMap(({ task }) => allMounts(task).filter((mount) => !mount.readOnly && !copyAt(task, mount)))
      .flatMap((mount) => boundPath(mount) ?? []),
  ];
  const bound = [...new Set(facts.inventory.nodes.flatMap(pathsOn))];
  const reader = bindReader(facts.files);
  const trees = uses.flatMap((use) => {
    const paths = bound.filter((one) => mayBeAt(use, one));
    if (
      paths.length === 0 ||
      use.mount.readOnly ||
      isInVolume(plan.name, use.path, facts) ||
      isBlank(reader.kindOf(use))
    )
      return [];
    const { entries } = reader.read(use, (name) => isCovered(use, name));
    const files = entries.filter(({ type }) => type === 'file');
    const digest = treeDigest(files);
    const names = supports(facts.level, 'lostDirectories') &&
      files.length <= TREE_NAMES_MAX && { names: files.map(({ name }) => name) };
    return paths.map((path) => ({ path, skipped: coveredNames(use), digest, ...names }));
  });
  if (trees.length === 0) return [];
  const query = { stack: plan.name, volumes: [], images: [], trees: trees.slice(0, TREES_MAX) };
  const { nodes } = await api.call('volume.inventory', query);
  // Several nodes may have a path, and several binds may show different parts of it.
  const count = (all: readonly { path: string }[], path: string): number =>
    all.filter((one) => one.path === path).length;
  const isSameEverywhere = ({ path }: SameTree): boolean =>
    nodes.every(
      (node) => !pathsOn(node).includes(path) || count(node.sameTrees ?? [], path) === count(trees, path),
    );
  return nodes
    .flatMap((node) => (node.sameTrees ?? []).filter(({ path }) => pathsOn(node).includes(path)))
    .filter(isSameEverywhere);
}

/** Whether git has all that the bind shows, and none of that is a database. A commit has no other files. */
function hasOnlySources({ files }: EarlierFacts, use: BindUse): boolean {
  const reader = bindReader(files);
  const tracked = files.native && reader.tracked(use);
  if (tracked?.size === 0) return false;
  try {
    const { entries } = reader.read(use, (name) => isCovered(use, name));
    const isTracked = entries.every(({ name, type }) => type === 'directory' || tracked?.has(name) !== false);
    return isTracked && seedsOf([], entries).length === 0;
  } catch {
    return false;
  }
}

/** The paths such as `./data` that have only files of the repository, both here and in the node's checkout. */
export async function pathsWithoutData(
  api: ApiCaller,
  plan: StackPlan,
  facts: TreeFacts,
): Promise<Set<string>> {
  const bound = facts.inventory.nodes.flatMap(({ boundPaths = [] }) => boundPaths);
  const uses = bindUses(plan).filter(
    (use) =>
      looksLikeData(use) &&
      !isOutside(use) &&
      bound.some((path) => mayBeAt(use, path)) &&
      hasOnlySources(facts, use),
  );
  const unwritten = new Set((await unwrittenTrees(api, plan, facts, uses)).map(({ path }) => path));
  const isUnwritten = (use: BindUse): boolean =>
    bound.every((path) => !mayBeAt(use, path) || unwritten.has(path));
  return new Set(uses.filter(isUnwritten).map(({ path }) => path));
}
