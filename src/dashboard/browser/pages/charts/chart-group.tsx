/** Charts over one answer, with the choice of their range. They are read once per step, and only while visible. */
import type { JSX, RefObject } from 'preact';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import type { SwarmdError } from '../../../../base/errors.ts';
import {
  COARSE_SPAN_MS,
  MEDIUM_STEP_MS,
  FINE_SPAN_MS,
  FINE_STEP_MS,
  type SampleFrame,
  type SampleRange,
} from '../../../../model/samples/api.ts';
import { unsupportedPart } from '../../../../model/unsupported.ts';
import { useReadAt } from '../../api/query.ts';
import { useAt, useParameter } from '../../app/location.ts';
import { Choice } from '../../ui/form.tsx';
import { Empty, Failure, Loading } from '../../ui/states.tsx';
import { Chart } from './chart.tsx';
import { type ChartSpec, clockText, deploymentsOf } from './series.ts';

const RANGES: ReadonlyMap<string, number> = new Map([
  ['15m', 900_000],
  ['1h', FINE_SPAN_MS],
  ['6h', 6 * 3_600_000],
  ['24h', 24 * 3_600_000],
  ['7d', COARSE_SPAN_MS],
]);
const DEFAULT_RANGE = '1h';
const DEPLOYMENTS_NAMED = 3;

/** Counts the steps at which the element was visible; 0 until it first is. A null step never ends. */
function useVisibleSteps(element: RefObject<HTMLElement | null>, stepMs: number | null): number {
  const [steps, setSteps] = useState(0);
  useEffect(() => {
    let isInView = false;
    let isDue = steps === 0;
    const check = (): void => {
      if (!isDue || !isInView || document.hidden) return;
      isDue = false;
      setSteps((count) => count + 1);
    };
    const onStep = (): void => {
      isDue = true;
      check();
    };
    const observer = new IntersectionObserver(
      (entries) => {
        isInView = entries.at(-1)?.isIntersecting === true;
        check();
      },
      { rootMargin: '400px' },
    );
    if (element.current !== null) observer.observe(element.current);
    const timer = stepMs === null ? undefined : setInterval(onStep, stepMs);
    document.addEventListener('visibilitychange', check);
    return () => {
      observer.disconnect();
      clearInterval(timer);
      document.removeEventListener('visibilitychange', check);
    };
  }, [stepMs]);
  return steps;
}

interface ChartGroupProps<T> {
  readonly title: string;
  /** Identifies what `read` reads. */
  readonly subject: string;
  readonly read: (range: SampleRange, signal: AbortSignal) => Promise<T>;
  readonly specsOf: (samples: T) => readonly ChartSpec[];
}

function Unavailable({ error }: { readonly error: SwarmdError }): JSX.Element {
  if (unsupportedPart(error) === 'method')
    return (
      <Empty title="No charts yet">They appear once the managers run a version that keeps samples.</Empty>
    );
  if (error.code === 'PERMISSION_DENIED') return <Empty title="Your role does not allow these charts" />;
  return <Failure error={error} />;
}

export function ChartGroup<T extends SampleFrame>({
  title,
  subject,
  read,
  specsOf,
}: ChartGroupProps<T>): JSX.Element {
  const section = useRef<HTMLElement>(null);
  const [chosen, setRange] = useParameter('range', DEFAULT_RANGE);
  const range = RANGES.has(chosen) ? chosen : DEFAULT_RANGE;
  const rangeMs = RANGES.get(range) ?? FINE_SPAN_MS;
  const { at } = useAt();
  const steps = useVisibleSteps(
    section,
    at !== undefined ? null : rangeMs > FINE_SPAN_MS ? MEDIUM_STEP_MS : FINE_STEP_MS,
  );
  const { data, error } = useReadAt(
    steps === 0 ? null : subject,
    at,
    (signal) => read({ rangeMs, ...(at === undefined ? {} : { untilMs: at }) }, signal),
    [steps, rangeMs],
  );
  const specs = useMemo(() => (data === undefined ? [] : specsOf(data)), [data]);
  const deployments = deploymentsOf(data?.deployments ?? []);
  const detail = rangeMs > FINE_SPAN_MS ? 'day' : 'minutes';
  return (
    <section ref={section} class="chart-group">
      <div class="row">
        <h2 class="spacer">{title}</h2>
        <Choice
          label={`Time range of ${title.toLowerCase()}`}
          options={[...RANGES.keys()].map((name) => [name, name])}
          value={range}
          onChange={setRange}
        />
      </div>
      {data === undefined && steps > 0 && (
        <div class="card">{error === null ? <Loading /> : <Unavailable error={error} />}</div>
      )}
      {data !== undefined && error !== null && (
        <p class="soft small">These charts are not up to date: {error.message}</p>
      )}
      {data !== undefined && (
        <div class={specs.length % 2 === 0 ? 'chart-grid is-even' : 'chart-grid'}>
          {specs.map((spec) => (
            <Chart key={spec.title} spec={spec} frame={data} />
          ))}
        </div>
      )}
      {deployments.length > 0 && (
        <ul class="chart-deployments small soft" aria-label="Deployments">
          {deployments.length > DEPLOYMENTS_NAMED && (
            <li>{deployments.length - DEPLOYMENTS_NAMED} earlier</li>
          )}
          {deployments.slice(-DEPLOYMENTS_NAMED).map(({ atMs, text }) => (
            <li>
              {clockText(atMs, detail)} {text}
            </li>
          ))}
        </ul>
      )}
      {data?.notices.map(({ message }) => (
        <p class="soft small">{message}</p>
      ))}
    </section>
  );
}
