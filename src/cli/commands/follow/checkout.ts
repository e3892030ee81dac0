/** Asks git about the working directory, if that is a checkout of the repository to follow. */
import { spawnSync } from 'node:child_process';
import { relative, resolve } from 'node:path';
import { failedPrecondition } from '../../../base/errors.ts';
import { isRepositoryPath, isSameRepository } from '../../../model/follow/git-names.ts';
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
  /** The files at or below `paths`. All paths start from the root. */
  list(selection: keyof typeof SELECTIONS, paths: readonly string[]): string[];
}

/** Null in any other directory, and without git. */
export function findCheckout({ cwd, env }: CliEnv, url: string): Checkout | null {
  const git = (directory: string, args: readonly string[]): string | null => {
    const options = { cwd: directory, env, encoding: 'utf8', maxBuffer: OUTPUT_BYTES_MAX } as const;
    const { status, stdout } = spawnSync('git', args, options);
    return status === 0 ? stdout : null;
  };
  const up = git(cwd, ['rev-parse', '--show-cdup']);
  if (up === null) return null;
  const root = resolve(cwd, up.trim());
  const remotes = git(root, ['remote', '-v'])?.match(/(?<=\t).+(?= \((?:fetch|push)\))/g) ?? [];
  if (![root, ...remotes].some((remote) => isSameRepository(remote, url))) return null;
  return {
    root,
    pathOf: (file) => relative(root, resolve(cwd, file)),
    list(selection, paths) {
      const inside = paths.filter(isRepositoryPath);
      if (inside.length === 0) return [];
      const output = git(root, [
        '--literal-pathspecs',
        'ls-files',
        '-z',
        ...SELECTIONS[selection],
        '--',
        ...inside,
      ]);
      if (output === null)
        throw failedPrecondition(`"git ls-files" fails in ${root}; run the command in another directory`);
      return output.split('\0').slice(0, -1);
    },
  };
}
