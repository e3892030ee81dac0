/**
 * The values that Kubernetes 1.34 gives to fields that are not set. Clients such as `kubectl describe` rely on them.
 * Invariant: each means what the translator assumes where the field is missing.
 */
import { isObject } from '../../../../base/is-object.ts';
import {
  type KubernetesDocument,
  listAt,
  type Members,
  membersAt,
  valueAt,
} from '../../../../model/kubernetes/document.ts';
import { withoutStringData } from '../../../../stacks/formats/kubernetes/apply/merge.ts';
import { conform, zeroOf } from './conform.ts';
import type { Shape, StructShape } from './shapes.ts';

/** A struct of a private copy. Its keys are the schema's. */
type Draft = Record<string, unknown>;

const FILE_MODE = { defaultMode: 0o644 };
const QUARTER = { maxSurge: '25%', maxUnavailable: '25%' };
const RBAC = 'rbac.authorization.k8s.io';

/** By the name of the struct. The schema's own defaults come on top. */
const CONSTANTS: Readonly<Record<string, Members>> = {
  PodSpec: {
    dnsPolicy: 'ClusterFirst',
    restartPolicy: 'Always',
    schedulerName: 'default-scheduler',
    securityContext: {},
    terminationGracePeriodSeconds: 30,
  },
  Container: { terminationMessagePath: '/dev/termination-log', terminationMessagePolicy: 'File' },
  Probe: { timeoutSeconds: 1, periodSeconds: 10, successThreshold: 1, failureThreshold: 3 },
  HTTPGetAction: { path: '/', scheme: 'HTTP' },
  SleepAction: { seconds: 0 },
  GRPCAction: { service: '' },
  ObjectFieldSelector: { apiVersion: 'v1' },
  ResourceFieldSelector: { divisor: '0' },
  SecretVolumeSource: FILE_MODE,
  ConfigMapVolumeSource: FILE_MODE,
  DownwardAPIVolumeSource: FILE_MODE,
  ProjectedVolumeSource: FILE_MODE,
  ServiceAccountTokenProjection: { expirationSeconds: 3600 },
  HostPathVolumeSource: { type: '' },
  PersistentVolumeClaimSpec: { volumeMode: 'Filesystem' },
  PersistentVolumeSpec: { persistentVolumeReclaimPolicy: 'Retain', volumeMode: 'Filesystem' },
  ServiceSpec: { type: 'ClusterIP', sessionAffinity: 'None' },
  EndpointPort: { protocol: 'TCP' },
  Secret: { type: 'Opaque' },
  NamespaceSpec: { finalizers: ['kubernetes'] },
  ReplicationControllerSpec: { replicas: 1 },
  ReplicaSetSpec: { replicas: 1 },
  DeploymentSpec: { replicas: 1, revisionHistoryLimit: 10, progressDeadlineSeconds: 600 },
  DeploymentStrategy: { type: 'RollingUpdate' },
  RollingUpdateDeployment: QUARTER,
  DaemonSetSpec: { revisionHistoryLimit: 10 },
  DaemonSetUpdateStrategy: { type: 'RollingUpdate' },
  RollingUpdateDaemonSet: { maxSurge: 0, maxUnavailable: 1 },
  StatefulSetSpec: {
    replicas: 1,
    revisionHistoryLimit: 10,
    podManagementPolicy: 'OrderedReady',
    persistentVolumeClaimRetentionPolicy: {},
  },
  StatefulSetPersistentVolumeClaimRetentionPolicy: { whenDeleted: 'Retain', whenScaled: 'Retain' },
  RollingUpdateStatefulSetStrategy: { partition: 0 },
  PodFailurePolicyOnPodConditionsPattern: { status: 'True' },
  CronJobSpec: {
    concurrencyPolicy: 'Allow',
    suspend: false,
    successfulJobsHistoryLimit: 3,
    failedJobsHistoryLimit: 1,
  },
  HorizontalPodAutoscalerSpec: {
    minReplicas: 1,
    metrics: [
      {
        type: 'Resource',
        resource: { name: 'cpu', target: { type: 'Utilization', averageUtilization: 80 } },
      },
    ],
  },
  NetworkPolicyPort: { protocol: 'TCP' },
  IngressClassParametersReference: { scope: 'Cluster' },
  PriorityClass: { preemptionPolicy: 'PreemptLowerPriority', value: 0 },
  StorageClass: { reclaimPolicy: 'Delete', volumeBindingMode: 'Immediate' },
};

