import { isAbsolute } from 'node:path';
import { isOfSystem } from '../../../model/volumes/directories.ts';
import { isWithin } from '../../runtime/process/sandbox/hidden-paths.ts';
import type { StoredVolume } from './types.ts';

/** Whether a mount of `source` uses the volume. One of `/` or `/var`, as monitoring agents have, does not. */
export function reaches(
  source: string,
  { hostPath, directory }: StoredVolume,
  withParents: boolean,
): boolean {
  const path = hostPath ?? directory;
  if (path === null || !isAbsolute(source)) return false;
  if (isWithin(path, source)) return true;
  return withParents && hostPath !== undefined && !isOfSystem(source) && isWithin(source, path);
}
