/** What a change of a workload's service, rather than of its object, leaves undone. */
import { isScaledBy } from '../../../model/kubernetes/objects.ts';
import type { Service } from '../../../model/objects.ts';
import { kubernetesIndex } from '../../state/kubernetes-index.ts';
import type { StateView } from '../../state/view.ts';

/** An autoscaler is off while the stored workload has no replicas. `view` is the state before the change. */
export function scalingWarnings(view: StateView, { id, spec: { name, mode, autoscale } }: Service): string[] {
  const before = view.get('service', id)?.spec.mode;
  if (before?.kind !== 'replicated' || before.replicas > 0) return [];
  if (mode.kind !== 'replicated' || mode.replicas === 0 || autoscale !== undefined) return [];
  const index = view.derived(kubernetesIndex);
  const workload = index.ownerOf(name);
  const autoscaler = workload && index.ofStack(workload.stack).find((one) => isScaledBy(one, workload));
  return autoscaler === undefined
    ? []
    : [
        `autoscaler ${autoscaler.name} stays off; to turn it on, set the replicas with kubectl or in the files`,
      ];
}
