/** Who deployed stacks, and when. */
import type { HistoryEvent } from '../../../../model/history/event.ts';
import { EVENT_PAGE_MAX } from '../../../../model/history/event-api.ts';
import { useQuery, useTopic } from '../../api/query.ts';
import { useAt } from '../../app/location.ts';

const NONE: readonly HistoryEvent[] = [];
/** More than the revisions that a stack keeps. */
const EVENTS_OF_A_STACK = 100;

/** The last deployments and rollbacks of one stack, or of all. Pages do without them if they cannot be read. */
export function useDeployments(stack?: string): readonly HistoryEvent[] {
  const { at } = useAt();
  const params = {
    kinds: ['stack'],
    actions: ['deployed', 'rolled-back'],
    newest: true,
    ...(stack === undefined ? { limit: EVENT_PAGE_MAX } : { stacks: [stack], limit: EVENTS_OF_A_STACK }),
    ...(at === undefined ? {} : { untilMs: at }),
  };
  return useQuery('event.list', params, [useTopic('stack')]).data?.events ?? NONE;
}
