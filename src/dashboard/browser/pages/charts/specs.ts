/** Turns samples into charts. */
import type { TrafficSamples, UsageAmounts, UsageSamples } from '../../../../model/samples/api.ts';
import type { ChartSpec, Level, Series } from './series.ts';
import { naturalCompare } from '../../../../presentation/format.ts';

/** The largest members that get a line of their own. The sum has the sixth colour. */
export const MEMBERS_SHOWN = 5;

const NO_SAMPLES = 'No samples in this time';

/** `prefix` is left out of the members' names. */
export function usageSpecs(samples: UsageSamples, prefix: string): ChartSpec[] {
  const { total, memberCount, limit, reserved, capacity } = samples;
  // By name, so that a member keeps its colour when the ranking changes.
  const members = memberCount > 1 ? samples.members.toSorted((a, b) => naturalCompare(a.name, b.name)) : [];
  const seriesOf = (field: keyof UsageAmounts): Series[] => [
    { name: members.length > 0 ? 'Total' : 'Used', values: total[field], color: 'series-1', shape: 'area' },
    ...members.map(
      (member, index): Series => ({
        name: member.name.startsWith(prefix) ? member.name.slice(prefix.length) : member.name,
        values: member[field],
        color: `series-${index + 2}`,
        shape: 'line',
      }),
    ),
  ];
  const levelsOf = (field: keyof UsageAmounts): Level[] =>
    (
      [
        { name: 'Limit', value: limit[field] ?? 0 },
        { name: 'Reserved', value: reserved[field] ?? 0 },
        { name: 'Capacity', value: capacity[field] ?? 0 },
      ] as const
    ).filter(({ value }) => value > 0);
  return [
    { title: 'CPU', unit: 'cpu', series: seriesOf('cpu'), levels: levelsOf('cpu'), empty: NO_SAMPLES },
    {
      title: 'Memory',
      unit: 'bytes',
      series: seriesOf('memoryBytes'),
      levels: levelsOf('memoryBytes'),
      empty: NO_SAMPLES,
    },
    {
      title: 'Network',
      unit: 'bytes/s',
      series: [
        { name: 'Received', values: total.receivedBytesPerSecond, color: 'series-1', shape: 'area' },
        { name: 'Sent', values: total.sentBytesPerSecond, color: 'series-2', shape: 'area' },
      ],
      levels: [],
      empty: total.cpu.some((value) => value !== null) ? 'Measured only for containers' : NO_SAMPLES,
    },
    {
      title: 'Restarts',
      unit: 'count',
      series: [{ name: 'Restarts', values: total.restarts, color: 'broken', shape: 'bars' }],
      levels: [],
      empty: NO_SAMPLES,
    },
  ];
}

export function trafficSpecs(samples: TrafficSamples): ChartSpec[] {
  const common = { levels: [], empty: 'No requests in this time' };
  return [
    {
      ...common,
      title: 'Requests',
      unit: 'requests/s',
      series: [{ name: 'Requests', values: samples.requestsPerSecond, color: 'series-1', shape: 'area' }],
    },
    {
      ...common,
      title: 'Errors',
      unit: 'requests/s',
      series: [{ name: 'Status 5xx', values: samples.errorsPerSecond, color: 'broken', shape: 'area' }],
    },
    {
      ...common,
      title: 'Latency',
      unit: 'ms',
      series: [
        { name: 'p50', values: samples.p50Ms, color: 'series-1', shape: 'area' },
        { name: 'p95', values: samples.p95Ms, color: 'series-2', shape: 'line' },
        { name: 'p99', values: samples.p99Ms, color: 'series-3', shape: 'line' },
      ],
    },
  ];
}
