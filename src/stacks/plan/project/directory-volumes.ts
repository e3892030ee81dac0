/** The names of volumes that stand for directories of a project. A name holds the path, so nothing else records it. */
import { isPathBelow } from '../../../model/validation/workload/volumes.ts';

const prefixOf = (stack: string): string => `${stack}_bind.`;

/** `shop_bind.data.db` for `data/db`. */
export function directoryVolume(stack: string, path: string): string {
  const escaped = path.replace(/[^A-Za-z0-9/-]/g, (one) => `_${one.charCodeAt(0).toString(16)}_`);
  return prefixOf(stack) + escaped.replaceAll('/', '.');
}

/** Null for any other volume. */
export function directoryOf(stack: string, volume: string): string | null {
  const path = volume
    .slice(prefixOf(stack).length)
    .replaceAll('.', '/')
    .replace(/_([0-9a-f]{1,4})_/g, (_all, code: string) => String.fromCharCode(Number.parseInt(code, 16)));
  return isPathBelow(path) && directoryVolume(stack, path) === volume ? path : null;
}

/** The volumes that may hold `path`: its own, and those of its parents. */
export function volumesAbove(stack: string, path: string): string[] {
  const parts = isPathBelow(path) ? path.split('/') : [];
  return parts.map((_, index) => directoryVolume(stack, parts.slice(0, index + 1).join('/')));
}
