/** The metrics of the data plane. */
import type { MetricValues, Sample } from '../model/metrics.ts';
import type { ListenerCounts, PlaneStatus } from './protocol.ts';

export function dataPlaneMetrics(status: PlaneStatus, restarts: number): MetricValues {
  return {
    swarmd_ingress_ports: byState(status.ports),
    swarmd_ingress_connections: status.connections,
    swarmd_dns_listeners: byState(status.dnsListeners),
    swarmd_data_plane_resident_memory_bytes: status.residentBytes,
    swarmd_data_plane_restarts_total: restarts,
  };
}

function byState(counts: ListenerCounts): Sample[] {
  return (['listening', 'starting', 'failed'] as const).map((state) => [counts[state], state]);
}
