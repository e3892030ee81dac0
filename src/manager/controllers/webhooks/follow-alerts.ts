/** Feeds a manager's backlog of alerts from its state machine. */
import type { Clock } from '../../../base/clock.ts';
import { deriveEvents } from '../../records/events/core/derive.ts';
import type { StoreStateMachine } from '../../state/state-machine.ts';
import { AlertBacklog } from './core/backlog.ts';

/** How long a snapshot waits for the leader to queue the alerts of the entries that it replaces. */
const QUEUED_WITHIN_MS = 10_000;

/** Call before the log is opened: the entries that a start replays may have alerts that no leader has queued. */
export function followAlerts(stateMachine: StoreStateMachine, clock: Clock): AlertBacklog {
  const { store } = stateMachine;
  const backlog = new AlertBacklog(store);
  stateMachine.subscribe((changes) => {
    backlog.applied(changes, (applied) =>
      deriveEvents(store, applied, { index: store.index, at: stateMachine.lastEntryAt ?? 0 }),
    );
  });
  stateMachine.beforeSnapshot(async () => {
    const { index } = store;
    if (!backlog.hasAlertsUpTo(index)) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = clock.setTimer(QUEUED_WITHIN_MS, resolve);
    const unsubscribe = stateMachine.subscribe(() => {
      if (!backlog.hasAlertsUpTo(index)) resolve();
    });
    await promise;
    timer.cancel();
    unsubscribe();
  });
  return backlog;
}
