/**
 * Derives the events of an applied log entry.
 * Invariants:
 * 1. The result depends only on the entry and the state after it, never on iteration order, so it is the same on
 *    every manager.
 * 2. The cost is that of the changes. Only a failed update reads more: the tasks of its service.
 * 3. No event has the value of a variable, a label, an argument, a secret or a config, except in `output`, which
 *    is masked like a task's log.
 */
import type { AuditEntry } from '../../../../model/audit/record.ts';
import type { HistoryEvent } from '../../../../model/history/event.ts';
import type { Change } from '../../../state/actions.ts';
import type { StateView } from '../../../state/view.ts';
import { certificateEvents } from './certificates.ts';
import type { Entry } from './entry.ts';
import { nodeEvents } from './nodes.ts';
import { serviceEvents } from './services.ts';
import { attemptEvents, resourceEvents, sourceEvents, stackEvents } from './stacks.ts';
import { taskEvents } from './tasks.ts';
import { backupEvents, operationEvents, targetEvents, volumeEvents } from './volumes.ts';
import { problemEvents } from './problems.ts';

/** @param view the state right after the entry. */
export function deriveEvents(
  view: StateView,
  changes: readonly Change[],
  { index, at, outputs }: Pick<Entry, 'index' | 'at' | 'outputs'>,
): HistoryEvent[] {
  const entry: Entry = { view, index, at, outputs, by: callerOf(changes), events: [] };
  for (const change of changes) {
    const { table } = change;
    if (table === 'service') serviceEvents(entry, change.before, change.after);
    else if (table === 'node') nodeEvents(entry, change.before, change.after);
    else if (table === 'stack') stackEvents(entry, change.before, change.after);
    else if (table === 'source') sourceEvents(entry, change.before, change.after);
    else if (table === 'attempt') attemptEvents(entry, change.before, change.after);
    else if (table === 'problem') problemEvents(entry, change.before, change.after);
    else if (table === 'certificate') certificateEvents(entry, change.before, change.after);
    else if (table === 'managedVolume') volumeEvents(entry, change.before, change.after);
    else if (table === 'volumeOperation') operationEvents(entry, change.before, change.after);
    else if (table === 'volumeBackup') backupEvents(entry, change.before, change.after);
    else if (table === 'backupTarget') targetEvents(entry, change.before, change.after);
    else if (table === 'network' || table === 'secret' || table === 'config')
      resourceEvents(entry, table, change.before, change.after);
  }
  // A plan changes a service's tasks before the service, but the cause should be read first.
  for (const change of changes) if (change.table === 'task') taskEvents(entry, change.before, change.after);
  return entry.events;
}

/** The client whose change this is. Its audit record is the last change of the entry. */
function callerOf(changes: readonly Change[]): string | undefined {
  const last = changes.at(-1);
  if (last?.table !== 'audit' || last.after?.budget !== 'change') return undefined;
  const { caller } = JSON.parse(last.after.packed) as AuditEntry;
  return caller.via === 'cluster' ? undefined : caller.name;
}
