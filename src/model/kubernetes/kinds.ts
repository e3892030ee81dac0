/** The kinds of Kubernetes objects that the managers store. */

export interface StoredKind {
  /** The version in which the API serves it. Files may have older ones. */
  readonly apiVersion: string;
  readonly isNamespaced: boolean;
  /** It is kept for the tools that expect it, and nothing is derived from it. */
  readonly isInert?: true;
}

function group(apiVersion: string, kinds: string, traits: Partial<StoredKind> = {}): [string, StoredKind][] {
  return kinds.split(' ').map((kind) => [kind, { apiVersion, isNamespaced: true, ...traits }]);
}

const CLUSTER = { isNamespaced: false } as const;
const INERT = { isInert: true } as const;

/** The workloads that have a count of replicas. */
export const scalableKinds: ReadonlySet<string> = new Set([
  'Deployment',
  'StatefulSet',
  'ReplicaSet',
  'ReplicationController',
]);

export const storedKinds: ReadonlyMap<string, StoredKind> = new Map([
  ...group('v1', 'Pod ReplicationController Service Endpoints ConfigMap Secret PersistentVolumeClaim'),
  ...group('v1', 'Namespace PersistentVolume', CLUSTER),
  ...group('v1', 'ServiceAccount'),
  ...group('v1', 'LimitRange ResourceQuota', INERT),
  ...group('apps/v1', 'Deployment StatefulSet DaemonSet ReplicaSet'),
  ...group('batch/v1', 'Job CronJob'),
  ...group('autoscaling/v2', 'HorizontalPodAutoscaler'),
  ...group('policy/v1', 'PodDisruptionBudget'),
  ...group('discovery.k8s.io/v1', 'EndpointSlice'),
  ...group('networking.k8s.io/v1', 'Ingress NetworkPolicy'),
  ...group('networking.k8s.io/v1', 'IngressClass', { ...CLUSTER, ...INERT }),
  ...group('gateway.networking.k8s.io/v1', 'Gateway HTTPRoute'),
  ...group('scheduling.k8s.io/v1', 'PriorityClass', CLUSTER),
  ...group('storage.k8s.io/v1', 'StorageClass', { ...CLUSTER, ...INERT }),
  ...group('rbac.authorization.k8s.io/v1', 'RoleBinding'),
  ...group('rbac.authorization.k8s.io/v1', 'ClusterRoleBinding', CLUSTER),
  ...group('rbac.authorization.k8s.io/v1', 'Role', INERT),
  ...group('rbac.authorization.k8s.io/v1', 'ClusterRole', { ...CLUSTER, ...INERT }),
]);
