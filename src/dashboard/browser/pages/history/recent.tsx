/** The last notable events of the cluster or of a stack. */
import type { JSX } from 'preact';
import { href, useAt, useNow } from '../../app/location.ts';
import { Card } from '../../ui/layout.tsx';
import { Empty, Loaded } from '../../ui/states.tsx';
import { EVENTS_PAGE, foldedLines } from './feeds.ts';
import { Lines } from './lines.tsx';
import { steadyStart } from './moments.ts';
import { useEvents } from './use-history.ts';

const LINES = 10;
/** Many people keep the overview open, and each read costs the manager more than a message of the watch. */
const PAUSE_MS = 5_000;

/** A card. */
export function RecentEvents({ stack }: { readonly stack?: string | undefined }): JSX.Element {
  const { at } = useAt();
  const params = {
    notableOnly: true,
    sinceMs: steadyStart(useNow(60_000), 'day'),
    ...(at !== undefined && { untilMs: at }),
    ...(stack !== undefined && { stacks: [stack] }),
  };
  const query = useEvents(params, EVENTS_PAGE, PAUSE_MS);
  return (
    <Card
      title="Recent events"
      actions={<a href={href(['events'], { stack: stack ?? null })}>All events</a>}
      flush
    >
      <Loaded query={query}>
        {({ events }) =>
          events.length === 0 ? (
            <Empty title="Nothing happened in the last day" />
          ) : (
            <Lines lines={foldedLines(events).slice(-LINES)} />
          )
        }
      </Loaded>
    </Card>
  );
}
