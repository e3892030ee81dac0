/** Creates indexes of a node's table of endpoints, which follow its changes. Each group is sorted by task id. */
import { Grouping } from '../../base/incremental/grouping.ts';
import type { EndpointRecord } from '../session/messages.ts';
import { selectedEndpoints } from './selected-endpoints.ts';

const taskIdOf = ({ taskId }: EndpointRecord): string => taskId;

/** An index by keys that depend only on the record. */
export function endpointsBy(
  keysOf: (endpoint: EndpointRecord) => readonly string[],
): Grouping<EndpointRecord> {
  return new Grouping((endpoint) => keysOf(endpoint).map((key) => [key, endpoint]), taskIdOf);
}

/** An index by service id, which also lists endpoints under the selector services that select them. */
export function groupingByService(): Grouping<EndpointRecord> {
  return new Grouping(
    (endpoint) => [endpoint, ...selectedEndpoints(endpoint)].map((one) => [one.serviceId, one]),
    taskIdOf,
  );
}
