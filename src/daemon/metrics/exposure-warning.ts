/** Metrics on an address that other machines reach: allowed, and said. */
import type { MetricsAddress } from '../types.ts';

/** What there is to see. */
export const EXPOSED_METRICS_WARNING =
  'metrics are open to whoever reaches their address: names of services, ids of nodes and what they use, no secrets';

/** Whether others than this machine may reach the address. */
export function isExposed({ host }: Pick<MetricsAddress, 'host'>): boolean {
  return !(host === 'localhost' || host === '::1' || host.startsWith('127.'));
}
