/** Beside the time machine: what happened around its moment, and what has changed since. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { fieldLines, tasksText } from '../../../../presentation/stack-changes.ts';
import type { EventListParams, TimeRange } from '../../../../model/history/event-api.ts';
import type { ClusterDifference } from '../../../../model/history/past.ts';
import { call } from '../../api/client.ts';
import { type Query, useReadAt } from '../../api/query.ts';
import { useAt } from '../../app/location.ts';
import { Choice } from '../../ui/form.tsx';
import { clockText } from '../../ui/format.ts';
import { Empty, Loaded } from '../../ui/states.tsx';
import { Badge } from '../../ui/status.tsx';
import { EVENTS_PAGE, foldedLines, type Line, lineOf, type Subject, subjectFilter } from './feeds.ts';
import { Lines } from './lines.tsx';
import { useChanges, useEvents, useTimeline } from './use-history.ts';

/** Lines before and after the moment. */
const AROUND = { before: 20, after: 5 };
const CHANGES_MAX = 100;
const TITLES = { cluster: 'Cluster', stack: 'Stack', service: 'Service', node: 'Node' } as const;
const VIEWS = [
  ['causes', 'Timeline'],
  ['changes', 'Changed since'],
] as const;
const ACTIONS = {
  create: ['fine', 'created'],
  update: ['notice', 'changed'],
  remove: ['broken', 'removed'],
} as const;

/** What the open page is about; null for the cluster. */
export type Scope = Subject | { readonly kind: 'stack'; readonly id: string } | null;

export function scopeFilter(scope: Scope): EventListParams {
  if (scope === null) return { notableOnly: true };
  return scope.kind === 'stack' ? { notableOnly: true, stacks: [scope.id] } : subjectFilter(scope);
}

export function Causes({ scope, range }: { readonly scope: Scope; readonly range: TimeRange }): JSX.Element {
  const [view, setView] = useState<(typeof VIEWS)[number][0]>('causes');
  const hasStory = scope !== null && scope.kind !== 'stack';
  return (
    <section class="card tm-causes" aria-label="Causes">
      <div class="card-head">
        <h2>{TITLES[scope?.kind ?? 'cluster']}</h2>
        <Choice label="View" options={VIEWS} value={view} onChange={setView} />
      </div>
      <div class="tm-scroll" tabIndex={0} role="group" aria-label={view}>
        {view === 'changes' && <Changes scope={scope} />}
        {view === 'causes' &&
          (hasStory ? <Story subject={scope} range={range} /> : <Events filter={scopeFilter(scope)} />)}
      </div>
    </section>
  );
}

function Around({ query }: { readonly query: Query<readonly Line[]> }): JSX.Element {
  const { at } = useAt();
  return (
    <Loaded query={query}>
      {(lines) => {
        const next = lines.findLastIndex(({ fromMs }) => fromMs <= (at ?? Infinity)) + 1;
        const near = lines.slice(Math.max(0, next - AROUND.before), next + AROUND.after);
        return near.length === 0 ? (
          <Empty title="Nothing is recorded around this moment" />
        ) : (
          <Lines lines={near} around={{ at }} />
        );
      }}
    </Loaded>
  );
}

function Story({ subject, range }: { readonly subject: Subject; readonly range: TimeRange }): JSX.Element {
  const { data, error } = useTimeline(subject, range);
  return <Around query={{ data: data?.lines, error }} />;
}

function Events({ filter }: { readonly filter: EventListParams }): JSX.Element {
  const { at } = useAt();
  const before = useEvents({ ...filter, ...(at !== undefined && { untilMs: at }) }, EVENTS_PAGE);
  const [room, setRoom] = useState(true);
  const after = useReadAt(
    at === undefined ? null : JSON.stringify(filter),
    at,
    async (signal) => {
      const page = await call(
        'event.list',
        { ...filter, sinceMs: (at ?? 0) + 1, limit: AROUND.after },
        { signal },
      );
      setRoom(!page.more);
      return page.events;
    },
    [useChanges(at !== undefined && room)],
  );
  // While the slider moves, the two may be of different moments.
  const lastMs = before.data?.events.at(-1)?.atMs ?? 0;
  const later = (after.data ?? []).filter(({ atMs }) => atMs > lastMs);
  return (
    <Around
      query={{
        data: before.data && [...foldedLines(before.data.events), ...later.map(lineOf)],
        error: before.error,
      }}
    />
  );
}

/** A difference rebuilds a past state, so it is read for each moment and on request, not at each change. */
function Changes({ scope }: { readonly scope: Scope }): JSX.Element {
  const { at } = useAt();
  const [refreshes, setRefreshes] = useState(0);
  const stack = scope?.kind === 'stack' ? scope.id : null;
  const query = useReadAt(
    at === undefined ? null : `diff ${stack}`,
    at,
    (signal) => call('history.diff', { sinceMs: at ?? 0, stack }, { signal }),
    [refreshes],
  );
  if (at === undefined) return <Empty title="Choose a past moment">This compares it with the present.</Empty>;
  return (
    <Loaded query={query}>
      {(difference) => (
        <>
          <div class="timeline-foot row">
            <span class="soft small spacer">
              From {clockText(difference.sinceMs)} to {clockText(difference.untilMs)}
            </span>
            <button type="button" class="button" onClick={() => setRefreshes(refreshes + 1)}>
              Refresh
            </button>
          </div>
          <Difference difference={difference} id={scope === null || stack !== null ? null : scope.id} />
        </>
      )}
    </Loaded>
  );
}

function Difference({
  difference: { changes, tasks },
  id,
}: {
  readonly difference: ClusterDifference;
  readonly id: string | null;
}): JSX.Element {
  const changed = new Set(changes.map((change) => change.id));
  const counts = new Map(tasks.map((own) => [own.serviceId, own]));
  const rows = [
    ...changes,
    ...tasks
      .filter(({ serviceId }) => !changed.has(serviceId))
      .map(({ serviceId, service }) => ({
        kind: 'service',
        id: serviceId,
        name: service,
        action: null,
        fields: [],
      })),
  ].filter((row) => id === null || row.id === id);
  if (rows.length === 0) return <Empty title="No differences" />;
  return (
    <ul class="tm-changes">
      {rows.slice(0, CHANGES_MAX).map((row) => {
        const own = counts.get(row.id);
        return (
          <li key={row.id}>
            <div class="row">
              <span class="spacer">
                <span class="soft">{row.kind}</span> <span class="name">{row.name}</span>
              </span>
              {row.action !== null && (
                <Badge severity={ACTIONS[row.action][0]}>{ACTIONS[row.action][1]}</Badge>
              )}
            </div>
            {fieldLines(row).map((line) => (
              <code>{line}</code>
            ))}
            {own !== undefined && <span class="soft small">Tasks: {tasksText(own)}</span>}
          </li>
        );
      })}
      {rows.length > CHANGES_MAX && (
        <li class="soft">
          {rows.length - CHANGES_MAX} more; <code>swarmd diff</code> lists all.
        </li>
      )}
    </ul>
  );
}
