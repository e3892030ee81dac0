/**
 * Formats metrics in the Prometheus text format, version 0.0.4.
 *
 * @see https://prometheus.io/docs/instrumenting/exposition_formats/
 */
import { durationBuckets, type DurationCounts } from '../base/duration-stats.ts';
import { type MetricValues, metricDefinitions, type MetricName, type Sample } from './metrics.ts';

/** The HTTP content type of the format. */
export const METRICS_TYPE = 'text/plain; version=0.0.4; charset=utf-8';

const SPECIAL = /[\\"\n]/g;

function escaped(value: string): string {
  return value.replace(SPECIAL, (character) => (character === '\n' ? '\\n' : `\\${character}`));
}

/** Formats the metrics that have values, in the order of their definitions. */
export function metricsText(values: MetricValues): string {
  let text = '';
  for (const [name, { type, help, labels }] of Object.entries(metricDefinitions)) {
    const value = values[name as MetricName];
    if (value === undefined || (Array.isArray(value) && value.length === 0)) continue;
    text += `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n`;
    if (typeof value === 'number') text += `${name} ${value}\n`;
    else if ('counts' in value) text += histogramLines(name, value);
    else for (const sample of value) text += sampleLine(name, labels, sample);
  }
  return text;
}

function sampleLine(name: string, labels: readonly string[], sample: Sample): string {
  let pairs = '';
  for (const [i, label] of labels.entries()) {
    pairs += `${i === 0 ? '' : ','}${label}="${escaped(String(sample[i + 1]))}"`;
  }
  return `${name}{${pairs}} ${sample[0]}\n`;
}

function histogramLines(name: string, { counts, sumSeconds }: DurationCounts): string {
  let total = 0;
  let lines = '';
  for (const [i, count] of counts.entries()) {
    total += count;
    lines += `${name}_bucket{le="${durationBuckets[i] ?? '+Inf'}"} ${total}\n`;
  }
  return `${lines}${name}_sum ${sumSeconds}\n${name}_count ${total}\n`;
}
