/** Warns of a service that a stack's file parts from its volume. `up` has checked for that already. */
import { volumeName } from '../../../model/placement/local-volumes.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { dataByTarget, hasRepositoryOf, leftTargets, useOf } from '../../../model/volumes/data-use.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { isDeclaredVolume, replacedData } from '../../../stacks/plan/renames.ts';
import type { StateView } from '../../state/view.ts';

interface Left {
  readonly before: string;
  readonly after?: string;
  readonly warning: string;
}

export function leftVolumeWarnings(view: StateView, services: readonly ServiceSpec[]): string[] {
  const pairs = services.flatMap((spec) => {
    const old = traitsOf(spec).isCheckedForRenames ? undefined : view.byName('service', spec.name)?.spec;
    return old === undefined ? [] : { old, spec };
  });
  const deployed = pairs.map(({ old }) => old);
  const left = [...replaced(services, deployed), ...pairs.flatMap(({ old, spec }) => unmounted(old, spec))];
  if (left.length === 0) return [];
  const used = new Set([...view.all('volume')].filter(({ unused }) => !unused).map(volumeName));
  return left.flatMap(({ before, after = '', warning }) =>
    used.has(before) && !used.has(after) ? warning : [],
  );
}

function replaced(services: readonly ServiceSpec[], deployed: readonly ServiceSpec[]): Left[] {
  return replacedData(services, deployed)
    .filter(({ after }) => isDeclaredVolume(after))
    .map(({ service, target, before, after }) => ({
      before,
      after,
      warning: `${service} gets volume ${after} at ${target}, and its data stays in ${before}; to keep using that, give the volume "name: ${before}"`,
    }));
}

function unmounted(old: ServiceSpec, spec: ServiceSpec): Left[] {
  return [...new Set(dataByTarget(old).values())].flatMap((before) => {
    const use = useOf(old, before);
    if (use === undefined || !hasRepositoryOf(spec, use.image)) return [];
    return leftTargets(spec, before, use).map((target) => ({
      before,
      warning: `${spec.name} no longer has volume ${before} at ${target}. If it needs that data, mount it there again`,
    }));
  });
}