function fill(draft: unknown, values: Members): void {
  if (!isObject(draft)) return;
  for (const [key, value] of Object.entries(values))
    (draft as Draft)[key] ??= typeof value === 'object' ? structuredClone(value) : value;
}

function draftsAt(value: unknown, ...keys: readonly string[]): Draft[] {
  return listAt(valueAt(value, ...keys)) as Draft[];
}

function rolling(strategy: Draft): void {
  if (strategy.type === 'RollingUpdate') strategy.rollingUpdate ??= {};
}

function pullPolicyOf(image: unknown): string {
  if (typeof image !== 'string') return 'IfNotPresent';
  const [name = '', digest] = image.split('@');
  const tag = /:([^:/]+)$/.exec(name)?.[1] ?? (digest === undefined ? 'latest' : '');
  return tag === 'latest' ? 'Always' : 'IfNotPresent';
}

/** These apply to a Pod, and not to a template. */
function pod({ spec }: Draft): void {
  fill(spec, { enableServiceLinks: true });
  for (const container of [...draftsAt(spec, 'containers'), ...draftsAt(spec, 'initContainers')]) {
    const resources = container.resources as Draft;
    if (isObject(resources.limits))
      resources.requests = { ...resources.limits, ...membersAt(resources.requests) };
    if (valueAt(spec, 'hostNetwork') !== true) continue;
    for (const port of draftsAt(container, 'ports')) port.hostPort ??= port.containerPort;
  }
}

/** These apply to a Job, and not to the template of a CronJob. */
function job({ spec }: Draft): void {
  const has = (key: string): boolean => valueAt(spec, key) !== undefined;
  fill(spec, {
    ...(!has('parallelism') && { completions: 1 }),
    parallelism: 1,
    backoffLimit: has('backoffLimitPerIndex') ? 2 ** 31 - 1 : 6,
    completionMode: 'NonIndexed',
    suspend: false,
    manualSelector: false,
    podReplacementPolicy: has('podFailurePolicy') ? 'Failed' : 'TerminatingOrFailed',
  });
}

function service(spec: Draft): void {
  const { type, clusterIP } = spec;
  if (spec.sessionAffinity === 'None') delete spec.sessionAffinityConfig;
  else if (valueAt(spec, 'sessionAffinityConfig', 'clientIP', 'timeoutSeconds') === undefined)
    spec.sessionAffinityConfig = { clientIP: { timeoutSeconds: 10_800 } };
  if (type === 'ExternalName') return;
  fill(spec, {
    internalTrafficPolicy: 'Cluster',
    ipFamilies: ['IPv4'],
    ipFamilyPolicy: 'SingleStack',
    ...(clusterIP !== undefined && { clusterIPs: [clusterIP] }),
    ...((type !== 'ClusterIP' || spec.externalIPs !== undefined) && { externalTrafficPolicy: 'Cluster' }),
    ...(type === 'LoadBalancer' && { allocateLoadBalancerNodePorts: true }),
  });
}

function scalingBehavior(behavior: Draft): void {
  const percent = { type: 'Percent', value: 100, periodSeconds: 15 };
  fill(behavior, { scaleUp: {}, scaleDown: {} });
  const policies = [{ type: 'Pods', value: 4, periodSeconds: 15 }, percent];
  fill(behavior.scaleUp, { stabilizationWindowSeconds: 0, selectPolicy: 'Max', policies });
  fill(behavior.scaleDown, { selectPolicy: 'Max', policies: [percent] });
}

function secret(draft: Draft): void {
  draft.data = membersAt(withoutStringData(draft as KubernetesDocument), 'data');
  delete draft.stringData;
}

