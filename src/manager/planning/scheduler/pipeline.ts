/** Prepares the filters and preferences of a group of tasks once, to evaluate them for many nodes. */
import type { Task } from '../../../model/objects.ts';
import { requiredOf } from '../../../model/placement/requirements.ts';
import { untolerated } from '../../../model/placement/taints.ts';
import type { FilterName } from '../../../model/status/codes.ts';
import { prepareTerms, type PreparedTerm, type SchedulingContext } from './affinity.ts';
import {
  classFilters,
  constraintsOf,
  currentFilters,
  eligibilityFilters,
  type Filter,
  type FilterInputs,
  filters,
  type NodeCheck,
  steadyFilters,
} from './filters.ts';
import { type PreparedLimit, prepareReplicaLimit, prepareSpreadLimit } from './limits.ts';
import type { NodeInfo } from './node-info.ts';
import type { Clause } from './refusal.ts';

/** The filters and preferences of one task, prepared once and evaluated for many nodes. */
export interface Pipeline {
  accepts(info: NodeInfo): boolean;
  /** Like `accepts`, without the spread limits, which a node may meet again after a placement elsewhere. */
  mayAccept(info: NodeInfo): boolean;
  /** Like `mayAccept`, for a node that has just got such a task. */
  acceptsAnother(info: NodeInfo): boolean;
  /**
   * Like `accepts`, without resources and host ports, which other tasks can give up. It expects the tasks for
   * which room is kept to arrive.
   */
  suits(info: NodeInfo): boolean;
  /** Whether constraints, platforms or taints are likely to reject whole classes. */
  readonly isSelective: boolean;
  /** Whether the result for a node depends on the tasks of other nodes. */
  readonly isCoupled: boolean;
  /** Given a node that is not singled out: whether all such nodes of its class are rejected. */
  rejectsClass(info: NodeInfo): boolean;
  /** Counts the preferred constraints and affinities that a node does not meet. Null if the task has none. */
  readonly unmet: ((info: NodeInfo) => number) | null;
  /** The affinity terms. If there are any, placing one task can change where others may go. */
  readonly terms: readonly PreparedTerm[];
  /**
   * Records that such a task was placed. Returns true if that changes the result for other nodes.
   * @param isReplaced whether the task is being replaced, so that spread limits ignore it.
   */
  placed(info: NodeInfo, isReplaced?: boolean): boolean;
  /** Why no node accepts the task, most frequent reason first. */
  explain(nodes: Iterable<NodeInfo>): Clause[];
  /** The filters the node does not pass, in order. */
  failedFilters(info: NodeInfo): readonly Filter[];
  /** Why the node fails this filter, if the filter can say more than its explanation. */
  describe(filter: Filter, info: NodeInfo): string | undefined;
}

const SELECTIVE: ReadonlySet<FilterName> = new Set(['constraints', 'platform', 'taints']);

/** Prepares the filters for a task, or a group of tasks with the same spec. For `replaced` see {@link prepareTerms}. */
export function preparePipeline(
  task: Task,
  context: SchedulingContext,
  replaced?: ReadonlyMap<string, number>,
  holders?: ReadonlySet<NodeInfo>,
): Pipeline {
  const terms = prepareTerms(task, context, replaced);
  const own = terms.filter((term) => term.isOwn);
  const { taints, hasOlderNodes } = context;
  const replicaLimits = (task.spec.placement.replicaLimits ?? []).map((one) =>
    prepareReplicaLimit(one, task, context),
  );
  // A task returns to its data whatever the skew: it can run nowhere else.
  const plannedSpread = holders === undefined ? prepareSpread(task, context, replaced) : [];
  const spreadLimits =
    plannedSpread.length === 0 ? [] : [...plannedSpread, ...prepareAssignedSpread(task, context, replaced)];
  const limits = [...replicaLimits, ...spreadLimits];
  const policy = context.service(task.serviceId)?.spec.networkPolicy;
  const newerObject = hasOlderNodes ? context.newerObjectOf(task) : undefined;
  const mayReturn: NodeCheck = (info) => context.mayReturn(task, info);
  const inputs: FilterInputs = {
    mayReturn,
    policy,
    newerObject,
    overlay: context.overlayNeedsOf(task),
    terms,
    holders,
    taints,
    replicaLimits,
    spreadLimits,
  };
  const active: ActiveFilter[] = [];
  for (const filter of hasOlderNodes ? filters : currentFilters) {
    const check = filter.prepare(task, inputs);
    if (check !== null) active.push({ filter, check });
  }
  const accepts = allOf(active);
  let suits: NodeCheck | undefined;
  let acceptsAnother: NodeCheck | undefined;
  return {
    accepts,
    suits: (info) => {
      suits ??= allOf(
        active.filter(({ filter }) => !['resources', 'host-port', 'spread-limit'].includes(filter.name)),
      );
      return suits(info) && plannedSpread.every((limit) => limit.holds(info));
    },
    mayAccept:
      spreadLimits.length === 0
        ? accepts
        : allOf(active.filter(({ filter }) => filter.name !== 'spread-limit')),
    acceptsAnother: (info) => {
      acceptsAnother ??= allOf(
        active.filter(({ filter }) => !steadyFilters.has(filter) && filter.name !== 'spread-limit'),
      );
      return acceptsAnother(info);
    },
    isSelective: active.some(({ filter }) => SELECTIVE.has(filter.name)),
    isCoupled: terms.length + limits.length > 0,
    rejectsClass: (info) =>
      active.some(({ filter, check }) => classFilters.has(filter) && !check(info)) ||
      requiredOf(task).some((one) => !one.identifiesNode && !one.holds(info.node)),
    unmet: preparePreferences(task, inputs),
    terms,
    placed: (info, isReplaced = false) => {
      for (const limit of isReplaced ? replicaLimits : limits) limit.placed(info);
      let changed = false;
      for (const term of own) if (term.placed(info)) changed = true;
      return changed;
    },
    explain: (nodes) => explainNodes(active, nodes, task, inputs),
    failedFilters: (info) => active.flatMap(({ filter, check }) => (check(info) ? [] : [filter])),
    describe: (filter, info) => filter.describe?.(info, task, inputs),
  };
}

