/** The stack files of a directory that `-c` names. */
import { type Dirent, readdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { SwarmdError } from '../../../base/errors.ts';
import { DEFAULT_FILES } from '../../../model/stack/file-names.ts';
import type { CliEnv } from '../../context.ts';
import { printError } from '../../output/format.ts';

/** Files that mark a directory as the input of another program, and the command that renders it. */
const RENDERERS: readonly (readonly [marker: RegExp, what: string, command: string])[] = [
  [/^Chart\.yaml$/, 'a Helm chart', 'helm template NAME'],
  [/^(?:kustomization\.ya?ml|Kustomization)$/, 'a kustomization', 'kustomize build'],
];

/**
 * The path itself, unless it is a directory. Then its compose file, or else its YAML and JSON files by name, as kubectl
 * takes them.
 */
export function filesAt(cli: CliEnv, path: string): string[] {
  const entries = path === '-' ? null : entriesOf(resolve(cli.cwd, path));
  if (entries === null) return [path];
  const names = entries.filter((entry) => !entry.isDirectory()).map(({ name }) => name);
  const composeFile = DEFAULT_FILES.find((name) => names.includes(name));
  if (composeFile !== undefined) return [join(path, composeFile)];
  for (const [marker, what, command] of RENDERERS)
    if (names.some((name) => marker.test(name)))
      throw new SwarmdError(
        'COMPOSE',
        `${path} is ${what}; render it first: ${command} ${path} | swarmd stack deploy -c - NAME`,
      );
  const skipped = entries
    .filter((entry) => entry.isDirectory())
    .map(({ name }) => join(path, name))
    .filter((directory) => entriesOf(resolve(cli.cwd, directory))?.some(({ name }) => isStackFile(name)));
  for (const directory of skipped.sort())
    printError(cli, `warning: ${directory} is not read, because it is a subdirectory; add it with -c`);
  const files = names.filter(isStackFile).sort();
  if (files.length === 0) throw new SwarmdError('COMPOSE', `${path} has no .yaml, .yml or .json file`);
  return files.map((name) => join(path, name));
}

function isStackFile(name: string): boolean {
  return /\.(?:ya?ml|json)$/i.test(name);
}

/** Without hidden ones. Null if the path cannot be listed; reading it as a file then says why. */
function entriesOf(directory: string): Dirent[] | null {
  try {
    return readdirSync(directory, { withFileTypes: true }).filter(({ name }) => !name.startsWith('.'));
  } catch {
    return null;
  }
}
