/** Counts for an update: how far each outdated slot has come, and how many tasks are missing or extra. */
import type { Service, Task } from '../../../model/objects.ts';
import { classifySlot, classifyVersions, type SlotFacts } from '../../../model/slots/slot-state.ts';
import { taskPhase } from '../../../model/slots/task-phase.ts';
import { foundNoNode, hasLeftSlot, isActive, pendingDelay } from '../../../model/task-state.ts';
import type { StateView } from '../../state/view.ts';
import type { PlanBuilder } from '../orchestrator/plan-builder.ts';
import { slotFacts } from '../orchestrator/slot-facts.ts';
import { type Slot, slotKey } from '../../../model/slots/slot.ts';
import { isAvailable, mayBeRunning } from '../orchestrator/slots.ts';
import { hasSettled } from '../replacement/settling.ts';

/** What an old task still does for its slot, and so what replacing it would cost. */
type OldTaskUse = 'serving' | 'unreachable' | 'down';

/** A slot that still has an outdated task. */
export type OutdatedSlot =
  /** It has no up-to-date task yet. */
  | { readonly stage: OldTaskUse; readonly slot: Slot }
  /** `next` may be from this update, from a restart, or from before a reverted update. */
  | { readonly stage: 'changing'; readonly slot: Slot; readonly old: Task; readonly next: Task };

/** One service, as one plan of its update sees it. */
export interface Census {
  /** Counting and choosing only set deadlines in it. The actions come from steps.ts. */
  readonly builder: PlanBuilder;
  readonly view: StateView;
  readonly service: Service;
  readonly isDirty: (task: Task) => boolean;
  /** The slots that the update may change, lowest first. */
  readonly slots: readonly Slot[];
  /** Ids of the tasks that this plan has stopped already. */
  readonly ending: ReadonlySet<string>;
}

function useOf(view: StateView, old: Task): OldTaskUse {
  switch (taskPhase(old)) {
    case 'serving':
      return isAvailable(view, old) ? 'serving' : 'down';
    case 'unreachable':
      return 'unreachable';
    case 'starting':
    case 'unready':
    case 'lost':
    case 'ended':
      return 'down';
  }
}

/** A slot whose active tasks are all outdated is worth as much as the best of them. */
function untouched(view: StateView, slot: Slot): OutdatedSlot {
  let stage: OldTaskUse = 'down';
  for (const old of slot.active) {
    const use = useOf(view, old);
    if (use === 'serving') return { stage: use, slot };
    if (use === 'unreachable') stage = use;
  }
  return { stage, slot };
}

function stageOf(view: StateView, facts: SlotFacts, slot: Slot): OutdatedSlot | undefined {
  const state = classifySlot(slot, facts);
  switch (state.kind) {
    case 'empty':
      return undefined;
    case 'finished':
      return facts.isOutdated(state.task) ? { stage: 'down', slot } : undefined;
    case 'starting':
    case 'serving':
    case 'unready':
    case 'unreachable':
    case 'lost':
    case 'ended':
      return facts.isOutdated(state.task) ? untouched(view, slot) : undefined;
    case 'handover': {
      // A drain or a move may have given the slot a successor of either version.
      const update = state.cause === 'update' ? state : classifyVersions(slot.active, facts);
      if (update.kind === 'handover') return { stage: 'changing', slot, old: update.old, next: update.next };
      return facts.isOutdated(update.task) ? untouched(view, slot) : undefined;
    }
  }
}

/** The outdated ones among `slots`, each with its stage. */
export function outdatedSlots({ view, service, isDirty }: Census, slots: readonly Slot[]): OutdatedSlot[] {
  const facts = slotFacts(view, service, isDirty);
  return slots.map((slot) => stageOf(view, facts, slot)).filter((one) => one !== undefined);
}

/** The number of slots that the service should have. */
export function desiredSlots({ service, slots }: Pick<Census, 'service' | 'slots'>): number {
  const { mode } = service.spec;
  return mode.kind === 'replicated' ? mode.replicas : slots.length;
}

/** Whether the task counts towards the service's capacity. An old task need not prove itself again. */
export function isReadyTask(
  { builder, view, service, isDirty }: Omit<Census, 'ending'>,
  task: Task,
): boolean {
  return isAvailable(view, task) && (isDirty(task) || hasSettled(builder, service, task));
}

/** The slots that are as the update wants them: ready with an up-to-date task, or finished by one. */
export function countUpdated(census: Omit<Census, 'ending'>): number {
  const { slots, isDirty } = census;
  const isUpdated = ({ active, finished }: Slot): boolean =>
    finished === null
      ? active.some((task) => !isDirty(task) && isReadyTask(census, task))
      : !isDirty(finished);
  return slots.filter(isUpdated).length;
}

/** Whether no task is starting or stopping, so that none is about to make room. */
export function isAtStandstill({ view, service, ending }: Census): boolean {
  return (
    ending.size === 0 &&
    [...view.tasksOfService(service.id)].every(
      (task) => !mayBeRunning(view, task) || isAvailable(view, task) || foundNoNode(task),
    )
  );
}

/**
 * The tasks that run, or are about to, beyond one for each slot. A task that is stopping counts, and so does
 * every task of a removed slot.
 * @param stopping ids of further tasks that this plan stops.
 */
export function countExtra({ view, service, ending }: Census, stopping: ReadonlySet<string>): number {
  const all = Array.from(
    view.tasksOfService(service.id),
    (task): Task =>
      ending.has(task.id) || stopping.has(task.id) ? { ...task, desiredState: 'shutdown' } : task,
  );
  let extra = 0;
  for (const tasks of Map.groupBy(all, (task) => slotKey(service, task)).values()) {
    const running = tasks.filter((task) => mayBeRunning(view, task)).length;
    const isKept = !tasks.every(hasLeftSlot);
    // A task whose restart is delayed will run beside the slot's other active task, unless it waits for that.
    const active = tasks.filter(isActive);
    const beside = active.filter((task) => !active.some(({ id }) => id === pendingDelay(task)?.afterTask));
    extra += Math.max(0, Math.max(running, beside.length) - Number(isKept));
  }
  return extra;
}
