/** An image's `VOLUME` below a mount gets a volume of its own, so its files are not where the user expects. */
import { shellWord } from '../../base/shell-word.ts';
import { pathInside } from './directories.ts';

/** The most that a task reports. */
export const HIDDEN_PATHS_MAX = 8;

/** The innermost mount above the path. */
export function mountAbove<T extends { readonly target: string }>(
  mounts: readonly T[],
  path: string,
): T | undefined {
  return mounts
    .filter(({ target }) => pathInside(target, path))
    .sort((a, b) => b.target.length - a.target.length)[0];
}

export function hiddenText(path: string): string {
  return `the image's VOLUME ${path} is not a part of the mount above it, so its files are in no backup and are deleted with the task`;
}

/** The new mount replaces the task, hence the order. */
export function hiddenRemedy(path: string, task: string): string {
  return `first save them with a dump or "swarmd cp ${shellWord(`${task}:${path}`)} .", then mount another volume or claim at that path and put them back; if nobody needs them, mount an anonymous volume or an emptyDir there`;
}
