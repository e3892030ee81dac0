/** The steps that a pacing strategy can choose, and how each becomes actions. */
import type { Task, UpdateStatus } from '../../../model/objects.ts';
import type { UpdateConfig } from '../../../model/spec.ts';
import type { Slot } from '../../../model/slots/slot.ts';
import { stopTask } from '../replacement/replace.ts';
import type { Census } from './census.ts';
import { replaceSlot } from './slot-step.ts';

export type UpdateStep =
  /** Gives the slot a new task. */
  | { readonly kind: 'begin'; readonly slot: Slot; readonly order: UpdateConfig['order'] }
  /** Stops an old task, so that the new task in its slot can start. */
  | { readonly kind: 'stop-old'; readonly task: Task }
  /** Stops a new task that has not started. Its slot begins again later. */
  | { readonly kind: 'cancel-new'; readonly task: Task };

/** What a pacing strategy has chosen for one plan. */
export interface Choice {
  readonly steps: readonly UpdateStep[];
  /** Whether the update has slots left to replace, or has just begun to replace one. */
  readonly isOpen: boolean;
  /** Why the update cannot go on for now, or null. Absent if the strategy never gives a reason. */
  readonly waitsFor?: string | null;
}

export function takeSteps(
  { builder, view, service }: Census,
  status: UpdateStatus,
  steps: readonly UpdateStep[],
): void {
  for (const step of steps) {
    switch (step.kind) {
      case 'begin':
        replaceSlot(builder, view, service, step.slot, status, step.order);
        break;
      case 'stop-old':
        stopTask(builder, view, step.task, 'update');
        break;
      case 'cancel-new':
        stopTask(builder, view, step.task, 'surplus');
        break;
    }
  }
}
