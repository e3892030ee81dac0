/**
 * Chooses the slots that a replicated service removes when it scales down.
 *
 * Unscheduled, unreachable and terminated tasks go first. What remains is distributed as the scheduler would have: spread
 * over each preference's branches and then over nodes, or on the fullest nodes with the binpack strategy.
 */
import { spreadValue } from '../../../model/placement/constraint.ts';
import type { ClusterNode, Service, Task } from '../../../model/objects.ts';
import { classifySlot, type SlotState } from '../../../model/slots/slot-state.ts';
import { countsAsRunning } from '../../../model/slots/task-phase.ts';
import { isActive, isRunning, isUnreachable, isUp } from '../../../model/task-state.ts';
import { strategyOf } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { slotFacts } from './slot-facts.ts';
import type { Slot } from '../../../model/slots/slot.ts';
import { canarySlotsOf } from './slots.ts';
import { sharerIndex } from '../../state/sharer-index.ts';
import { spreadKeysOf } from '../../../model/placement/requirements.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { updatePolicy } from '../../../model/workload/update-policy.ts';
import { isUpToDate } from '../../../model/task-currency.ts';

interface Entry {
  readonly slot: Slot;
  readonly node: ClusterNode | undefined;
  readonly isRunning: boolean;
}
type Placed = Entry & { readonly node: ClusterNode };

/** The task whose node the slot counts for. A slot without such a task is removed first. */
function representativeOf(state: SlotState): Task | undefined {
  switch (state.kind) {
    case 'empty':
    case 'finished':
    case 'unreachable':
    case 'lost':
      return undefined;
    case 'starting':
    case 'serving':
    case 'unready':
    case 'ended':
      return state.task;
    case 'handover':
      if (countsAsRunning(state.old)) return state.old;
      return isUnreachable(state.next) ? undefined : state.next;
  }
}

/** Tie-breaker: keep running slots first, then the lowest numbers. */
function byKeepPriority(a: Entry, b: Entry): number {
  return Number(b.isRunning) - Number(a.isRunning) || a.slot.number - b.slot.number;
}

/** Sorts occupied slots so that those to keep come first. A slot with a canary is among them. */
export function keepOrder(view: StateView, service: Service, slots: readonly Slot[]): Slot[] {
  const tried = new Set(
    canarySlotsOf(view, service).flatMap(({ number, active }) => (active.length > 0 ? number : [])),
  );
  const ordered = placementOrder(view, service, slots);
  // The slots that a failed update has added have only its version.
  if (service.updateStatus?.state === 'rollback_started' && updatePolicy(service).guardsOldVersion) {
    const rank = ({ active }: Slot): number => Number(active.some((task) => isUpToDate(service, task)));
    ordered.sort((a, b) => rank(b) - rank(a));
  }
  return ordered.sort((a, b) => Number(tried.has(b.number)) - Number(tried.has(a.number)));
}

function placementOrder(view: StateView, service: Service, slots: readonly Slot[]): Slot[] {
  // Services that share are paired by slot number, so all of them keep their lowest slots.
  if (view.derived(sharerIndex).includes(service)) return [...slots];
  const facts = slotFacts(view, service);
  const entries = slots.map((slot): Entry => {
    const task = representativeOf(classifySlot(slot, facts));
    return {
      slot,
      node: view.get('node', task?.nodeId ?? ''),
      isRunning: task !== undefined && isRunning(task),
    };
  });
  entries.sort(byKeepPriority);
  const { mode } = service.spec;
  // `up` has chosen the service's node by this slot's data.
  if (
    traitsOf(service.spec).keepsFirstReplica &&
    mode.kind === 'replicated' &&
    mode.replicas === 1 &&
    entries[0]?.isRunning
  )
    return entries.map(({ slot }) => slot);
  const { placement } = service.spec.task;
  const isPacked = strategyOf(view, placement) === 'binpack';
  const order = (placed: readonly Placed[], [key, ...inner]: readonly string[]): readonly Placed[] => {
    const groups = Map.groupBy(placed, ({ node }) => (key === undefined ? node.id : spreadValue(key, node)));
    if (key !== undefined) return roundRobin([...groups.values()].map((group) => order(group, inner)));
    return isPacked ? fullestFirst(view, groups) : roundRobin([...groups.values()]);
  };
  const placed = entries.filter((entry): entry is Placed => entry.node !== undefined);
  const { awaitsAvailability } = updatePolicy(service);
  // Under a rollout, tasks may stay unready for good. They go first, as in Kubernetes.
  const { ready = [], unready = [] } = Object.groupBy(placed, ({ slot }) =>
    !awaitsAvailability || slot.active.some(isUp) ? 'ready' : 'unready',
  );
  const keys = spreadKeysOf(placement);
  return [
    ...order(ready, keys),
    ...order(unready, keys),
    ...entries.filter(({ node }) => node === undefined),
  ].map(({ slot }) => slot);
}

/** Round-robin over the groups, so that the largest groups lose slots first. */
function roundRobin(groups: readonly (readonly Placed[])[]): Placed[] {
  const rounds: Placed[][] = [];
  for (const group of groups)
    for (const [round, entry] of group.entries()) (rounds[round] ??= []).push(entry);
  return rounds.flatMap((entries) => entries.sort(byKeepPriority));
}

/** Orders by the node's task count over all services, with slots that are not running last. */
function fullestFirst(view: StateView, byNode: ReadonlyMap<string, readonly Placed[]>): Placed[] {
  const nodes = [...byNode].map(([id, entries]) => ({
    entries,
    load: [...view.tasksOfNode(id as ClusterNode['id'])].filter(isActive).length,
  }));
  return nodes
    .sort((a, b) => b.load - a.load)
    .flatMap(({ entries }) => entries)
    .sort((a, b) => Number(b.isRunning) - Number(a.isRunning));
}
