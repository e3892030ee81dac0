/** Warns of a service that a stack's file gives a new volume in place of its own. `up` has refused that already. */
import { volumeName } from '../../../model/placement/local-volumes.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { isDeclaredVolume, replacedData } from '../../../stacks/plan/renames.ts';
import type { StateView } from '../../state/view.ts';

export function leftVolumeWarnings(view: StateView, services: readonly ServiceSpec[]): string[] {
  const deployed = services.flatMap((spec) =>
    traitsOf(spec).isCheckedForRenames ? [] : (view.byName('service', spec.name)?.spec ?? []),
  );
  const replaced = replacedData(services, deployed).filter(({ after }) => isDeclaredVolume(after));
  if (replaced.length === 0) return [];
  const used = new Set([...view.all('volume')].filter(({ unused }) => !unused).map(volumeName));
  return replaced
    .filter(({ before, after }) => used.has(before) && !used.has(after))
    .map(
      ({ service, target, before, after }) =>
        `${service} gets volume ${after} at ${target}, and its data stays in ${before}; to keep using that, give the volume "name: ${before}"`,
    );
}
