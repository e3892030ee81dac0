/**
 * The minimal supervisor of a process task, and helpers that read /proc.
 *
 * A task is its own session, with a /bin/sh that runs the command and writes its exit code to descriptor 3. The shell
 * costs under 1 MB and outlives the daemon. Output goes directly to append-only files, so a daemon restart breaks
 * nothing. In an isolated task, unshare leads the session and the shell is the first process in the namespaces.
 *
 * Invariants:
 * - The command does not start before its pid is on disk: the shell waits for a line on stdin, and exits on EOF.
 * - A pid is trusted only together with its start time and boot id.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { shellQuote } from '../../../base/shell-word.ts';
import { systemErrorCode } from '../../../base/errors.ts';
import { setupScript, type Sandbox, unshareCommand } from './sandbox/namespaces.ts';

/** Waits for a line on stdin, so that the task's limits can be set before it runs. */
const AWAIT_RELEASE = 'read -r go || exit 125; unset go; exec "$@"';

/**
 * Runs the command and writes its exit code.
 *
 * The shell traps signals instead of ignoring them: it survives to write the exit code, while the command gets the
 * default dispositions. The shell's own stderr is discarded, to keep its "Killed" messages out of the task's log. The
 * command runs in a subshell, because some shells apply a simple command's redirections to themselves.
 */
const SUPERVISE = `
exec 4>&2 2>/dev/null
(exec "$@" </dev/null 2>&4 3>&- 4>&- 5>&-)
code=$?
printf '%s\\n%s\\n' "$code" "$swarmd_end" >&3
exit "$code"
`;
/** swarmd never sends SIGTERM to a supervisor; a system shutdown does. */
const TRAPS =
  'trap : HUP INT QUIT USR1 USR2 ALRM VTALRM PROF; swarmd_end=exited; trap swarmd_end=signalled TERM\n';

/** The supervisor's command line. `argv[0]` must be an absolute path, so that the shell does not run a builtin. */
export function supervised(argv: readonly string[], sandbox: Sandbox | null, directory: string): string[] {
  if (sandbox === null) return ['/bin/sh', '-c', TRAPS + SUPERVISE, 'swarmd-task', ...argv];
  // Setup errors go to descriptor 5, which the daemon reads when it sees exit code 125. The `cd` is needed because a
  // new mount may cover the working directory.
  const setup = `(\n${setupScript(sandbox)}) 2>&5 && cd ${shellQuote(directory)} 2>&5 || { echo 125 >&3; exit 125; }\n`;
  return [...unshareCommand(sandbox, TRAPS + setup + SUPERVISE), ...argv];
}

/** Identifies a process across pid reuse and reboots. */
export interface ProcessIdentity {
  readonly pid: number;
  /** Field 22 of /proc/PID/stat: clock ticks since boot. */
  readonly startTicks: number;
  readonly bootId: string;
}

export interface ShimOptions {
  /** The result of {@link supervised}. */
  readonly command: readonly string[];
  readonly cwd: string;
  readonly env: Readonly<Record<string, string>>;
  readonly uid: number | null;
  readonly gid: number | null;
  readonly stdoutFd: number;
  readonly stderrFd: number;
  readonly exitFd: number;
  /** Receives the errors of the sandbox setup. */
  readonly setupFd: number;
}

/** A shell that waits for `release` to run the command. */
export interface WaitingShim {
  readonly child: ChildProcess;
  readonly identity: ProcessIdentity;
  /** Lets the command run. */
  release(): Promise<void>;
  /** Makes the shell exit without running the command. */
  abandon(): void;
}

/** Spawns the supervisor; rejects with the system error if that fails. */
export async function startShim(options: ShimOptions): Promise<WaitingShim> {
  const child = spawn('/bin/sh', ['-c', AWAIT_RELEASE, 'swarmd-task', ...options.command], {
    cwd: options.cwd,
    env: { ...options.env },
    detached: true,
    stdio: ['pipe', options.stdoutFd, options.stderrFd, options.exitFd, 'ignore', options.setupFd],
    ...(options.uid === null ? {} : { uid: options.uid }),
    ...(options.gid === null ? {} : { gid: options.gid }),
  });
  await new Promise<void>((resolve, reject) => {
    child.once('spawn', resolve);
    child.once('error', reject);
  });
  child.on('error', () => {});
  child.stdin?.on('error', () => {});
  const pid = child.pid as number;
  const stat = readStat(pid);
  if (stat === null) throw new Error('the supervisor ended at once');
  const identity = { pid, startTicks: stat.startTicks, bootId: readBootId() };
  return {
    child,
    identity,
    abandon: () => child.stdin?.destroy(),
    release: () =>
      new Promise((resolve) => {
        child.unref();
        if (child.stdin === null) resolve();
        else child.stdin.end('go\n', resolve);
      }),
  };
}

