/** Builds batches of log lines. */
import type { ServiceLogBatch } from '../../../../src/model/api.ts';

/** Lines of the one task of a service, which has the service's name as its id. The last time is the position. */
export function linesBatch(
  name: string,
  lines: readonly (readonly [atMs: number, line: string])[],
): Extract<ServiceLogBatch, { kind: 'lines' }> {
  return {
    kind: 'lines',
    taskId: name,
    serviceId: name,
    serviceName: name,
    slot: 1,
    nodeId: 'n1',
    hostname: 'node-1',
    records: lines.map(([atMs, line]) => ({ stream: 'stdout', atMs, line })),
    position: `${lines.at(-1)?.[0]}`,
  };
}
