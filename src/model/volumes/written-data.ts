/** What a spec writes, in a form that is the same for every service that writes it. */
import { expandedSource, writtenSources } from '../placement/local-volumes.ts';
import type { Mount } from '../container-spec.ts';
import type { Task } from '../objects.ts';
import { hostData } from '../placement/host-paths.ts';
import type { ServiceSpec, TaskSpec } from '../spec.ts';
import { isTemplate, type TemplatedTask } from '../task-template.ts';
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

/** Takes the place of a node's id. No volume has it in its name. */
const ANY_NODE = '*';

/** The {@link inheritableData} with the task's own names. What each node has for itself has one key on all nodes. */
export function dataOfTask(task: TemplatedTask & Pick<Task, 'spec'>): ReadonlyMap<string, boolean> {
  const stated = inheritableData(task.spec);
  if (stated.size === 0 || !stated.keys().some(isTemplate)) return stated;
  return new Map(
    stated.entries().map(([data, isLocal]) => {
      const name = expandedSource(data, { ...task, nodeId: ANY_NODE });
      return [name, isLocal || name.includes(ANY_NODE)];
    }),
  );
}

const namesOfSpecs = new WeakMap<ServiceSpec, Map<string, ReadonlySet<string>>>();

/** The names that the service's replicas give to a key of its {@link inheritableData}. */
export function replicaNames(spec: ServiceSpec, data: string): ReadonlySet<string> {
  if (!isTemplate(data)) return new Set([data]);
  const { mode, identity } = spec;
  const length = mode.kind === 'replicated' ? Math.max(1, mode.replicas) : 1;
  const task = { id: '', serviceId: '', nodeId: ANY_NODE, serviceAnnotations: spec, ...identity };
  return namesOfSpecs
    .getOrInsertComputed(spec, () => new Map())
    .getOrInsertComputed(
      data,
      () =>
        new Set(
          Array.from({ length }, (_, index) =>
            expandedSource(data, { ...task, slot: mode.kind === 'replicated' ? index + 1 : 0 }),
          ),
        ),
    );
}

/** The keys of the {@link inheritableData} of `other` that mean the data of `spec`, as `data-1` and `data-{{.Task.Slot}}` may. */
export function sameData(spec: ServiceSpec, data: string, other: ServiceSpec): string[] {
  const names = replicaNames(spec, data);
  return [...inheritableData(other.task).keys()].filter(
    (one) => !names.isDisjointFrom(replicaNames(other, one)),
  );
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
