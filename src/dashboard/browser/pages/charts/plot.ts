/** Draws a chart with uPlot. This module is loaded with the first chart. */
import uPlot from 'uplot';
import type { SampleFrame } from '../../../../model/samples/api.ts';
import { type ChartSpec, clockText, type Series, ticksOf, timeOfPoint, valueText } from './series.ts';

export interface PlotOptions {
  readonly spec: ChartSpec;
  readonly frame: SampleFrame;
  /** The point under the cursor, which all charts of the page share. */
  readonly onCursor: (index: number | null) => void;
}

type Paint = (token: string, opacity?: number) => string;

/** A canvas does not know the style sheet's variables, so an element resolves them. */
function paintOf(host: HTMLElement): Paint {
  const known = new Map<string, string>();
  return (token, opacity = 1) => {
    if (!known.has(token)) {
      host.style.color = `var(--${token})`;
      known.set(token, getComputedStyle(host).color);
    }
    return (known.get(token) ?? '').replace(')', `, ${opacity})`);
  };
}

function seriesOptions({ values, color, shape }: Series, paint: Paint): uPlot.Series {
  const stroke = paint(color);
  if (shape === 'bars') {
    const paths = uPlot.paths.bars?.({ size: [0.8, 14, 2] });
    return { fill: stroke, width: 0, points: { show: false }, ...(paths === undefined ? {} : { paths }) };
  }
  // A value between two gaps has no line, so it gets a dot.
  const lone = [...values.keys()].filter(
    (at) => values[at] !== null && (values[at - 1] ?? values[at + 1] ?? null) === null,
  );
  const fill = ({ ctx, bbox }: uPlot): CanvasGradient => {
    const gradient = ctx.createLinearGradient(0, bbox.top, 0, bbox.top + bbox.height);
    gradient.addColorStop(0, paint(color, 0.3));
    gradient.addColorStop(1, paint(color, 0.04));
    return gradient;
  };
  return {
    stroke,
    width: shape === 'area' ? 1.75 : 1.25,
    points: { show: false, filter: () => lone, size: 4, fill: stroke },
    ...(shape === 'area' ? { fill } : {}),
  };
}

/** Draws levels across the chart, and deployments down it. */
function drawMarks(plot: uPlot, { spec, frame }: PlotOptions, paint: Paint): void {
  const { ctx, bbox } = plot;
  const px = uPlot.pxRatio;
  const dashed = (color: string, from: readonly [number, number], to: readonly [number, number]): void => {
    ctx.strokeStyle = color;
    ctx.beginPath();
    ctx.moveTo(...from);
    ctx.lineTo(...to);
    ctx.stroke();
  };
  ctx.save();
  ctx.lineWidth = px;
  ctx.setLineDash([4 * px, 3 * px]);
  for (const { name, value } of spec.levels) {
    const y = Math.round(plot.valToPos(value, 'y', true));
    if (y >= bbox.top - 1)
      dashed(paint(name === 'Limit' ? 'broken' : 'soft'), [bbox.left, y], [bbox.left + bbox.width, y]);
  }
  ctx.fillStyle = paint('notice');
  for (const x of new Set(frame.deployments.map(({ atMs }) => Math.round(plot.valToPos(atMs, 'x', true))))) {
    if (x < bbox.left || x > bbox.left + bbox.width) continue;
    dashed(paint('notice', 0.45), [x, bbox.top], [x, bbox.top + bbox.height]);
    ctx.beginPath();
    ctx.moveTo(x - 4 * px, bbox.top - 6 * px);
    ctx.lineTo(x + 4 * px, bbox.top - 6 * px);
    ctx.lineTo(x, bbox.top);
    ctx.fill();
  }
  ctx.restore();
}

function tickText(ms: number): string {
  const date = new Date(ms);
  const isMidnight = date.getHours() === 0 && date.getMinutes() === 0;
  return isMidnight
    ? date.toLocaleDateString([], { month: 'short', day: 'numeric' })
    : clockText(ms, 'minutes');
}

/** Fills `host` with the chart, also when its size changes. Returns the function that removes it. */
export function drawPlot(host: HTMLElement, options: PlotOptions): () => void {
  const { spec, frame, onCursor } = options;
  const paint = paintOf(host);
  const ticks = ticksOf(spec);
  const size = (): { width: number; height: number } => ({
    width: host.clientWidth,
    height: host.clientHeight,
  });
  const axis = {
    stroke: paint('soft'),
    font: `11px ${getComputedStyle(host).fontFamily}`,
    ticks: { show: false },
    grid: { stroke: paint('line', 0.8), width: 1 },
  };
  const times = Array.from({ length: frame.points }, (_, index) => timeOfPoint(frame, index));
  const plot = new uPlot(
    {
      ...size(),
      ms: 1,
      padding: [10, 14, 0, 0],
      legend: { show: false },
      cursor: {
        y: false,
        drag: { x: false, y: false },
        sync: { key: 'page' },
        points: { size: 7, fill: (_plot, index) => paint(spec.series[index - 1]?.color ?? 'soft') },
      },
      scales: {
        x: { range: [frame.startMs, frame.startMs + frame.points * frame.stepMs] },
        y: { range: [0, ticks.at(-1) ?? 1] },
      },
      axes: [
        { ...axis, size: 24, space: 64, values: (_plot, splits) => splits.map(tickText) },
        {
          ...axis,
          size: 68,
          splits: ticks,
          values: ticks.map((tick) => (tick === 0 ? '0' : valueText(spec.unit, tick))),
        },
      ],
      series: [{}, ...spec.series.map((series) => seriesOptions(series, paint))],
      hooks: {
        draw: [(drawn) => drawMarks(drawn, options, paint)],
        setCursor: [({ cursor }) => onCursor(cursor.idx ?? null)],
      },
    },
    [times, ...spec.series.map(({ values }) => [...values])],
    host,
  );
  const observer = new ResizeObserver(() => plot.setSize(size()));
  observer.observe(host);
  return () => {
    observer.disconnect();
    plot.destroy();
  };
}
