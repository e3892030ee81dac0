/** The events of the cluster, newest first. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { EventListParams } from '../../../../model/history/event-api.ts';
import { eventKinds } from '../../../../model/history/event.ts';
import { useCluster } from '../../app/cluster.ts';
import { hrefWith, useAt, useNow, useParameter } from '../../app/location.ts';
import { Choice } from '../../ui/form.tsx';
import { momentText } from '../../ui/format.ts';
import { Card, Page } from '../../ui/layout.tsx';
import { namedOptions, Select } from '../../ui/select.tsx';
import { Empty, Loaded } from '../../ui/states.tsx';
import { EVENTS_PAGE, EVENTS_SHOWN_MAX, lineOf } from './feeds.ts';
import { Gaps, Lines } from './lines.tsx';
import { SPAN_OPTIONS, spanOf, steadyStart } from './moments.ts';
import { useEvents } from './use-history.ts';

const LEVELS = [
  ['all', 'All'],
  ['notable', 'Notable'],
  ['alerts', 'Alerts'],
] as const;

export function EventsPage(): JSX.Element {
  const { at } = useAt();
  const [kind, setKind] = useParameter('kind');
  const [stack, setStack] = useParameter('stack');
  const [level, setLevel] = useParameter('show', 'notable');
  const [range, setRange] = useParameter('range', 'day');
  const nowMs = useNow(60_000);
  const stacks = namedOptions(
    useCluster()
      .data?.services.values()
      .map((one) => one.stack) ?? [],
  );
  const filter = {
    ...(kind !== '' && { kinds: [kind] }),
    ...(stack !== '' && { stacks: [stack] }),
    ...(level === 'notable' && { notableOnly: true }),
    ...(level === 'alerts' && { alertsOnly: true }),
  };
  const period = {
    ...(range !== 'all' && { sinceMs: steadyStart(nowMs, spanOf(range, 'day')) }),
    ...(at !== undefined && { untilMs: at }),
  };
  return (
    <Page title="Events" subtitle="What happened, and why. Select a time to see the cluster as it was then.">
      <Card flush>
        <div class="table-tools row">
          <Choice label="Events to show" options={LEVELS} value={level} onChange={setLevel} />
          <Select
            noun="kind"
            label="Kind"
            options={namedOptions(eventKinds)}
            value={kind}
            onChange={setKind}
          />
          <Select noun="stack" label="Stack" options={stacks} value={stack} onChange={setStack} />
          <span class="spacer" />
          <Choice
            label="Period"
            options={[...SPAN_OPTIONS, ['all', 'All time']]}
            value={range}
            onChange={setRange}
          />
        </div>
        <EventList key={JSON.stringify([filter, range])} params={{ ...filter, ...period }} />
      </Card>
    </Page>
  );
}

function EventList({ params }: { readonly params: EventListParams }): JSX.Element {
  const [count, setCount] = useState(EVENTS_PAGE);
  return (
    <Loaded query={useEvents(params, count)}>
      {({ events, hasOlder, gaps, beginsAtMs }) => (
        <>
          <Gaps gaps={gaps} />
          {events.length === 0 ? (
            <Empty title="No events match">Try a longer period or fewer filters.</Empty>
          ) : (
            <Lines lines={events.map(lineOf)} />
          )}
          <div class="table-foot row">
            <span class="soft spacer">
              {hasOlder && `The last ${events.length} events`}
              {!hasOlder && beginsAtMs !== null && `The history begins ${momentText(beginsAtMs)}.`}
            </span>
            {hasOlder && count < EVENTS_SHOWN_MAX && (
              <button
                type="button"
                class="button"
                onClick={() => setCount(Math.min(EVENTS_SHOWN_MAX, 2 * count))}
              >
                Show older events
              </button>
            )}
            {hasOlder && count === EVENTS_SHOWN_MAX && (
              <a class="button" href={hrefWith({ at: events[0]?.atMs ?? null })}>
                Continue in the past
              </a>
            )}
          </div>
        </>
      )}
    </Loaded>
  );
}
