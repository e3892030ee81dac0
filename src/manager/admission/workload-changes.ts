/** The changes of a Kubernetes workload's service that its object cannot show, or its users do not expect. */
import { deepEqual } from '../../base/deep-equal.ts';
import { invalidArgument, type SwarmdError } from '../../base/errors.ts';
import { membersAt } from '../../model/kubernetes/document.ts';
import { documentOf, type KubernetesObject } from '../../model/kubernetes/objects.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { isSameProgram } from '../../model/task-currency.ts';
import { kubernetesIndex } from '../state/kubernetes-index.ts';
import type { StateView } from '../state/view.ts';
import type { Proposal } from './proposal.ts';

export function checkWorkloadChanges({ view, changes }: Proposal): SwarmdError | null {
  for (const { table, before, after } of changes) {
    if (table !== 'service' || before === null || after === null) continue;
    const owner = view.derived(kubernetesIndex).ownerOf(before.spec.name);
    const problem = owner && problemOf(owner, before.spec, after.spec);
    if (problem && !changes.some(({ id }) => id === owner.id))
      return invalidArgument(`${owner.kind} ${owner.name} ${problem}`);
  }
  return null;
}

function problemOf(owner: KubernetesObject, before: ServiceSpec, after: ServiceSpec): string | undefined {
  const most = ({ mode, autoscale }: ServiceSpec): number =>
    Math.max(1, autoscale?.max ?? 1, mode.kind === 'replicated' ? mode.replicas : 1);
  if (owner.kind === 'Pod' && most(after) > most(before))
    return 'is a single task; for replicas, use a Deployment';
  const selected = membersAt(documentOf(owner), 'spec', 'selector', 'matchLabels');
  const [was, is] = [before.task.container.labels, after.task.container.labels];
  const lost = Object.keys(selected).find((key) => was[key] === selected[key] && is[key] !== was[key]);
  return lost && `selects its pods by the container label ${lost}; keep that label, and add another`;
}

/** A rollback undoes the last change of any kind, whereas Kubernetes' returns to the last template. */
export function sameTemplateWarnings(view: StateView, before: ServiceSpec, after: ServiceSpec): string[] {
  const owner = view.derived(kubernetesIndex).ownerOf(before.name);
  const isSame =
    isSameProgram(before.task, after.task) && deepEqual(before.task.placement, after.task.placement);
  if (owner?.templates === undefined || !isSame) return [];
  const undone = deepEqual(before.task, after.task)
    ? 'nothing in the pod template'
    : 'only a change of a ConfigMap or Secret, until the next rollout';
  return [
    `this undoes ${undone}; for the earlier template: kubectl rollout undo -n ${owner.namespace} ${owner.kind.toLowerCase()}/${owner.name}`,
  ];
}
