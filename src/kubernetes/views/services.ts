/** Services with their allocated addresses and ports, Ingresses, and the endpoints of Services. */
import { compact } from '../../base/compact.ts';
import { utcText } from '../../model/cron.ts';
import { type KubernetesDocument, listAt, type Members, membersAt } from '../../model/kubernetes/document.ts';
import type { KubernetesObject } from '../../model/kubernetes/objects.ts';
import { resolveTarget } from '../../model/network/selection.ts';
import type { Service } from '../../model/objects.ts';
import { textAt, unlessEmpty } from './fields.ts';
import type { Pod } from './pod-set.ts';
import { podAddress, podReference } from './pods.ts';
import {
  controlledBy,
  derivedView,
  pendingConditions,
  referenceTo,
  servedDocument,
  storedView,
  uidOf,
  type View,
} from './view.ts';

/** The address of a Service that will get none. Clients wait for as long as it is empty, and `None` means headless. */
const NO_ADDRESS = '0.0.0.0';
/** As in Kubernetes, Endpoints list no more. */
const ENDPOINTS_MAX = 1_000;
/** About what a listed pod adds to each version of a view. */
const LISTING_BYTES = 100;

function clusterAddress(spec: Members, service: Service | undefined): string | undefined {
  if (spec['type'] === 'ExternalName') return undefined;
  if ((spec['clusterIP'] ?? listAt(spec, 'clusterIPs')[0]) === 'None') return 'None';
  if (service?.spec.endpoint.mode !== 'vip') return NO_ADDRESS;
  const network = service.spec.task.networks[0]?.target;
  return service.endpoint.virtualIps.find(({ networkId }) => networkId === network)?.address.split('/')[0];
}

/** A load balancer that has its own port on the nodes needs no node port. */
function withNodePorts(ports: readonly unknown[], type: string, service: Service | undefined): unknown[] {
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

export function ingressView(object: KubernetesObject, addresses: readonly string[]): View {
  return storedView(object, { status: { loadBalancer: loadBalancer(addresses) } });
}

/** The slice of a Service that lists a pod: one for each 100 slots of a workload. */
export function sliceOf({ task }: Pod): string {
  return `${task.serviceId}/${Math.floor(task.slot / 100)}`;
}

/** A successor that waits has the name of the pod before it, and must not be listed beside that. */
export function isEndpoint(pod: Pod): boolean {
  if (pod.task.desiredState === 'ready' && pod.ordinal !== undefined) return false;
  return (pod.state === 'active' || pod.state === 'terminating') && podAddress(pod) !== undefined;
}

function portsOf({ spec }: Service, pod: Pod | undefined): Members[] {
  return (spec.selector?.ports ?? []).flatMap((one) => {
    const port = resolveTarget(one, pod?.task.endpointSpec?.exposed);
    return port === undefined ? [] : [{ name: one.name ?? '', port, protocol: one.protocol.toUpperCase() }];
  });
}

const targets = new WeakMap<Pod, { readonly ip: string; readonly [member: string]: unknown }>();

function targetOf(pod: Pod): { readonly ip: string; readonly [member: string]: unknown } {
  return targets.getOrInsertComputed(pod, () => {
    const { apiVersion: _version, ...reference } = podReference(pod);
    return {
      ip: podAddress(pod) ?? '',
      ...(pod.owner.kind === 'StatefulSet' && { hostname: pod.name }),
      nodeName: pod.node?.description.hostname,
      targetRef: { ...reference, namespace: pod.owner.namespace },
    };
  });
}

function metadataOf(object: KubernetesObject, name: string, labels: Readonly<Record<string, string>>) {
  return {
    name,
    namespace: object.namespace,
    uid: uidOf(object.uid, name),
    creationTimestamp: utcText(object.meta.createdAt),
    labels: { ...servedDocument(object).metadata.labels, ...labels },
  };
}

const byName = (a: Pod, b: Pod): number => (a.name < b.name ? -1 : 1);

export function endpointsView(
  object: KubernetesObject,
  service: Service,
  selected: IteratorObject<Pod>,
): View {
  const pods = selected
    .filter(({ state }) => state === 'active')
    .take(ENDPOINTS_MAX + 1)
    .toArray();
  const takesAll = service.spec.selector?.includeUnready === true;
  const groups = Map.groupBy(pods.slice(0, ENDPOINTS_MAX).sort(byName), ({ task }) => task.serviceId);
  const subsets = [...groups.values()].map((group) =>
    compact({
      addresses: unlessEmpty(group.filter(({ isReady }) => isReady || takesAll).map(targetOf)),
      notReadyAddresses: unlessEmpty(group.filter(({ isReady }) => !isReady && !takesAll).map(targetOf)),
      ports: unlessEmpty(portsOf(service, group[0])),
    }),
  );
  const cut = pods.length > ENDPOINTS_MAX && {
    annotations: { 'endpoints.kubernetes.io/over-capacity': 'truncated' },
  };
  const metadata = { ...metadataOf(object, object.name, {}), ...cut };
  const document = {
    apiVersion: 'v1',
    kind: 'Endpoints',
    metadata,
    ...compact({ subsets: unlessEmpty(subsets) }),
  };
  return { ...derivedView(object, document), bytes: pods.length * LISTING_BYTES };
}

export function sliceView(
  object: KubernetesObject,
  service: Service,
  slice: string,
  selected: Iterable<Pod>,
): View {
  const pods = [...selected].sort(byName);
  const takesAll = service.spec.selector?.includeUnready === true;
  const endpoints = pods.map((pod) => {
    const { ip, ...target } = targetOf(pod);
    const conditions = {
      ready: pod.isReady || takesAll,
      serving: pod.isReady,
      terminating: pod.state === 'terminating',
    };
    return { addresses: [ip], conditions, ...target };
  });
  const labels = {
    'kubernetes.io/service-name': object.name,
    'endpointslice.kubernetes.io/managed-by': 'swarmd',
  };
  const document: KubernetesDocument = {
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: {
      ...metadataOf(object, `${object.name}-${uidOf(slice).slice(0, 8)}`, labels),
      ownerReferences: controlledBy(referenceTo(servedDocument(object))),
    },
    addressType: 'IPv4',
    endpoints,
    ports: portsOf(service, pods[0]),
  };
  return { ...derivedView(object, document), bytes: pods.length * LISTING_BYTES };
}
