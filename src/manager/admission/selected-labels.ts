/** As in Kubernetes, the pods of a workload keep the labels by which it selects them. */
import { invalidArgument, type SwarmdError } from '../../base/errors.ts';
import { membersAt } from '../../model/kubernetes/document.ts';
import { documentOf } from '../../model/kubernetes/objects.ts';
import { kubernetesIndex } from '../state/kubernetes-index.ts';
import type { Proposal } from './proposal.ts';

export function checkSelectedLabels({ view, changes }: Proposal): SwarmdError | null {
  for (const { table, before, after } of changes) {
    if (table !== 'service' || before === null || after === null) continue;
    const owner = view.derived(kubernetesIndex).ownerOf(before.spec.name);
    if (owner === undefined) continue;
    const selected = membersAt(documentOf(owner), 'spec', 'selector', 'matchLabels');
    const [was, is] = [before.spec.task.container.labels, after.spec.task.container.labels];
    const lost = Object.keys(selected).find((key) => was[key] === selected[key] && is[key] !== was[key]);
    if (lost !== undefined && !changes.some(({ id }) => id === owner.id))
      return invalidArgument(
        `${owner.kind} ${owner.name} selects its pods by the container label ${lost}; keep that label, or change it in the manifest`,
      );
  }
  return null;
}
