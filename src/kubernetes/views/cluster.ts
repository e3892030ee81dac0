/** Nodes and Namespaces. */
import { compact } from '../../base/compact.ts';
import { utcText } from '../../model/cron.ts';
import type { Members } from '../../model/kubernetes/document.ts';
import type { KubernetesObject } from '../../model/kubernetes/objects.ts';
import { type ClusterNode, isNodeUp, stateSince } from '../../model/objects.ts';
import { normalArchitecture } from '../../model/placement/platform.ts';
import { unlessEmpty } from './fields.ts';
import { condition, storedView, uidOf, type View } from './view.ts';

const EFFECTS = {
  'no-schedule': 'NoSchedule',
  'prefer-no-schedule': 'PreferNoSchedule',
  'no-execute': 'NoExecute',
};
const NAME_LABEL = 'kubernetes.io/metadata.name';
/** A load balancer lists this many of the nodes, although all accept its connections. */
const ADDRESSES_MAX = 8;

export function entryAddresses(nodes: Iterable<ClusterNode>): string[] {
  const addresses = [...nodes].filter(isNodeUp).map(({ status }) => status.address);
  return [...new Set(addresses)].filter(Boolean).sort().slice(0, ADDRESSES_MAX);
}

function nodeConditions(node: ClusterNode): Members[] {
  const { status, description, meta } = node;
  const trouble = ['MemoryPressure', 'DiskPressure', 'NetworkUnavailable'].map((type) => {
    const found = description.conditions?.find((one) => one.type.replace('Inode', 'Disk') === type);
    return condition(type, found !== undefined, meta.createdAt, found?.reason, found?.message);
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
    compact({ key, value: value || undefined, effect: EFFECTS[effect] }),
  );
  const document = {
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { name: hostname, uid: id, creationTimestamp: utcText(meta.createdAt), labels },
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
      },
    },
  };
  // A machine that has joined again has the name, and not its former node.
  return { document, stack: '', order: (isNodeUp(node) ? 0 : 1e13) - meta.createdAt };
}

export function namespaceView(object: KubernetesObject): View {
  return storedView(object, { status: { phase: object.deletedAt === undefined ? 'Active' : 'Terminating' } });
}

/** A namespace that a stack uses, whether or not it is stored. It is the same for all stacks. */
export function usedNamespaceView(name: string, stack: string, createdAt: number): View {
  const metadata = {
    name,
    uid: uidOf('Namespace', name),
    creationTimestamp: utcText(createdAt),
    labels: { [NAME_LABEL]: name },
  };
  return {
    document: { apiVersion: 'v1', kind: 'Namespace', metadata, spec: {}, status: { phase: 'Active' } },
    stack,
    order: 1,
  };
}
