/**
 * Warns where written objects expect what stops at the border of a stack: a Service's name, a policy or a budget (ADR 118).
 * Invariant: no warning depends on an object that the writer can neither see nor resolve.
 */
import { Buffer } from 'node:buffer';
import { isObject } from '../../../base/is-object.ts';
import { type Authority, isInScope } from '../../../model/access/caller.ts';
import type { StackGrant } from '../../../model/access/grant.ts';
import { listAt, valueAt } from '../../../model/kubernetes/document.ts';
import {
  documentOf,
  isDerivedFrom,
  type KubernetesObject,
  objectId,
  type ObjectName,
} from '../../../model/kubernetes/objects.ts';
import { isOfferedTo, type PodNetwork, reaches } from '../../../model/network/reach.ts';
import type { Labels } from '../../../model/spec.ts';
import { withoutStringData } from '../../../stacks/formats/kubernetes/apply/merge.ts';
import { matchesLabels, tryLabelSelector } from '../../../stacks/formats/kubernetes/label-selector.ts';
import { reachActions } from '../../admission/reach-grants.ts';
import { kubernetesIndex } from '../../state/kubernetes-index.ts';
import { offerOf, reachIndex, reachOf } from '../../state/reach-index.ts';
import type { StateView } from '../../state/view.ts';
import { podSpecOf, templateOf } from './surroundings.ts';

/** One stack after a change, and who makes it. */
export interface Viewpoint {
  readonly view: StateView;
  readonly stack: string;
  /** Whether it then has an object of this name. */
  readonly has: (name: ObjectName) => boolean;
  readonly writer: Authority;
}

/** Of one object. */
const WARNINGS_MAX = 5;
/** Each object of a namespace is compared with the others, and each name in a value is looked up. */
const TEXT_LENGTH_MAX = 65_536;
const POLICY_SELECTORS = new Map([
  ['NetworkPolicy', 'podSelector'],
  ['PodDisruptionBudget', 'selector'],
]);
const HOST = /[a-z\d][\w.-]*/gi;
const SERVICE_DOMAIN = /\.svc(?:\.cluster\.local)?\.?$/;

/** Returns the warnings about one written object. */
export function networkWarnings(viewpoint: Viewpoint): (object: KubernetesObject) => string[] {
  const { view, stack, writer } = viewpoint;
  const grants = [
    ...view.all('grant'),
    ...reachActions(view, stack, writer).flatMap((one) =>
      'object' in one ? (one.object as StackGrant) : [],
    ),
  ];
  const own = { ...networkOf(view, stack), reach: reachOf(grants, stack) };
  return (object) => {
    if (!isDerivedFrom(object)) return [];
    const warnings = [
      ...namedServices(object).flatMap((name) => unreached(viewpoint, own, name) ?? []),
      ...uncovered(viewpoint, object),
    ];
    return [...new Set(warnings)].slice(0, WARNINGS_MAX);
  };
}

function networkOf(view: StateView, stack: string): PodNetwork {
  const network = view.byName('network', `${stack}_default`);
  return (network && view.derived(reachIndex).networks.get(network.id)) ?? {};
}

function runsPods({ kind, service }: KubernetesObject): boolean {
  return service !== undefined && kind !== 'Service';
}

/** The values that a program may take for a host. */
function textsOf(object: KubernetesObject): string[] {
  const document = withoutStringData(documentOf(object));
  const valuesOf = (key: string): unknown[] => (isObject(document[key]) ? Object.values(document[key]) : []);
  const strings = (values: readonly unknown[]): string[] => values.filter((one) => typeof one === 'string');
  if (object.kind === 'ConfigMap') return strings(valuesOf('data'));
  if (object.kind === 'Service') return strings([valueAt(document, 'spec', 'externalName')]);
  if (object.kind === 'Secret')
    return strings(valuesOf('data')).map((one) => Buffer.from(one, 'base64').toString());
  const spec = runsPods(object) ? podSpecOf(object) : undefined;
  return [...listAt(spec, 'initContainers'), ...listAt(spec, 'containers')].flatMap((one) =>
    strings([
      ...listAt(one, 'command'),
      ...listAt(one, 'args'),
      ...listAt(one, 'env').map((entry) => valueAt(entry, 'value')),
    ]),
  );
}

