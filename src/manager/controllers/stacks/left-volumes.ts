/** Warns of a service that a stack's file parts from its volume. `up` has checked for that already. */
import { volumeName } from '../../../model/placement/local-volumes.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import type { DataUse } from '../../../model/stack/objects.ts';
import { dataByTarget, dataUses, hasRepositoryOf, leftTargets } from '../../../model/volumes/data-use.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { isDeclaredVolume, mountedSources, replacedData } from '../../../stacks/plan/renames.ts';
import type { StateView } from '../../state/view.ts';
import { volumeIndex } from '../../state/volume-index.ts';

interface Left {
  readonly service: string;
  readonly target: string;
  readonly before: string;
  /** What the service has at that path now, if anything. */
  readonly after?: string;
}

export function leftVolumeWarnings(view: StateView, services: readonly ServiceSpec[]): string[] {
  const unchecked = services.filter((spec) => !traitsOf(spec).isCheckedForRenames);
  const deployed = unchecked.flatMap(({ name }) => view.byName('service', name)?.spec ?? []);
  const mounted = mountedSources(services);
  const left: Left[] = [
    ...replacedData(services, deployed),
    ...unchecked.flatMap((spec) => {
      const old = view.byName('service', spec.name)?.spec;
      if (old !== undefined) return unmounted(spec, dataUses(old));
      const uses = recordedUses(view, spec.name);
      return [...replaced(spec, uses, mounted), ...unmounted(spec, uses)];
    }),
  ].filter(({ before, after }: Left) => after === undefined || isDeclaredVolume(after) || isPath(before));
  if (left.length === 0) return [];
  const used = new Set([...view.all('volume')].filter(({ unused }) => !unused).map(volumeName));
  return left
    .filter(({ before, after = '' }) => (used.has(before) || isPath(before)) && !used.has(after))
    .map(textOf);
}

function isPath(data: string): boolean {
  return data.startsWith('/');
}

function textOf({ service, target, before, after }: Left): string {
  const named = (data: string): string => (isPath(data) ? data : `volume ${data}`);
  if (after === undefined)
    return `${service} no longer has ${named(before)} at ${target}. If it needs that data, mount it there again`;
  const advice = isPath(before) ? 'mount it again' : `give the volume "name: ${before}"`;
  return `${service} gets ${named(after)} at ${target}, and its data stays in ${before}; to keep using that, ${advice}`;
}

/** How the service had its volumes when it was removed. */
function recordedUses(view: StateView, service: string): Map<string, DataUse> {
  const records = view.derived(volumeIndex).ofService.get(service);
  return new Map(records.flatMap((one) => (one.formerUse ? [[volumeName(one), one.formerUse]] : [])));
}

function replaced(
  spec: ServiceSpec,
  uses: ReadonlyMap<string, DataUse>,
  mounted: ReadonlySet<string | undefined>,
): Left[] {
  return [...dataByTarget(spec)].flatMap(([target, after]) =>
    [...uses]
      .filter(([before, { targets }]) => targets.includes(target) && !mounted.has(before))
      .map(([before]) => ({ service: spec.name, target, before, after })),
  );
}

function unmounted(spec: ServiceSpec, uses: ReadonlyMap<string, DataUse>): Left[] {
  return [...uses]
    .filter(([, use]) => hasRepositoryOf(spec, use.image))
    .flatMap(([before, use]) =>
      leftTargets(spec, before, use).map((target) => ({ service: spec.name, target, before })),
    );
}
