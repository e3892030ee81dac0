/** What an update may not change, and what it keeps without being told. Both objects have their defaults. */
import { deepEqual } from '../../../../base/deep-equal.ts';
import { listAt, type Members, membersAt, valueAt } from '../../../../model/kubernetes/document.ts';
import { parseQuantity } from '../../../../model/kubernetes/quantity.ts';
import { forbiddenField, invalidValue } from './causes.ts';
import { without, withValue } from './json.ts';
import type { StatusCause } from './status.ts';

type Rule = (before: Members, after: Members) => StatusCause[];

function fixed(fields: string, why = 'field is immutable'): Rule {
  return (before, after) =>
    fields.split(' ').flatMap((field) => {
      const [old, value] = [before, after].map((one) => valueAt(one, ...field.split('.')));
      return deepEqual(old, value) ? [] : [invalidValue(field, value, why)];
    });
}

/** @param essence the part of a spec that must stay. */
function fixedSpec(essence: (spec: Members, before: Members) => unknown, why: string, field = 'spec'): Rule {
  return (before, after) => {
    const old = membersAt(before.spec);
    return deepEqual(essence(old, old), essence(membersAt(after.spec), old))
      ? []
      : [forbiddenField(field, why)];
  };
}

const sealed: Rule = (before, after) =>
  ['immutable', 'data', 'binaryData']
    .filter((key) => before.immutable === true && !deepEqual(before[key], after[key]))
    .map((key) => forbiddenField(key, 'field is immutable when `immutable` is set'));

const STATEFUL_SET_MUTABLE = [
  'replicas',
  'ordinals',
  'template',
  'updateStrategy',
  'revisionHistoryLimit',
  'persistentVolumeClaimRetentionPolicy',
  'minReadySeconds',
];

const statefulSet = fixedSpec(
  (spec) => without(spec, ...STATEFUL_SET_MUTABLE),
  `updates to statefulset spec for fields other than ${STATEFUL_SET_MUTABLE.map((key) => `'${key}'`)
    .join(', ')
    .replace(/, (?=[^,]*$)/, ' and ')} are forbidden`,
);

/** What may change in the spec of a Pod, besides its images. */
export const POD_CHANGES: readonly string[] = ['activeDeadlineSeconds', 'tolerations', 'schedulingGates'];

const pod = fixedSpec(
  (spec) => ({
    ...without(spec, ...POD_CHANGES),
    containers: listAt(spec.containers).map((one) => without(membersAt(one), 'image')),
    initContainers: listAt(spec.initContainers).map((one) => without(membersAt(one), 'image')),
  }),
  'pod updates may not change fields other than `spec.containers[*].image`,`spec.initContainers[*].image`,`spec.activeDeadlineSeconds`,`spec.tolerations`',
);

/** A claim may get the volume and the class that it lacks. */
const claim = fixedSpec(
  (spec, before) => ({
    ...without(
      spec,
      'volumeAttributesClassName',
      ...['volumeName', 'storageClassName'].filter((key) => !(key in before)),
    ),
    resources: without(membersAt(spec.resources), 'requests'),
  }),
  'spec is immutable after creation except resources.requests and volumeAttributesClassName for bound claims',
);

const growing: Rule = (before, after) => {
  const field = 'spec.resources.requests.storage';
  const [old = 0n, size = 0n] = [before, after].map(
    (one) => parseQuantity((valueAt(one, ...field.split('.')) ?? '') as string)?.nanos,
  );
  return size < old ? [forbiddenField(field, 'field can not be less than previous value')] : [];
};

const VOLUME_MUTABLE = [
  'capacity',
  'accessModes',
  'claimRef',
  'persistentVolumeReclaimPolicy',
  'storageClassName',
  'mountOptions',
  'volumeAttributesClassName',
  'volumeMode',
  'nodeAffinity',
];

const volume: readonly Rule[] = [
  fixedSpec(
    (spec) => without(spec, ...VOLUME_MUTABLE),
    'spec.persistentvolumesource is immutable after creation',
    'spec.persistentvolumesource',
  ),
  fixed('spec.volumeMode'),
  (before, after) =>
    valueAt(before, 'spec', 'nodeAffinity') === undefined ? [] : fixed('spec.nodeAffinity')(before, after),
];

