/** Chooses the stack of an object that is created through the API. */
import { isObject } from '../../../base/is-object.ts';
import { type Caller, isInScope } from '../../../model/access/caller.ts';
import type { ObjectWrite } from '../../../model/kubernetes/api.ts';
import {
  helmReleaseOf,
  type KubernetesDocument,
  listAt,
  valueAt,
  podTemplateOf,
  membersAt,
} from '../../../model/kubernetes/document.ts';
import { type KubernetesObject, documentOf } from '../../../model/kubernetes/objects.ts';
import { matchesLabels, tryLabelSelector } from '../../../stacks/formats/kubernetes/label-selector.ts';
import { kubernetesIndex } from '../../state/kubernetes-index.ts';
import type { StateView } from '../../state/view.ts';
import { workloadOf } from './surroundings.ts';
import { CLAIM, replicaPlace, splitOrdinal, stackOfClaim } from '../../../model/kubernetes/claims.ts';
import { storesClaims } from '../../state/volume-claims.ts';
import { NEW_META } from '../../../model/meta.ts';
import type { Labels } from '../../../model/spec.ts';
import { workloadKinds } from '../../../stacks/formats/kubernetes/kinds.ts';

/** The member of its spec in which each kind selects the pods that it is about. */
const SELECTORS = new Map([
  ['Service', 'selector'],
  ['PodDisruptionBudget', 'selector'],
  ['NetworkPolicy', 'podSelector'],
]);

/** That of its namespace, unless it is about the objects of exactly one other stack, as after `kubectl expose`. */
export function stackFor(view: StateView, caller: Caller, write: ObjectWrite): string {
  const { kind, namespace, name, document } = write;
  if (namespace === '') return kind === 'Namespace' ? name : '';
  const index = view.derived(kubernetesIndex);
  // Workloads look for claims in other stacks too.
  if (kind !== CLAIM && index.ofOtherStacks(namespace, namespace).length === 0) return namespace;
  const visible = index
    .ofNamespace(namespace)
    .filter((one) => isInScope(caller, one.stack) && (one.isPrivate !== true || caller.stacks !== null));
  if (document !== null && storesClaims(view)) {
    const stack = kind === CLAIM ? stackAwaiting(visible, name) : stackOfData(caller, visible, write);
    if (stack !== undefined && isInScope(caller, stack)) return stack;
  }
  // Helm creates these objects before the workloads that they are about.
  if (document === null || helmReleaseOf(document) !== undefined) return namespace;
  const isMeant = meaningOf(view, document);
  if (isMeant === undefined) return namespace;
  return onlyOf(visible.filter(isMeant).map(({ stack }) => stack)) ?? namespace;
}

function onlyOf(stacks: readonly string[]): string | undefined {
  return new Set(stacks).size === 1 ? stacks[0] : undefined;
}

/** Where workloads look for a claim of this name, or else where the claims of the other replicas are. */
function stackAwaiting(visible: readonly KubernetesObject[], name: string): string | undefined {
  const { stem } = splitOrdinal(name);
  const siblings = visible.filter((one) => one.replica && splitOrdinal(one.name).stem === stem);
  return (
    onlyOf(visible.flatMap((one) => replicaPlace(one, name)?.stack ?? [])) ??
    onlyOf(visible.flatMap((one) => stackOfClaim(one, name) ?? [])) ??
    onlyOf(siblings.map(({ stack }) => stack))
  );
}

/**
 * The stack of a workload's claims, if the workload needs to be there: because its Service is, or because its
 * writer would need a grant to mount the volumes from another stack.
 */
function stackOfData(
  caller: Caller,
  visible: readonly KubernetesObject[],
  write: ObjectWrite,
): string | undefined {
  const { kind, namespace, name, document } = write;
  if (!workloadKinds.has(kind)) return undefined;
  const draft = { kind, namespace, name, key: name, stack: namespace, json: JSON.stringify(document) };
  const workload: KubernetesObject = { ...draft, id: '', uid: '', meta: NEW_META, generation: 1 };
  const claims = visible.filter(
    (one) => one.kind === CLAIM && stackOfClaim(workload, one.name) !== undefined,
  );
  const stack = onlyOf(claims.map((one) => one.stack));
  if (stack === undefined) return undefined;
  const labels = membersAt(podTemplateOf(documentOf(workload)), 'metadata', 'labels') as Labels;
  const served = visible.flatMap((one) =>
    one.kind === 'Service' && selects(documentOf(one), labels) ? one.stack : [],
  );
  return served.includes(stack) || (caller.stacks !== null && served.length === 0) ? stack : undefined;
}

function meaningOf(
  view: StateView,
  document: KubernetesDocument,
): ((other: KubernetesObject) => boolean) | undefined {
  if (document.kind === 'HorizontalPodAutoscaler') {
    const target = valueAt(document, 'spec', 'scaleTargetRef');
    return ({ kind, name }) => kind === valueAt(target, 'kind') && name === valueAt(target, 'name');
  }
  if (document.kind === 'Ingress') {
    const paths = listAt(document, 'spec', 'rules').flatMap((rule) => listAt(rule, 'http', 'paths'));
    const backends = [
      valueAt(document, 'spec', 'defaultBackend'),
      ...paths.map((one) => valueAt(one, 'backend')),
    ];
    const names = new Set(backends.map((one) => valueAt(one, 'service', 'name')));
    return ({ kind, name }) => kind === 'Service' && names.has(name);
  }
  if (document.kind === 'HTTPRoute') {
    const backends = listAt(document, 'spec', 'rules').flatMap((rule) => listAt(rule, 'backendRefs'));
    return ({ kind, name }) => kind === 'Service' && backends.some((one) => valueAt(one, 'name') === name);
  }
  if (!SELECTORS.has(document.kind)) return undefined;
  return (other) => {
    const labels = workloadOf(view, other)?.podLabels;
    return labels !== undefined && selects(document, labels);
  };
}

/** An empty selector is about no pods in particular. */
function selects(document: KubernetesDocument, labels: Labels): boolean {
  const stated = valueAt(document, 'spec', SELECTORS.get(document.kind) ?? '');
  if (!isObject(stated)) return false;
  const selector = tryLabelSelector(document.kind === 'Service' ? { matchLabels: stated } : stated) ?? [];
  return selector.length > 0 && matchesLabels(selector, labels);
}
