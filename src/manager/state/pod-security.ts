/** Which Pod Security standards hold for a workload (ADR 151). */
import { type KubernetesDocument, podTemplateOf } from '../../model/kubernetes/document.ts';
import { documentOf, type KubernetesObject } from '../../model/kubernetes/objects.ts';
import { isLower, type Standard, standardOf, violationsOf } from '../../model/kubernetes/pod-security.ts';
import type { ObjectPart } from '../../model/stack/objects.ts';
import { kubernetesIndex } from './kubernetes-index.ts';
import type { StateView } from './view.ts';

type Place = Pick<KubernetesObject, 'stack' | 'namespace'>;

/**
 * The labels that clients see apply, and also those that the stack's own files have.
 * @param objects those of the workload's stack, if they are about to change.
 */
export function namespacesOver(
  view: StateView,
  { stack, namespace }: Place,
  objects?: readonly KubernetesObject[],
): KubernetesObject[] {
  const all = view.derived(kubernetesIndex).namesakes({ kind: 'Namespace', namespace: '', name: namespace });
  return [
    ...(objects ?? all).filter(
      (one) => one.kind === 'Namespace' && one.name === namespace && one.stack === stack,
    ),
    ...all.slice(0, 1).filter((one) => one.stack !== stack && one.isPrivate !== true),
  ];
}

function enforcedBy(namespace: KubernetesDocument): Standard {
  return standardOf(namespace.metadata.labels ?? {}, 'enforce');
}

export function enforcedStandards(view: StateView, workload: Place): Standard[] {
  return namespacesOver(view, workload)
    .map((one) => enforcedBy(documentOf(one)))
    .filter(({ level }) => level > 0);
}

/** Whether this part of a revision is a Namespace that enforces less than the stored one. */
export function lowersStandard(view: StateView, { name, object }: ObjectPart): boolean {
  const stored = view.get('kubernetesObject', name);
  if (stored?.kind !== 'Namespace') return false;
  return isLower(enforcedBy(JSON.parse(object.json) as KubernetesDocument), enforcedBy(documentOf(stored)));
}

/** A rollback or restore is the way out of an outage, so it is not refused. */
export function restoredSecurityWarnings(view: StateView, part: ObjectPart): string[] {
  const { kind, name, json, service } = part.object;
  if (lowersStandard(view, part)) return [`Namespace ${name} stays as it is, to keep its Pod Security level`];
  if (service === undefined || kind === 'Service' || view.get('kubernetesObject', part.name)?.json === json)
    return [];
  return enforcedStandards(view, part.object).flatMap((standard) => {
    const found = violationsOf(podTemplateOf(JSON.parse(json) as KubernetesDocument), standard);
    return found.length === 0
      ? []
      : `the earlier ${kind} ${name} violates PodSecurity "${standard.name}": ${found.join(', ')}`;
  });
}
