/**
 * Builds the shell scripts that give a process task its own PID, mount, IPC and UTS namespaces. They need root, and are
 * run by ../shim.ts.
 *
 * Invariants:
 * - No mount is visible outside the task.
 * - Every user-supplied string is quoted.
 * - A failed step prevents the command from running, and its error is recorded.
 */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { shellQuote } from '../../../../base/shell-word.ts';

/** A mount over an existing path of the node. */
export interface TaskMount {
  readonly target: string;
  /** A path on the node; absent for a tmpfs. */
  readonly source?: string;
  readonly readOnly: boolean;
  /** Include submounts of the source (rbind). */
  readonly recursive: boolean;
  /** Options of a tmpfs, such as `size=65536`. */
  readonly options?: string;
}

/** The isolation settings of a task. */
export interface Sandbox {
  readonly mounts: readonly TaskMount[];
  /** If set, the root is read-only, except for these directories and writable mounts. */
  readonly writableOnly?: readonly string[];
  readonly hostname?: string;
  readonly ownProcesses: boolean;
  readonly ownIpc: boolean;
  /** Shell commands that run before the mounts. Added at launch, never stored. */
  readonly prelude?: readonly string[];
}

const run = promisify(execFile);

/** Absolute paths, since the task controls PATH. */
const [UNSHARE, NSENTER, SETPRIV] = ['/usr/bin/unshare', '/usr/bin/nsenter', '/usr/bin/setpriv'];
const TOOLS_PATH = 'PATH=/usr/sbin:/usr/bin:/sbin:/bin\n';

/** Whether this daemon has the privileges and the programs to create namespaces. */
export async function canIsolate(): Promise<boolean> {
  if (process.getuid?.() !== 0) return false;
  const test = ['--mount', '--pid', '--fork', '--kill-child', '--mount-proc', '--'];
  return run(UNSHARE, [...test, SETPRIV, '--clear-groups', '/bin/true']).then(
    () => true,
    () => false,
  );
}

/** The command that runs the shell script `inner` in new namespaces. Append the script's arguments to it. */
export function unshareCommand(sandbox: Sandbox, inner: string): string[] {
  return [
    UNSHARE,
    '--mount',
    '--fork',
    // Kill the task if its supervisor dies, for whatever reason.
    '--kill-child',
    ...(sandbox.ownProcesses ? ['--pid', '--mount-proc'] : []),
    ...(sandbox.ownIpc ? ['--ipc'] : []),
    ...(sandbox.hostname === undefined ? [] : ['--uts']),
    '--',
    '/bin/sh',
    '-c',
    inner,
    'swarmd-task',
  ];
}

/** The script that sets up the sandbox inside the namespaces. Exits with 125 if a step fails. */
export function setupScript({ mounts, hostname, writableOnly, prelude = [] }: Sandbox): string {
  const isReadOnly = writableOnly !== undefined;
  const kept = (writableOnly ?? []).map((path) => ({
    source: path,
    target: path,
    readOnly: false,
    recursive: false,
  }));
  const steps = [
    // This comes first, while no existing mount is hidden by a new one.
    ...(isReadOnly ? [READ_ONLY] : []),
    ...prelude,
    ...[...kept, ...mounts].flatMap((mount) => mountSteps(mount, isReadOnly)),
    ...(hostname === undefined ? [] : [`echo ${shellQuote(hostname)} >/proc/sys/kernel/hostname`]),
  ];
  return TOOLS_PATH + steps.map((step) => `{ ${step}; } || exit 125\n`).join('');
}

function mountSteps(
  { source, target, readOnly, recursive, options }: TaskMount,
  isRootReadOnly: boolean,
): string[] {
  const at = shellQuote(target);
  if (source === undefined) {
    const settings = [options ?? '', readOnly ? 'ro' : ''].filter((option) => option !== '').join(',');
    return [`mount -t tmpfs ${settings === '' ? '' : `-o ${shellQuote(settings)} `}tmpfs ${at}`];
  }
  // Pass a descriptor's path verbatim: resolved, it would name the mask over the directory.
  const verbatim = source.startsWith('/proc/self/fd/') ? '--no-canonicalize ' : '';
  const bind = `mount ${verbatim}${recursive ? '--rbind' : '--bind'} ${shellQuote(source)} ${at}`;
  // A bind mount inherits the read-only flag of its source.
  const mode = readOnly ? 'ro' : isRootReadOnly ? 'rw' : null;
  return mode === null ? [bind] : [bind, `mount -o remount,bind,${mode} ${at}`];
}

/**
 * Remounts each file system read-only, one by one, because older kernels cannot do so recursively. /proc, /sys and /dev
 * are skipped. /proc/self/mounts escapes spaces in octal.
 */
const READ_ONLY = `
while read -r _ path _; do
  path=$(printf "%b" "$path")
  case "$path" in
    /proc|/proc/*|/sys|/sys/*|/dev|/dev/*) ;;
    *) mount -o remount,bind,ro "$path" || exit 125 ;;
  esac
done </proc/self/mounts`;

/** The `setpriv` prefix that runs a command as `user`; empty if nothing changes. */
export function asUser(user: {
  readonly uid: number | null;
  readonly gid: number | null;
  readonly groups: readonly number[];
  readonly noNewPrivileges: boolean;
}): string[] {
  const { uid, gid, groups, noNewPrivileges } = user;
  const words = [
    ...(uid === null ? [] : [`--reuid=${uid}`]),
    ...(gid === null ? [] : [`--regid=${gid}`]),
    ...(groups.length > 0 ? [`--groups=${groups.join(',')}`] : uid === null ? [] : ['--clear-groups']),
    ...(noNewPrivileges ? ['--no-new-privs'] : []),
  ];
  return words.length === 0 ? [] : [SETPRIV, ...words, '--'];
}

/** Runs `script` as root in the namespaces of the process `pid`, to change its mounts. */
export function mountCommand(pid: number, script: string): string[] {
  return [NSENTER, '--target', String(pid), '--all', '--', '/bin/sh', '-c', TOOLS_PATH + script];
}

/** The command that joins the given cgroups, enters the namespaces of process `pid` and runs `argv` in `directory`. */
export function enterCommand(
  pid: number,
  directory: string,
  groupFiles: readonly string[],
  argv: readonly string[],
): string[] {
  // Ignore errors: if a cgroup is gone, so is the task, and nsenter fails next.
  const joins = groupFiles.map((file) => `echo 0 >${shellQuote(file)} 2>/dev/null; `).join('');
  const enter = `exec ${NSENTER} --target ${pid} --all -- /bin/sh -c 'cd "$0" && exec "$@"' ${shellQuote(directory)} "$@"`;
  return ['/bin/sh', '-c', joins + enter, 'swarmd-exec', ...argv];
}
