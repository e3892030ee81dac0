/** The slider over the recorded history, with marks for deployments, failures and gaps. */
import type { JSX } from 'preact';
import { clockText, momentText } from '../../ui/format.ts';
import type { Events } from './feeds.ts';
import { gapText, marksOf, momentOf, positionOf, STEPS, type Window } from './moments.ts';

interface SliderProps {
  readonly window: Window;
  /** Its last position is the present. */
  readonly endsNow: boolean;
  readonly at: number | undefined;
  readonly deployments: Events | undefined;
  readonly failures: Events | undefined;
  readonly onMove: (at: number | null) => void;
}

function percent(position: number): string {
  return `${(100 * position) / STEPS}%`;
}

export function Slider({ window, endsNow, at, deployments, failures, onMove }: SliderProps): JSX.Element {
  const position = at === undefined ? STEPS : positionOf(window, at);
  const marks = (kind: string, found: Events | undefined): JSX.Element[] =>
    marksOf(window, found?.events ?? []).map(({ position: place, event, count }) => (
      <i
        key={event.id}
        class={`tm-mark tm-${kind}`}
        style={{ left: percent(place) }}
        title={`${clockText(event.atMs)} ${event.message}${count > 1 ? ` (and ${count - 1} more)` : ''}`}
        onClick={() => onMove(event.atMs)}
      />
    ));
  const unrecorded = { fromMs: window.fromMs, toMs: Math.min(window.toMs, deployments?.beginsAtMs ?? 0) };
  const gaps = [unrecorded, ...(deployments?.gaps ?? [])].filter(({ toMs }) => toMs > window.fromMs);
  const markedFromMs = Math.max(
    ...[deployments, failures].map((found) => (found?.hasOlder === true ? (found.events[0]?.atMs ?? 0) : 0)),
  );
  return (
    <div class="tm-slider">
      {/* The keyboard reaches these moments by the steps between events. */}
      <div class="tm-marks" aria-hidden="true">
        {gaps.map((gap) => {
          const [from, to] = [positionOf(window, gap.fromMs), positionOf(window, gap.toMs)];
          return (
            <i
              class="tm-gap"
              title={gapText(gap)}
              style={{ left: percent(from), width: percent(to - from) }}
            />
          );
        })}
        {marks('deployment', deployments)}
        {marks('failure', failures)}
      </div>
      <input
        type="range"
        aria-label="Moment"
        aria-valuetext={at === undefined ? 'now' : momentText(at)}
        min={0}
        max={STEPS}
        value={position}
        onInput={({ currentTarget: { valueAsNumber: next } }) =>
          onMove(endsNow && next === STEPS ? null : momentOf(window, next))
        }
      />
      <div class="tm-scale soft small">
        <span>
          {window.fromMs === deployments?.beginsAtMs && 'History begins '}
          {momentText(window.fromMs)}
        </span>
        <span class="tm-key">
          <i class="tm-deployment" /> Deployment <i class="tm-failure" /> Failure
          {gaps.length > 0 && (
            <>
              {' '}
              <i class="tm-gap" /> Not recorded
            </>
          )}
          {markedFromMs > window.fromMs && ` (all marked since ${momentText(markedFromMs)})`}
        </span>
        <span>{endsNow ? 'Now' : momentText(window.toMs)}</span>
      </div>
    </div>
  );
}
