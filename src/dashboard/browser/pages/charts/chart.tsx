/** One chart with its legend. */
import type { JSX } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { FINE_STEP_MS, type SampleFrame } from '../../../../model/samples/api.ts';
import { useRead } from '../../api/query.ts';
import { useStore } from '../../api/store.ts';
import { theme } from '../../app/theme.tsx';
import {
  type ChartSpec,
  clockText,
  deploymentsOf,
  describeChart,
  measured,
  restingValue,
  timeOfPoint,
  valueText,
} from './series.ts';

/** The cursor names the deployments within this fraction of the range. */
const NEAR = 0.015;
const NAMED_MAX = 4;

export function Chart({
  spec,
  frame,
}: {
  readonly spec: ChartSpec;
  readonly frame: SampleFrame;
}): JSX.Element {
  const { title, unit, series, levels, empty } = spec;
  const host = useRef<HTMLDivElement>(null);
  const library = useRead('plot', () => import('./plot.ts'));
  const [index, setIndex] = useState<number | null>(null);
  const scheme = useStore(theme);
  const hasValues = series.some(({ values }) => measured(values).length > 0);
  useLayoutEffect(() => {
    setIndex(null);
    if (host.current === null) return undefined;
    return library.data?.drawPlot(host.current, { spec, frame, onCursor: setIndex });
  }, [library.data, spec, scheme]);
  const atMs = index === null ? null : timeOfPoint(frame, index);
  const reachMs = Math.max(0.5, NEAR * frame.points) * frame.stepMs;
  const detail = frame.stepMs > FINE_STEP_MS ? 'day' : 'seconds';
  const near =
    atMs === null
      ? []
      : deploymentsOf(frame.deployments).filter((one) => Math.abs(one.atMs - atMs) <= reachMs);
  return (
    <figure class="card chart">
      <figcaption class="row">
        <h3>{title}</h3>
        {unit === 'cpu' && <span class="soft small">100% is one core</span>}
        <span class="spacer" />
        {index !== null && (
          <span class="soft small">{clockText(frame.startMs + index * frame.stepMs, detail)}</span>
        )}
      </figcaption>
      <div class="chart-area">
        {hasValues && <div ref={host} class="chart-plot" role="img" aria-label={describeChart(spec)} />}
        {(!hasValues || library.error !== null) && (
          <p class="chart-empty soft">{hasValues ? 'The chart cannot be loaded' : empty}</p>
        )}
        {near.length > 0 && (
          <ul class={(index ?? 0) > frame.points / 2 ? 'chart-tip small' : 'chart-tip small is-right'}>
            {near.slice(-NAMED_MAX).map((one) => (
              <li>
                <span class="soft">{clockText(one.atMs, detail)}</span> {one.text}
              </li>
            ))}
          </ul>
        )}
      </div>
      <ul class="chart-legend small" hidden={!hasValues}>
        {series.map(({ name, color, values }) => (
          <li>
            <i style={{ borderColor: `var(--${color})` }} />
            <span class="soft" title={name}>
              {name}
            </span>
            <b>{valueText(unit, index === null ? restingValue(unit, values) : values[index])}</b>
          </li>
        ))}
        {levels.map(({ name, value }) => (
          <li>
            <i class={name === 'Limit' ? 'is-level is-broken' : 'is-level'} />
            <span class="soft">{name}</span>
            <b>{valueText(unit, value)}</b>
          </li>
        ))}
      </ul>
    </figure>
  );
}
