/**
 * Plans the copies and the lifetime of cluster images.
 * Invariants:
 * - An image that a service, its previous or released spec, an unfinished task or a revision names is never released.
 * - Copies are made until {@link COPIES} are on nodes that are up and not drained, and one is on a manager: every node
 *   can reach the managers, while a worker's port may be closed.
 */
import { earliestMs, latestMs } from '../../../base/steady-time.ts';
import { nodeSupports } from '../../../base/feature-level.ts';
import type { NodeId } from '../../../model/ids.ts';
import type { ClusterImage } from '../../../model/images/objects.ts';
import { clusterDigestsOf } from '../../../model/images/reference.ts';
import { type ClusterNode, isNodeUp } from '../../../model/objects.ts';
import type { TaskSpec } from '../../../model/spec.ts';
import { taskSpecsInUse } from '../../../model/status/dependency-status.ts';
import { hasEnded } from '../../../model/task-state.ts';
import { listIn } from '../../records/stacks/revisions.ts';
import type { Action } from '../../state/actions.ts';
import { earlier } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';

const COPIES = 2;
/** Holders in a record. More would make a deployment to every node rewrite it once for each. */
export const HOLDERS_MAX = 8;
export const IMAGES_MAX = 2_000;
/** How long an image that nothing needs is kept while it has a name, and once it has none. */
export const UNUSED_NAMED_MS = 24 * 3_600_000;
export const UNUSED_UNNAMED_MS = 3_600_000;

/** Specs and revisions are never mutated, so each is searched once. */
const digestsBySpec = new WeakMap<TaskSpec, readonly string[]>();

/** By digest, the names of the services and revisions that need an image. */
export function imageUsers(view: StateView): Map<string, Set<string>> {
  const users = new Map<string, Set<string>>();
  const add = (spec: TaskSpec, user: string): void => {
    const digests = digestsBySpec.getOrInsertComputed(spec, () => clusterDigestsOf(spec));
    for (const digest of digests) users.set(digest, (users.get(digest) ?? new Set<string>()).add(user));
  };
  for (const service of view.all('service')) {
    const { id, spec, previousSpec, specVersion, updateStatus, dependencyStatus } = service;
    for (const task of taskSpecsInUse(service)) add(task, spec.name);
    if (previousSpec !== undefined) add(previousSpec.task, spec.name);
    if ((updateStatus ?? dependencyStatus?.hold) === undefined) continue;
    // After a paused or held update, tasks may run a spec that is older still.
    for (const task of view.tasksOfService(id))
      if (task.specVersion !== specVersion && !hasEnded(task)) add(task.spec, spec.name);
  }
  for (const revision of view.all('revision'))
    for (const id of listIn(view, [revision], 'services')) {
      const spec = view.get('part', id)?.spec;
      if (spec !== undefined && 'task' in spec) add(spec.task, revision.id);
    }
  return users;
}

function keepsCopies(node: ClusterNode): boolean {
  return isNodeUp(node) && node.spec.availability !== 'drain';
}

function isUpManager(node: ClusterNode): boolean {
  return isNodeUp(node) && node.manager !== undefined;
}

/** The nodes among `ids` that still exist. */
export function nodesAmong(view: StateView, ids: readonly NodeId[]): ClusterNode[] {
  return ids.flatMap((id) => view.get('node', id) ?? []);
}

/** The holders to record: the most useful first, and among equals the earliest, so that a full list stays as it is. */
export function rankedHolders(view: StateView, ids: readonly NodeId[]): NodeId[] {
  const rank = (node: ClusterNode): number =>
    Number(isNodeUp(node)) + Number(keepsCopies(node)) + 2 * Number(isUpManager(node));
  return nodesAmong(view, [...new Set(ids)])
    .toSorted((a, b) => rank(b) - rank(a))
    .slice(0, HOLDERS_MAX)
    .map(({ id }) => id);
}

/** The nodes that can take a copy now: managers first. */
export function copyCandidates(view: StateView): ClusterNode[] {
  return [...view.all('node')]
    .filter((node) => node.status.state === 'ready' && nodeSupports(node, 'clusterImages'))
    .sort((a, b) => Number(isUpManager(b)) - Number(isUpManager(a)) || (a.id < b.id ? -1 : 1));
}

/** The nodes that should fetch the image. None if it has enough copies, or no holder that is up. */
export function copyTargets(
  view: StateView,
  image: ClusterImage,
  candidates: readonly ClusterNode[],
  hasFailed: (digest: string, nodeId: NodeId) => boolean = () => false,
): NodeId[] {
  const holders = nodesAmong(view, image.holders);
  if (!holders.some(isNodeUp)) return [];
  const targets: ClusterNode[] = [];
  const isFree = (node: ClusterNode): boolean =>
    !image.holders.includes(node.id) && !targets.includes(node) && !hasFailed(image.id, node.id);
  const add = (fits: (node: ClusterNode) => boolean): boolean => {
    const found = candidates.find((node) => fits(node) && isFree(node));
    if (found !== undefined) targets.push(found);
    return found !== undefined;
  };
  while ([...holders, ...targets].filter(keepsCopies).length < COPIES) if (!add(keepsCopies)) break;
  if (![...holders, ...targets].some(isUpManager)) add(isUpManager);
  return targets.map(({ id }) => id);
}

export interface ImagePlan {
  readonly actions: readonly Action[];
  readonly copies: readonly { readonly digest: string; readonly nodeId: NodeId }[];
  /** When the next unused image expires; wall-clock milliseconds. */
  readonly wakeAt: number | null;
}

/** @param hasFailed whether a node recently failed to fetch an image, so that another is tried. */
export function planImages(
  view: StateView,
  nowMs: number,
  hasFailed: (digest: string, nodeId: NodeId) => boolean,
  steadyMs = nowMs,
): ImagePlan {
  const [passedMs, stampMs] = [earliestMs({ nowMs, steadyMs }), latestMs({ nowMs, steadyMs })];
  const users = imageUsers(view);
  const candidates = copyCandidates(view);
  const actions: Action[] = [];
  const copies: { digest: string; nodeId: NodeId }[] = [];
  let wakeAt: number | null = null;
  for (const image of view.all('image')) {
    const { unusedSince: recorded, ...rest } = image;
    const { id, meta } = image;
    // Clamped, so that a clock that was set back does not keep the image for ever.
    const unusedSince = users.has(id) ? undefined : Math.min(recorded ?? stampMs, stampMs);
    if (unusedSince !== undefined) {
      const hasName =
        image.names.length > 0 || image.builtFor?.some((one) => one.isReplaced !== true) === true;
      const expiresAt = unusedSince + (hasName ? UNUSED_NAMED_MS : UNUSED_UNNAMED_MS);
      if (expiresAt <= passedMs) {
        actions.push({ kind: 'delete', table: 'image', id, expect: meta.version });
        continue;
      }
      wakeAt = earlier(wakeAt, expiresAt + nowMs - passedMs);
    }
    const holders = nodesAmong(view, image.holders).map((node) => node.id);
    if (unusedSince !== recorded || holders.length !== image.holders.length) {
      const object = { ...rest, holders, ...(unusedSince === undefined ? {} : { unusedSince }) };
      actions.push({ kind: 'update', table: 'image', object, expect: meta.version });
    }
    for (const nodeId of copyTargets(view, image, candidates, hasFailed)) copies.push({ digest: id, nodeId });
  }
  return { actions, copies, wakeAt };
}
