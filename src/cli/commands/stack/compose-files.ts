/** The files of this machine, as the loaders and the planner of projects read them. */
import { spawnSync } from 'node:child_process';
import {
  lstatSync,
  opendirSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  type Stats,
  statSync,
} from 'node:fs';
import { resolve } from 'node:path';
import type { CliEnv } from '../../context.ts';
import type { FileStat, ProjectFiles, Workspace } from '../../../projects/ports.ts';
import { SwarmdError } from '../../../base/errors.ts';
import { decodeText } from '../../../base/text-file.ts';
import { fileProblem } from '../../../projects/files.ts';
import { reporterOf } from '../../output/format.ts';

/** The flag that names a stack's files, and its help text. */
export const FILES_FLAG = [
  '-c, --compose-file <file>',
  'compose, Kubernetes or Marathon file, a directory of them, or "-" for standard input; compose files are merged',
] as const;

/** Help text of `--env-file`. */
export const ENV_FILE =
  'file of variables for the compose files, such as .env; the environment takes precedence';

/** Help text of `--profile`. */
export const PROFILE = 'also deploy the services of this profile; "*" for all (default: $COMPOSE_PROFILES)';

/** What each pipe has given, by its inode. */
const piped = new Map<string, Buffer>();

/** A command may read a file several times, and a pipe such as `<(vault read …)` would be empty the second time. */
function readFileOrPipe(path: string): Buffer {
  const stats = statSync(path);
  const read = (): Buffer => readFileSync(path);
  return stats.isFIFO() ? piped.getOrInsertComputed(`${stats.dev} ${stats.ino}`, read) : read();
}

/** Reads the file that a flag names. Throws INVALID_ARGUMENT. */
export function readGiven(cli: CliEnv, file: string): string {
  return decodeText(readGivenBytes(cli, file));
}

/** Like {@link readGiven}, without decoding. */
export function readGivenBytes(cli: CliEnv, file: string): Uint8Array {
  try {
    return readFileOrPipe(resolve(cli.cwd, file));
  } catch (error) {
    throw new SwarmdError('INVALID_ARGUMENT', fileProblem(file, error), { cause: error });
  }
}

function described(stats: Stats | undefined): FileStat | undefined {
  if (stats === undefined) return undefined;
  const { size, mode, uid, gid } = stats;
  const special = stats.isSymbolicLink() ? 'symlink' : 'other';
  const type = stats.isFile() ? 'file' : stats.isDirectory() ? 'directory' : special;
  return { type, size, mode: mode & 0o777, owner: { uid, gid } };
}

export const diskFiles: ProjectFiles = {
  stat: (path) => described(lstatSync(path, { throwIfNoEntry: false })),
  list: (path, limit) => {
    const names: string[] = [];
    using directory = opendirSync(path);
    for (let one = directory.readSync(); one && names.length <= limit; one = directory.readSync())
      names.push(one.name);
    return names;
  },
  read: readFileOrPipe,
  readlink: (path) => readlinkSync(path),
  native: {
    tracked: (cwd) => {
      const args = ['-c', 'core.fsmonitor=false', 'ls-files', '-z'];
      const { status, stdout } = spawnSync('git', args, { cwd, encoding: 'utf8', maxBuffer: Infinity });
      return status === 0 ? stdout.split('\0').slice(0, -1) : [];
    },
    commit: (cwd) => {
      const { status, stdout } = spawnSync('git', ['rev-parse', '--verify', 'HEAD'], {
        cwd,
        encoding: 'utf8',
      });
      return status === 0 ? stdout.trim() : undefined;
    },
    realPath: (path) => realpathSync.native(path),
    statTarget: (path) => described(statSync(path, { throwIfNoEntry: false })),
  },
};

export function workspaceOf(cli: CliEnv): Workspace {
  const { cwd, env, home } = cli;
  return { ...reporterOf(cli), files: diskFiles, cwd, env, home, readStdin: () => cli.readStdin() };
}

export const TRAEFIK_FLAG = [
  '--traefik-labels',
  "turn Traefik's labels into routes, and leave out the Traefik service",
] as const;
