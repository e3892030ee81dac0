/** Recognizes what a new version of a file has renamed, by the data that its services write (ADR 169). */
import { allMounts } from '../../model/pod.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { dataByTarget, hasRepositoryOf, mayBeRenamed } from '../../model/volumes/data-use.ts';
import { asVolumes, isProjectPathName } from '../../model/volumes/directories.ts';
import { inheritableData, sameData } from '../../model/volumes/written-data.ts';

export function hasSameImage(a: ServiceSpec, b: ServiceSpec): boolean {
  return hasRepositoryOf(a, b.task.container.image);
}

/**
 * The service that takes over the data of `orphan`, which has left the file. It has not written that data so
 * far, and has it at the same path or runs the same image. A file that has none of the deployed services may
 * only add to the stack, as with a backup job. Its service must have the path, and run the same program.
 */
export function heirOf(
  orphan: ServiceSpec,
  services: readonly ServiceSpec[],
  deployed: readonly ServiceSpec[],
): ServiceSpec | undefined {
  if (inheritableData(orphan.task).size === 0) return undefined;
  const targets = dataByTarget(orphan);
  const earlier = new Map(deployed.map((spec) => [spec.name, spec]));
  const isVersion = services.some(({ name }) => earlier.has(name));
  return services.find((spec) => {
    const before = earlier.get(spec.name);
    const taken = [...inheritableData(spec.task).keys()].filter(
      (data) =>
        sameData(spec, data, orphan).length > 0 && !(before && sameData(spec, data, before).length > 0),
    );
    if (taken.length === 0) return false;
    const hasPath = [...dataByTarget(spec)].some(
      ([target, data]) =>
        taken.includes(data) && sameData(spec, data, orphan).includes(targets.get(target) ?? ''),
    );
    return isVersion ? hasPath || hasSameImage(spec, orphan) : hasPath && mayBeRenamed(orphan, spec);
  });
}

export interface Replacement {
  readonly service: string;
  readonly target: string;
  /** The service may be the renamed one that had the data, or a new one. */
  readonly isGuess: boolean;
  /** Keys of `writtenData`. */
  readonly before: string;
  readonly after: string;
}

/** All that the services mount, also to read it. */
export function mountedSources(services: readonly ServiceSpec[]): Set<string | undefined> {
  return new Set(
    services.flatMap(({ task }) =>
      [...allMounts(task), ...allMounts(asVolumes(task))].map(({ source }) => source),
    ),
  );
}

/** Where a deployed service gets other data, while none of `services` has its earlier data any longer. */
export function replacedData(
  services: readonly ServiceSpec[],
  deployed: readonly ServiceSpec[],
): Replacement[] {
  const sources = mountedSources(services);
  const earlier = new Map(deployed.map((spec) => [spec.name, spec]));
  const names = new Set(services.map(({ name }) => name));
  const departed = deployed.filter(({ name }) => !names.has(name));
  return services.flatMap((spec) => {
    const old = earlier.get(spec.name) ?? departed.find((one) => hasSameImage(one, spec));
    if (old === undefined) return [];
    const targets = dataByTarget(old);
    return [...dataByTarget(spec)].flatMap(([target, after]) => {
      const before = targets.get(target);
      const hasIt = (one: ServiceSpec): boolean => sameData(old, before ?? '', one).length > 0;
      return before === undefined || sources.has(before) || services.some(hasIt)
        ? []
        : { service: spec.name, target, isGuess: old.name !== spec.name, before, after };
    });
  });
}

/** Whether a key of `writtenData` is a volume that a file declares. */
export function isDeclaredVolume(data: string): boolean {
  return !data.startsWith('/') && !isProjectPathName(data);
}
