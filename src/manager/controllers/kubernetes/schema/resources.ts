/** The resources that the API serves, and the discovery documents that list them. */
import { scalableKinds, storedKinds } from '../../../../model/kubernetes/kinds.ts';
import { type OpenApiDocument, openApiDocuments, version2Json } from './open-api.ts';

export interface Resource {
  readonly kind: string;
  /** '' for the core group. */
  readonly group: string;
  readonly version: string;
  readonly plural: string;
  readonly singular: string;
  readonly shortNames: readonly string[];
  readonly categories: readonly string[];
  readonly isNamespaced: boolean;
  readonly verbs: readonly string[];
  /** Such as `scale` and `log`. */
  readonly subresources: readonly string[];
}

const READ = ['get', 'list', 'watch'];
const READ_WRITE = ['create', 'delete', 'deletecollection', 'get', 'list', 'patch', 'update', 'watch'];

const SHORT_NAMES: Readonly<Record<string, string>> = {
  ConfigMap: 'cm',
  CronJob: 'cj',
  CustomResourceDefinition: 'crd',
  DaemonSet: 'ds',
  Deployment: 'deploy',
  Endpoints: 'ep',
  Event: 'ev',
  Gateway: 'gtw',
  HorizontalPodAutoscaler: 'hpa',
  Ingress: 'ing',
  LimitRange: 'limits',
  Namespace: 'ns',
  NetworkPolicy: 'netpol',
  Node: 'no',
  PersistentVolume: 'pv',
  PersistentVolumeClaim: 'pvc',
  Pod: 'po',
  PodDisruptionBudget: 'pdb',
  PriorityClass: 'pc',
  ReplicaSet: 'rs',
  ReplicationController: 'rc',
  ResourceQuota: 'quota',
  Service: 'svc',
  ServiceAccount: 'sa',
  StatefulSet: 'sts',
  StorageClass: 'sc',
};

/** What `kubectl get all` lists. */
const ALL = new Set([
  ...scalableKinds,
  'Pod',
  'Service',
  'DaemonSet',
  'Job',
  'CronJob',
  'HorizontalPodAutoscaler',
]);

const SUBRESOURCES: Readonly<Record<string, object>> = {
  scale: { group: 'autoscaling', version: 'v1', kind: 'Scale', verbs: ['get', 'patch', 'update'] },
  eviction: { group: 'policy', version: 'v1', kind: 'Eviction', verbs: ['create'] },
  log: { kind: 'Pod', verbs: ['get'] },
  attach: { kind: 'PodAttachOptions', verbs: ['create', 'get'] },
  exec: { kind: 'PodExecOptions', verbs: ['create', 'get'] },
  portforward: { kind: 'PodPortForwardOptions', verbs: ['create', 'get'] },
};

function pluralOf(singular: string): string {
  if (singular === 'endpoints') return singular;
  return singular.endsWith('s') ? `${singular}es` : `${singular.replace(/cy$/, 'cie')}s`;
}

function resourceOf(kind: string, apiVersion: string, isNamespaced: boolean, verbs: string[]): Resource {
  const slash = apiVersion.indexOf('/');
  const singular = kind.toLowerCase();
  const shortName = SHORT_NAMES[kind];
  return {
    kind,
    group: apiVersion.slice(0, Math.max(0, slash)),
    version: apiVersion.slice(slash + 1),
    plural: pluralOf(singular),
    singular,
    shortNames: shortName === undefined ? [] : [shortName],
    categories: ALL.has(kind) ? ['all'] : [],
    isNamespaced,
    verbs: kind === 'Namespace' ? verbs.filter((verb) => verb !== 'deletecollection') : verbs,
    subresources:
      kind === 'Pod'
        ? ['attach', 'eviction', 'exec', 'log', 'portforward']
        : scalableKinds.has(kind)
          ? ['scale']
          : [],
  };
}

/** The stored kinds, and those that follow from the state. */
export const resources: readonly Resource[] = [
  ...Array.from(storedKinds, ([kind, one]) => resourceOf(kind, one.apiVersion, one.isNamespaced, READ_WRITE)),
  resourceOf('Node', 'v1', false, [...READ, 'patch', 'update']),
  resourceOf('Event', 'v1', true, READ),
  resourceOf('ControllerRevision', 'apps/v1', true, READ),
];

/** The same Events under the group that k9s asks for. They differ in the names of some members. */
export const groupedEvents: Resource = resourceOf('Event', 'events.k8s.io/v1', true, READ);

/** The same autoscalers in their first version. */
export const autoscalersV1: Resource = resourceOf(
  'HorizontalPodAutoscaler',
  'autoscaling/v1',
  true,
  READ_WRITE,
);

