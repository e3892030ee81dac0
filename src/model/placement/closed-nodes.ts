/** The nodes on which a global service keeps the task that it has, but starts no new one. */
import { isKubernetesPod } from '../network/reach.ts';
import type { ClusterNode, Service } from '../objects.ts';
import { releasedTemplate } from '../status/dependency-status.ts';
import { barringTaint, matchesExclusive, type Taint } from './taints.ts';

/** Whether it is a DaemonSet, whose pods tolerate a cordon as in Kubernetes. */
export function startsOnPausedNodes({ spec }: Service): boolean {
  return spec.mode.kind === 'global' && isKubernetesPod(spec.task);
}

/**
 * Returns a predicate for the nodes that are paused, ruled out by taints or without the service's runtime.
 * An update skips them, so nothing may wait for their tasks.
 * @param clusterTaints the taints of all nodes.
 */
export function closedNodeCheck(
  service: Service,
  clusterTaints: Iterable<Taint>,
): (node: ClusterNode) => boolean {
  const { placement, runtime } = releasedTemplate(service).task;
  const { tolerations } = placement;
  const isExclusive = matchesExclusive(clusterTaints, tolerations);
  return ({ spec: { taints, availability }, description }) =>
    (availability === 'pause' && !startsOnPausedNodes(service)) ||
    !description.runtimes.includes(runtime) ||
    barringTaint(taints, tolerations) !== undefined ||
    (isExclusive && !matchesExclusive(taints, tolerations));
}

/** The ids of the nodes that {@link closedNodeCheck} accepts. `nodes` are all nodes of the cluster. */
export function closedNodeIds(service: Service, nodes: readonly ClusterNode[]): Set<string> {
  const taints = nodes.flatMap(({ spec }) => spec.taints ?? []);
  return new Set(nodes.filter(closedNodeCheck(service, taints)).map(({ id }) => id));
}
