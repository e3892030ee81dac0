/** Charts of requests, errors and latency. */
import type { JSX } from 'preact';

interface TrafficProps {
  readonly serviceId: string;
  /** One of the service's routes; without it, all of them. */
  readonly route?: string;
}

export function TrafficCharts(_props: TrafficProps): JSX.Element | null {
  return null;
}
