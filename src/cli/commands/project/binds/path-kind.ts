/** Tells what a written bind of this machine is. */
import { existsSync, realpathSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { isOfSystem } from '../../../../model/volumes/directories.ts';
import { SOURCE_TREE_MARKS } from '../../../../model/stack/file-names.ts';
import type { DirectoryFacts } from './directories.ts';

/** A missing path becomes a directory. So does one that only a container's user may look at. */
export function pathKind(path: string): ReturnType<DirectoryFacts['kindOf']> {
  try {
    const stats = statSync(path);
    if (isOfSystem(realpathSync(path))) return 'other';
    if (!stats.isDirectory()) return stats.isFile() ? 'file' : 'other';
    return SOURCE_TREE_MARKS.some((name) => existsSync(join(path, name))) ? 'other' : 'directory';
  } catch {
    return 'directory';
  }
}
