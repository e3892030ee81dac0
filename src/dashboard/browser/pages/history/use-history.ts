/** Events and timelines that follow the watch. They hold no long poll: a browser has six connections for all its tabs. */
import { useEffect, useMemo, useState } from 'preact/hooks';
import type { EventListParams, Timeline, TimeRange } from '../../../../model/history/event-api.ts';
import { call } from '../../api/client.ts';
import { live, type Query, useReadAt } from '../../api/query.ts';
import { EventFeed, type Events, type Subject, TimelineFeed } from './feeds.ts';

/** In a busy cluster, a feed reads at most this often, unless it names a pause of its own. */
const PAUSE_MS = 1_000;

/** A number that grows when the watch reports a change, of one service or of anything. */
export function useChanges(isWanted: boolean, serviceId?: string, pauseMs: number = PAUSE_MS): number {
  const [count, setCount] = useState(0);
  useEffect(() => {
    if (!isWanted) return undefined;
    const stateOf = (): readonly unknown[] => {
      const { nodes, services, changes } = live.value;
      if (serviceId !== undefined) return [services.get(serviceId)];
      return [nodes, services, changes.stack, changes.network, changes.secret, changes.config, changes.route];
    };
    let seen = stateOf();
    let pause: ReturnType<typeof setTimeout> | undefined;
    const check = (): void => {
      const state = stateOf();
      if (pause !== undefined || state.every((part, at) => part === seen[at])) return;
      seen = state;
      setCount((before) => before + 1);
      pause = setTimeout(() => {
        pause = undefined;
        check();
      }, pauseMs);
    };
    const unsubscribe = live.subscribe(check);
    return () => {
      unsubscribe();
      clearTimeout(pause);
    };
  }, [isWanted, serviceId, pauseMs]);
  return count;
}

/** The last `count` events. Those of the previous range stay until the next range is read. */
export function useEvents(params: EventListParams, count: number, pauseMs?: number): Query<Events> {
  const { sinceMs, untilMs, ...filter } = params;
  const key = JSON.stringify(filter);
  const feed = useMemo(() => new EventFeed(), [key]);
  return useReadAt(
    key,
    untilMs,
    (signal) => feed.read((page) => call('event.list', page, { signal }), params, count),
    [sinceMs, count, useChanges(untilMs === undefined, undefined, pauseMs)],
  );
}

export function useTimeline(subject: Subject, range: TimeRange): Query<Timeline> {
  const key = JSON.stringify(subject);
  const feed = useMemo(() => new TimelineFeed(), [key]);
  const changes = useChanges(
    range.untilMs === undefined,
    subject.kind === 'service' ? subject.id : undefined,
  );
  const read = (signal: AbortSignal): Promise<Timeline> =>
    feed.read(
      {
        list: (params) => call('event.list', params, { signal }),
        timeline: (params) => call('event.timeline', params, { signal }),
      },
      subject,
      range,
    );
  return useReadAt(key, range.untilMs, read, [range.sinceMs, changes]);
}
