/** What the list and the page of stacks say about one. */
import { counted } from '../../../../base/counted.ts';
import { isOpen } from '../../../../model/follow/attempt.ts';
import type { SourceView } from '../../../../model/follow/source.ts';
import type { HistoryEvent } from '../../../../model/history/event.ts';
import type { StackView } from '../../../../model/stack/api.ts';
import type { ServiceSummary, Severity } from '../../../../model/summary/api.ts';
import { worstOf } from '../../../../model/summary/severity.ts';
import { attemptOutcome } from '../../../../presentation/source.ts';
import {
  shownSeverity,
  type TaskCounts,
  taskCounts,
  worstFirst,
} from '../../../../presentation/service-state.ts';

export interface StackHealth {
  readonly severity: Severity;
  readonly state: string;
}

export interface StackRow extends StackHealth, TaskCounts {
  readonly name: string;
  readonly services: readonly ServiceSummary[];
  /** Absent until it is read, and from a daemon that does not store stacks. */
  readonly view: StackView | undefined;
  readonly deployedAt: number | undefined;
  /** Empty if the history does not tell. */
  readonly by: string;
}

const SOURCE_STATES: Readonly<Record<SourceView['state'], StackHealth>> = {
  synced: { severity: 'fine', state: 'synced' },
  drifted: { severity: 'notice', state: 'drifted' },
  'rolled-back': { severity: 'troubled', state: 'rolled back' },
  failed: { severity: 'troubled', state: 'sync failed' },
};

export function sourceHealth({ state, latest }: SourceView): StackHealth {
  return latest !== undefined && isOpen(latest)
    ? { severity: 'notice', state: attemptOutcome(latest) }
    : SOURCE_STATES[state];
}

function healthOf(services: readonly ServiceSummary[], view: StackView | undefined): StackHealth {
  const shown = services.map((service) => ({ severity: shownSeverity(service), state: service.state }));
  const severity = worstOf(shown);
  const worst = shown.filter((service) => service.severity === severity);
  if (severity === 'broken' || severity === 'troubled')
    return {
      severity,
      state: `${counted(worst.length, 'service')} ${severity === 'broken' ? 'failing' : 'degraded'}`,
    };
  const source = view?.source;
  if (source?.state === 'failed' || (source?.latest && isOpen(source.latest))) return sourceHealth(source);
  if (severity === 'notice') return { severity, state: worst[0]?.state ?? '' };
  return services.length === 0
    ? { severity: 'notice', state: 'no services' }
    : { severity, state: 'healthy' };
}

/** The event that made a revision. `events` are a stack's deployments and rollbacks, oldest first. */
export function eventOfRevision(events: readonly HistoryEvent[], revision: number): HistoryEvent | undefined {
  return events.findLast(({ attributes }) => attributes['revision'] === `${revision}`);
}

export function stackRow(
  name: string,
  services: readonly ServiceSummary[],
  view: StackView | undefined,
  events: readonly HistoryEvent[],
): StackRow {
  const event = eventOfRevision(events, view?.revision ?? 0);
  const changes = services.map(({ changedAt }) => changedAt);
  const changedAt = changes.length === 0 ? undefined : Math.max(...changes);
  return {
    name,
    ...healthOf(services, view),
    services,
    ...taskCounts(services),
    view,
    deployedAt: event?.atMs ?? (view !== undefined && view.revision > 0 ? view.meta.updatedAt : changedAt),
    by: event?.by ?? '',
  };
}

/** The stored stacks and those that exist only as labels, worst first. */
export function stackRows(
  services: Iterable<ServiceSummary>,
  views: readonly StackView[],
  events: readonly HistoryEvent[],
): StackRow[] {
  const members = Map.groupBy(services, ({ stack }) => stack);
  const stored = new Map(views.map((view) => [view.id, view]));
  const deployments = Map.groupBy(events, ({ name }) => name);
  return [...new Set([...members.keys(), ...stored.keys()])]
    .filter((name) => name !== '')
    .map((name) => stackRow(name, members.get(name) ?? [], stored.get(name), deployments.get(name) ?? []))
    .sort(worstFirst);
}
