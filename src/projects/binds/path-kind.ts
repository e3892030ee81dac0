/** Tells what a written bind of this machine is. */
import { join } from 'node:path/posix';
import { SOURCE_TREE_MARKS } from '../../model/stack/file-names.ts';
import { isOfSystem } from '../../model/volumes/directories.ts';
import { exists, realPath, statTarget } from '../files.ts';
import type { ProjectFiles } from '../ports.ts';
import type { DirectoryFacts } from './directories.ts';

/** A missing path becomes a directory. So does one that only a container's user may look at. */
export function pathKind(files: ProjectFiles, path: string): ReturnType<DirectoryFacts['kindOf']> {
  try {
    const type = statTarget(files, path)?.type;
    if (isOfSystem(realPath(files, path))) return 'other';
    if (type !== 'directory') return type === 'file' ? 'file' : 'other';
    return SOURCE_TREE_MARKS.some((name) => exists(files, join(path, name))) ? 'other' : 'directory';
  } catch {
    return 'directory';
  }
}