function allOf(active: readonly ActiveFilter[]): NodeCheck {
  return (info) => {
    for (const { check } of active) if (!check(info)) return false;
    return true;
  };
}

function prepareSpread(
  task: Task,
  context: SchedulingContext,
  replaced?: ReadonlyMap<string, number>,
): PreparedLimit[] {
  const { spreadLimits = [] } = task.spec.placement;
  if (spreadLimits.length === 0) return [];
  const inputs = { taints: context.taints, overlay: context.overlayNeedsOf(task) };
  const checks = eligibilityFilters.flatMap((filter) => filter.prepare(task, inputs) ?? []);
  const eligible = context.nodes.filter((info) => checks.every((check) => check(info)));
  return spreadLimits.map((limit) => prepareSpreadLimit(limit, task, context, eligible, replaced));
}

/** The spread limits without the tasks for which room is only kept, since those may never arrive. */
function prepareAssignedSpread(
  task: Task,
  context: SchedulingContext,
  replaced?: ReadonlyMap<string, number>,
): PreparedLimit[] {
  const keptOn = (info: NodeInfo): number => info.keptByService.get(task.serviceId) ?? 0;
  const nodes = [...context.nodesOf(task.serviceId)].filter((info) => keptOn(info) > 0);
  if (nodes.length === 0) return [];
  const ignored = new Map(replaced);
  for (const info of nodes) ignored.set(info.node.id, (ignored.get(info.node.id) ?? 0) + keptOn(info));
  return prepareSpread(task, context, ignored);
}

function preparePreferences(task: Task, { terms = [], taints = [] }: FilterInputs): Pipeline['unmet'] {
  const { preferredConstraints = [], tolerations } = task.spec.placement;
  if (terms.length + preferredConstraints.length + taints.length === 0) return null;
  const hasSoftTaints = untolerated(taints, tolerations).some(
    ({ effect }) => effect === 'prefer-no-schedule',
  );
  const preferred = terms.filter(({ term }) => !term.required);
  const preferences = [
    ...preferred.map((term) => term.holds),
    ...(hasSoftTaints
      ? [({ node }: NodeInfo) => untolerated(node.spec.taints, tolerations).length === 0]
      : []),
    ...constraintsOf(preferredConstraints).map(
      (constraint) => (info: NodeInfo) => constraint.holds(info.node),
    ),
  ];
  if (preferences.length === 0) return null;
  return (info) => {
    let unmet = 0;
    for (const isMet of preferences) if (!isMet(info)) unmet++;
    return unmet;
  };
}

type ActiveFilter = { readonly filter: Filter; readonly check: NodeCheck };

function explainNodes(
  active: readonly ActiveFilter[],
  nodes: Iterable<NodeInfo>,
  task: Task,
  inputs: FilterInputs,
): Clause[] {
  const counts = active.map(() => 0);
  for (const info of nodes) {
    const failed = active.findIndex(({ check }) => !check(info));
    if (failed >= 0) counts[failed] = (counts[failed] ?? 0) + 1;
  }
  return active
    .map(({ filter }, index) => ({ filter, count: counts[index] ?? 0 }))
    .filter(({ count }) => count > 0)
    .toSorted((a, b) => b.count - a.count)
    .map(({ filter, count }) => ({
      text: filter.explain(count, task, inputs),
      filter: filter.name,
      count,
      isIncidental: filter.name === 'volumes' || filter.name === 'ready',
    }));
}
