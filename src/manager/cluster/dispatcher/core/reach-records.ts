/** What stored Kubernetes objects and `reach` grants add to the records that nodes get (ADR 118). */
import { deepEqual } from '../../../../base/deep-equal.ts';
import type { NetworkId } from '../../../../model/ids.ts';
import type { Task } from '../../../../model/objects.ts';
import type { ServiceRecord } from '../../../../model/session/messages.ts';
import { kubernetesIndex } from '../../../state/kubernetes-index.ts';
import { offerOf, type PodNetworks, reachIndex } from '../../../state/reach-index.ts';
import type { StateView } from '../../../state/view.ts';

/** The members of a service's record that the object decides from which it is derived. */
export function ownerRecordOf(view: StateView, service: string): Partial<ServiceRecord> {
  const owner = view.derived(kubernetesIndex).ownerOf(service);
  if (owner === undefined) return {};
  return { namespace: owner.namespace, ...(owner.kind === 'Service' && { offer: offerOf(owner) }) };
}

/** Whether the task's packets to other stacks may leave by another network than its stack's. */
export function hasSecondAddress(view: StateView, task: Task): boolean {
  if (task.networks.length < 2) return false;
  const { networks } = view.derived(reachIndex);
  return task.networks.some(({ networkId, address }) => address !== '' && networks.has(networkId));
}

/** The networks whose records differ. */
export function changedReach(before: PodNetworks, after: PodNetworks): NetworkId[] {
  if (before === after) return [];
  return [...new Set([...before.keys(), ...after.keys()])].filter(
    (id) => !deepEqual(before.get(id), after.get(id)),
  );
}
