/**
 * What the names of cluster images mean within one stack: its own builds come first (ADR 175).
 * Invariant: a non-admin's build counts only after `seenByDeployer`, because an admin may give a service more rights.
 */
import type { ClusterImage, StackBuild } from './objects.ts';

type Named = Pick<ClusterImage, 'names' | 'builtFor'>;

/** The stack's latest builds that gave this image. */
export function latestBuilds({ builtFor = [] }: Named, stack: string): StackBuild[] {
  return builtFor.filter((one) => one.stack === stack && one.isReplaced !== true && one.isConfined !== true);
}

/** The names under which this image is the stack's latest build. */
export function builtNames(image: Named, stack: string): string[] {
  return latestBuilds(image, stack).map(({ name }) => name);
}

export function isDeployersBuild({ builtFor = [] }: Named): boolean {
  return builtFor.length > 0 && builtFor.every(({ isConfined }) => isConfined === true);
}

/** The images with the non-admins' builds in the place of the earlier ones of admins. */
export function seenByDeployer<T extends Named>(images: readonly T[]): T[] {
  const later = images
    .flatMap(({ builtFor = [] }) => builtFor)
    .filter((one) => one.isConfined === true && one.isReplaced !== true);
  const seen = ({ isConfined, ...one }: StackBuild): StackBuild =>
    isConfined !== true && later.some(({ stack, name }) => stack === one.stack && name === one.name)
      ? { ...one, isReplaced: true }
      : one;
  return images.map((image) => (image.builtFor ? { ...image, builtFor: image.builtFor.map(seen) } : image));
}

/** The images, each with the names that mean it in the stack. */
export function seenByStack<T extends Named>(images: readonly T[], stack: string | undefined): readonly T[] {
  if (stack === undefined) return images;
  const own = new Set(images.flatMap((image) => builtNames(image, stack)));
  if (own.size === 0) return images;
  return images.map((image) => ({
    ...image,
    names: [...builtNames(image, stack), ...image.names.filter((name) => !own.has(name))],
  }));
}

/** Whether only other stacks have built this image under the name, and nobody has pushed it as that since. */
export function isBuildOfOthers({ names, builtFor = [] }: Named, name: string, stack: string): boolean {
  const builds = builtFor.filter((one) => one.name === name && one.isConfined !== true);
  const isPushed = names.includes(name) && builds.every(({ isReplaced }) => isReplaced === true);
  return builds.length > 0 && !isPushed && builds.every((one) => one.stack !== stack);
}
