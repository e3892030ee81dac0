/** Settings of a task that older workers would ignore or misread. */
import { CONTAINER_SETTINGS_LEVEL, WORKLOADS_LEVEL } from '../../base/feature-level.ts';
import { containersOf } from '../pod.ts';
import type { ContainerSpec, PortConfig, TaskSpec } from '../spec.ts';
import { hasPlainBraces } from '../task-template.ts';
import { workerSettings } from '../workload/level.ts';
import { unpacksByName } from '../workload/volumes.ts';

const settings: Readonly<Record<string, (container: ContainerSpec) => boolean>> = {
  'a privileged container': ({ privileged }) => privileged !== undefined,
  'a pull policy': ({ pullPolicy }) => pullPolicy !== undefined,
  "clearing the image's command": ({ clearArgs }) => clearArgs !== undefined,
  'a variable with plain braces': ({ env }) =>
    env.some((entry) => hasPlainBraces(entry.slice(entry.indexOf('=') + 1))),
};

/** Each setting by its name in messages, with a test of whether a task uses it. */
export const newerTaskSettings: readonly (readonly [name: string, isUsed: (spec: TaskSpec) => boolean])[] = [
  ['an engine runtime', ({ engineRuntime }) => engineRuntime !== undefined],
  ...Object.entries(settings).map(
    ([name, isUsed]) => [name, (spec: TaskSpec) => containersOf(spec).some(isUsed)] as const,
  ),
];

const settingsByLevel = [
  ...Object.entries(workerSettings).map(([name, isUsed]) => ({ name, isUsed, level: WORKLOADS_LEVEL })),
  // Not a feature of the cluster: 0.1.0 stored such specs, and they must stay writable below the level.
  {
    name: 'unpacking zip, bzip2 or xz',
    isUsed: (spec: TaskSpec) =>
      containersOf(spec).some(({ artifacts = [] }) => artifacts.some(unpacksByName)),
    level: WORKLOADS_LEVEL,
  },
  ...newerTaskSettings.map(([name, isUsed]) => ({ name, isUsed, level: CONTAINER_SETTINGS_LEVEL })),
];

/** The task's setting that needs the newest worker, and the feature level of that worker. */
export function newerTaskSetting(
  spec: TaskSpec,
  ports: readonly PortConfig[] = [],
): { readonly name: string; readonly level: number } | undefined {
  if (ports.some(({ dynamic }) => dynamic === true))
    return { name: 'a dynamic port', level: WORKLOADS_LEVEL };
  return settingsByLevel.find(({ isUsed }) => isUsed(spec));
}

/** Whether an engine with these runtimes has `name`. Engines run a containerd shim by its full name without listing it. */
export function hasEngineRuntime(listed: readonly string[] | undefined, name: string): boolean {
  return listed !== undefined && (listed.includes(name) || name.startsWith('io.containerd.'));
}
