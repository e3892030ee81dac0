/** Warns of a service that a stack's file, a rollback or an update parts from its volume. */
import { volumeName } from '../../../model/placement/local-volumes.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import type { DataUse } from '../../../model/stack/objects.ts';
import { dataUses } from '../../../model/volumes/data-use.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import {
  isPath,
  type Left,
  leftSinceRemoval,
  leftText,
  unmounted,
} from '../../../stacks/plan/left-mounts.ts';
import { isDeclaredVolume, mountedSources, replacedData } from '../../../stacks/plan/renames.ts';
import type { StateView } from '../../state/view.ts';
import { volumeIndex } from '../../state/volume-index.ts';

/** For the services of a file. `up` has checked those of a project already. */
export function leftVolumeWarnings(view: StateView, services: readonly ServiceSpec[]): string[] {
  const unchecked = services.filter((spec) => !traitsOf(spec).isCheckedForRenames);
  return leftVolumes(view, services, unchecked).map(leftText);
}

/** For a rollback or an update of single services. There is no file in which to give a volume its earlier name. */
export function takenVolumeWarnings(view: StateView, services: readonly ServiceSpec[]): string[] {
  return leftVolumes(view, services, services).map(({ after: _after, ...left }) => leftText(left));
}

function leftVolumes(
  view: StateView,
  services: readonly ServiceSpec[],
  unchecked: readonly ServiceSpec[],
): Left[] {
  const deployed = unchecked.flatMap(({ name }) => view.byName('service', name)?.spec ?? []);
  const mounted = mountedSources(services);
  const left: Left[] = [
    ...replacedData(services, deployed),
    ...unchecked.flatMap((spec) => {
      const old = view.byName('service', spec.name)?.spec;
      if (old !== undefined) return unmounted(spec, dataUses(old));
      return leftSinceRemoval(spec, recordedUses(view, spec.name), mounted);
    }),
  ].filter(({ before, after }: Left) => after === undefined || isDeclaredVolume(after) || isPath(before));
  if (left.length === 0) return [];
  const used = new Set([...view.all('volume')].filter(({ unused }) => !unused).map(volumeName));
  return left.filter(({ before, after = '' }) => (used.has(before) || isPath(before)) && !used.has(after));
}

/** How the service had its volumes when it was removed. */
function recordedUses(view: StateView, service: string): Map<string, DataUse> {
  const records = view.derived(volumeIndex).ofService.get(service);
  return new Map(records.flatMap((one) => (one.formerUse ? [[volumeName(one), one.formerUse]] : [])));
}
