/** Where a pod may run, as far as that depends on the nodes: selectors, node affinity, tolerations and spread. */
import { defaultPlacement } from '../../../../model/defaults.ts';
import type { Labels, Placement } from '../../../../model/spec.ts';
import type { SpreadLimit } from '../../../../model/placement/spread.ts';
import type { Toleration } from '../../../../model/placement/taints.ts';
import type { Field } from '../../field.ts';
import { matchesLabels, readLabelSelector } from '../label-selector.ts';
import {
  constraintsOf,
  HOSTNAME_KEY,
  nodeKey,
  type NodeTerms,
  readNodeTerm,
  readNodeTerms,
} from './node-selector.ts';
import { isConditionTaint, toleratesOutage } from './outages.ts';
import { compact, omitEmptyList } from '../../../../base/compact.ts';
import { tolerationOf } from '../../../../model/kubernetes/tolerations.ts';

export const EVERY_NODE = 'a DaemonSet runs on every node that fits';

/** The most alternatives that the node affinities of a pod and its volumes multiply to. */
const ALTERNATIVES_MAX = 64;

/** @param ofVolumes the nodes that have each of the pod's PersistentVolumes. */
export function readPlacement(
  spec: Field,
  labels: Labels,
  isGlobal: boolean,
  ofVolumes: readonly NodeTerms[],
  isStored: boolean,
): Placement {
  const constraints = (spec.get('nodeSelector')?.entries() ?? []).flatMap(([label, value]) =>
    constraintsOf(label, 'In', [value.text()], value),
  );
  const nodeName = spec.get('nodeName');
  if (nodeName !== undefined && nodeName.text() !== '')
    constraints.push(...constraintsOf('metadata.name', 'In', [nodeName.text()], nodeName));

  const affinity = spec.get('affinity', 'nodeAffinity');
  const required = affinity?.get('requiredDuringSchedulingIgnoredDuringExecution');
  let anyOf: NodeTerms = [[]];
  for (const terms of [...(required === undefined ? [] : [readNodeTerms(required)]), ...ofVolumes]) {
    if (terms.length === 1) constraints.push(...terms.flat());
    else if (terms.length * anyOf.length > ALTERNATIVES_MAX)
      throw spec.error(
        `its node affinities have more than ${ALTERNATIVES_MAX} alternatives; merge terms with In`,
      );
    else if (terms.length > 1) anyOf = anyOf.flatMap((known) => terms.map((term) => [...known, ...term]));
  }

  const preferred = (affinity?.list('preferredDuringSchedulingIgnoredDuringExecution') ?? []).flatMap(
    (term) => {
      if (isGlobal) term.notApplicable(EVERY_NODE);
      else passOverWeight(term, spec);
      return isGlobal ? [] : readNodeTerm(term.required('preference'));
    },
  );
  return {
    ...defaultPlacement,
    constraints: [...new Set(constraints)],
    ...readSpread(spec, labels, isGlobal),
    ...compact({
      anyOf: anyOf.some(({ length }) => length === 0) ? undefined : anyOf,
      preferredConstraints: omitEmptyList(preferred),
      tolerations: omitEmptyList(
        spec.list('tolerations').flatMap((one) => readToleration(one, isGlobal, isStored)),
      ),
    }),
  };
}

/** Weights matter only where the pod's preferences differ in them. */
export function passOverWeight(term: Field, podSpec: Field): void {
  const weights = ['nodeAffinity', 'podAffinity', 'podAntiAffinity']
    .flatMap(
      (key) => podSpec.get('affinity', key)?.list('preferredDuringSchedulingIgnoredDuringExecution') ?? [],
    )
    .map((one) => one.get('weight')?.text());
  if (new Set(weights).size > 1) term.get('weight')?.withoutEffect('all preferences count alike');
}

function readToleration(field: Field, isGlobal: boolean, isStored: boolean): Toleration[] {
  const key = field.get('key')?.text() || undefined;
  if (key !== undefined && isConditionTaint(key)) {
    const isCordon = key.endsWith('/unschedulable');
    if (toleratesOutage(field) || (isCordon && isGlobal)) field.accept();
    else if (isCordon) field.withoutEffect('a cordoned node gets only the pods of DaemonSets');
    else field.notApplicable("a node's conditions are not taints");
    return [];
  }
  if (['Gt', 'Lt'].includes(field.get('operator')?.text() ?? '')) {
    field.ignore("a taint's value is not compared as a number; use Equal or Exists");
    return [];
  }
  const seconds = field.get('tolerationSeconds');
  if (isStored) seconds?.integer(-Infinity);
  else seconds?.ignore('the taint is tolerated without a time limit');
  const value = field.get('value')?.text() ?? '';
  const operator = field.get('operator')?.choice(['', 'Equal', 'Exists']);
  const effect = field.get('effect')?.choice(['', 'NoSchedule', 'PreferNoSchedule', 'NoExecute']);
  return [tolerationOf({ key, operator, value, effect })];
}

function readSpread(
  spec: Field,
  labels: Labels,
  isGlobal: boolean,
): Pick<Placement, 'preferences' | 'spreadLimits'> {
  const preferred = new Set<string>();
  const limits = new Map<string, SpreadLimit>();
  for (const field of spec.list('topologySpreadConstraints')) {
    const selector = field.get('labelSelector');
    if (isGlobal) field.notApplicable(EVERY_NODE);
    else if (selector === undefined || !matchesLabels(readLabelSelector(selector), labels))
      field.ignore('its labelSelector does not select these pods, and a service is spread by its own tasks');
    else {
      const topology = field.required('topologyKey');
      const key = nodeKey(topology.text(), topology);
      const maxSkew = field.required('maxSkew').integer(1);
      const minDomains = field.get('minDomains')?.integer(1);
      for (const name of ['matchLabelKeys', 'nodeAffinityPolicy', 'nodeTaintsPolicy'])
        field.get(name)?.withoutEffect("the service's tasks are counted on the nodes that they may run on");
      if (
        field.get('whenUnsatisfiable')?.choiceIfSet(['DoNotSchedule', 'ScheduleAnyway']) !== 'ScheduleAnyway'
      )
        limits.set(key, { key, maxSkew, ...compact({ minDomains }) });
      // Tasks are spread over nodes anyway.
      else if (key !== HOSTNAME_KEY) preferred.add(key);
    }
  }
  return {
    preferences: Array.from(preferred, (spread) => ({ spread })),
    ...compact({ spreadLimits: omitEmptyList([...limits.values()]) }),
  };
}
