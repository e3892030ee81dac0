/** The stack files of a directory that `-c` names. */
import { join, resolve } from 'node:path/posix';
import { SwarmdError } from '../base/errors.ts';
import { DEFAULT_FILES } from '../model/stack/file-names.ts';
import { realPath } from './files.ts';
import type { ProjectFiles, Workspace } from './ports.ts';

/** Files that mark a directory as the input of another program, and the command that renders it. */
const RENDERERS: readonly (readonly [marker: RegExp, what: string, command: string])[] = [
  [/^Chart\.yaml$/, 'a Helm chart', 'helm template NAME'],
  [/^(?:kustomization\.ya?ml|Kustomization)$/, 'a kustomization', 'kustomize build'],
];

/**
 * The path itself, unless it is a directory. Then its compose file, or else its YAML and JSON files by name, as kubectl
 * takes them.
 */
export function filesAt(workspace: Workspace, path: string): string[] {
  const entries = path === '-' ? null : entriesOf(workspace.files, resolve(workspace.cwd, path));
  if (entries === null) return [path];
  const names = entries.filter((entry) => !entry.isDirectory).map(({ name }) => name);
  const composeFile = DEFAULT_FILES.find((name) => names.includes(name));
  if (composeFile !== undefined) return [join(path, composeFile)];
  for (const [marker, what, command] of RENDERERS)
    if (names.some((name) => marker.test(name)))
      throw new SwarmdError(
        'COMPOSE',
        `${path} is ${what}; render it first: ${command} ${path} | swarmd stack deploy -c - NAME`,
      );
  const skipped = entries
    .filter((entry) => entry.isDirectory)
    .map(({ name }) => join(path, name))
    .filter((directory) =>
      entriesOf(workspace.files, resolve(workspace.cwd, directory))?.some(({ name }) => isStackFile(name)),
    );
  for (const directory of skipped.sort())
    workspace.report('warning', `${directory} is not read, because it is a subdirectory; add it with -c`);
  const files = names.filter(isStackFile).sort();
  if (files.length === 0) throw new SwarmdError('COMPOSE', `${path} has no .yaml, .yml or .json file`);
  return files.map((name) => join(path, name));
}

function isStackFile(name: string): boolean {
  return /\.(?:ya?ml|json)$/i.test(name);
}

/** Without hidden ones. Null if the path cannot be listed; reading it as a file then says why. */
function entriesOf(files: ProjectFiles, directory: string): { name: string; isDirectory: boolean }[] | null {
  try {
    const real = realPath(files, directory);
    if (files.stat(real)?.type !== 'directory') return null;
    return files
      .list(real, Infinity)
      .filter((name) => !name.startsWith('.'))
      .map((name) => ({ name, isDirectory: files.stat(join(real, name))?.type === 'directory' }));
  } catch {
    return null;
  }
}