const address: Rule = (before, after) => {
  if ([before, after].some((one) => valueAt(one, 'spec', 'type') === 'ExternalName')) return [];
  const [old, value] = [before, after].map((one) => valueAt(one, 'spec', 'clusterIP'));
  // A Service that has no address yet cannot become headless either.
  const isKept = old === value || (old === undefined && value !== 'None');
  return isKept ? [] : [invalidValue('spec.clusterIPs[0]', value, 'may not change once set')];
};

const job: readonly Rule[] = [
  fixed(
    'spec.selector spec.completionMode spec.podFailurePolicy spec.backoffLimitPerIndex spec.managedBy spec.successPolicy spec.template',
  ),
  (before, after) =>
    valueAt(after, 'spec', 'completionMode') === 'Indexed' ? [] : fixed('spec.completions')(before, after),
];

const SELECTOR = [fixed('spec.selector')];
const BINDING = [fixed('roleRef', 'cannot change roleRef')];

const RULES: Readonly<Record<string, readonly Rule[]>> = {
  Deployment: SELECTOR,
  DaemonSet: SELECTOR,
  ReplicaSet: SELECTOR,
  StatefulSet: [statefulSet],
  Job: job,
  Pod: [pod],
  PersistentVolumeClaim: [claim, growing],
  PersistentVolume: volume,
  Service: [address],
  Secret: [fixed('type'), sealed],
  ConfigMap: [sealed],
  RoleBinding: BINDING,
  ClusterRoleBinding: BINDING,
  EndpointSlice: [fixed('addressType')],
  IngressClass: [fixed('spec.controller')],
  PriorityClass: [fixed('value preemptionPolicy')],
  StorageClass: [fixed('provisioner parameters reclaimPolicy volumeBindingMode')],
};

export function checkUpdate(before: Members, after: Members): StatusCause[] {
  return (RULES[before.kind as string] ?? []).flatMap((rule) => rule(before, after));
}

/** The fixed fields in which a view has the cluster's value, whatever was given. */
const OVERRIDDEN: Readonly<Record<string, readonly string[]>> = {
  Service: ['clusterIP', 'clusterIPs'],
  Job: ['selector'],
};

/** To state such a field again as it was given is no change. */
export function withShownValues(after: Members, shown: Members, given: Members): Members {
  return (OVERRIDDEN[shown.kind as string] ?? []).reduce((result, key) => {
    const stated = valueAt(after, 'spec', key);
    const isRepeated = stated !== undefined && deepEqual(stated, valueAt(given, 'spec', key));
    return isRepeated ? withValue(result, ['spec', key], valueAt(shown, 'spec', key)) : result;
  }, after);
}

function hasNodePorts({ type }: Members): boolean {
  return type === 'NodePort' || type === 'LoadBalancer';
}

/** A Service keeps its address and node ports, and loses what only its former type had, unless the update sets it. */
export function withAllocations(before: Members, after: Members): Members {
  const [old, given] = [membersAt(before.spec), membersAt(after.spec)];
  const outdated = [
    ...(given.type === 'ExternalName'
      ? ['clusterIP', 'clusterIPs', 'ipFamilies', 'ipFamilyPolicy', 'internalTrafficPolicy']
      : []),
    ...(given.type === 'LoadBalancer'
      ? []
      : ['allocateLoadBalancerNodePorts', 'loadBalancerClass', 'healthCheckNodePort']),
    ...(hasNodePorts(given) || given.externalIPs !== undefined ? [] : ['externalTrafficPolicy']),
  ].filter((key) => given.type !== old.type && deepEqual(given[key], old[key]));
  const kept =
    given.type === 'ExternalName' || old.clusterIP === undefined
      ? {}
      : { clusterIP: old.clusterIP, clusterIPs: old.clusterIPs };
  const [oldPorts, ports] = [
    listAt(old.ports).map((one) => membersAt(one)),
    listAt(given.ports).map((one) => membersAt(one)),
  ];
  const byName = new Map(oldPorts.map(({ name, nodePort }) => [name, nodePort]));
  const [allocated, stated] = [oldPorts, ports].map((list) => new Set(list.map(({ nodePort }) => nodePort)));
  const withNodePort = (port: Members): Members => {
    if (!hasNodePorts(given))
      return hasNodePorts(old) && allocated?.has(port.nodePort) === true ? without(port, 'nodePort') : port;
    const former = byName.get(port.name);
    return port.nodePort !== undefined || stated?.has(former) === true ? port : { ...port, nodePort: former };
  };
  return withValue(after, ['spec'], {
    ...kept,
    ...without(given, ...outdated),
    ports: ports.map(withNodePort),
  });
}
