/** Finds outdated files that the cluster cannot recognize, as after a rename of the project's directory. */
import { dirname } from 'node:path/posix';
import { allMounts } from '../../model/pod.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { boundPath, directoryAt, movedNoteOf } from '../../model/volumes/directories.ts';
import { exists } from '../files.ts';
import type { ProjectFiles } from '../ports.ts';
import { pathKind } from './path-kind.ts';

const withParents = (path: string): string[] =>
  path === dirname(path) ? [] : [path, ...withParents(dirname(path))];

/** @param services they name only the directories that have moved. */
export function outdatedPathWarnings(files: ProjectFiles, services: readonly ServiceSpec[]): string[] {
  const paths = services.flatMap(({ task }) =>
    allMounts(task)
      .filter((mount) => directoryAt(task, mount) === undefined)
      .flatMap((mount) =>
        withParents(boundPath(mount) ?? '/').filter(
          (path) => exists(files, movedNoteOf(path)) && !(mount.readOnly && pathKind(files, path) === 'file'),
        ),
      ),
  );
  return [...new Set(paths)].map(
    (path) =>
      `${path} lacks all that was written since its data moved to another node; see ${movedNoteOf(path)}`,
  );
}
