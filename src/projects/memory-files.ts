/** A source of files without a disk, such as those that a page was given. */
import { basename, dirname } from 'node:path/posix';
import { assertDefined } from '../base/assert.ts';
import type { ProjectFiles } from './ports.ts';

/** The paths are absolute. `directory` exists even if it has no file. */
export function memoryFiles(contents: ReadonlyMap<string, Uint8Array>, directory = '/'): ProjectFiles {
  const directories = new Map([[directory, new Set<string>()]]);
  for (const file of [directory, ...contents.keys()])
    for (let path = file; path !== dirname(path); path = dirname(path))
      directories.set(
        dirname(path),
        (directories.get(dirname(path)) ?? new Set<string>()).add(basename(path)),
      );
  return {
    stat: (path) => {
      if (directories.has(path)) return { type: 'directory', size: 0, mode: 0o755 };
      const content = contents.get(path);
      return content && { type: 'file', size: content.length, mode: 0o644 };
    },
    list: (path) => [...(directories.get(path) ?? [])],
    read: (path) => assertDefined(contents.get(path), 'only a file is read'),
    readlink: () => assertDefined<string>(undefined, 'only a link has a target'),
  };
}
