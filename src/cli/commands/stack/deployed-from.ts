/** Finds out where the files of a deployment by hand come from (ADR 174). */
import { hash } from 'node:crypto';
import { hostname, tmpdir } from 'node:os';
import { dirname, join, relative, resolve } from 'node:path';
import { compact } from '../../../base/compact.ts';
import { isRepositoryPath } from '../../../model/follow/git-names.ts';
import type { DeployedFrom } from '../../../model/stack/objects.ts';
import type { StackFiles } from '../../../projects/sources.ts';
import { askGit, checkoutRoot, originUrl, withoutLinks } from '../../checkout-marks.ts';
import type { CliEnv } from '../../context.ts';

const NAMES_MAX = 20;

/** A project's directory may be named with links, as in `app/current`, and the working directory without them. */
function namesOf(directory: string): string[] {
  return [directory, withoutLinks(directory)];
}

/** The names by which a later command knows these files again; undefined if one has a temporary name, or none. */
export function lastingNames({ cwd }: CliEnv, root: string, files: readonly string[]): string[] | undefined {
  const paths = files.map((file) => resolve(cwd, file));
  const isPassing = (path: string): boolean => dirname(path) === tmpdir() || /^\/(?:dev|proc)\//.test(path);
  if (files.includes('-') || files.length > NAMES_MAX || paths.some(isPassing)) return undefined;
  return paths.map((path) => {
    const inside = namesOf(root)
      .map((one) => relative(one, path))
      .find(isRepositoryPath);
    if (inside !== undefined) return inside;
    // `mktemp -d` chooses another name each time.
    const temporary = relative(tmpdir(), path);
    return isRepositoryPath(temporary) ? join(tmpdir(), temporary.replace(/^[^/]*/, '*')) : path;
  });
}

export function directoryMark(directory: string): string {
  return hash('sha256', JSON.stringify([hostname(), directory])).slice(0, 16);
}

/** @param directory the project's. */
export function deployedFromOf(cli: CliEnv, directory: string, files: StackFiles): DeployedFrom {
  const root = checkoutRoot(directory);
  const branch = askGit(cli, root, 'symbolic-ref', '--quiet', '--short', 'HEAD');
  const defaults = [...namesOf(directory), cli.cwd].map((one) => join(one, '.env'));
  const { composeFile, envFile = [] } = files;
  const isDefault = envFile.every((file) => defaults.includes(resolve(cli.cwd, file)));
  return compact({
    repository: originUrl(cli, root),
    ref: branch === undefined ? undefined : { branch, tag: '' },
    composeFiles: lastingNames(cli, root ?? directory, composeFile),
    envFiles: lastingNames(cli, root ?? directory, isDefault ? [] : envFile),
    directory: directoryMark(directory),
  });
}