/** The defaults that depend on other fields, by the name of the struct. They run before those of its members. */
const RULES: Readonly<Record<string, (draft: Draft) => void>> = {
  Pod: pod,
  Job: job,
  ServiceSpec: service,
  Secret: secret,
  HorizontalPodAutoscalerBehavior: scalingBehavior,
  DeploymentStrategy: rolling,
  DaemonSetUpdateStrategy: rolling,
  PodSpec: (spec) => {
    spec.serviceAccountName ??= spec.serviceAccount;
    spec.serviceAccount = spec.serviceAccountName;
  },
  Container: (container) => fill(container, { imagePullPolicy: pullPolicyOf(container.image) }),
  Volume: (volume) => {
    if (Object.keys(volume).every((key) => key === 'name')) volume.emptyDir = {};
  },
  ServicePort: (port) => fill(port, { targetPort: port.port }),
  Namespace: ({ metadata }) => {
    const draft = metadata as Draft;
    draft.labels = { ...membersAt(draft.labels), 'kubernetes.io/metadata.name': draft.name ?? '' };
  },
  ReplicationControllerSpec: (spec) =>
    fill(spec, { selector: valueAt(spec, 'template', 'metadata', 'labels') }),
  StatefulSetSpec: (spec) => {
    for (const claim of draftsAt(spec, 'volumeClaimTemplates'))
      Object.assign(claim, { apiVersion: 'v1', kind: 'PersistentVolumeClaim', status: { phase: 'Pending' } });
  },
  StatefulSetUpdateStrategy: (strategy) => {
    if (strategy.type === undefined) fill(strategy, { type: 'RollingUpdate', rollingUpdate: {} });
  },
  EndpointSlice: (slice) => {
    for (const port of draftsAt(slice, 'ports')) fill(port, { name: '' });
  },
  NetworkPolicySpec: (spec) =>
    fill(spec, { policyTypes: spec.egress === undefined ? ['Ingress'] : ['Ingress', 'Egress'] }),
  LimitRangeItem: (item) => {
    if (item.type !== 'Container') return;
    item.default = { ...membersAt(item.max), ...membersAt(item.default) };
    item.defaultRequest = {
      ...membersAt(item.min),
      ...membersAt(item.default),
      ...membersAt(item.defaultRequest),
    };
  },
  RoleRef: (reference) => {
    reference.apiGroup ||= RBAC;
  },
  Subject: (subject) => {
    if (subject.kind !== 'ServiceAccount') subject.apiGroup ??= RBAC;
  },
};

function applyDefaults(value: unknown, shape: Shape): void {
  if (shape.kind === 'list') for (const item of listAt(value)) applyDefaults(item, shape.item);
  if (shape.kind !== 'struct' || !isObject(value)) return;
  fill(value, CONSTANTS[shape.name] ?? {});
  RULES[shape.name]?.(value);
  for (const [key, member] of shape.members) {
    // The schema also states zero values as defaults, which stand for a missing field.
    if (member.default && !isObject(member.default)) (value as Draft)[key] ??= member.default;
    applyDefaults(value[key], member.shape);
  }
}

/**
 * Generated clients fail on a whole list if one object lacks a required field. Go writes such a text or list
 * even if it is empty, and validation takes an empty one for a missing one.
 */
function addRequired(value: unknown, shape: Shape): void {
  if (shape.kind === 'list') for (const item of listAt(value)) addRequired(item, shape.item);
  if (shape.kind !== 'struct' || !isObject(value)) return;
  for (const [key, { isRequired, shape: own }] of shape.members) {
    if (isRequired && (own.kind === 'string' || own.kind === 'list')) (value as Draft)[key] ??= zeroOf(own);
    addRequired(value[key], own);
  }
}

/** @param conformed a result of {@link conform} that nothing else refers to; it is changed. */
export function withDefaults(conformed: Members, shape: StructShape): Members {
  applyDefaults(conformed, shape);
  const { value } = conform(conformed, shape, 'object');
  addRequired(value, shape);
  return value;
}
