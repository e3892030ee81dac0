/** Translated manifests for a cluster that still has a manager of 0.2.0. Invariant: nothing is left out without a warning. */
import { LEVEL_0_3 } from '../../base/feature-level.ts';
import { withoutAdditions } from '../../compat/stacks/translations.ts';
import { writtenSources } from '../../model/placement/local-volumes.ts';
import { containersOf } from '../../model/pod.ts';
import { serviceUses } from '../../model/settings/levels.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { ANNOTATIONS_LABEL } from '../../model/workload/rollout.ts';
import type { StackPlan } from '../compose/load-stack.ts';
import type { StackWarning } from '../compose/yaml/reader.ts';

function omittedFrom(spec: ServiceSpec, reduced: ServiceSpec, isKubernetes: boolean): string[] {
  const containers = containersOf(spec.task);
  const hasPassword =
    writtenSources(spec.task).length > 0 && containers.some(({ secrets }) => secrets.length > 0);
  return [
    ...serviceUses.filter(({ isUsed }) => isUsed(spec) && !isUsed(reduced)).map(({ name }) => name),
    ...(spec.rollout?.paused === true ? ['the pause of its rollout'] : []),
    ...(containers.some(({ labels }) => ANNOTATIONS_LABEL in labels)
      ? ['an update for a changed annotation']
      : []),
    ...(isKubernetes && hasPassword ? ['the guard that keeps a password which Helm has drawn again'] : []),
  ];
}

export function forOlderManagers(plan: StackPlan, isKubernetes: boolean): StackPlan {
  const warnings = [...plan.warnings];
  const services = plan.services.map((spec) => {
    const reduced = withoutAdditions(spec);
    const omitted = omittedFrom(spec, reduced, isKubernetes);
    const [, file = '', line = '1'] =
      /^(.*):(\d+)(?:: .*)?$/.exec(plan.declaredAt.services.get(spec.name) ?? '') ?? [];
    const message = `until all managers are upgraded (feature level ${LEVEL_0_3}), it runs without: ${omitted.join('; ')}`;
    const warning: StackWarning = { file, line: Number(line), key: spec.name, message, isTransitional: true };
    if (omitted.length > 0) warnings.push(warning);
    return reduced;
  });
  return { ...plan, services, warnings };
}
