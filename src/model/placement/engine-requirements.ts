/**
 * Settings that older engines pass over in silence, with the version that honours them.
 *
 * The scheduler leaves nodes with older engines out, and a worker refuses such a task: nothing is dropped unseen.
 */
import { containersOf } from '../pod.ts';
import type { ContainerSpec, Mount, TaskSpec } from '../spec.ts';

export interface EngineRequirement {
  /** What is asked for, in words. */
  readonly what: string;
  /** First major version of the engine that honours it. */
  readonly major: number;
}

/** What the task asks of its engine beyond what all supported ones (20.10 and later) honour. */
export function engineRequirements(spec: TaskSpec): readonly EngineRequirement[] {
  return spec.runtime === 'docker' ? containersOf(spec).flatMap(containerNeeds) : [];
}

function containerNeeds(container: ContainerSpec): EngineRequirement[] {
  const needs = container.mounts.flatMap(mountNeeds);
  if (container.healthCheck?.startIntervalMs !== undefined) {
    needs.push({ what: 'an interval of health checks while starting', major: 25 });
  }
  return needs;
}

/**
 * Whether a bind mount can be given in the engine's short form, `source:target:options`, which makes a missing folder
 * on every engine.
 */
export function hasShortForm({ type, source = '', target, bind = {}, consistency }: Mount): boolean {
  const { createMountpoint, ...others } = bind;
  const plain = Object.values(others).every((value) => value !== true) && consistency === undefined;
  return type === 'bind' && createMountpoint === true && plain && !`${source}${target}`.includes(':');
}

function mountNeeds(mount: Mount): EngineRequirement[] {
  const { type, bind, volume } = mount;
  const needs: EngineRequirement[] = [];
  if (type === 'image') needs.push({ what: 'an image as a mount', major: 28 });
  if (volume?.subpath !== undefined) needs.push({ what: 'a folder inside a volume', major: 26 });
  if (bind?.createMountpoint === true && !hasShortForm(mount))
    needs.push({ what: 'a bind mount that makes its folder', major: 23 });
  if (bind?.readOnlyNonRecursive === true || bind?.readOnlyForceRecursive === true) {
    needs.push({ what: 'recursion of a read-only bind mount', major: 25 });
  }
  return needs;
}

/** The first need that an engine of this version does not meet. An engine that names none is taken to meet all. */
export function unmetRequirement(
  needs: readonly EngineRequirement[],
  engineVersion: string,
): EngineRequirement | undefined {
  const major = Number(/^v?(\d+)\./.exec(engineVersion)?.[1] ?? Number.POSITIVE_INFINITY);
  return needs.find((need) => need.major > major);
}
