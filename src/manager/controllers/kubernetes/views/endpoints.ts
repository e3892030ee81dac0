/** The Endpoints and EndpointSlices of Services. */
import { compact } from '../../../../base/compact.ts';
import { utcText } from '../../../../model/cron.ts';
import {
  type KubernetesDocument,
  listAt,
  type Members,
  membersAt,
} from '../../../../model/kubernetes/document.ts';
import type { KubernetesObject } from '../../../../model/kubernetes/objects.ts';
import { resolveTarget } from '../../../../model/network/selection.ts';
import type { ExposedPort } from '../../../../model/network/selector.ts';
import type { Service } from '../../../../model/objects.ts';
import { textAt, unlessEmpty } from './fields.ts';
import type { Pod } from './pod-set.ts';
import { podAddress, podReference } from './pods.ts';
import { controlledBy, derivedView, referenceTo, servedDocument, uidOf, type View } from './view.ts';

/** As in Kubernetes, Endpoints list no more. */
const ENDPOINTS_MAX = 1_000;
/** About what a listed pod adds to each version of a view. */
const LISTING_BYTES = 100;
/** Each slice repeats the labels of its Endpoints. */
const MIRRORED_SUBSETS_MAX = 100;
export const SERVICE_NAME_LABEL = 'kubernetes.io/service-name';

/** A pod as an endpoint of one Service. */
export interface Endpoint {
  readonly pod: Pod;
  /** The pods of a slice have the same ports, and are among 100 slots of one workload. */
  readonly slice: string;
  /** The pod's number for each port of the Service, separated by commas; empty if it lacks that port. */
  readonly targets: string;
  readonly address: Members & { readonly ip: string };
}

/** A successor that waits has the name of the pod before it, and must not be listed beside that. */
export function isEndpoint(pod: Pod): boolean {
  if (pod.task.desiredState === 'ready' && pod.ordinal !== undefined) return false;
  return (pod.state === 'active' || pod.state === 'terminating') && podAddress(pod) !== undefined;
}

export function endpointOf(
  { spec }: Service,
  pod: Pod,
  exposed: readonly ExposedPort[] | undefined,
): Endpoint {
  const { task, owner, template } = pod;
  const targets = (spec.selector?.ports ?? []).map((port) => resolveTarget(port, exposed)).join();
  const { apiVersion: _version, ...reference } = podReference(pod);
  const address = compact({
    ip: podAddress(pod) ?? '',
    hostname:
      owner.kind === 'StatefulSet' ? pod.name : textAt(template.template, 'spec', 'hostname') || undefined,
    nodeName: pod.node?.description.hostname,
    targetRef: { ...reference, namespace: owner.namespace },
  });
  return { pod, slice: `${task.serviceId}/${Math.floor(task.slot / 100)}/${targets}`, targets, address };
}

function portsOf(object: KubernetesObject, { spec }: Service, targets: string): Members[] {
  const numbers = targets.split(',').map(Number);
  const given = listAt(servedDocument(object), 'spec', 'ports');
  return (spec.selector?.ports ?? []).flatMap(({ name = '', protocol }, index) => {
    const [port, appProtocol] = [numbers[index], textAt(given[index], 'appProtocol') || undefined];
    return port ? compact({ name, port, protocol: protocol.toUpperCase(), appProtocol }) : [];
  });
}

function metadataOf(
  object: KubernetesObject,
  name: string,
  labels: Readonly<Record<string, string>>,
): KubernetesDocument['metadata'] {
  const owner = servedDocument(object);
  const headless = textAt(owner, 'spec', 'clusterIP') === 'None' && { 'service.kubernetes.io/headless': '' };
  return {
    name,
    namespace: object.namespace,
    uid: uidOf(object.uid, name),
    creationTimestamp: utcText(object.meta.createdAt),
    labels: { ...owner.metadata.labels, ...headless, ...labels },
  };
}

const byName = (a: Endpoint, b: Endpoint): number => (a.pod.name < b.pod.name ? -1 : 1);

