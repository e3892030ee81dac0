/** Recognizes what a new version of a file has renamed, by the data that its services write (ADR 169). */
import { repositoryOf } from '../../model/image-reference.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { asVolumes, isProjectPathName } from '../../model/volumes/directories.ts';
import { isNamedVolume } from '../../model/volumes/mounts.ts';
import { writtenData, writtenPath } from '../../model/volumes/written-data.ts';
import { allMounts } from '../../model/pod.ts';

/** A key of `writtenData` for each path in the container. */
export function dataByTarget({ task }: ServiceSpec): Map<string, string> {
  return new Map(
    allMounts(asVolumes(task)).flatMap((mount) => {
      const data = isNamedVolume(mount) && !mount.readOnly ? mount.source : writtenPath(mount);
      return data === undefined ? [] : [[mount.target, data]];
    }),
  );
}

/**
 * The service that takes over the data of `orphan`, which has left the file. It has not written that data so
 * far, and has it at the same path or runs the same image. A backup job from a second file does neither.
 */
export function heirOf(
  orphan: ServiceSpec,
  services: readonly ServiceSpec[],
  deployed: readonly ServiceSpec[],
): ServiceSpec | undefined {
  const own = writtenData(orphan.task);
  if (own.size === 0) return undefined;
  const targets = dataByTarget(orphan);
  return services.find((spec) => {
    const before = deployed.find(({ name }) => name === spec.name);
    const taken = [...writtenData(spec.task).keys()].filter(
      (data) => own.has(data) && !(before && writtenData(before.task).has(data)),
    );
    if (taken.length === 0) return false;
    return (
      repositoryOf(spec.task.container.image) === repositoryOf(orphan.task.container.image) ||
      [...dataByTarget(spec)].some(([target, data]) => taken.includes(data) && targets.get(target) === data)
    );
  });
}

export interface Replacement {
  readonly service: string;
  readonly target: string;
  /** Keys of `writtenData`. */
  readonly before: string;
  readonly after: string;
}

/** Where a deployed service gets other data, while none of `services` has its earlier data any longer. */
export function replacedData(
  services: readonly ServiceSpec[],
  deployed: readonly ServiceSpec[],
): Replacement[] {
  const sources = new Set(
    services.flatMap(({ task }) =>
      [...allMounts(task), ...allMounts(asVolumes(task))].map(({ source }) => source),
    ),
  );
  const earlier = new Map(deployed.map((spec) => [spec.name, spec]));
  return services.flatMap((spec) => {
    const old = earlier.get(spec.name);
    if (old === undefined) return [];
    const targets = dataByTarget(old);
    return [...dataByTarget(spec)].flatMap(([target, after]) => {
      const before = targets.get(target);
      return before === undefined || sources.has(before) ? [] : { service: spec.name, target, before, after };
    });
  });
}

/** Whether a key of `writtenData` is a volume that a file declares. */
export function isDeclaredVolume(data: string): boolean {
  return !data.startsWith('/') && !isProjectPathName(data);
}
