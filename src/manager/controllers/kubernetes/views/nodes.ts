/** Nodes, and the spec that a changed Node asks for (ADR 151). */
import { compact } from '../../../../base/compact.ts';
import { deepEqual } from '../../../../base/deep-equal.ts';
import { tryParseJson } from '../../../../base/json.ts';
import { utcText } from '../../../../model/cron.ts';
import {
  type KubernetesDocument,
  listAt,
  type Members,
  membersAt,
  valueAt,
} from '../../../../model/kubernetes/document.ts';
import { type ClusterNode, isNodeUp, stateSince } from '../../../../model/objects.ts';
import { normalArchitecture } from '../../../../model/placement/platform.ts';
import { type Taint } from '../../../../model/placement/taints.ts';
import type { NodeSpec } from '../../../../model/spec.ts';
import { headlineOf } from '../../../../model/status/node-conditions.ts';
import { isNodeProperty } from '../../../../stacks/formats/kubernetes/placement/node-selector.ts';
import { isConditionTaint } from '../../../../stacks/formats/kubernetes/placement/outages.ts';
import { forbiddenField } from '../schema/causes.ts';
import type { StatusCause } from '../schema/status.ts';
import { labelsAt, textAt, unlessEmpty } from './fields.ts';
import { condition, type View } from './view.ts';
import { EFFECT_NAMES, effectNamed } from '../../../../model/kubernetes/tolerations.ts';

/** The annotation of a node's spec that has the Node's `managedFields`. No client can name this key. */
const MANAGERS_KEY = 'swarmd:managed-fields';
const WRITABLE =
  /^(?:metadata\.(?:labels|annotations|managedFields|resourceVersion)|spec\.(?:taints|unschedulable))$/;

function nodeConditions(node: ClusterNode): Members[] {
  const { status, description, meta } = node;
  const trouble = ['MemoryPressure', 'DiskPressure', 'NetworkUnavailable'].map((type) => {
    const found = description.conditions?.find((one) => one.type.replace('Inode', 'Disk') === type);
    // All callers share this view.
    return condition(type, found !== undefined, meta.createdAt, found?.reason, found && headlineOf(found));
  });
  const isUp = isNodeUp(node);
  const ready = condition('Ready', isUp, stateSince(node), isUp ? 'NodeReady' : 'NodeDown', status.message);
  return [...trouble, ready].map((one) => ({ ...one, lastHeartbeatTime: one['lastTransitionTime'] }));
}

export function nodeView(node: ClusterNode): View {
  const { id, meta, spec, description, status } = node;
  const { hostname, platform, resources, engineVersion, swarmdVersion } = description;
  const architecture = normalArchitecture(platform.architecture);
  const labels = {
    ...spec.labels,
    'kubernetes.io/hostname': hostname,
    'kubernetes.io/os': platform.os,
    'kubernetes.io/arch': architecture,
    [`node-role.kubernetes.io/${spec.role === 'manager' ? 'control-plane' : 'worker'}`]: '',
  };
  const capacity = compact({
    cpu:
      resources.nanoCpus % 1e9 === 0
        ? String(resources.nanoCpus / 1e9)
        : `${Math.round(resources.nanoCpus / 1e6)}m`,
    memory: `${Math.floor(resources.memoryBytes / 1024)}Ki`,
    'nvidia.com/gpu': resources.generic['gpu']?.toString(),
  });
  const taints = (spec.taints ?? []).map(({ key, value, effect }) =>
    compact({ key, value: value || undefined, effect: EFFECT_NAMES[effect] }),
  );
  const { [MANAGERS_KEY]: managers = '[]', ...annotations } = spec.annotations ?? {};
  const document = {
    apiVersion: 'v1',
    kind: 'Node',
    metadata: {
      name: hostname,
      uid: id,
      creationTimestamp: utcText(meta.createdAt),
      labels,
      ...compact({
        annotations: unlessEmpty(annotations),
        managedFields: unlessEmpty(listAt(tryParseJson(managers))),
      }),
    },
    spec: compact({
      unschedulable: spec.availability !== 'active' || undefined,
      taints: unlessEmpty(taints),
    }),
    status: {
      capacity,
      allocatable: capacity,
      conditions: nodeConditions(node),
      addresses: [
        { type: 'InternalIP', address: status.address },
        { type: 'Hostname', address: hostname },
      ],
      nodeInfo: {
        machineID: id,
        containerRuntimeVersion: engineVersion && `docker://${engineVersion}`,
        kubeletVersion: `swarmd-${swarmdVersion}`,
        operatingSystem: platform.os,
        architecture,
        // The schema requires these, and nodes do not report them.
        ...{ bootID: '', systemUUID: '', kernelVersion: '', osImage: '', kubeProxyVersion: '' },
      },
    },
  };
  // A machine that has joined again has the name, and not its former node.
  return { document, stack: '', order: (isNodeUp(node) ? 0 : 1e13) - meta.createdAt };
}

function taintsOf(document: KubernetesDocument): Taint[] {
  return listAt(document, 'spec', 'taints').map((taint) => ({
    key: textAt(taint, 'key'),
    value: textAt(taint, 'value'),
    effect: effectNamed(textAt(taint, 'effect')) ?? 'no-schedule',
  }));
}

/** The parameter of `node.update` after which the node is served as `document`. */
export function nodeSpecOf(spec: NodeSpec, document: KubernetesDocument): NodeSpec {
  const labels = [
    ...Object.entries(spec.labels).filter(([key]) => isNodeProperty(key)),
    ...Object.entries(labelsAt(document, 'metadata', 'labels')).filter(([key]) => !isNodeProperty(key)),
  ];
  // Only server-side apply needs the managers: to remove what its client has stopped sending.
  const managers = listAt(document, 'metadata', 'managedFields');
  const isApplied = managers.some((one) => valueAt(one, 'operation') === 'Apply');
  const cordoned = spec.availability === 'drain' ? 'drain' : 'pause';
  return {
    ...spec,
    availability: valueAt(document, 'spec', 'unschedulable') === true ? cordoned : 'active',
    labels: Object.fromEntries(labels),
    annotations: {
      ...document.metadata.annotations,
      ...(isApplied && { [MANAGERS_KEY]: JSON.stringify(managers) }),
    },
    taints: taintsOf(document),
  };
}

/** The changes that a node's spec cannot hold, or that would not have their usual effect. */
export function refusedChanges(before: KubernetesDocument, after: KubernetesDocument): StatusCause[] {
  const changed = (...path: readonly string[]): string[] =>
    Object.keys({ ...membersAt(before, ...path), ...membersAt(after, ...path) }).filter(
      (key) => !deepEqual(valueAt(before, ...path, key), valueAt(after, ...path, key)),
    );
  const fields = ['metadata', 'spec'].flatMap((part) => changed(part).map((key) => `${part}.${key}`));
  const known = new Set(taintsOf(before).map(({ key }) => key));
  return [
    ...fields
      .filter((field) => !WRITABLE.test(field))
      .map((field) => forbiddenField(field, 'only labels, annotations, taints and unschedulable can change')),
    ...changed('metadata', 'labels')
      .filter(isNodeProperty)
      .map((key) =>
        forbiddenField('metadata.labels', `${key} follows from the node's host or role; use another label`),
      ),
    ...taintsOf(after)
      .filter(({ key }) => isConditionTaint(key) && !known.has(key))
      .map(({ key }) =>
        forbiddenField(
          'spec.taints',
          `${key} is reserved; use "kubectl cordon", or "swarmd node update --availability drain"`,
        ),
      ),
  ];
}
