/**
 * PriorityClasses, and the pods that name them. A class in a stack's files counts only for that stack. A
 * class outside stacks counts for all of them.
 */
import { PRIORITY_MAX, PRIORITY_MIN } from '../../../../model/placement/priority.ts';
import type { Field } from '../../field.ts';
import type { Manifest } from '../objects.ts';
import type { PodWorkload } from './workload.ts';
import { compact } from '../../../../base/compact.ts';

interface PriorityClass {
  readonly value: number;
  readonly policy?: 'Never' | 'PreemptLowerPriority' | undefined;
}

/** Every Kubernetes cluster has these. */
const BUILT_IN: readonly (readonly [string, PriorityClass])[] = [
  ['system-cluster-critical', { value: 2_000_000_000 }],
  ['system-node-critical', { value: 2_000_001_000 }],
];

const policyOf = (field: Field): PriorityClass['policy'] =>
  field.get('preemptionPolicy')?.choiceIfSet(['Never', 'PreemptLowerPriority']);

export function readPriorities(manifests: readonly Manifest[], workloads: readonly PodWorkload[]): void {
  const classes = new Map(BUILT_IN);
  const defaults: PriorityClass[] = [];
  for (const { kind, name, field } of manifests) {
    if (kind !== 'PriorityClass') continue;
    field.report.attempt(() => {
      const one = {
        value: field.get('value')?.integer(PRIORITY_MIN, PRIORITY_MAX) ?? 0,
        policy: policyOf(field),
      };
      field.get('description')?.accept();
      classes.set(name, one);
      if (field.get('globalDefault')?.boolean() === true) defaults.push(one);
    });
  }
  // Of several defaults, Kubernetes takes the lowest.
  const [fallback] = defaults.sort((a, b) => a.value - b.value);
  for (const workload of workloads) {
    const { podSpec } = workload;
    podSpec.report.attempt(() => {
      const named = podSpec.get('priorityClassName');
      const name = named?.text() ?? '';
      const found = name === '' ? fallback : classes.get(name);
      // An exported pod has the value of its class.
      const stated = podSpec.get('priority')?.integer(PRIORITY_MIN, PRIORITY_MAX);
      if (name !== '' && found === undefined && stated === undefined)
        named?.ignore(`the files have no PriorityClass ${name}, so the priority is 0; add the class to them`);
      const priority = found?.value ?? stated ?? 0;
      const preemption = (policyOf(podSpec) ?? found?.policy) === 'Never' ? ('never' as const) : undefined;
      workload.spec = {
        ...workload.spec,
        ...compact({ priority: priority === 0 ? undefined : priority, preemption }),
      };
    });
  }
}
