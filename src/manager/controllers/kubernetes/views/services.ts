/** Services with their allocated addresses and ports, and Ingresses. */
import { compact } from '../../../../base/compact.ts';
import {
  type KubernetesDocument,
  listAt,
  type Members,
  membersAt,
} from '../../../../model/kubernetes/document.ts';
import type { KubernetesObject } from '../../../../model/kubernetes/objects.ts';
import type { Service } from '../../../../model/objects.ts';
import { textAt, unlessEmpty } from './fields.ts';
import { pendingConditions, servedDocument, storedView, type View } from './view.ts';

/** The address of a Service that will get none. Clients wait for as long as it is empty, and `None` means headless. */
export const NO_ADDRESS = '0.0.0.0';

function clusterAddress(spec: Members, service: Service | undefined): string | undefined {
  if (spec['type'] === 'ExternalName') return undefined;
  if ((spec['clusterIP'] ?? listAt(spec, 'clusterIPs')[0]) === 'None') return 'None';
  if (service?.spec.endpoint.mode !== 'vip') return NO_ADDRESS;
  const network = service.spec.task.networks[0]?.target;
  return service.endpoint.virtualIps.find(({ networkId }) => networkId === network)?.address.split('/')[0];
}

/** A load balancer that has its own port on the nodes needs no node port. */
function withNodePorts(ports: readonly unknown[], type: string, service: Service | undefined): unknown[] {
  // After a change of the type, the leader releases the ports in a later log entry.
  if (type !== 'NodePort' && type !== 'LoadBalancer') return [...ports];
  const allocated = Map.groupBy(
    (service?.endpoint.ports ?? []).filter(
      (one) => one.hostIps === undefined && (type === 'NodePort' || one.publishedPort !== one.targetPort),
    ),
    ({ targetPort, protocol }) => `${targetPort}/${protocol}`,
  );
  return ports.map((port) => {
    const key = `${textAt(port, 'port')}/${textAt(port, 'protocol').toLowerCase() || 'tcp'}`;
    const nodePort = allocated.get(key)?.[0]?.publishedPort;
    return nodePort ? { ...membersAt(port), nodePort } : port;
  });
}

function loadBalancer(addresses: readonly string[]): Members {
  return compact({ ingress: unlessEmpty(addresses.map((ip) => ({ ip }))) });
}

/** @param addresses those at which the nodes publish ports. */
export function serviceView(
  object: KubernetesObject,
  service: Service | undefined,
  addresses: readonly string[],
): View {
  const given = membersAt(servedDocument(object), 'spec');
  const type = textAt(given, 'type');
  const clusterIP = clusterAddress(given, service);
  const ports = withNodePorts(listAt(given, 'ports'), type, service);
  const spec = compact({ clusterIP, clusterIPs: clusterIP && [clusterIP], ports: unlessEmpty(ports) });
  const isPublished = type === 'LoadBalancer' && (service?.endpoint.ports.length ?? 0) > 0;
  const status = compact({
    loadBalancer: loadBalancer(isPublished ? addresses : []),
    conditions: unlessEmpty(pendingConditions(object)),
  });
  return storedView(object, { spec, status }, service?.id);
}

/** Whether a served Service lacks an address or a node port that it will get. */
export function awaitsAllocation({ spec }: KubernetesDocument): boolean {
  const [type, address] = [textAt(spec, 'type'), textAt(spec, 'clusterIP')];
  if (type === 'ExternalName' || address === NO_ADDRESS) return false;
  return (
    address === '' ||
    (type === 'NodePort' && listAt(spec, 'ports').some((port) => textAt(port, 'nodePort') === ''))
  );
}

export function ingressView(object: KubernetesObject, addresses: readonly string[]): View {
  return storedView(object, { status: { loadBalancer: loadBalancer(addresses) } });
}