interface NamedService {
  readonly namespace: string;
  readonly name: string;
  /** The text can mean nothing but a Service, and may be shown. */
  readonly isCertain: boolean;
}

/** A single word counts as a host if it is the whole value, is that of a URL, or has a port. */
function namedServices(object: KubernetesObject): NamedService[] {
  const found = new Map<string, NamedService>();
  for (const text of textsOf(object).map((one) => one.slice(0, TEXT_LENGTH_MAX).trim())) {
    for (const { 0: word, index } of text.matchAll(HOST)) {
      const host = word.toLowerCase().replace(SERVICE_DOMAIN, '');
      const isQualified = host.length < word.length;
      const labels = host.split('.');
      const isHost =
        labels.length > 1 ||
        word === text ||
        /(?:\/\/|@)$/.test(text.slice(Math.max(0, index - 2), index)) ||
        /^:\d/.test(text.slice(index + word.length, index + word.length + 2));
      if (!isHost || labels.length > 3) continue;
      const [name = '', namespace = object.namespace] = labels.slice(-2);
      const isCertain = isQualified && labels.length > 1 && object.kind !== 'Secret';
      if (isCertain || !found.has(`${name}.${namespace}`))
        found.set(`${name}.${namespace}`, { namespace, name, isCertain });
    }
  }
  return [...found.values()];
}

function unreached(
  { view, stack, has, writer }: Viewpoint,
  own: PodNetwork,
  { namespace, name, isCertain }: NamedService,
): string | undefined {
  const service = { kind: 'Service', namespace, name };
  const others = view
    .derived(kubernetesIndex)
    .namesakes(service)
    .filter((one) => one.stack !== stack && one.service !== undefined);
  const isOffered = (one: KubernetesObject): boolean => isOfferedTo(offerOf(one), stack);
  const seen = others.find((one) => isInScope(writer, one.stack));
  const mayBeHidden = isCertain && !isInScope(writer, namespace) && name !== 'kubernetes';
  if (seen === undefined && !mayBeHidden) return undefined;
  if (has(service)) return undefined;
  if (others.some((one) => isOffered(one) && reaches(own, networkOf(view, one.stack)))) return undefined;
  const start = `${name}.${namespace} does not resolve in stack ${stack}`;
  if (seen === undefined)
    return `${start}; if that Service is in another stack, an admin can run: swarmd grant add ${stack} reach=STACK`;
  if (!isOffered(seen))
    return `${start}: stack ${seen.stack} has that Service, but its deployer's stacks do not include the namespace`;
  if (reaches(own, { ...networkOf(view, seen.stack), encrypted: own.encrypted }))
    return `${start}: stack ${seen.stack} has that Service, and only one of their networks is encrypted`;
  return `${start}, which does not reach stack ${seen.stack}; an admin can run: swarmd grant add ${stack} reach=${seen.stack}`;
}

function selects(policy: KubernetesObject, workload: KubernetesObject): boolean {
  const selector = valueAt(documentOf(policy), 'spec', POLICY_SELECTORS.get(policy.kind) ?? '') ?? {};
  const labels = valueAt(templateOf(workload), 'metadata', 'labels');
  const read = tryLabelSelector(selector);
  return read !== undefined && matchesLabels(read, (isObject(labels) ? labels : {}) as Labels);
}

/** A policy applies to the pods of its own stack, so a namespace that several stacks share needs it in each. */
function uncovered({ view, stack, has, writer }: Viewpoint, object: KubernetesObject): string[] {
  const isPolicy = POLICY_SELECTORS.has(object.kind);
  if (!isPolicy && !runsPods(object)) return [];
  const index = view.derived(kubernetesIndex);
  const others = index.ofOtherStacks(object.namespace, stack).filter((one) => isInScope(writer, one.stack));
  if (isPolicy)
    return others
      .filter(
        (one) =>
          runsPods(one) && selects(object, one) && !view.get('kubernetesObject', objectId(one.stack, object)),
      )
      .map(
        (one) =>
          `it does not apply to the pods that stack ${one.stack} has in namespace ${one.namespace}; deploy it with that stack too`,
      );
  return others
    .filter((one) => POLICY_SELECTORS.has(one.kind) && selects(one, object) && !has(one))
    .map(
      (one) =>
        `${one.kind} ${one.name} of stack ${one.stack} does not apply to its pods; deploy that with stack ${stack} too`,
    );
}
