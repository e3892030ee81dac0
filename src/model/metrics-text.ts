/**
 * Formats metrics in the Prometheus text format, version 0.0.4.
 *
 * @see https://prometheus.io/docs/instrumenting/exposition_formats/
 */
import { durationBuckets, type DurationCounts } from '../base/duration-stats.ts';
import { type MetricValues, metricDefinitions, type MetricName } from './metrics.ts';

/** The HTTP content type of the format. */
export const METRICS_TYPE = 'text/plain; version=0.0.4; charset=utf-8';

const SPECIAL = /[\\"\n]/;

function escaped(value: string): string {
  return SPECIAL.test(value) ? value.replace(/[\\"]/g, '\\$&').replaceAll('\n', '\\n') : value;
}

/** Formats the metrics that have values, in the order of their definitions. */
export function metricsText(values: MetricValues): string {
  let text = '';
  for (const [name, { type, help, labels }] of Object.entries(metricDefinitions)) {
    const value = values[name as MetricName];
    if (value === undefined || (Array.isArray(value) && value.length === 0)) continue;
    text += `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n`;
    if (typeof value === 'number') text += `${name} ${value}\n`;
    else if ('counts' in value) text += histogramLines(name, '', durationBuckets, value);
    else if ('series' in value)
      for (const one of value.series)
        text += histogramLines(name, labelText(labels, one.labels), value.bounds, one);
    else for (const sample of value) text += `${name}{${labelText(labels, sample.slice(1))}} ${sample[0]}\n`;
  }
  return text;
}

/** `a="1",b="2"` */
function labelText(names: readonly string[], values: readonly unknown[]): string {
  let pairs = '';
  for (const [i, name] of names.entries())
    pairs += `${i === 0 ? '' : ','}${name}="${escaped(String(values[i]))}"`;
  return pairs;
}

function histogramLines(
  name: string,
  pairs: string,
  bounds: readonly number[],
  { counts, sumSeconds }: DurationCounts,
): string {
  const [beforeBound, labels] = pairs === '' ? ['', ''] : [`${pairs},`, `{${pairs}}`];
  let total = 0;
  let lines = '';
  for (const [i, count] of counts.entries()) {
    total += count;
    lines += `${name}_bucket{${beforeBound}le="${bounds[i] ?? '+Inf'}"} ${total}\n`;
  }
  return `${lines}${name}_sum${labels} ${sumSeconds}\n${name}_count${labels} ${total}\n`;
}
