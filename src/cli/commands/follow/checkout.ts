/** Asks git about the working directory, if that is a checkout of the repository to follow. */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join, relative, resolve } from 'node:path';
import { failedPrecondition } from '../../../base/errors.ts';
import { isRepositoryPath, isSameRepository } from '../../../model/follow/git-names.ts';
import { pathInside } from '../../../model/volumes/directories.ts';
import { checkoutRoot, withoutLinks } from '../../checkout-marks.ts';
import type { CliEnv } from '../../context.ts';

const SELECTIONS = {
  tracked: ['--cached'],
  modified: ['--modified'],
  ignored: ['--others', '--ignored', '--exclude-standard'],
} as const;
const OUTPUT_BYTES_MAX = 256 * 2 ** 20;

export interface Checkout {
  readonly root: string;
  /** The path from the root of a file that is named from the working directory. */
  pathOf(file: string): string;
  /** The opposite: the absolute name of a path from the root. */
  readonly fileAt: (path: string) => string;
  /** The files at or below `paths`, also in submodules. All paths start from the root. */
  list(selection: keyof typeof SELECTIONS, paths: readonly string[]): string[];
}

/** The same path below `to`, if it is below `from`. */
function rebase(path: string, from: string, to: string): string {
  return pathInside(from, path) === null ? path : join(to, relative(from, path));
}

/** Null in any other directory, and without git. */
export function findCheckout({ cwd, env }: CliEnv, url: string): Checkout | null {
  const git = (directory: string, args: readonly string[]): string | null => {
    const options = { cwd: directory, env, encoding: 'utf8', maxBuffer: OUTPUT_BYTES_MAX } as const;
    const { status, stdout } = spawnSync('git', args, options);
    return status === 0 ? stdout : null;
  };
  const root = checkoutRoot(cwd);
  if (root === null || git(root, ['rev-parse']) === null) return null;
  const [top, here] = [withoutLinks(root), withoutLinks(cwd)];
  const remotes = git(root, ['remote', '-v'])?.match(/(?<=\t).+(?= \((?:fetch|push)\))/g) ?? [];
  if (![root, ...remotes].some((remote) => isSameRepository(remote, url))) return null;
  const listFiles = (directory: string, flags: readonly string[], paths: readonly string[]): string[] => {
    const output = git(directory, ['--literal-pathspecs', 'ls-files', '-z', ...flags, '--', ...paths]);
    if (output !== null) return output.split('\0').slice(0, -1);
    throw failedPrecondition(`"git ls-files" fails in ${directory}; run the command in another directory`);
  };
  /** git itself lists only the tracked files of submodules, and none that they ignore. */
  const listWithSubmodules: typeof listFiles = (directory, flags, paths) => {
    if (paths.length === 0) return [];
    const entries = existsSync(join(directory, '.gitmodules')) ? listFiles(directory, ['--stage'], []) : [];
    const submodules = entries
      .flatMap((entry) => /^160000 [^\t]*\t(.*)/s.exec(entry)?.[1] ?? [])
      .filter((path) => existsSync(join(directory, path, '.git')));
    const nested = submodules.flatMap((submodule) => {
      const inner = paths.flatMap((path) => {
        const [wanted, own] = [resolve(directory, path), resolve(directory, submodule)];
        if (pathInside(wanted, own) !== null) return '.';
        return pathInside(own, wanted) === null ? [] : relative(own, wanted);
      });
      return listWithSubmodules(join(directory, submodule), flags, inner).map((path) =>
        join(submodule, path),
      );
    });
    return [...listFiles(directory, flags, paths).filter((path) => !submodules.includes(path)), ...nested];
  };
  return {
    root,
    pathOf: (file) => relative(top, rebase(rebase(resolve(cwd, file), cwd, here), root, top)),
    fileAt: (path) => rebase(rebase(join(top, path), here, cwd), top, root),
    list: (selection, paths) =>
      listWithSubmodules(root, SELECTIONS[selection], paths.filter(isRepositoryPath)),
  };
}
