/** What becomes of each kind of object that no reader takes: it is not applicable, skipped with a warning, or refused. */
import { nearestName } from '../../../base/nearest-name.ts';
import type { Field } from '../field.ts';

export const workloadKinds: ReadonlySet<string> = new Set([
  'StatefulSet',
  'Deployment',
  'DaemonSet',
  'ReplicaSet',
  'ReplicationController',
  'CronJob',
  'Job',
  'Pod',
]);

/** The kinds that workloads use, or that change them. */
export const supportingKinds: ReadonlySet<string> = new Set([
  'ConfigMap',
  'Secret',
  'PersistentVolumeClaim',
  'PersistentVolume',
  'HorizontalPodAutoscaler',
  'PodDisruptionBudget',
  'PriorityClass',
  'Namespace',
]);

const BUILT_IN_GROUPS = new Set([
  ...['', 'core', 'apps', 'batch', 'extensions', 'policy', 'autoscaling'],
  ...[
    ...['networking', 'discovery', 'gateway.networking', 'rbac.authorization', 'storage', 'scheduling'],
    ...['apiextensions', 'admissionregistration', 'apiregistration', 'certificates', 'coordination'],
    ...['flowcontrol.apiserver', 'node', 'events', 'resource', 'settings'],
  ].map((name) => `${name}.k8s.io`),
]);

function reasons(table: Readonly<Record<string, string>>): ReadonlyMap<string, string> {
  return new Map(
    Object.entries(table).flatMap(([names, reason]) => names.split(' ').map((name) => [name, reason])),
  );
}

export const NO_API = "pods have no access to Kubernetes' API";
export const NO_RIGHTS =
  "it gives no rights: swarmd's own roles apply, and pods have no access to Kubernetes' API";

/** What would extend Kubernetes' API. An application that brings one of these expects something that it does not get. */
const EXTENSIONS = reasons({
  'CustomResourceDefinition ThirdPartyResource': 'swarmd has no custom resources, so no operator can use it',
  'MutatingWebhookConfiguration ValidatingWebhookConfiguration': 'swarmd calls no admission webhooks',
  'ValidatingAdmissionPolicy ValidatingAdmissionPolicyBinding MutatingAdmissionPolicy MutatingAdmissionPolicyBinding':
    'swarmd enforces no admission policies; limit deployers with `swarmd grant`',
  APIService: 'swarmd serves no further API groups',
});

const NOT_APPLICABLE = reasons({
  'Role ClusterRole': NO_RIGHTS,
  'FlowSchema PriorityLevelConfiguration Lease CertificateSigningRequest ClusterTrustBundle': NO_API,
  PodSecurityPolicy: 'grants decide what a pod may do',
  'Event ControllerRevision ComponentStatus Node CSINode VolumeAttachment':
    'it records the state of another cluster',
  'StorageClass CSIDriver CSIStorageCapacity VolumeAttributesClass':
    "claims become volumes on the nodes' disks",
  'IngressClass GatewayClass ReferenceGrant': "swarmd's own router serves all routes",
  'ResourceClaim ResourceClaimTemplate ResourceSlice DeviceClass': 'swarmd allocates no devices by claims',
  'ServiceCIDR IPAddress': "the stack's network has its own subnet",
  'Workload PodGroup': 'tasks are placed one by one',
  RuntimeClass: "a pod's runtimeClassName names a runtime of the engine",
  PodTemplate: 'it runs nothing',
  ResourceQuota: 'limit a stack with `swarmd quota`',
});

/** Why objects of a built-in kind have no effect. */
export function whyInert(kind: string): string | undefined {
  return NOT_APPLICABLE.get(kind);
}

