/**
 * Narrows scheduling to a few candidates, however large the cluster is (ADR 26).
 *
 * Some nodes are singled out for a task, by tasks or failures of its service or by an affinity. The other nodes of a
 * class differ only in their sort key, so the first accepted one represents them all.
 *
 * Invariant: ranking the shortlist gives the same placement as ranking all nodes.
 */
import type { Task } from '../../../model/objects.ts';
import { resourceClaim } from '../../../model/placement/resource-claims.ts';
import { constraintsOf } from './filters.ts';
import type { Pipeline } from './pipeline.ts';
import type { NodeInfo } from './node-info.ts';
import { rankAll, type RankedGroup, type Ranking, rankSome, type Shortlist } from './ranking.ts';
import type { ClusterUsage } from './usage.ts';

/** With more tasks or classes than this fraction of the nodes, scanning all nodes is cheaper. */
const FEW_SHARE = 1 / 8;
/** With more classes than this, skipping rejected nodes one by one is likely cheaper than checking each class. */
const FEW_CLASSES_MAX = 64;
/** Unless the classes are large: one check then spares this many on average. */
const LARGE_CLASS_NODES = 32;

/** Ranks the nodes for tasks of one spec, by shortlist or by full scan, whichever is cheaper. */
export function rankFor(
  usage: ClusterUsage,
  tasks: readonly Task[],
  pipeline: Pipeline,
  group: RankedGroup,
): Ranking {
  const task = tasks[0] as Task;
  const { constraints, preferredConstraints = [] } = task.spec.placement;
  for (const { pinnedTo } of constraintsOf(constraints)) {
    if (pinnedTo === null) continue;
    // The service's other nodes are included because they count towards the spread.
    const named = pinnedTo.flatMap((name) => usage.nodesNamed(name));
    return rankAll([...new Set([...named, ...usage.nodesOf(task.serviceId)])], group);
  }
  const prefersByName =
    group.home !== undefined ||
    constraintsOf(preferredConstraints).some(({ identifiesNode }) => identifiesNode);
  const few = usage.nodeCount * FEW_SHARE;
  const classCount = (): number => usage.classes(group.strategy, true).size;
  const needsClasses = group.keys.length > 0 || group.unmet !== null || pipeline.terms.length > 0;
  if (tasks.length > few || prefersByName || (needsClasses && classCount() > few))
    return rankAll(usage.nodes, group);
  const classesMax = Math.max(FEW_CLASSES_MAX, usage.nodeCount / LARGE_CLASS_NODES);
  const isByClass = needsClasses || (pipeline.isSelective && classCount() <= classesMax);
  return rankSome(() => shortlist(usage, task, pipeline, group, isByClass), group);
}

function singledOut(usage: ClusterUsage, task: Task, { terms }: Pipeline): Set<NodeInfo> {
  const nodes = usage.nodesOf(task.serviceId);
  for (const term of terms) for (const info of term.singledOut) nodes.add(info);
  return nodes;
}

type Queue = Iterator<NodeInfo, undefined>;

function shortlist(
  usage: ClusterUsage,
  task: Task,
  pipeline: Pipeline,
  group: RankedGroup,
  isByClass: boolean,
): Shortlist {
  const single = singledOut(usage, task, pipeline);
  /** The remaining nodes of each class, keyed by its current representative. */
  const behind = new Map<NodeInfo, Queue>();
  const draw = (queue: Queue): NodeInfo | undefined => {
    for (let info = queue.next().value; info !== undefined; info = queue.next().value) {
      if (single.has(info)) continue;
      if (group.accepts(info)) {
        behind.set(info, queue);
        return info;
      }
      if (isByClass && pipeline.rejectsClass(info)) break;
    }
    return undefined;
  };
  const claim = resourceClaim(task);
  for (const nodes of usage.classes(group.strategy, isByClass).values()) draw(nodes.ascending(claim));
  return {
    nodes: [...single, ...behind.keys()],
    successor(used) {
      const queue = behind.get(used);
      behind.delete(used);
      return queue && draw(queue);
    },
  };
}
