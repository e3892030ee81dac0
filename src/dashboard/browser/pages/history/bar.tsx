/** The time machine's bar. It sets `at` in the address, which the pages follow. */
import { ChevronLeft, ChevronRight, History, PanelRight, X } from 'lucide-preact';
import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { toSwarmdError } from '../../../../base/errors.ts';
import type { EventListParams } from '../../../../model/history/event-api.ts';
import { call } from '../../api/client.ts';
import { readsBehind } from '../../api/query.ts';
import { useStore } from '../../api/store.ts';
import { place, useAt, useNow } from '../../app/location.ts';
import { Choice } from '../../ui/form.tsx';
import { inputText, momentText } from '../../ui/format.ts';
import { toast } from '../../ui/toast.tsx';
import { Causes, type Scope, scopeFilter } from './causes.tsx';
import { EVENTS_SHOWN_MAX } from './feeds.ts';
import {
  DEPLOYMENT_ACTIONS,
  FAILURE_ACTIONS,
  type Span,
  SPAN_OPTIONS,
  steadyStart,
  unrecordedText,
  windowEnd,
  windowOf,
} from './moments.ts';
import { Slider } from './slider.tsx';
import { useEvents } from './use-history.ts';
import { humanDuration } from '../../../../presentation/format.ts';

/** A manager rebuilds a state for each moment, and Safari allows 100 changes of the address in 30 s. */
const MOVE_PAUSE_MS = 350;

interface BarProps {
  /** Null is the present. */
  readonly goTo: (at: number | null) => void;
  readonly close: () => void;
}

/** The moment under the slider's thumb, which the address follows at a limited rate. */
function useDraft(goTo: BarProps['goTo']): readonly [number | undefined, BarProps['goTo']] {
  const { at } = useAt();
  const [, setMoves] = useState(0);
  const state = useRef<{
    waiting?: number | null | undefined;
    pause?: ReturnType<typeof setTimeout> | undefined;
  }>({}).current;
  useEffect(() => () => clearTimeout(state.pause), []);
  const flush = (): void => {
    const { waiting } = state;
    state.waiting = undefined;
    state.pause = waiting === undefined ? undefined : setTimeout(flush, MOVE_PAUSE_MS);
    if (waiting !== undefined) goTo(waiting);
  };
  const move = (next: number | null): void => {
    state.waiting = next;
    if (state.pause === undefined) flush();
    else setMoves((count) => count + 1);
  };
  return [state.waiting === undefined ? at : (state.waiting ?? undefined), move];
}

function useScope(): Scope {
  const [kind, id] = useStore(place).segments;
  return id !== undefined && (kind === 'service' || kind === 'node' || kind === 'stack')
    ? { kind, id }
    : null;
}

/** The time of the event before or after a moment. */
async function neighbourOf(
  filter: EventListParams,
  at: number,
  isNext: boolean,
): Promise<number | undefined> {
  const range = isNext ? { sinceMs: at + 1 } : { untilMs: at - 1, newest: true };
  const { events } = await call('event.list', { ...filter, ...range, limit: 1 });
  return events[0]?.atMs;
}

