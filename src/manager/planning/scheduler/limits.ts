/**
 * Hard limits on a service's tasks by a node attribute (ADR 73). They apply when a task is placed, and move none.
 *
 * - A domain is the nodes with one value of the attribute. A node without a value gets no task.
 * - A replica limit counts every task that is not being stopped, so that it also holds during an update.
 * - A spread limit ignores tasks that are being replaced, because it is about the final distribution.
 */
import { tally } from '../../../base/tally.ts';
import type { Task } from '../../../model/objects.ts';
import { spreadValue } from '../../../model/placement/constraint.ts';
import type { ReplicaLimit, SpreadLimit } from '../../../model/placement/spread.ts';
import type { SchedulingContext } from './affinity.ts';
import { type NodeInfo, tasksOf } from './node-info.ts';

/** A limit, prepared for one group of tasks. */
export interface PreparedLimit {
  readonly holds: (info: NodeInfo) => boolean;
  /** Records that a task of the group was placed. */
  readonly placed: (info: NodeInfo) => void;
  /** Why the limit does not hold on a node. */
  readonly describe: (info: NodeInfo) => string;
}

/** '' for a node without the attribute. */
export function domainOf(key: string, { node }: NodeInfo): string {
  if (key === 'node.id') return node.id;
  return key === 'node.hostname' ? node.description.hostname : spreadValue(key, node);
}

/** The number of a service's tasks in each domain. */
class DomainCounts {
  readonly key: string;
  readonly counts = new Map<string, number>();

  constructor(key: string, task: Task, context: SchedulingContext, replaced?: ReadonlyMap<string, number>) {
    this.key = key;
    for (const info of context.nodesOf(task.serviceId))
      this.add(info, tasksOf(info, task.serviceId) - (replaced?.get(info.node.id) ?? 0));
  }

  add(info: NodeInfo, count: number): void {
    const domain = domainOf(this.key, info);
    if (domain !== '' && count > 0) this.counts.set(domain, this.at(info) + count);
  }

  /** Infinite for a node without the attribute, so that it exceeds every limit. */
  at(info: NodeInfo): number {
    const domain = domainOf(this.key, info);
    return domain === '' ? Infinity : (this.counts.get(domain) ?? 0);
  }

  describe(info: NodeInfo, rest: string): string {
    const domain = domainOf(this.key, info);
    return domain === ''
      ? `has no ${this.key}`
      : `is in ${this.key}=${domain}, which has ${this.at(info)} ${rest}`;
  }
}

export function prepareReplicaLimit(
  { key, max }: ReplicaLimit,
  task: Task,
  context: SchedulingContext,
): PreparedLimit {
  const tasks = new DomainCounts(key, task, context);
  return {
    holds: (info) => tasks.at(info) < max,
    placed: (info) => tasks.add(info, 1),
    describe: (info) => tasks.describe(info, `of at most ${max} tasks`),
  };
}

/** @param eligible the nodes that could run the task if they had room. Only their domains are waited for. */
export function prepareSpreadLimit(
  { key, maxSkew, minDomains = 1, ignoreEmpty }: SpreadLimit,
  task: Task,
  context: SchedulingContext,
  eligible: readonly NodeInfo[],
  replaced?: ReadonlyMap<string, number>,
): PreparedLimit {
  const tasks = new DomainCounts(key, task, context, replaced);
  const domains = new Set(eligible.map((info) => domainOf(key, info)));
  domains.delete('');
  let known = ignoreEmpty === true ? tasks.counts.size : domains.union(tasks.counts).size;
  /** The number of domains that are waited for with each task count, so that the minimum follows at little cost. */
  const histogram = new Map<number, number>();
  const note = (count: number, step: 1 | -1): void => {
    if (count > 0 || ignoreEmpty !== true) tally(histogram, count, step);
  };
  for (const domain of domains) note(tasks.counts.get(domain) ?? 0, 1);
  const lowest = (): number =>
    known < minDomains || histogram.size === 0 ? 0 : Math.min(...histogram.keys());
  let least = lowest();
  return {
    holds: (info) => tasks.at(info) < least + maxSkew,
    placed(info) {
      const before = tasks.at(info);
      tasks.add(info, 1);
      if (!domains.has(domainOf(key, info))) return;
      if (ignoreEmpty === true) known = tasks.counts.size;
      note(before, -1);
      note(before + 1, 1);
      least = lowest();
    },
    describe: (info) =>
      tasks.describe(
        info,
        known < minDomains
          ? `of the tasks while only ${known} of ${minDomains} values ${ignoreEmpty === true ? 'have one' : 'exist'}`
          : `of the tasks while another value has ${least}`,
      ),
  };
}
