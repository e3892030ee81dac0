/** Feeds a manager's backlog of alerts from its state machine. */
import { deriveEvents } from '../../records/events/core/derive.ts';
import type { StoreStateMachine } from '../../state/state-machine.ts';
import { AlertBacklog } from './core/backlog.ts';

/** Call before the log is opened: the entries that a start replays may have alerts that no leader has queued. */
export function followAlerts(stateMachine: StoreStateMachine): AlertBacklog {
  const { store } = stateMachine;
  const backlog = new AlertBacklog(store);
  stateMachine.subscribe((changes) => {
    backlog.applied(changes, (applied) =>
      deriveEvents(store, applied, { index: store.index, at: stateMachine.lastEntryAt ?? 0 }),
    );
  });
  return backlog;
}
