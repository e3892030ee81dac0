/**
 * Hard limits on a service's tasks by a node attribute (ADR 73). They apply when a task is placed, and move none.
 *
 * - A domain is the nodes with one value of the attribute. A node without a value gets no task.
 * - A replica limit counts every task that is not being stopped, so that it also holds during an update.
 * - A spread limit ignores tasks that are being replaced, because it is about the final distribution.
 */
import { tally } from '../../base/tally.ts';
import type { Task } from '../../model/objects.ts';
import { spreadValue } from '../../model/placement/constraint.ts';
import type { ReplicaLimit, SpreadLimit } from '../../model/workload/spread.ts';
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

function domainOf(key: string, { node }: NodeInfo): string {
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
  { key, maxSkew, minDomains = 1 }: SpreadLimit,
  task: Task,
  context: SchedulingContext,
  eligible: readonly NodeInfo[],
  replaced?: ReadonlyMap<string, number>,
): PreparedLimit {
  const tasks = new DomainCounts(key, task, context, replaced);
  const domains = new Set(eligible.map((info) => domainOf(key, info)));
  domains.delete('');
  const known = domains.union(tasks.counts).size;
  const lacksDomains = known < minDomains || domains.size === 0;
  /** The number of eligible domains with each task count, so that the minimum follows in constant time. */
  const histogram = new Map<number, number>();
  for (const domain of domains) tally(histogram, tasks.counts.get(domain) ?? 0, 1);
  let least = lacksDomains ? 0 : Math.min(...histogram.keys());
  return {
    holds: (info) => tasks.at(info) < least + maxSkew,
    placed(info) {
      const before = tasks.at(info);
      tasks.add(info, 1);
      if (lacksDomains || !domains.has(domainOf(key, info))) return;
      tally(histogram, before, -1);
      tally(histogram, before + 1, 1);
      if (!histogram.has(least)) least++;
    },
    describe: (info) =>
      tasks.describe(
        info,
        lacksDomains
          ? `of the tasks while only ${known} of ${minDomains} values exist`
          : `of the tasks while another value has ${least}`,
      ),
  };
}
