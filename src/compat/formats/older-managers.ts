/** Translated manifests for a cluster that still has a manager of an earlier release. Invariant: nothing is left out without a warning. */
import { LEVEL_0_3, LEVEL_0_5 } from '../../base/feature-level.ts';
import { withoutAdditions } from '../stacks/translations.ts';
import { writtenSources } from '../../model/placement/local-volumes.ts';
import { containersOf } from '../../model/pod.ts';
import { followsHostTls, withoutHttps } from '../../model/routes/host-tls.ts';
import { serviceUses } from '../../model/settings/levels.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { ANNOTATIONS_LABEL } from '../../model/workload/rollout.ts';
import type { StackPlan } from '../../stacks/compose/load-stack.ts';
import type { StackWarning } from '../../stacks/compose/yaml/reader.ts';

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

function omissionWarning(
  plan: StackPlan,
  { name }: ServiceSpec,
  level: number,
  omitted: readonly string[],
): StackWarning {
  const [, file = '', line = '1'] =
    /^(.*):(\d+)(?:: .*)?$/.exec(plan.declaredAt.services.get(name) ?? '') ?? [];
  const message = `until all managers are upgraded (feature level ${level}), it runs without: ${omitted.join('; ')}`;
  return { file, line: Number(line), key: name, message, isTransitional: true };
}

/** Marathon's virtual hosts as releases before 0.5.0 made them. Their managers refuse HTTPS beside another service's TLS. */
export function withFormerVirtualHosts(plan: StackPlan): StackPlan {
  const warnings = [...plan.warnings];
  const services = plan.services.map((spec) => {
    if (spec.routes === undefined) return spec;
    const omitted = [
      ...(spec.routes.some(followsHostTls) ? ['HTTPS on its virtual hosts'] : []),
      ...(spec.routes.some(({ responseHeaders }) => responseHeaders !== undefined) ? ['HSTS'] : []),
    ];
    if (omitted.length > 0) warnings.push(omissionWarning(plan, spec, LEVEL_0_5, omitted));
    const routes = spec.routes.map((route) => {
      const { responseHeaders: _, ...rest } = route;
      return followsHostTls(rest) ? withoutHttps(rest) : rest;
    });
    return { ...spec, routes };
  });
  return { ...plan, services, warnings };
}

export function forOlderManagers(plan: StackPlan, isKubernetes: boolean): StackPlan {
  const warnings = [...plan.warnings];
  const services = plan.services.map((spec) => {
    const reduced = withoutAdditions(spec);
    const omitted = omittedFrom(spec, reduced, isKubernetes);
    if (omitted.length > 0) warnings.push(omissionWarning(plan, spec, LEVEL_0_3, omitted));
    return reduced;
  });
  return { ...plan, services, warnings };
}
