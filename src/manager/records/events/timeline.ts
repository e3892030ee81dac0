/** `event.timeline`: finds a service or node, also a removed one, and folds its events into a story. */
import { invalidArgument, SwarmdError } from '../../../base/errors.ts';
import type { ApiParams } from '../../../model/api.ts';
import type { Coverage, Timeline, TimeRange } from '../../../model/history/event-api.ts';
import { eventFor, type HistoryEvent } from '../../../model/history/event.ts';
import { CallerScope } from '../../access/caller-scope.ts';
import { nearest } from '../../calls/lookup.ts';
import type { EventQuery } from '../history/event-log.ts';
import { stackOf } from './core/entry.ts';
import { ID_PREFIX_MIN, isVisible } from './core/filter.ts';
import { hostnameOf } from './core/nodes.ts';
import { Story } from './core/story.ts';
import { checkRange, type EventContext, logOf, readableEvents } from './list.ts';

/** Events in memory at a time. */
const PAGE_EVENTS = 5_000;
/** Limit on the removed objects of one name that a timeline includes. */
const NAMESAKES_MAX = 100;

interface Candidate {
  readonly kind: Timeline['kind'];
  readonly id: string;
  readonly name: string;
  readonly exists: boolean;
}

export async function timelineOf(
  context: EventContext,
  { ref, ...range }: ApiParams<'event.timeline'>,
  signal: AbortSignal,
): Promise<Timeline> {
  checkRange(range);
  const found = await resolve(context, ref, range, signal);
  const [{ kind, name }] = found;
  const ids = found.map(({ id }) => id);
  const matches = readableEvents(context);
  const scope = new CallerScope(context.caller, context.view);
  const story = new Story();
  const gaps = new Map<number, Coverage['gaps'][number]>();
  for (let after: string | undefined; ;) {
    const page = await logOf(context).read(
      { ...range, after, about: ids, matches, limit: PAGE_EVENTS },
      signal,
    );
    // Whoever sees a task's event may read its log, so the output is as in `event.list`.
    for (const { output, ...event } of page.events.map((one) => eventFor(context.caller, one)))
      story.add({ ...scope.withoutValues(event, event), ...(output && { output }) });
    for (const gap of page.gaps) gaps.set(gap.fromMs, gap);
    after = page.cursor;
    if (page.hasMore) continue;
    return { kind, name, ids, ...story.result(), beginsAtMs: page.beginsAtMs, gaps: [...gaps.values()] };
  }
}

function existing({ view, caller }: EventContext): Candidate[] {
  const services = [...view.all('service')]
    .filter(
      ({ spec, pendingDelete }) =>
        !pendingDelete && isVisible(caller, { kind: 'service', stack: stackOf(spec) }),
    )
    .map(({ id, spec }): Candidate => ({ kind: 'service', id, name: spec.name, exists: true }));
  const nodes = Array.from(view.all('node'), (node): Candidate => {
    return { kind: 'node', id: node.id, name: hostnameOf(node), exists: true };
  });
  return [...services, ...nodes];
}

/** The removed services and nodes that `test` accepts. `where` narrows the search. */
async function removed(
  context: EventContext,
  where: Pick<EventQuery, 'about' | 'sinceMs'>,
  test: (candidate: Candidate) => boolean,
  signal: AbortSignal,
): Promise<Candidate[]> {
  const candidateOf = ({ kind, objectId: id, name }: HistoryEvent): Candidate => {
    return { kind: kind === 'node' ? kind : 'service', id, name, exists: false };
  };
  const mayRead = readableEvents(context);
  const matches = (event: HistoryEvent): boolean =>
    event.action === 'removed' &&
    (event.kind === 'service' || event.kind === 'node') &&
    mayRead(event) &&
    test(candidateOf(event));
  const { events } = await logOf(context).read(
    { ...where, matches, limit: NAMESAKES_MAX, newest: true },
    signal,
  );
  return events.map(candidateOf);
}

/** One object, or the objects of one kind that had the name one after the other. */
async function resolve(
  context: EventContext,
  text: string,
  { sinceMs }: TimeRange,
  signal: AbortSignal,
): Promise<[Candidate, ...Candidate[]]> {
  const [, kind, ref = ''] = /^(?:(service|node)\/)?(.*)$/s.exec(text) ?? [];
  if (ref === '') throw invalidArgument('the name is empty; give a service or a node');
  const isOfKind = (one: Candidate): boolean => kind === undefined || one.kind === kind;
  const isExact = (one: Candidate): boolean => isOfKind(one) && (one.name === ref || one.id === ref);
  const hasPrefix = (one: Candidate): boolean => isOfKind(one) && one.id.startsWith(ref);
  const all = existing(context).filter(isOfKind);
  const current = all.filter(isExact);
  // Beside an existing object, one that was removed before the range has no part in the story.
  const where = { about: [ref], sinceMs: current.length > 0 ? sinceMs : undefined };
  const exact = [...current, ...(await removed(context, where, isExact, signal))];
  let found = exact.length > 0 ? exact : all.filter(hasPrefix);
  // This search has no index, so it is only for what looks like an id.
  if (found.length === 0 && ref.length >= ID_PREFIX_MIN && /^[0-9a-z]+$/.test(ref))
    found = await removed(context, {}, hasPrefix, signal);
  const [first, ...others] = found;
  if (first === undefined) {
    const near = nearest(
      ref,
      all.map(({ name }) => name),
    );
    const hint = near === null ? '' : `; did you mean ${near}?`;
    throw new SwarmdError(
      'NOT_FOUND',
      `there is no ${kind ?? 'service or node'} ${ref}, now or in the history${hint}`,
    );
  }
  if (others.some((one) => one.kind !== first.kind))
    throw new SwarmdError(
      'AMBIGUOUS',
      `${ref} is both a service and a node; give service/${ref} or node/${ref}`,
    );
  if (others.some(({ exists }) => exists || exact.length === 0)) {
    const ids = found.slice(0, 5).map(({ id }) => id);
    throw new SwarmdError(
      'AMBIGUOUS',
      `${found.length} ${first.kind}s match ${ref}; give an id: ${ids.join(', ')}`,
    );
  }
  return [first, ...others];
}
