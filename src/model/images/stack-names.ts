/** What the names of cluster images mean within one stack: its own builds come first (ADR 175). */
import type { ClusterImage } from './objects.ts';

type Named = Pick<ClusterImage, 'names' | 'builtFor'>;

/** The names under which this image is the stack's latest build. */
export function builtNames({ builtFor = [] }: Named, stack: string): string[] {
  return builtFor.flatMap((one) => (one.stack === stack && one.isReplaced !== true ? one.name : []));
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
  const builds = builtFor.filter((one) => one.name === name);
  const isPushed = names.includes(name) && builds.every(({ isReplaced }) => isReplaced === true);
  return builds.length > 0 && !isPushed && builds.every((one) => one.stack !== stack);
}
