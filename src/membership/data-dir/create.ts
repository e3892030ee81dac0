/**
 * A `mkdir -p` that avoids the infinite loop of Node's `recursive` option on file systems that return ENOENT for a
 * directory that cannot be created, such as /proc.
 */
import { mkdirSync } from 'node:fs';
import { dirname } from 'node:path';
import { systemErrorCode } from '../../base/errors.ts';

/** Creates `path` and its missing parents with `mode`. An existing path is left as it is. Throws the system error. */
export function createDirectory(path: string, mode: number): void {
  try {
    mkdirSync(path, { mode });
  } catch (error) {
    const code = systemErrorCode(error);
    // The existing path may not be a directory; the caller's next use of it reports that.
    if (code === 'EEXIST') return;
    const parent = dirname(path);
    if (code !== 'ENOENT' || parent === path) throw error;
    createDirectory(parent, mode);
    mkdirSync(path, { mode });
  }
}
