/** Finds the PersistentVolumeClaims of volumes, their data and their users, and says when a pod must wait. */
import { CLAIM, isLocalClaim, usesClaim, volumeAt } from '../../model/kubernetes/claims.ts';
import type { KubernetesObject } from '../../model/kubernetes/objects.ts';
import { STACK_LABEL, type Task } from '../../model/objects.ts';
import { type LocalVolume, localVolumes } from '../../model/placement/local-volumes.ts';
import { holdsPlace } from '../../model/task-state.ts';
import { clusterSupports } from './feature-levels.ts';
import { kubernetesIndex } from './kubernetes-index.ts';
import { lookup } from './reverse-index.ts';
import type { StateView } from './view.ts';
import { volumeIndex, wasSetAside } from './volume-index.ts';
import { holderOf } from './volume-locations.ts';
import type { NodeId } from '../../model/ids.ts';

/** Keys that no volume's name can be. */
const [ANY, DELETED, WITH_POLICY] = ['*', '*deleted', '*policy'];

const objects = lookup('kubernetesObject', (one) => [
  ...(isLocalClaim(one) ? [ANY, volumeAt(one)] : []),
  ...(one.deletedAt === undefined ? [] : [DELETED]),
  ...(one.policy === undefined ? [] : [WITH_POLICY]),
]);

/**
 * Below this level, a StatefulSet's claims are only views, and a deleted claim leaves its volume as it
 * is.
 */
export function storesClaims(view: StateView): boolean {
  return clusterSupports(view, 'claims');
}

export function claimOfVolume(view: StateView, name: string): KubernetesObject | undefined {
  return objects(view, name)[0];
}

export function localClaims(view: StateView): KubernetesObject[] {
  return objects(view, ANY);
}

export function claimsWithPolicies(view: StateView): KubernetesObject[] {
  return objects(view, WITH_POLICY);
}

/** The claims and Namespaces whose deletion has begun. */
export function terminatingObjects(view: StateView): KubernetesObject[] {
  return objects(view, DELETED);
}

/** The workloads of all stacks that have this claim. */
export function claimUsers(view: StateView, claim: KubernetesObject): KubernetesObject[] {
  return view
    .derived(kubernetesIndex)
    .ofNamespace(claim.namespace)
    .filter((one) => one.service !== undefined && usesClaim(one, claim));
}

/** Whether a node has a volume of this name, or a task was sent to create one. */
export function mayHaveData(view: StateView, name: string): boolean {
  const index = view.derived(volumeIndex);
  return (
    (index.reporters.has(name) && !wasSetAside(view, name)) ||
    index.records(name).some(({ abandoned }) => abandoned !== true)
  );
}

export function mountsClaim(view: StateView, task: Task, claim: KubernetesObject): boolean {
  if (isLocalClaim(claim)) return localVolumes(task).some(({ name }) => name === volumeAt(claim));
  const owner = view.derived(kubernetesIndex).ownerOf(task.serviceAnnotations.name);
  return claim.kind === CLAIM && owner !== undefined && usesClaim(owner, claim);
}

/**
 * A claim of the task that is being deleted. The task gets no node until the claim's other pods have
 * stopped.
 */
export function terminatingClaimOf(view: StateView, task: Task): KubernetesObject | undefined {
  return terminatingObjects(view).find((claim) => mountsClaim(view, task, claim));
}

/** What a pod must wait for, because of its claims, before it is assigned to the node; null if nothing. */
export function claimHold(view: StateView, task: Task, nodeId: NodeId): string | null {
  if (view.count('kubernetesObject') === 0 || !storesClaims(view)) return null;
  const deleted = terminatingClaimOf(view, task);
  if (deleted !== undefined) return `the claim ${deleted.name} is being deleted`;
  const owner = view.derived(kubernetesIndex).ownerOf(task.serviceAnnotations.name);
  if (owner === undefined) return null;
  // A template gives a replica a new claim, and so do files for a claim that they only name.
  const needsClaim = owner.fromFiles === undefined || owner.claimPlaces !== undefined;
  for (const volume of localVolumes(task)) {
    const claim = claimOfVolume(view, volume.name);
    if (claim === undefined && needsClaim && !volume.isPerSlot && wasSetAside(view, volume.name))
      return `the claim of ${volume.name} was deleted; create it again`;
    if (claim === undefined) continue;
    const elsewhere = otherHolder(view, task, volume, nodeId);
    if (elsewhere !== undefined) return `the claim ${claim.name} has its data on node ${elsewhere}`;
    if (
      [...view.tasksOfNode(nodeId)].some(
        (one) => isLeaving(view, one, owner) && mountsClaim(view, one, claim),
      )
    )
      return `a deleted pod still uses the claim ${claim.name}`;
  }
  return null;
}

/**
 * A service whose constraints exclude the node of a volume gets an empty one. A claim's new user must
 * not.
 */
function otherHolder(view: StateView, task: Task, volume: LocalVolume, nodeId: string): string | undefined {
  const isFirst = task.nodeId === '' && (task.slot <= 1 || volume.isPerSlot);
  if (!isFirst || view.get('volume', volume.id) !== undefined) return undefined;
  const holders = view
    .derived(volumeIndex)
    .records(volume.name)
    .flatMap((one) =>
      one.user?.service === task.serviceAnnotations.name ? [] : (holderOf(view, one) ?? []),
    );
  return holders.some(({ id }) => id === nodeId) ? undefined : holders[0]?.description.hostname;
}

/**
 * A workload that returns in another stack has another service, which would not wait for the earlier
 * pods.
 */
function isLeaving(view: StateView, task: Task, { stack }: KubernetesObject): boolean {
  return (
    task.serviceAnnotations.labels[STACK_LABEL] !== stack &&
    view.get('service', task.serviceId)?.pendingDelete === true &&
    holdsPlace(task)
  );
}