/** Fields of /proc/PID/stat. */
export interface ProcessStat {
  readonly pid: number;
  readonly parent: number;
  readonly state: string;
  readonly group: number;
  readonly session: number;
  readonly startTicks: number;
}

/** Parses /proc/PID/stat. The command name may contain spaces and parentheses. */
export function parseStat(text: string): ProcessStat | null {
  const close = text.lastIndexOf(')');
  const fields = text
    .slice(close + 2)
    .trim()
    .split(' ');
  const pid = Number.parseInt(text, 10);
  const [state, parent, group, session] = fields;
  const startTicks = fields[19];
  if (close < 0 || state === undefined || startTicks === undefined || !Number.isInteger(pid)) return null;
  const ids = { parent: Number(parent), group: Number(group), session: Number(session) };
  return { pid, ...ids, state, startTicks: Number(startTicks) };
}

/**
 * Reads /proc/PID/stat; null if there is no such process. The read is synchronous because procfs responds in
 * microseconds: through the thread pool, scanning all processes of a busy machine took seconds.
 */
export function readStat(pid: number): ProcessStat | null {
  try {
    return parseStat(readFileSync(`/proc/${pid}/stat`, 'utf8'));
  } catch (error) {
    const code = systemErrorCode(error);
    if (code === 'ENOENT' || code === 'ESRCH') return null;
    throw error;
  }
}

let bootId: string | null = null;

/** The kernel's boot id, cached. */
export function readBootId(): string {
  bootId ??= readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
  return bootId;
}

/** Whether that exact process is still running. A zombie is not. */
export function isAlive(identity: ProcessIdentity): boolean {
  if (identity.bootId !== readBootId()) return false;
  const stat = readStat(identity.pid);
  return stat !== null && stat.startTicks === identity.startTicks && stat.state !== 'Z' && stat.state !== 'X';
}

/** All live processes, by session id. */
type SessionTable = ReadonlyMap<number, readonly ProcessStat[]>;

/** Processes to scan before yielding to the event loop. */
const SCAN_BATCH = 500;

async function readSessions(): Promise<SessionTable> {
  const sessions = new Map<number, ProcessStat[]>();
  let scanned = 0;
  for (const name of readdirSync('/proc')) {
    const pid = Number(name);
    const stat = Number.isInteger(pid) ? readStat(pid) : null;
    if (++scanned % SCAN_BATCH === 0) await new Promise((resolve) => setImmediate(resolve));
    if (stat === null || stat.state === 'Z' || stat.state === 'X') continue;
    sessions.getOrInsert(stat.session, []).push(stat);
  }
  return sessions;
}

let reading: Promise<SessionTable> | null = null;
let waiting: Promise<SessionTable> | null = null;

/** Scans all processes. Callers that arrive during a scan share the next one, since many tasks often stop at once. */
function sessionTable(): Promise<SessionTable> {
  if (waiting !== null) return waiting;
  const begin = (): Promise<SessionTable> => {
    waiting = null;
    const table = readSessions().finally(() => {
      if (reading === table) reading = null;
    });
    reading = table;
    return table;
  };
  if (reading === null) return begin();
  waiting = reading.then(begin, begin);
  return waiting;
}

/** The live members of a session whose leader is a running child of this daemon. */
export async function sessionOf(leader: number): Promise<readonly ProcessStat[]> {
  return (await sessionTable()).get(leader) ?? [];
}

/** The live members of a task's session, excluding its leader. */
export async function sessionMembers(identity: ProcessIdentity): Promise<readonly ProcessStat[]> {
  if (identity.bootId !== readBootId()) return [];
  const members = (await sessionTable()).get(identity.pid) ?? [];
  // The kernel reuses the leader's pid only when its session is empty.
  if (members.some(({ pid, startTicks }) => pid === identity.pid && startTicks !== identity.startTicks))
    return [];
  // A session outlives its leader, so match by session id. Processes older than the task cannot be its members.
  return members.filter((stat) => stat.pid !== identity.pid && stat.startTicks >= identity.startTicks);
}

/** Sends a signal, ignoring a process that no longer exists. */
export function sendSignal(pid: number, signal: NodeJS.Signals | number): void {
  try {
    process.kill(pid, signal);
  } catch (error) {
    // The process has exited or changed its user; nothing can be done about either.
    const code = systemErrorCode(error);
    if (code !== 'ESRCH' && code !== 'EPERM') throw error;
  }
}
