/** Namespaces, and the cluster's addresses. */
import { utcText } from '../../../../model/cron.ts';
import type { KubernetesObject } from '../../../../model/kubernetes/objects.ts';
import { type ClusterNode, isNodeUp } from '../../../../model/objects.ts';
import { storedView, uidOf, type View } from './view.ts';

const NAME_LABEL = 'kubernetes.io/metadata.name';
/** A load balancer lists this many of the nodes, although all accept its connections. */
const ADDRESSES_MAX = 8;

export function entryAddresses(nodes: Iterable<ClusterNode>): string[] {
  const addresses = [...nodes].filter(isNodeUp).map(({ status }) => status.address);
  return [...new Set(addresses)].filter(Boolean).sort().slice(0, ADDRESSES_MAX);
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
