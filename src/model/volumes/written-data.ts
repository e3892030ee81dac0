/** What a spec writes, in a form that is the same for every service that writes it. */
import { writtenSources } from '../placement/local-volumes.ts';
import type { Mount } from '../container-spec.ts';
import type { Task } from '../objects.ts';
import { hostData } from '../placement/host-paths.ts';
import type { TaskSpec } from '../spec.ts';
import { allMounts } from '../pod.ts';
import { traitsOf } from '../workload/traits.ts';
import { boundPath, isOfSystem } from './directories.ts';
import { classifyMount } from './mounts.ts';
import type { BoundData } from './whereabouts.ts';

const NONE: ReadonlyMap<string, boolean> = new Map();
const known = new WeakMap<TaskSpec, ReadonlyMap<string, boolean>>();

/** The host path that the mount may write, unless it belongs to the system. */
export function writtenPath(mount: Mount): string | undefined {
  const path = mount.readOnly ? undefined : boundPath(mount);
  return path === undefined || isOfSystem(path) ? undefined : path;
}

/** The names of volumes, which may be templates, and host paths. The value is whether each node has its own. */
export function writtenData(spec: TaskSpec): ReadonlyMap<string, boolean> {
  if (allMounts(spec).length === 0) return NONE;
  return known.getOrInsertComputed(
    spec,
    () =>
      new Map([
        ...writtenSources(spec).map(({ name, isLocal }) => [name, isLocal] as const),
        ...allMounts(spec)
          .flatMap((mount) => writtenPath(mount) ?? [])
          .map((path) => [path, true] as const),
      ]),
  );
}

const knownOfSuccessors = new WeakMap<TaskSpec, ReadonlyMap<string, boolean>>();

/** The {@link writtenData} and the local volumes that are named after the node: all that a later task may write too. */
export function inheritableData(spec: TaskSpec): ReadonlyMap<string, boolean> {
  if (allMounts(spec).length === 0) return NONE;
  return knownOfSuccessors.getOrInsertComputed(spec, () => {
    const ofNode = allMounts(spec).filter((mount) => {
      const { nameDependsOn, locality, isWritten } = classifyMount(mount);
      return nameDependsOn === 'node' && locality === 'node' && isWritten;
    });
    return new Map([...writtenData(spec), ...ofNode.map(({ source = '' }) => [source, true] as const)]);
  });
}

/** The directories and written host paths of a project's task. Editors replace single files, so those are left out. */
export function boundData({
  spec,
  serviceAnnotations,
}: Pick<Task, 'spec' | 'serviceAnnotations'>): BoundData[] {
  const directories = (spec.placement.directories ?? []).filter(({ isFile }) => !isFile);
  if (!traitsOf(serviceAnnotations).recordsHostPaths) return directories;
  const written = new Set(allMounts(spec).map(writtenPath));
  return [...directories, ...hostData(serviceAnnotations, spec).filter(({ path }) => written.has(path))];
}
