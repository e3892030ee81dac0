/** What no rollback of a Kubernetes workload's service undoes (ADR 150). */
import { compact } from '../../../base/compact.ts';
import { listedOverrides } from '../../../model/kubernetes/objects.ts';
import type { Service } from '../../../model/objects.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { kubernetesIndex } from '../../state/kubernetes-index.ts';
import type { StateView } from '../../state/view.ts';

/** The service with a rollback target that has the current NetworkPolicies and budget, whose objects stay. */
export function withCurrentPolicies(view: StateView, service: Service): Service {
  const { spec, previousSpec } = service;
  const owner = view.derived(kubernetesIndex).ownerOf(spec.name);
  if (owner?.baseline === undefined || previousSpec === undefined) return service;
  const source = (path: string): ServiceSpec => (listedOverrides(owner).includes(path) ? previousSpec : spec);
  const [{ networkPolicy }, { disruptionBudget }] = [source('networkPolicy'), source('disruptionBudget')];
  return { ...service, previousSpec: compact({ ...previousSpec, networkPolicy, disruptionBudget }) };
}