export function endpointsView(
  object: KubernetesObject,
  service: Service,
  selected: IteratorObject<Endpoint>,
): View {
  const listed = selected
    .filter(({ pod }) => pod.state === 'active')
    .take(ENDPOINTS_MAX + 1)
    .toArray();
  const takesAll = service.spec.selector?.includeUnready === true;
  const groups = Map.groupBy(listed.slice(0, ENDPOINTS_MAX).sort(byName), ({ targets }) => targets);
  const subsets = Array.from(groups, ([targets, group]) => {
    const { ready, unready } = Object.groupBy(group, ({ pod }) =>
      pod.isReady || takesAll ? 'ready' : 'unready',
    );
    return compact({
      addresses: ready?.map(({ address }) => address),
      notReadyAddresses: unready?.map(({ address }) => address),
      ports: unlessEmpty(portsOf(object, service, targets)),
    });
  });
  const cut = listed.length > ENDPOINTS_MAX && {
    annotations: { 'endpoints.kubernetes.io/over-capacity': 'truncated' },
  };
  const metadata = { ...metadataOf(object, object.name, {}), ...cut };
  const document = {
    apiVersion: 'v1',
    kind: 'Endpoints',
    metadata,
    ...compact({ subsets: unlessEmpty(subsets) }),
  };
  return { ...derivedView(object, document), bytes: listed.length * LISTING_BYTES };
}

interface SliceContent {
  readonly addressType: string;
  readonly endpoints: readonly Members[];
  readonly ports: readonly Members[];
}

/** @param manager the controller that makes such slices in Kubernetes. Clients select by its name. */
function ownedSlice(owner: KubernetesObject, key: string, manager: string, content: SliceContent): View {
  const labels = { [SERVICE_NAME_LABEL]: owner.name, 'endpointslice.kubernetes.io/managed-by': manager };
  const metadata = {
    ...metadataOf(owner, `${owner.name}-${uidOf(key).slice(0, 8)}`, labels),
    ownerReferences: controlledBy(referenceTo(servedDocument(owner))),
  };
  const document = { apiVersion: 'discovery.k8s.io/v1', kind: 'EndpointSlice', metadata, ...content };
  return { ...derivedView(owner, document), bytes: content.endpoints.length * LISTING_BYTES };
}

export function sliceView(object: KubernetesObject, service: Service, selected: Iterable<Endpoint>): View {
  const listed = [...selected].sort(byName);
  const { slice = '', targets = '' } = listed[0] ?? {};
  const takesAll = service.spec.selector?.includeUnready === true;
  const endpoints = listed.map(({ pod: { isReady, state }, address: { ip, ...origin } }) => ({
    addresses: [ip],
    conditions: { ready: isReady || takesAll, serving: isReady, terminating: state === 'terminating' },
    ...origin,
  }));
  const content = { addressType: 'IPv4', endpoints, ports: portsOf(object, service, targets) };
  return ownedSlice(object, slice, 'endpointslice-controller.k8s.io', content);
}

/** A subset of Endpoints as a slice for each of its address families. */
export function slicesOfSubset(subset: unknown): SliceContent[] {
  const endpoints = ['addresses', 'notReadyAddresses'].flatMap((list) =>
    listAt(subset, list).map((address) => {
      const { ip, ...origin } = membersAt(address);
      return { addresses: [textAt(ip)], conditions: { ready: list === 'addresses' }, ...origin };
    }),
  );
  const ports = listAt(subset, 'ports').map((port) => ({ name: '', ...membersAt(port) }));
  const families = Map.groupBy(endpoints, ({ addresses }) => (addresses[0]?.includes(':') ? 'IPv6' : 'IPv4'));
  return Array.from(families, ([addressType, own]) => ({ addressType, endpoints: own, ports }));
}

/** The slices of stored Endpoints, if they give their Service its addresses. */
export function mirroredSlices(object: KubernetesObject, service: KubernetesObject | undefined): View[] {
  const document = servedDocument(object);
  const isSkipped = document.metadata.labels?.['endpointslice.kubernetes.io/skip-mirror'] === 'true';
  if (isSkipped || service === undefined || 'selector' in membersAt(servedDocument(service), 'spec'))
    return [];
  return listAt(document, 'subsets')
    .slice(0, MIRRORED_SUBSETS_MAX)
    .flatMap(slicesOfSubset)
    .map((content, index) =>
      ownedSlice(object, String(index), 'endpointslicemirroring-controller.k8s.io', content),
    );
}
