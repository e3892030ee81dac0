/**
 * A strict parser of Prometheus' text format, which also checks against swarmd's table of metrics.
 *
 * Throws on: a duplicate or split family, a type or help that is missing or differs from the table, labels that differ
 * from the table's, a bad escape, a duplicate sample, a negative counter, a histogram that does not add up.
 */
import assert from 'node:assert/strict';
import { get, type RequestOptions } from 'node:http';
import { text } from 'node:stream/consumers';
import { type MetricDefinition, metricDefinitions } from '../../src/model/metrics.ts';

const NAME = /^[a-zA-Z_:][a-zA-Z0-9_:]*$/;
const LABEL = /^([a-zA-Z_][a-zA-Z0-9_]*)="((?:[^"\\\n]|\\[\\"n])*)"(?:,|$)/;

interface ReadSample {
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly value: number;
}

/** What stands between the braces of a sample. */
export function readLabels(pairs: string): Record<string, string> {
  const labels: Record<string, string> = {};
  for (let rest = pairs; rest !== '';) {
    const match = LABEL.exec(rest);
    assert.ok(match !== null, `labels cannot be read: ${rest}`);
    const [whole, name = '', value = ''] = match;
    assert.ok(!Object.hasOwn(labels, name), `label ${name} is there twice`);
    labels[name] = value.replace(/\\(.)/g, (_all, character) => (character === 'n' ? '\n' : character));
    rest = rest.slice(whole.length);
  }
  return labels;
}

function readSample(line: string): ReadSample {
  const match = /^([^{ ]+)(?:\{([^]*)\})? (\S+)$/.exec(line);
  assert.ok(match !== null, `not a sample: ${line}`);
  const [, name = '', labels = '', number = ''] = match;
  assert.match(name, NAME);
  const value = Number(number);
  assert.ok(Number.isFinite(value), `not a number: ${line}`);
  return { name, labels: readLabels(labels), value };
}

function checkHistogram(name: string, samples: readonly ReadSample[]): void {
  const buckets = samples.filter((sample) => sample.name === `${name}_bucket`);
  const [sum, count] = samples.slice(buckets.length);
  assert.equal(samples.length, buckets.length + 2);
  assert.equal(sum?.name, `${name}_sum`);
  assert.equal(count?.name, `${name}_count`);
  assert.equal(buckets.at(-1)?.labels['le'], '+Inf');
  assert.equal(buckets.at(-1)?.value, count?.value);
  for (const [i, { labels, value }] of buckets.entries()) {
    assert.deepEqual(Object.keys(labels), ['le']);
    const before = buckets[i - 1];
    if (before === undefined) continue;
    assert.ok(value >= before.value, `${name} has fewer below a higher bound`);
    assert.ok(Number(labels['le']?.replace('+Inf', 'Infinity')) > Number(before.labels['le']));
  }
}

function checkFamily(name: string, samples: readonly ReadSample[]): void {
  const { type, labels } = (metricDefinitions as Readonly<Record<string, MetricDefinition>>)[
    name
  ] as MetricDefinition;
  assert.ok(samples.length > 0, `${name} has no sample`);
  if (type === 'histogram') return checkHistogram(name, samples);
  for (const sample of samples) {
    assert.equal(sample.name, name);
    assert.deepEqual(Object.keys(sample.labels), labels, `labels of ${name}`);
    if (type === 'counter') assert.ok(sample.value >= 0, `${name} is below zero`);
  }
}

/** Reads a text; the values by `name{label="value"}`, as they stand there. */
export function readMetrics(told: string): Map<string, number> {
  assert.ok(told.endsWith('\n'), 'the last line ends');
  const values = new Map<string, number>();
  const families = new Map<string, ReadSample[]>();
  let current: ReadSample[] = [];
  let helped = '';
  for (const line of told.slice(0, -1).split('\n')) {
    const [, kind, name = '', words = ''] = /^# (HELP|TYPE) (\S+) (.+)$/.exec(line) ?? [];
    const definition = (metricDefinitions as Readonly<Record<string, MetricDefinition>>)[name];
    if (kind === 'HELP') {
      assert.equal(words, definition?.help, `help of ${name}`);
      helped = name;
    } else if (kind === 'TYPE') {
      assert.equal(helped, name, `${name} has its help before its type`);
      assert.equal(words, definition?.type, `type of ${name}`);
      assert.ok(!families.has(name), `${name} is told twice`);
      families.set(name, (current = []));
    } else {
      current.push(readSample(line));
      const key = line.slice(0, line.lastIndexOf(' '));
      assert.ok(!values.has(key), `${key} is there twice`);
      values.set(key, current.at(-1)?.value ?? Number.NaN);
    }
  }
  for (const [name, samples] of families) checkFamily(name, samples);
  return values;
}

/** The text that a daemon serves: at a socket, or at a host and port. */
export function fetchMetrics(options: RequestOptions): Promise<string> {
  return new Promise((resolve, reject) => {
    const request = get({ ...options, path: '/metrics', agent: false }, (response) => {
      if (response.statusCode === 200) text(response).then(resolve, reject);
      else reject(new Error(`status ${response.statusCode}`));
    });
    request.on('error', reject);
  });
}