/** They are converted from and to those of `resources`. */
export const otherVersions: readonly Resource[] = [groupedEvents, autoscalersV1];

/** Measurements, which have no version and so cannot be watched. */
export const metricsResources: readonly Resource[] = ['Node', 'Pod'].map((kind) => ({
  ...resourceOf(`${kind}Metrics`, 'metrics.k8s.io/v1beta1', kind === 'Pod', ['get', 'list']),
  plural: `${kind.toLowerCase()}s`,
}));

/** Questions about the caller, which are posted and never stored. */
export const reviews: readonly Resource[] = [
  resourceOf('SelfSubjectAccessReview', 'authorization.k8s.io/v1', false, ['create']),
  resourceOf('SelfSubjectRulesReview', 'authorization.k8s.io/v1', false, ['create']),
  resourceOf('SelfSubjectReview', 'authentication.k8s.io/v1', false, ['create']),
];

/** Listed only so that clients send them, and get the reason why swarmd has none (server/boundary.ts). */
export const absentResources: readonly Resource[] = [
  resourceOf('CustomResourceDefinition', 'apiextensions.k8s.io/v1', false, READ_WRITE),
  resourceOf('MutatingWebhookConfiguration', 'admissionregistration.k8s.io/v1', false, READ_WRITE),
  resourceOf('ValidatingWebhookConfiguration', 'admissionregistration.k8s.io/v1', false, READ_WRITE),
  resourceOf('APIService', 'apiregistration.k8s.io/v1', false, READ_WRITE),
];

export function apiVersionOf({ group, version }: Pick<Resource, 'group' | 'version'>): string {
  return group === '' ? version : `${group}/${version}`;
}

/** By the path of their group and version, such as `/apis/apps/v1`. A group's first is preferred. */
export const resourcesByPath: ReadonlyMap<string, readonly Resource[]> = Map.groupBy(
  [...resources, ...otherVersions, ...reviews, ...absentResources, ...metricsResources],
  (one) => `${one.group === '' ? '/api' : '/apis'}/${apiVersionOf(one)}`,
);

function entriesOf(resource: Resource): object[] {
  const { kind, plural, singular, isNamespaced: namespaced, verbs, shortNames, categories } = resource;
  return [
    {
      name: plural,
      singularName: singular,
      namespaced,
      kind,
      verbs,
      ...(shortNames.length > 0 && { shortNames }),
      ...(categories.length > 0 && { categories }),
    },
    ...resource.subresources.map((name) => ({
      name: `${plural}/${name}`,
      singularName: '',
      namespaced,
      ...SUBRESOURCES[name],
    })),
  ];
}

function discoveryDocuments(): Map<string, object> {
  const documents = new Map<string, object>();
  const versionsByGroup = new Map<string, object[]>();
  for (const [path, members] of resourcesByPath) {
    const first = members[0] as Resource;
    const groupVersion = apiVersionOf(first);
    const list = members.toSorted((a, b) => (a.plural < b.plural ? -1 : 1)).flatMap(entriesOf);
    documents.set(path, { kind: 'APIResourceList', apiVersion: 'v1', groupVersion, resources: list });
    if (first.group === '') continue;
    versionsByGroup.getOrInsert(first.group, []).push({ groupVersion, version: first.version });
  }
  const groups = Array.from(versionsByGroup, ([name, versions]) => ({
    name,
    versions,
    preferredVersion: versions[0],
  }));
  for (const group of groups)
    documents.set(`/apis/${group.name}`, { kind: 'APIGroup', apiVersion: 'v1', ...group });
  documents.set('/api', { kind: 'APIVersions', versions: ['v1'], serverAddressByClientCIDRs: [] });
  return documents.set('/apis', { kind: 'APIGroupList', apiVersion: 'v1', groups });
}

const DISCOVERY = discoveryDocuments();

/** The document at `/api`, `/api/v1`, `/apis`, `/apis/GROUP` or `/apis/GROUP/VERSION`; null for another path. */
export function discovery(path: string): object | null {
  return DISCOVERY.get(path.replace(/\/$/, '')) ?? null;
}

let described: ReadonlyMap<string, OpenApiDocument> | undefined;
let version2: OpenApiDocument | undefined;

/** The document at `/openapi/v2`, at `/openapi/v3` or below it; null for another path. */
export function openApi(path: string, accept: string | undefined): OpenApiDocument | null {
  if (path === '/openapi/v2' && accept?.includes('protobuf') !== true)
    return (version2 ??= version2Json(resourcesByPath));
  described ??= openApiDocuments(resourcesByPath);
  return described.get(path.replace(/\/$/, '')) ?? null;
}
