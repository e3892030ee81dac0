/** Chooses the stack of an object that is created through the API. */
import { isObject } from '../../../base/is-object.ts';
import { type Caller, isInScope } from '../../../model/access/caller.ts';
import type { ObjectWrite } from '../../../model/kubernetes/api.ts';
import {
  helmReleaseOf,
  type KubernetesDocument,
  listAt,
  valueAt,
} from '../../../model/kubernetes/document.ts';
import type { KubernetesObject } from '../../../model/kubernetes/objects.ts';
import { matchesLabels, tryLabelSelector } from '../../../stacks/formats/kubernetes/label-selector.ts';
import { kubernetesIndex } from '../../state/kubernetes-index.ts';
import type { StateView } from '../../state/view.ts';
import { workloadOf } from './surroundings.ts';

/** The member of its spec in which each kind selects the pods that it is about. */
const SELECTORS = new Map([
  ['Service', 'selector'],
  ['PodDisruptionBudget', 'selector'],
  ['NetworkPolicy', 'podSelector'],
]);

/** That of its namespace, unless it is about the objects of exactly one other stack, as after `kubectl expose`. */
export function stackFor(
  view: StateView,
  caller: Caller,
  { kind, namespace, name, document }: ObjectWrite,
): string {
  if (namespace === '') return kind === 'Namespace' ? name : '';
  // Helm creates these objects before the workloads that they are about.
  if (document === null || helmReleaseOf(document) !== undefined) return namespace;
  const isMeant = meaningOf(view, document);
  if (isMeant === undefined) return namespace;
  const [only = namespace, other] = new Set(
    view
      .derived(kubernetesIndex)
      .ofNamespace(namespace)
      .filter((one) => isInScope(caller, one.stack) && (one.isPrivate !== true || caller.stacks !== null))
      .filter(isMeant)
      .map(({ stack }) => stack),
  );
  return other === undefined ? only : namespace;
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
  const stated = valueAt(document, 'spec', SELECTORS.get(document.kind) ?? '');
  if (!isObject(stated)) return undefined;
  const selector = tryLabelSelector(document.kind === 'Service' ? { matchLabels: stated } : stated) ?? [];
  if (selector.length === 0) return undefined;
  return (other) => {
    const labels = workloadOf(view, other)?.podLabels;
    return labels !== undefined && matchesLabels(selector, labels);
  };
}
