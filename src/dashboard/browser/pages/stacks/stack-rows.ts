/** What the list and the page of stacks say about one. */
import { naturalCompare } from '../../../../cli/output/format.ts';
import type { SourceView } from '../../../../model/follow/source.ts';
import { counted, type HistoryEvent } from '../../../../model/history/event.ts';
import type { StackView } from '../../../../model/stack/api.ts';
import type { ServiceSummary, Severity } from '../../../../model/summary/api.ts';
import { compareSeverities, worstOf } from '../../../../model/summary/severity.ts';

export interface StackHealth {
  readonly severity: Severity;
  readonly state: string;
}

export interface StackRow extends StackHealth {
  readonly name: string;
  readonly services: readonly ServiceSummary[];
  /** Of the services that are not jobs. */
  readonly running: number;
  readonly desired: number;
  /** Absent until it is read, and from a daemon that does not store stacks. */
  readonly view: StackView | undefined;
  readonly deployedAt: number | undefined;
  /** Empty if the history does not tell. */
  readonly by: string;
}

export const SOURCE_STATES: Readonly<Record<SourceView['state'], StackHealth>> = {
  synced: { severity: 'fine', state: 'Synced' },
  drifted: { severity: 'notice', state: 'Drifted' },
  'rolled-back': { severity: 'troubled', state: 'Rolled back' },
  failed: { severity: 'troubled', state: 'Sync failed' },
};

export const isJob = ({ mode }: ServiceSummary): boolean => mode.endsWith('job');

function healthOf(services: readonly ServiceSummary[], view: StackView | undefined): StackHealth {
  const severity = worstOf(services);
  const worst = services.filter((service) => service.severity === severity);
  if (severity === 'broken' || severity === 'troubled')
    return {
      severity,
      state: `${counted(worst.length, 'service')} ${severity === 'broken' ? 'failing' : 'degraded'}`,
    };
  if (view?.source?.state === 'failed') return SOURCE_STATES.failed;
  if (severity === 'notice') return { severity, state: worst[0]?.state ?? '' };
  return services.length === 0
    ? { severity: 'notice', state: 'No services' }
    : { severity, state: 'Healthy' };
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
  const lasting = services.filter((service) => !isJob(service) && service.mode !== 'selector');
  const event = eventOfRevision(events, view?.revision ?? 0);
  const changes = services.map(({ changedAt }) => changedAt);
  const changedAt = changes.length === 0 ? undefined : Math.max(...changes);
  return {
    name,
    ...healthOf(services, view),
    services,
    running: lasting.reduce((sum, { running }) => sum + running, 0),
    desired: lasting.reduce((sum, { desired }) => sum + desired, 0),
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
    .sort((a, b) => compareSeverities(a.severity, b.severity) || naturalCompare(a.name, b.name));
}
