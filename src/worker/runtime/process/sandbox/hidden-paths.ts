/**
 * Hides the daemon's files from a process task, inside the task's mount namespace.
 *
 * An empty read-only tmpfs masks the data directory and the parent directory of all secrets, and the task's own part of
 * each is bind-mounted back at its usual path. This does not stop root, who can unmount it.
 */
import { dirname, join, relative } from 'node:path';
import { shellQuote } from '../../../../base/shell-word.ts';
import type { ProcessRecord } from '../task-directory.ts';
import type { Sandbox, TaskMount } from './namespaces.ts';

/** Name of the socket in the directory of a task with API access. */
export const TASK_SOCKET = 'api.sock';

/** Whether `path` is `directory` or lies below it. */
export function isWithin(directory: string, path: string): boolean {
  const rest = relative(directory, path);
  return rest !== '..' && !rest.startsWith('../');
}

/**
 * Whether the API socket must be masked separately: it is outside the data directory, and the task has no access to it.
 */
export function needsSocketMask(record: ProcessRecord, directory: string, socketPath: string): boolean {
  const isMounted = record.surroundings?.mounts.some(({ source }) => source === socketPath) === true;
  return record.apiAccess !== true && !isMounted && !isWithin(dataDirOf(directory), socketPath);
}

/** The shell command that masks the socket. The kernel drops the mount when a new daemon replaces the socket. */
export function maskSocket(socketPath: string): string {
  return `[ ! -S ${shellQuote(socketPath)} ] || mount --bind /dev/null ${shellQuote(socketPath)}`;
}

function dataDirOf(taskDirectory: string): string {
  return dirname(dirname(taskDirectory));
}

/**
 * A directory that is masked except for `own`, and the descriptor through which the setup still reaches its content.
 */
interface Mask {
  readonly path: string;
  readonly own: string;
  readonly fd: number;
}

/** Adds the commands that hide the daemon's files to a sandbox. `directory` is the task's own. */
export function withHiddenFiles(
  sandbox: Sandbox,
  record: ProcessRecord,
  directory: string,
  socketPath: string,
): Sandbox {
  const dataDir = dataDirOf(directory);
  const { secretsFolder: secrets } = record;
  const masks: Mask[] = [
    { path: dataDir, own: directory, fd: 7 },
    ...(secrets === undefined ? [] : [{ path: dirname(secrets), own: secrets, fd: 8 }]),
  ];
  const isLinked = record.apiAccess === true && isWithin(dataDir, socketPath);
  const prelude = [
    'umask 022',
    ...masks.map(({ path, fd }) => `exec ${fd}<${shellQuote(path)}`),
    ...masks.flatMap(({ path, own, fd }) => [
      // Without a tmpfs, the secrets are in the data directory, which is already masked.
      ...(path !== dataDir && isWithin(dataDir, path)
        ? []
        : [`mount -t tmpfs -o mode=755 tmpfs ${shellQuote(path)}`]),
      `mkdir -p ${shellQuote(own)}`,
      `mount --no-canonicalize --bind ${shellQuote(`/proc/self/fd/${fd}/${relative(path, own)}`)} ${shellQuote(own)}`,
    ]),
    ...(isLinked
      ? [
          `mkdir -p ${shellQuote(dirname(socketPath))}`,
          `ln -s ${shellQuote(join(directory, TASK_SOCKET))} ${shellQuote(socketPath)}`,
        ]
      : []),
    `mount -o remount,bind,ro ${shellQuote(dataDir)}`,
    ...(needsSocketMask(record, directory, socketPath) ? [maskSocket(socketPath)] : []),
  ];
  return { ...sandbox, prelude, mounts: sandbox.mounts.map((mount) => beneath(masks, mount)) };
}

/** An explicit bind mount of a hidden path is allowed: its source is read from underneath the mask. */
function beneath(masks: readonly Mask[], mount: TaskMount): TaskMount {
  const { source } = mount;
  const mask = masks.find(({ path }) => source !== undefined && isWithin(path, source));
  if (source === undefined || mask === undefined) return mount;
  const rest = relative(mask.path, source);
  // A recursive bind of the directory itself would include the mask.
  return { ...mount, source: `/proc/self/fd/${mask.fd}/${rest}`, recursive: mount.recursive && rest !== '' };
}
