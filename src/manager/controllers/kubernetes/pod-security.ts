/**
 * Applies the Pod Security labels of namespaces to the objects that a change writes (ADR 151).
 * Invariant: a label stops nothing that runs. A workload is refused only if its pod is new or changes.
 */
import { deepEqual } from '../../../base/deep-equal.ts';
import { SwarmdError } from '../../../base/errors.ts';
import { type Caller, isInScope } from '../../../model/access/caller.ts';
import { documentOf, type KubernetesObject } from '../../../model/kubernetes/objects.ts';
import {
  isLower,
  SECURITY_PREFIX,
  securityLabelProblem,
  type SecurityMode,
  standardOf,
  violationsOf,
} from '../../../model/kubernetes/pod-security.ts';
import type { Labels } from '../../../model/spec.ts';
import { workloadKinds } from '../../../stacks/formats/kubernetes/kinds.ts';
import { kubernetesIndex } from '../../state/kubernetes-index.ts';
import { namespacesOver } from '../../state/pod-security.ts';
import type { StateView } from '../../state/view.ts';
import { podSpecOf, templateOf } from './surroundings.ts';

function labelsOf(namespace: KubernetesObject | undefined): Labels {
  return (namespace && documentOf(namespace).metadata.labels) ?? {};
}

function verdictOn(workload: KubernetesObject, namespace: KubernetesObject, mode: SecurityMode): string[] {
  const standard = standardOf(labelsOf(namespace), mode);
  const found = violationsOf(templateOf(workload), standard);
  return found.length === 0 ? [] : [`PodSecurity "${standard.name}": ${found.join(', ')}`];
}

/** Whether it is a workload that runs only because it is older than its namespace's label. */
export function violatesEnforcedStandard(view: StateView, object: KubernetesObject): boolean {
  return (
    workloadKinds.has(object.kind) &&
    namespacesOver(view, object).some((namespace) => verdictOn(object, namespace, 'enforce').length > 0)
  );
}

/**
 * Throws if `written` is refused, and otherwise returns its warnings.
 * @param objects those of its stack after the change.
 */
export function checkPodSecurity(
  view: StateView,
  writer: Caller,
  written: KubernetesObject,
  objects: readonly KubernetesObject[],
): string[] {
  const { id, kind, name } = written;
  if (kind === 'Namespace') return checkNamespace(view, writer, written);
  if (!workloadKinds.has(kind)) return [];
  const namespaces = namespacesOver(view, written, objects);
  const verdicts = (mode: SecurityMode, workload = written): string[] =>
    namespaces.flatMap((one) => verdictOn(workload, one, mode));
  const [refusal] = verdicts('enforce');
  if (refusal === undefined)
    return [...verdicts('warn'), ...verdicts('audit')].slice(0, 1).map((text) => `would violate ${text}`);
  const before = view.get('kubernetesObject', id);
  if (
    before &&
    deepEqual(podSpecOf(before), podSpecOf(written)) &&
    verdicts('enforce', before)[0] === refusal
  )
    return [`violates ${refusal}`];
  throw new SwarmdError('PERMISSION_DENIED', `${kind} ${name} violates ${refusal}`);
}

/** Throws if the writer may not remove this Namespace's labels from the workloads among `objects`, which stay. */
export function checkRemoval(
  writer: Caller,
  removed: KubernetesObject,
  objects: readonly KubernetesObject[],
): void {
  if (removed.kind !== 'Namespace') return;
  if (objects.some(({ kind, namespace }) => namespace === removed.name && workloadKinds.has(kind)))
    requireNotLowered(writer, removed.name, labelsOf(removed), {});
}

function requireNotLowered(writer: Caller, name: string, before: Labels, after: Labels): void {
  if (writer.stacks !== null && isLower(standardOf(after, 'enforce'), standardOf(before, 'enforce')))
    throw new SwarmdError(
      'PERMISSION_DENIED',
      `${writer.name} (${writer.role}) may not lower ${SECURITY_PREFIX}enforce of namespace ${name}; ask an admin`,
    );
}

function checkNamespace(view: StateView, writer: Caller, namespace: KubernetesObject): string[] {
  const { id, name } = namespace;
  const [before, after] = [labelsOf(view.get('kubernetesObject', id)), labelsOf(namespace)];
  for (const [key, value] of Object.entries(after)) {
    const problem = before[key] === value ? null : securityLabelProblem(key, value);
    if (problem !== null)
      throw new SwarmdError('INVALID_ARGUMENT', `Namespace ${name}: ${problem}`, {
        details: { field: 'metadata.labels' },
      });
  }
  const [old, next] = [standardOf(before, 'enforce'), standardOf(after, 'enforce')];
  if (old.name === next.name) return [];
  requireNotLowered(writer, name, before, after);
  return view
    .derived(kubernetesIndex)
    .ofNamespace(name)
    .filter(({ kind, stack }) => workloadKinds.has(kind) && isInScope(writer, stack))
    .flatMap((one) =>
      verdictOn(one, namespace, 'enforce').map(
        (text) => `the existing ${one.kind} ${one.name} keeps running, but violates ${text}`,
      ),
    );
}
