/**
 * Tells the allocator what is free on each node.
 * Invariant: a loss of free resources is reported at once, and a gain only after the scheduler has planned with it. So
 * services get freed resources first. The room that a service is preempting for is not free.
 */
import type { Resources } from '../../../../model/frameworks/api.ts';
import type { Task } from '../../../../model/objects.ts';
import { isDesired } from '../../../../model/task-state.ts';
import { barringTaint } from '../../../../model/placement/taints.ts';
import { clusterUsage } from '../../../planning/scheduler/usage.ts';
import type { StateView } from '../../../state/view.ts';
import { waitingTasks } from '../../../state/waiting-tasks.ts';
import type { OfferAllocator } from '../allocation/allocator.ts';
import { type Amount, covers, minus, NOTHING, plus } from '../allocation/amounts.ts';
import { type Ledger, reservationOf } from './ledger.ts';

interface Entry {
  readonly total: Resources;
  readonly free: Amount;
  /** The part of `free` that the allocator knows. */
  readonly reported: Amount;
}

export class Capacity {
  readonly #view: StateView;
  readonly #allocator: OfferAllocator;
  readonly #ledger: Ledger;
  readonly #nodes = new Map<string, Entry>();
  /** By node id, the log index of its last gain, while that is not reported. */
  readonly #gains = new Map<string, number>();
  /** By node id, what the tasks that are nominated for it reserve. */
  readonly #nominated = new Map<string, Amount>();

  constructor(view: StateView, allocator: OfferAllocator, ledger: Ledger) {
    this.#view = view;
    this.#allocator = allocator;
    this.#ledger = ledger;
    for (const task of view.derived(waitingTasks).pending.values()) this.#countNomination(task, plus);
    for (const { id } of view.all('node')) this.refresh(id);
  }

  /** Returns the nodes that the change concerns, which are then to be refreshed. */
  taskChanged(before: Task | null, after: Task | null): string[] {
    const nominated = [this.#countNomination(before, minus), this.#countNomination(after, plus)];
    return [...nominated, (after ?? before)?.nodeId ?? ''].filter((id) => id !== '');
  }

  refresh(nodeId: string): void {
    const info = this.#view.derived(clusterUsage).get(nodeId);
    if (info?.takesTasks !== true || barringTaint(info.node.spec.taints) !== undefined) {
      this.#nodes.delete(nodeId);
      this.#gains.delete(nodeId);
      this.#allocator.removeNode(nodeId);
      return;
    }
    const { nanoCpus, memoryBytes, generic } = info.node.description.resources;
    const unreserved = { ...info.available, generic: Object.fromEntries(info.available.generic) };
    const free = minus(
      unreserved,
      plus(this.#ledger.waitingOn(nodeId), this.#nominated.get(nodeId) ?? NOTHING),
    );
    const before = this.#nodes.get(nodeId) ?? { free: NOTHING, reported: NOTHING };
    if (!covers(before.free, free)) this.#gains.set(nodeId, this.#view.index);
    const reported = minus(before.reported, minus(before.reported, free));
    this.#report(nodeId, { total: { nanoCpus, memoryBytes, generic }, free, reported });
  }

  /** The plan for the state at `index` has been applied. */
  planned(index: number): void {
    for (const [nodeId, gainedAt] of this.#gains) {
      const entry = this.#nodes.get(nodeId);
      if (gainedAt > index || entry === undefined) continue;
      this.#gains.delete(nodeId);
      this.#report(nodeId, { ...entry, reported: entry.free });
    }
  }

  #countNomination(task: Task | null, change: typeof plus): string {
    const nodeId = task?.status.nominatedNodeId;
    if (task === null || nodeId === undefined || task.status.state !== 'pending' || !isDesired(task))
      return '';
    this.#nominated.set(nodeId, change(this.#nominated.get(nodeId) ?? NOTHING, reservationOf(task.spec)));
    return nodeId;
  }

  #report(nodeId: string, entry: Entry): void {
    this.#nodes.set(nodeId, entry);
    this.#allocator.setNode(nodeId, entry.total, entry.reported);
  }
}
