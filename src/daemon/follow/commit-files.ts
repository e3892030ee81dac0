/** Reads the files of a commit from git's objects. No path and no symbolic link leads to a file of the host. */
import { spawnSync } from 'node:child_process';
import { normalize } from 'node:path/posix';
import { systemErrorCode } from '../../base/errors.ts';
import { ok, refuse, type Result } from '../../base/result.ts';
import type { ReadFile, ReadMode } from '../../stacks/compose/load-context.ts';

const VIRTUAL = '/.followed';
/**
 * Where the loader sees the repository's root. No such directory is ever opened. It lies deep, so that a relative path
 * with `..` is still recognized, and not taken for a path of the nodes.
 */
export const ROOT = `${VIRTUAL.repeat(8)}/repository`;

/** Whether the loader made this path from a relative one. */
export function isVirtualPath(path: string): boolean {
  return `${path}/`.startsWith(`${VIRTUAL}/`);
}

export const FILE_BYTES_MAX = 4 * 2 ** 20;
/** Room for the line that precedes an object. */
const HEADER_BYTES = 128;

/** A reader of `commit` in the repository that `GIT_DIR` names. It reads each file once. */
export function commitReader(commit: string): ReadFile {
  const files = new Map<string, Result<Uint8Array>>();
  return (path) => files.getOrInsertComputed(path, () => readBlob(commit, normalize(path)));
}

/** git records only whether a file is executable. A path through a symbolic link has no mode. */
export function commitModes(commit: string): ReadMode {
  return (absolute) => {
    const path = normalize(absolute).slice(ROOT.length + 1);
    const { stdout } = spawnSync('git', [
      '--literal-pathspecs',
      'ls-tree',
      '--full-tree',
      commit,
      '--',
      path,
    ]);
    const [, mode] = /^100([0-7]{3}) /.exec(String(stdout)) ?? [];
    return mode === undefined ? undefined : Number.parseInt(mode, 8);
  };
}

function readBlob(commit: string, absolute: string): Result<Uint8Array> {
  if (!absolute.startsWith(`${ROOT}/`) || /\p{Cc}/u.test(absolute))
    return refuse('the path leads out of the repository; a followed stack can read only its own files');
  const path = absolute.slice(ROOT.length + 1);
  // git resolves symbolic links within the commit, and reports those that leave it.
  const { stdout, status, error } = spawnSync('git', ['cat-file', '--batch', '--follow-symlinks'], {
    input: `${commit}:${path}\n`,
    maxBuffer: FILE_BYTES_MAX + HEADER_BYTES,
  });
  if (systemErrorCode(error) === 'ENOBUFS')
    return refuse(`${path} is larger than ${FILE_BYTES_MAX / 2 ** 20} MiB`);
  if (status !== 0) return refuse(`git cannot read ${path}`);
  const start = stdout.indexOf('\n') + 1;
  const header = stdout.toString('utf8', 0, start - 1);
  if (/^[0-9a-f]+ blob \d+$/.test(header)) return ok(stdout.subarray(start, -1));
  if (/^[0-9a-f]+ tree \d+$/.test(header)) return refuse(`${path} is a directory, not a file`);
  if (header.startsWith('symlink '))
    return refuse(`${path} is a symbolic link that leads out of the repository`);
  return refuse(`no such file: ${path}`);
}
