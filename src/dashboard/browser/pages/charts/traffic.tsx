/** Charts of requests, errors and latency. */
import type { JSX } from 'preact';
import { call } from '../../api/client.ts';
import { ChartGroup } from './chart-group.tsx';
import { trafficSpecs } from './specs.ts';

interface TrafficProps {
  readonly serviceId: string;
  /** One of the service's routes; without it, all of them. */
  readonly route?: string;
}

export function TrafficCharts({ serviceId, route }: TrafficProps): JSX.Element {
  const params = { serviceId, ...(route === undefined ? {} : { route }) };
  return (
    <ChartGroup
      title="Traffic"
      subject={JSON.stringify(params)}
      read={(range, signal) => call('samples.traffic', { ...params, ...range }, { signal })}
      specsOf={trafficSpecs}
    />
  );
}
