/**
 * Selector services as nodes see them. The managers decide which services select a task, and list them in its endpoint
 * record, so a node matches no labels and a task's change costs the same however many services there are.
 *
 * The record of a task that is not ready names a service that does not exist, as that of a weighted canary does. Nodes
 * of every version therefore omit it from its own service.
 */
import type { EndpointRecord } from '../session/messages.ts';
import type { PortProtocol } from '../spec.ts';
import type { PortTarget, Selection } from './selector-records.ts';
import { NO_PORT } from './entrances.ts';

/** The suffix of `serviceId` in the record of a task that is not ready. */
export const UNREADY = '.unready';

/**
 * A task as an endpoint of a selector service, which `serviceId` names. The `targetPort` of its `ports` is the service's
 * port, so that `mappingOf` works as for any endpoint. It has no names and aliases of its own.
 */
export type SelectedEndpoint = EndpointRecord & Selection;

const NONE: readonly SelectedEndpoint[] = [];
const selected = new WeakMap<EndpointRecord, readonly SelectedEndpoint[]>();

/** The task as an endpoint of each service that selects it. The same record always gives the same objects. */
export function selectedEndpoints(endpoint: EndpointRecord): readonly SelectedEndpoint[] {
  const { selectedBy } = endpoint;
  if (selectedBy === undefined) return NONE;
  const known = selected.get(endpoint) ?? selectedBy.map((selection) => asSelected(endpoint, selection));
  selected.set(endpoint, known);
  return known;
}

function asSelected(endpoint: EndpointRecord, selection: Selection): SelectedEndpoint {
  const { taskId, slot, nodeId, nodeAddress, networks, portFaults } = endpoint;
  const ports = selection.targets.flatMap(({ protocol, port, nodePort }) =>
    nodePort === undefined ? [] : [{ protocol, targetPort: port, hostPort: nodePort }],
  );
  return {
    taskId,
    slot,
    nodeId,
    nodeAddress,
    networks: networks.map((network) => ({ ...network, aliases: [] })),
    ports,
    ...(portFaults && { portFaults }),
    ...selection,
  };
}

type AnyEndpoint = EndpointRecord & Partial<Selection>;

/** Where an endpoint, selected or not, takes a port of its service. Undefined: it gets no traffic for that port. */
export function targetOf(
  endpoint: AnyEndpoint,
  protocol: PortProtocol,
  port: number,
): PortTarget | undefined {
  const { targets, anyPort } = endpoint;
  if (targets === undefined) return { protocol, port, target: port, ingress: true };
  const listed = targets.find((one) => one.protocol === protocol && one.port === port);
  return listed ?? (anyPort === true ? { protocol, port, target: port } : undefined);
}

/** The task's own port for a published port or route with this target. Undefined: they must not lead to this task. */
export function ingressPortOf(
  endpoint: AnyEndpoint,
  protocol: PortProtocol,
  port: number,
): number | undefined {
  if (port === NO_PORT) return undefined;
  const found = targetOf(endpoint, protocol, port);
  return found?.ingress === true ? found.target : undefined;
}

/** Whether the record exists only for selector services that include tasks which are not ready. */
export function isUnready({ serviceId }: Pick<EndpointRecord, 'serviceId'>): boolean {
  return serviceId.endsWith(UNREADY);
}
