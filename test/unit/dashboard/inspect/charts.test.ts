/** The units, axes, legends and marks of charts. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import {
  type ChartSpec,
  deploymentsOf,
  describeChart,
  type Level,
  restingValue,
  ticksOf,
  type Unit,
  valueText,
} from '../../../../src/dashboard/browser/pages/charts/series.ts';
import type { Column, DeploymentMark } from '../../../../src/model/samples/api.ts';

const MIB = 2 ** 20;

function chart(unit: Unit, values: Column, ...levels: Level[]): ChartSpec {
  return {
    title: 'Memory',
    unit,
    levels,
    empty: '',
    series: [{ name: 'Used', values, color: '', shape: 'area' }],
  };
}

it('writes values with their units', () => {
  assert.deepEqual(
    [
      valueText('cpu', 0.1234),
      valueText('bytes', 1.5 * MIB),
      valueText('bytes/s', 0),
      valueText('ms', 2_500),
      valueText('count', null),
    ],
    ['12.3%', '1.5 MiB', '0 B/s', '2.5 s', '–'],
  );
});

it('has round ticks, in powers of two for bytes and whole for counts', () => {
  assert.deepEqual(ticksOf(chart('ms', [null, 130])), [0, 50, 100, 150]);
  assert.deepEqual(ticksOf(chart('bytes', [90 * MIB])), [0, 32 * MIB, 64 * MIB, 96 * MIB]);
  assert.deepEqual(ticksOf(chart('count', [0, null])), [0, 1, 2]);
});

it('reaches up to a limit, but not to a capacity that would flatten the line', () => {
  const top = (level: Level): number | undefined => ticksOf(chart('bytes', [16 * MIB], level)).at(-1);
  assert.equal(top({ name: 'Limit', value: 128 * MIB }), 128 * MIB);
  assert.equal(top({ name: 'Capacity', value: 128 * MIB }), 16 * MIB);
});

it('does not pass an old sample off as the current value', () => {
  assert.equal(restingValue('bytes', [1, 2, null]), 2);
  assert.equal(restingValue('bytes', [1, null, null, null]), null);
  assert.equal(restingValue('count', [1, null, 2]), 3);
});

it('describes a chart in words', () => {
  assert.equal(
    describeChart(chart('bytes', [MIB, null, 3 * MIB, 2 * MIB], { name: 'Limit', value: 8 * MIB })),
    'Memory. Used: 1 MiB to 3 MiB, last 2 MiB. Limit: 8 MiB',
  );
});

it('names the changes of one deployment together', () => {
  const mark = (name: string, atMs: number, kind: DeploymentMark['kind']): DeploymentMark => ({
    name,
    atMs,
    kind,
    serviceId: name,
  });
  const marks = [...['a', 'b', 'c'].map((name) => mark(name, 5, 'create')), mark('a', 9_000, 'rollback')];
  assert.deepEqual(deploymentsOf(marks), [
    { atMs: 5, text: '3 services created' },
    { atMs: 9_000, text: 'a rolled back' },
  ]);
});
