/**
 * Checks the platform of a pulled image, which an engine pulls without complaint unless an index lists it (ADR 176).
 *
 * An image may run although it names another platform: its label may be wrong, or the node may have an emulator that
 * it cannot see. So only a task of an update is rejected, because only there would a working task stop for it.
 */
import { failedPrecondition } from '../../../base/errors.ts';
import type { Platform, Task } from '../../../model/objects.ts';
import { normalArchitecture, platformMatches } from '../../../model/placement/platform.ts';

export interface PlatformFacts {
  /** The platform of an image of this node; empty fields if it is unknown. */
  ofImage(image: string): Promise<Platform>;
  /** What the node can execute, its own platform first; empty if that is unknown. */
  executable(): Promise<readonly Platform[]>;
  /** The images of the containers that the task's service has on this node. */
  earlierImages(): Promise<readonly string[]>;
}

/** Returns a warning for a task that may try a foreign image, and throws for one that may not. */
export async function checkPlatform(task: Task, facts: PlatformFacts): Promise<string | null> {
  const { image } = task.spec.container;
  const [platform, executable] = await Promise.all([facts.ofImage(image), facts.executable()]);
  const [own] = executable;
  if (own === undefined || executable.some((one) => platformMatches(platform, one))) return null;
  const problem = `image ${image} is for ${nameOf(platform)}, but this node is ${nameOf(own)}`;
  // The task that follows a rejected one has no mark of the update, but may replace the working task too.
  const isRetry = task.origin?.kind === 'ended' && task.origin.state === 'rejected';
  if (task.update === undefined && !isRetry) return problem;
  for (const earlier of new Set(await facts.earlierImages()))
    if (nameOf(await facts.ofImage(earlier)) === nameOf(platform)) return problem;
  throw failedPrecondition(`${problem}; build it for that platform, or choose other nodes with a constraint`);
}

const nameOf = ({ os, architecture }: Platform): string => `${os}/${normalArchitecture(architecture)}`;