export function Bar({ goTo, close }: BarProps): JSX.Element {
  const [at, move] = useDraft(goTo);
  useNow();
  const nowMs = Date.now();
  const scope = useScope();
  const [span, setSpan] = useState<Span>('hour');
  const [hasCauses, setHasCauses] = useState(() => matchMedia('(min-width: 80rem)').matches);
  const end = useRef<number | null>(null);
  end.current = windowEnd(end.current, at, span, nowMs);
  const toMs = end.current ?? nowMs;
  const range = { sinceMs: steadyStart(toMs, span), ...(end.current !== null && { untilMs: toMs }) };
  const marked = { ...scopeFilter(scope), ...range };
  const deployments = useEvents({ ...marked, actions: DEPLOYMENT_ACTIONS }, EVENTS_SHOWN_MAX);
  const failures = useEvents({ ...marked, actions: FAILURE_ACTIONS }, EVENTS_SHOWN_MAX);
  const coverage = deployments.data;
  const missing = at === undefined || coverage === undefined ? null : unrecordedText(coverage, at, nowMs);
  const problem = missing ?? deployments.error?.message;
  const isBehind = useStore(readsBehind) > 0;
  const step = async (isNext: boolean): Promise<void> => {
    try {
      const found = await neighbourOf(scopeFilter(scope), at ?? nowMs, isNext);
      if (found === undefined) toast(`No ${isNext ? 'later' : 'earlier'} event is recorded.`);
      else move(found);
    } catch (error) {
      toast(toSwarmdError(error).message);
    }
  };
  const zoom = (next: Span): void => {
    end.current = null;
    setSpan(next);
  };
  return (
    <>
      <section
        class={`tm ${at === undefined ? '' : 'tm-past'} ${isBehind ? 'tm-behind' : ''}`}
        aria-label="Time machine"
      >
        <div class="tm-head">
          <Heading at={at} nowMs={nowMs} isBehind={isBehind} />
          <div class="row tm-controls">
            <button
              type="button"
              class="icon-button"
              aria-label="Previous event"
              title="Previous event"
              onClick={() => void step(false)}
            >
              <ChevronLeft aria-hidden="true" />
            </button>
            <TimeInput ms={at ?? nowMs} onChange={(ms) => move(ms < Date.now() ? ms : null)} />
            <button
              type="button"
              class="icon-button"
              aria-label="Next event"
              title="Next event"
              disabled={at === undefined}
              onClick={() => void step(true)}
            >
              <ChevronRight aria-hidden="true" />
            </button>
            <Choice label="Period of the slider" options={SPAN_OPTIONS} value={span} onChange={zoom} />
            <button
              type="button"
              class="button"
              aria-expanded={hasCauses}
              onClick={() => setHasCauses(!hasCauses)}
            >
              <PanelRight aria-hidden="true" />
              Causes
            </button>
          </div>
          <button type="button" class={at === undefined ? 'button' : 'button primary'} onClick={close}>
            {at === undefined && <X aria-hidden="true" />}
            {at === undefined ? 'Close' : 'Back to now'}
          </button>
        </div>
        <Slider
          window={windowOf(toMs, span, coverage?.beginsAtMs ?? null)}
          endsNow={end.current === null}
          at={at}
          deployments={deployments.data}
          failures={failures.data}
          onMove={move}
        />
        {problem !== undefined && (
          <p class="tm-problem" role="alert">
            {problem}
          </p>
        )}
      </section>
      {hasCauses && <Causes scope={scope} range={range} />}
    </>
  );
}

function Heading({
  at,
  nowMs,
  isBehind,
}: {
  readonly at: number | undefined;
  readonly nowMs: number;
  readonly isBehind: boolean;
}): JSX.Element {
  const age =
    at === undefined ? '' : `${humanDuration(Math.max(0, nowMs - at)).toLowerCase()} ago, read-only`;
  return (
    <div class="tm-title">
      <History aria-hidden="true" />
      <div>
        <strong role="status">
          {at === undefined ? 'Showing the present' : `Showing the past: ${momentText(at)}`}
        </strong>
        <span class="soft small">
          {isBehind ? 'Loading this moment…' : age || 'Drag the slider to go back in time'}
        </span>
      </div>
    </div>
  );
}

/** It keeps what is typed while it has the focus. */
function TimeInput({
  ms,
  onChange,
}: {
  readonly ms: number;
  readonly onChange: (ms: number) => void;
}): JSX.Element {
  const [typed, setTyped] = useState<string | null>(null);
  const edit = (text: string): void => {
    setTyped(text);
    const entered = new Date(text).getTime();
    if (entered > 0) onChange(entered);
  };
  return (
    <input
      type="datetime-local"
      aria-label="Exact time"
      step={1}
      value={typed ?? inputText(ms)}
      onFocus={({ currentTarget }) => setTyped(currentTarget.value)}
      onInput={({ currentTarget }) => edit(currentTarget.value)}
      onBlur={() => setTyped(null)}
    />
  );
}
