/**
 * Settings that older engines silently ignore, with the first version that supports each. The scheduler filters out
 * nodes with older engines, and a worker rejects such a task, so no setting is dropped unnoticed.
 */
import { containersOf } from '../pod.ts';
import type { Mount, TaskSpec } from '../spec.ts';

export interface EngineRequirement {
  /** The setting, as named in messages. */
  readonly what: string;
  /** First major version of the engine that honours it. */
  readonly major: number;
}

/** The first engine that mounts subpaths itself. */
export const SUBPATH_MAJOR = 26;

/**
 * The task's requirements beyond what every supported engine (20.10 and later) provides.
 * @param mountsSubpaths whether the worker mounts the subpaths of plain local volumes for an older engine.
 */
export function engineRequirements(spec: TaskSpec, mountsSubpaths = false): readonly EngineRequirement[] {
  if (spec.runtime !== 'docker') return [];
  const requirements: EngineRequirement[] = [];
  for (const { mounts, healthCheck } of containersOf(spec)) {
    for (const mount of mounts) requirements.push(...mountRequirements(mount, mountsSubpaths));
    if (healthCheck?.startIntervalMs !== undefined)
      requirements.push({ what: 'a health check start interval', major: 25 });
  }
  return requirements;
}

/**
 * Whether a bind mount fits the engine's short form, `source:target:options`, which creates a missing directory on
 * every engine version.
 */
export function hasShortForm({ type, source = '', target, bind = {}, consistency }: Mount): boolean {
  const { createMountpoint, selinux, ...others } = bind;
  const plain = Object.values(others).every((value) => value !== true) && consistency === undefined;
  return (
    type === 'bind' &&
    (createMountpoint === true || selinux !== undefined) &&
    plain &&
    !`${source}${target}`.includes(':')
  );
}

function mountRequirements(mount: Mount, mountsSubpaths: boolean): EngineRequirement[] {
  const { type, bind, volume } = mount;
  const requirements: EngineRequirement[] = [];
  if (type === 'image') requirements.push({ what: 'an image mount', major: 28 });
  const isPlain = (volume?.driver || 'local') === 'local' && volume?.driverOptions === undefined;
  if (volume?.subpath !== undefined && !(mountsSubpaths && isPlain && !mount.target.includes(':')))
    requirements.push({ what: 'a volume subpath', major: SUBPATH_MAJOR });
  if (bind?.createMountpoint === true && !hasShortForm(mount))
    requirements.push({ what: 'a bind mount that creates its directory', major: 23 });
  if (bind?.readOnlyNonRecursive === true || bind?.readOnlyForceRecursive === true) {
    requirements.push({ what: 'recursion of a read-only bind mount', major: 25 });
  }
  return requirements;
}

/** The first requirement that this engine version does not meet. An unknown version is assumed to meet all. */
export function unmetRequirement(
  requirements: readonly EngineRequirement[],
  engineVersion: string,
): EngineRequirement | undefined {
  const major = Number(/^v?(\d+)\./.exec(engineVersion)?.[1] ?? Number.POSITIVE_INFINITY);
  return requirements.find((requirement) => requirement.major > major);
}