/** Custom resources that only configure an add-on, by the end of their group. The workloads run without it. */
const ADD_ONS = reasons({
  'monitoring.coreos.com monitoring.googleapis.com operator.victoriametrics.com azmonitoring.coreos.com':
    'a Prometheus operator',
  'grafana.integreatly.org integreatly.org monitoring.grafana.com': 'a Grafana operator',
  'istio.io': 'Istio',
  'linkerd.io smi-spec.io': 'a service mesh',
  'consul.hashicorp.com': 'Consul',
  'cert-manager.io certmanager.k8s.io': 'cert-manager',
  'gke.io cloud.google.com': 'GKE',
  'k8s.aws k8s.amazonaws.com': 'EKS',
  'aadpodidentity.k8s.io': 'AKS',
  'kueue.x-k8s.io scheduling.x-k8s.io scheduling.volcano.sh': 'a batch scheduler',
  'autoscaling.k8s.io': 'the vertical pod autoscaler',
  'keda.sh': 'KEDA',
  'karpenter.sh': 'Karpenter',
  'traefik.io traefik.containo.us': 'Traefik',
  'konghq.com getambassador.io projectcontour.io k8s.nginx.org gateway.envoyproxy.io':
    'an ingress controller',
  'gateway.networking.k8s.io gateway.networking.x-k8s.io': 'a gateway controller',
  'route.openshift.io security.openshift.io image.openshift.io console.openshift.io': 'OpenShift',
  'cilium.io projectcalico.org k8s.cni.cncf.io metallb.io': 'a network plugin',
  'externaldns.k8s.io': 'ExternalDNS',
  'external-secrets.io bitnami.com secrets-store.csi.x-k8s.io secrets.hashicorp.com': 'a secrets operator',
  'kyverno.io gatekeeper.sh': 'a policy engine',
  'snapshot.storage.k8s.io velero.io': 'a backup controller',
  'flagger.app': 'Flagger',
  'app.k8s.io': 'the application controller',
});

/** Kinds of those groups for which the add-on would start pods. */
const RUNS_PODS = new Set([
  ...['Prometheus', 'PrometheusAgent', 'Alertmanager', 'ThanosRuler', 'Grafana', 'GrafanaAgent'],
  ...[
    'VMAgent',
    'VMAlert',
    'VMAlertmanager',
    'VMAuth',
    'VMCluster',
    'VMSingle',
    'IstioOperator',
    'ScaledJob',
  ],
]);

export function groupOf(apiVersion: string): string {
  return apiVersion.slice(0, Math.max(0, apiVersion.indexOf('/')));
}

/** Whether the group is one of Kubernetes itself, so that a kind such as `Service` has its usual meaning. */
export function isBuiltIn(apiVersion: string): boolean {
  return BUILT_IN_GROUPS.has(groupOf(apiVersion));
}

function addOnOf(group: string): string | undefined {
  const parts = group.split('.');
  return parts.map((_, index) => ADD_ONS.get(parts.slice(index).join('.'))).find(Boolean);
}

/** Reports or refuses an object of a kind that is not among `readKinds`, or that is a custom resource. */
export function dismissObject(
  field: Field,
  kind: string,
  apiVersion: string,
  readKinds: ReadonlySet<string>,
): void {
  const reason = isBuiltIn(apiVersion) ? NOT_APPLICABLE.get(kind) : undefined;
  const addOn = addOnOf(groupOf(apiVersion));
  const extension = isBuiltIn(apiVersion) ? EXTENSIONS.get(kind) : undefined;
  if (reason !== undefined) field.notApplicable(reason);
  else if (extension !== undefined) field.ignore(extension);
  else if (kind === 'LimitRange')
    field.ignore('its defaults are not applied; set requests and limits on the containers');
  else if (kind === 'PodPreset') field.ignore('it is not applied; put its settings into the pods');
  else if (addOn !== undefined && !RUNS_PODS.has(kind))
    field.ignore(`it configures ${addOn}, which swarmd does not have`);
  else if (isBuiltIn(apiVersion)) {
    const meant = nearestName(kind, [...readKinds, ...NOT_APPLICABLE.keys(), ...EXTENSIONS.keys()]);
    const advice = meant === null ? 'remove it from the files' : `did you mean ${meant}?`;
    throw field.error(`swarmd does not know the kind ${kind} of ${apiVersion}; ${advice}`);
  } else {
    throw field.error(
      `${kind} of ${apiVersion} is a custom resource, and swarmd has neither those nor their operators; remove it, or replace it with the Deployments and StatefulSets that the operator would create`,
    );
  }
}
