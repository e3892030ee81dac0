/**
 * PURE: the few nodes among which the place of a task is, however many there are (ADR 26).
 *
 * Some nodes are singled out for a task: by tasks or failures of its service, or by an affinity. The others of a
 * class differ only in what their order says, so the first of them that is accepted stands for all.
 * Invariant: ranking the shortlist gives the same places as ranking all nodes.
 */
import type { Task } from '../../model/objects.ts';
import { resourceClaim } from '../../model/placement/resource-claims.ts';
import { constraintsOf, type Pipeline } from './filters.ts';
import type { NodeInfo } from './node-info.ts';
import { rankAll, type RankedGroup, type Ranking, rankSome, type Shortlist } from './ranking.ts';
import type { ClusterUsage } from './usage.ts';

/** With more tasks or classes than this share of the nodes, a look at all nodes is cheaper. */
const FEW_SHARE = 1 / 8;
/** With more classes than this, passing over nodes that a constraint refuses is likely cheaper than asking each class. */
const FEW_CLASSES_MAX = 64;

/** Ranks the nodes for tasks of one spec, in the way that costs least. */
export function rankFor(
  usage: ClusterUsage,
  tasks: readonly Task[],
  pipeline: Pipeline,
  group: RankedGroup,
): Ranking {
  const task = tasks[0] as Task;
  const { constraints, preferredConstraints = [], platforms } = task.spec.placement;
  for (const { pinnedTo } of constraintsOf(constraints)) {
    if (pinnedTo === null) continue;
    // The service's other nodes count for the spread.
    const named = pinnedTo.flatMap((name) => usage.nodesCalled(name));
    return rankAll([...new Set([...named, ...usage.nodesOf(task.serviceId)])], group);
  }
  const prefersByName = constraintsOf(preferredConstraints).some(({ isOfIdentity }) => isOfIdentity);
  const few = usage.nodeCount * FEW_SHARE;
  const classCount = (): number => usage.classes(group.strategy, true).size;
  const needsClasses = group.keys.length > 0 || group.unmet !== null || pipeline.terms.length > 0;
  if (tasks.length > few || prefersByName || (needsClasses && classCount() > few))
    return rankAll(usage.nodes, group);
  const isSelective = constraints.length + platforms.length > 0;
  const isByClass = needsClasses || (isSelective && classCount() <= FEW_CLASSES_MAX);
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
  /** The rest of each class, by the node that stands for it. */
  const behind = new Map<NodeInfo, Queue>();
  const draw = (queue: Queue): NodeInfo | undefined => {
    for (let info = queue.next().value; info !== undefined; info = queue.next().value) {
      if (single.has(info)) continue;
      if (group.accepts(info)) {
        behind.set(info, queue);
        return info;
      }
      if (isByClass && pipeline.refusesClass(info)) break;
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
