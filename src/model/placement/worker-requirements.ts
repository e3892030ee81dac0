/** Container settings that a worker below feature level 3 would ignore or misread. */
import { containersOf } from '../pod.ts';
import type { ContainerSpec, TaskSpec } from '../spec.ts';
import { hasPlainBraces } from '../task-template.ts';

export const CONTAINER_SETTINGS_LEVEL = 3;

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

/** The name of the first such setting that the task uses. */
export function newerTaskSetting(spec: TaskSpec): string | undefined {
  return newerTaskSettings.find(([, isUsed]) => isUsed(spec))?.[0];
}

/** Whether an engine with these runtimes has `name`. Engines run a containerd shim by its full name without listing it. */
export function hasEngineRuntime(listed: readonly string[] | undefined, name: string): boolean {
  return listed !== undefined && (listed.includes(name) || name.startsWith('io.containerd.'));
}
