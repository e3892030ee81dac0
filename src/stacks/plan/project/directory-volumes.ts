/** The names of volumes that stand for directories of a project. A name holds the path, so nothing else records it. */
import { bundlePrefix, parentsOf } from '../../../model/stack/bundle.ts';
import { isPathBelow } from '../../../model/validation/workload/volumes.ts';
import { keptFrom } from '../../../model/volumes/kept.ts';
import { escapedPath } from '../../../model/volumes/directories.ts';

const prefixOf = (stack: string): string => `${stack}_bind.`;

/** `shop_bind.data.db` for `data/db`. */
export function directoryVolume(stack: string, path: string): string {
  return prefixOf(stack) + escapedPath(path);
}

/** For a path that files are sent into: `shop_files.conf` for `conf`, and `shop_files._` for the whole project. */
export function bundleVolume(stack: string, path: string): string {
  return bundlePrefix(stack) + (escapedPath(path) || '_');
}

function unescaped(text: string): string {
  return text
    .replaceAll('.', '/')
    .replace(/_([0-9a-f]{1,4})_/g, (_all, code: string) => String.fromCharCode(Number.parseInt(code, 16)));
}

/** The reverse of {@link directoryVolume}, also for a path outside the project. */
export function pathOfName(stack: string, volume: string): string | null {
  return volume.startsWith(prefixOf(stack)) ? unescaped(volume.slice(prefixOf(stack).length)) : null;
}

/** Null for a volume of neither kind. */
export function directoryOf(stack: string, volume: string): string | null {
  if (keptFrom(volume) !== null) return null;
  if (volume === bundleVolume(stack, '')) return '';
  const path = unescaped(volume.slice(volume.indexOf('.', stack.length) + 1));
  return isPathBelow(path) && volumesOf(stack, path).includes(volume) ? path : null;
}

function volumesOf(stack: string, path: string): string[] {
  return [directoryVolume(stack, path), bundleVolume(stack, path)];
}

/** The volumes that may hold `path`: its own, and those of its parents. */
export function volumesAbove(stack: string, path: string): string[] {
  const paths = isPathBelow(path) ? [...parentsOf(path).slice(1), path] : [];
  return [bundleVolume(stack, ''), ...paths.flatMap((one) => volumesOf(stack, one))];
}
