/** Settings of a task that older workers would ignore or misread. */
import { supports, WORKLOADS_LEVEL } from '../../base/feature-level.ts';
import { containersOf } from '../pod.ts';
import type { PortConfig, TaskSpec } from '../spec.ts';
import { unpacksByName } from '../workload/volumes.ts';
import { workerUses } from '../settings/levels.ts';

const settingsByLevel = [
  ...workerUses,
  // Not a feature of the cluster: 0.1.0 stored such specs, and they must stay writable below the level.
  {
    name: 'unpacking zip, bzip2 or xz',
    isUsed: (spec: TaskSpec) =>
      containersOf(spec).some(({ artifacts = [] }) => artifacts.some(unpacksByName)),
    level: WORKLOADS_LEVEL,
  },
].toSorted((a, b) => b.level - a.level);

/** The task's setting that needs the newest worker, and the feature level of that worker. */
export function newerTaskSetting(
  spec: TaskSpec,
  ports: readonly PortConfig[] = [],
): { readonly name: string; readonly level: number } | undefined {
  const newest = settingsByLevel.find(({ isUsed }) => isUsed(spec));
  return !supports(newest?.level ?? 0, 'scheduling') && ports.some(({ dynamic }) => dynamic === true)
    ? { name: 'a dynamic port', level: WORKLOADS_LEVEL }
    : newest;
}

/** Whether an engine with these runtimes has `name`. Engines run a containerd shim by its full name without listing it. */
export function hasEngineRuntime(listed: readonly string[] | undefined, name: string): boolean {
  return listed !== undefined && (listed.includes(name) || name.startsWith('io.containerd.'));
}
