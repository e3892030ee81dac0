/**
 * What each node could free, by priority. It is built for a node when a search first reaches it and dropped when one
 * of the node's tasks changes, so that a search that finds nothing reads only arrays.
 */
import type { NodeId, ServiceId } from '../../../model/ids.ts';
import type { Service, Task } from '../../../model/objects.ts';
import { isEmptyClaim, type ResourceClaim, resourceClaim } from '../../../model/placement/resource-claims.ts';
import { holdsPlace, isDesired } from '../../../model/task-state.ts';
import { hostPortKeys } from '../scheduler/node-info.ts';
import { effectivePriority } from '../scheduler/queue.ts';
import type { Change } from '../../state/actions.ts';
import { groupSpec, type SharerIndex, sharerIndex } from '../../state/sharer-index.ts';
import type { DerivedState, StateView } from '../../state/view.ts';

/** The priority of a task that is stopping already: its room costs nothing. */
export const STOPPING = -Infinity;

/** A task that reserves resources or host ports on its node. */
export interface Resident extends ResourceClaim {
  readonly task: Task;
  readonly priority: number;
}

const shares = (service: Service | null): boolean =>
  service !== null && groupSpec(service).shares !== undefined;

/** Obtain with `view.derived(residentIndex)`. */
export class ResidentIndex implements DerivedState {
  readonly #view: StateView;
  readonly #sharers: SharerIndex;
  readonly #byNode = new Map<string, readonly Resident[]>();
  readonly #priorities = new Map<ServiceId, number>();

  constructor(view: StateView) {
    this.#view = view;
    this.#sharers = view.derived(sharerIndex);
  }

  /** The lowest priority first. */
  on(nodeId: NodeId): readonly Resident[] {
    return this.#byNode.get(nodeId) ?? this.#read(nodeId);
  }

  priorityOf(id: ServiceId): number {
    return this.#priorities.get(id) ?? this.#priorities.getOrInsert(id, effectivePriority(this.#view, id));
  }

  #read(nodeId: NodeId): readonly Resident[] {
    const residents: Resident[] = [];
    for (const task of this.#view.tasksOfNode(nodeId)) {
      const claim = resourceClaim(task);
      if ((isEmptyClaim(claim) && hostPortKeys(task).length === 0) || !holdsPlace(task)) continue;
      const priority = isDesired(task) ? this.priorityOf(task.serviceId) : STOPPING;
      const { nanoCpus, memoryBytes, generic } = claim;
      residents.push({ nanoCpus, memoryBytes, generic, task, priority });
    }
    residents.sort((a, b) => (a.priority === b.priority ? 0 : a.priority - b.priority));
    this.#byNode.set(nodeId, residents);
    return residents;
  }

  changed({ table, id, before, after }: Change): void {
    if (table === 'task') {
      this.#byNode.delete(before?.nodeId ?? '');
      this.#byNode.delete(after?.nodeId ?? '');
    } else if (table === 'node' && after === null) this.#byNode.delete(id);
    else if (table === 'service') {
      this.#priorities.delete(id as ServiceId);
      const isChanged = before !== null && after !== null && before.spec.priority !== after.spec.priority;
      const sharers = this.#sharers.sharersOf((before ?? after)?.spec.name ?? '');
      if (isChanged || sharers.length > 0 || shares(before) || shares(after)) {
        this.#priorities.clear();
        this.#byNode.clear();
      }
    }
  }
}

/** Factory for `view.derived`. */
export function residentIndex(view: StateView): ResidentIndex {
  return new ResidentIndex(view);
}
