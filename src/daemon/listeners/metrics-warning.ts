/** The warning for metrics that are served on a non-loopback address. */
import type { MetricsAddress } from '../../membership/options.ts';

export const EXPOSED_METRICS_WARNING =
  'metrics are served without authentication: they expose service names, node ids and resource usage, but no secrets';

/** Whether other machines may be able to reach the address. */
export function isExposed({ host }: Pick<MetricsAddress, 'host'>): boolean {
  return !(host === 'localhost' || host === '::1' || host.startsWith('127.'));
}
