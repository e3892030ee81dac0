/**
 * Namespaces of a process task where the daemon is root: its own processes, mounts and files over the node's.
 *
 * Only the shell scripts are made here; process/shim.ts runs them. Invariants: nothing done in here is seen outside the
 * task; every text of a user is quoted; a step that fails keeps the command from running, and says which it was.
 */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

/** Something mounted over a path of the node. */
export interface TaskMount {
  readonly target: string;
  /** Path on the node; absent: memory (tmpfs). */
  readonly source?: string;
  readonly readOnly: boolean;
  /** Mounts below the source come along. */
  readonly recursive: boolean;
  /** Options of a tmpfs, such as `size=65536`. */
  readonly options?: string;
}

/** What a task has of its own. */
export interface Sandbox {
  readonly mounts: readonly TaskMount[];
  /** Everything of the node is read-only, but for these folders and what is mounted writable. */
  readonly writableOnly?: readonly string[];
  readonly hostname?: string;
  readonly ownProcesses: boolean;
  readonly ownIpc: boolean;
  /** Shell commands that run before the mounts. Added at the launch, never stored. */
  readonly prelude?: readonly string[];
}

const run = promisify(execFile);

/** By their whole names: a task's own PATH may lead elsewhere. */
const [UNSHARE, NSENTER, SETPRIV] = ['/usr/bin/unshare', '/usr/bin/nsenter', '/usr/bin/setpriv'];
const TOOLS_PATH = 'PATH=/usr/sbin:/usr/bin:/sbin:/bin\n';

/** Whether this daemon may make namespaces, and has the programs for it. */
export async function canIsolate(): Promise<boolean> {
  if (process.getuid?.() !== 0) return false;
  const test = ['--mount', '--pid', '--fork', '--kill-child', '--mount-proc', '--'];
  return run(UNSHARE, [...test, SETPRIV, '--clear-groups', '/bin/true']).then(
    () => true,
    () => false,
  );
}

/** A text as one word of a shell. */
export function quoted(text: string): string {
  return `'${text.replaceAll("'", `'\\''`)}'`;
}

/** The command that opens the namespaces for `inner`, a shell script that is given the arguments after it. */
export function unshareCommand(surroundings: Sandbox, inner: string): string[] {
  return [
    UNSHARE,
    '--mount',
    '--fork',
    // The task ends with its supervisor, however that ends.
    '--kill-child',
    ...(surroundings.ownProcesses ? ['--pid', '--mount-proc'] : []),
    ...(surroundings.ownIpc ? ['--ipc'] : []),
    ...(surroundings.hostname === undefined ? [] : ['--uts']),
    '--',
    '/bin/sh',
    '-c',
    inner,
    'swarmd-task',
  ];
}

/** What makes the surroundings, run inside before the command. Ends the shell with 125 when a step fails. */
export function setupScript({ mounts, hostname, writableOnly, prelude = [] }: Sandbox): string {
  const isReadOnly = writableOnly !== undefined;
  const kept = (writableOnly ?? []).map((path) => ({
    source: path,
    target: path,
    readOnly: false,
    recursive: false,
  }));
  const steps = [
    // First, while every mount that is there can still be reached.
    ...(isReadOnly ? [READ_ONLY] : []),
    ...prelude,
    ...[...kept, ...mounts].flatMap((mount) => mountSteps(mount, isReadOnly)),
    ...(hostname === undefined ? [] : [`echo ${quoted(hostname)} >/proc/sys/kernel/hostname`]),
  ];
  return TOOLS_PATH + steps.map((step) => `{ ${step}; } || exit 125\n`).join('');
}

function mountSteps(
  { source, target, readOnly, recursive, options }: TaskMount,
  isRootReadOnly: boolean,
): string[] {
  const at = quoted(target);
  if (source === undefined) {
    const settings = [options ?? '', readOnly ? 'ro' : ''].filter((option) => option !== '').join(',');
    return [`mount -t tmpfs ${settings === '' ? '' : `-o ${quoted(settings)} `}tmpfs ${at}`];
  }
  // A descriptor's path must reach the kernel as it is: resolved, it would name the cover over the directory.
  const verbatim = source.startsWith('/proc/self/fd/') ? '--no-canonicalize ' : '';
  const bind = `mount ${verbatim}${recursive ? '--rbind' : '--bind'} ${quoted(source)} ${at}`;
  // It begins as what it was taken from.
  const mode = readOnly ? 'ro' : isRootReadOnly ? 'rw' : null;
  return mode === null ? [bind] : [bind, `mount -o remount,bind,${mode} ${at}`];
}

/**
 * Makes everything of the node read-only, each file system by itself: the kernel has no word for all of them that older
 * ones know. What the kernel itself shows as files stays as it is. Blanks in paths are written as octal numbers.
 */
const READ_ONLY = `
while read -r _ path _; do
  path=$(printf "%b" "$path")
  case "$path" in
    /proc|/proc/*|/sys|/sys/*|/dev|/dev/*) ;;
    *) mount -o remount,bind,ro "$path" || exit 125 ;;
  esac
done </proc/self/mounts`;

/** Who a command runs as, given to `setpriv`. Empty: as the daemon. */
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

/** Runs a command inside the namespaces of the process `pid`, in `folder`, under the control groups given. */
export function enterCommand(
  pid: number,
  folder: string,
  groupFiles: readonly string[],
  argv: readonly string[],
): string[] {
  // A group that is gone belongs to a task that is, too: entering it fails next.
  const joins = groupFiles.map((file) => `echo 0 >${quoted(file)} 2>/dev/null; `).join('');
  const enter = `exec ${NSENTER} --target ${pid} --all -- /bin/sh -c 'cd "$0" && exec "$@"' ${quoted(folder)} "$@"`;
  return ['/bin/sh', '-c', joins + enter, 'swarmd-exec', ...argv];
}
