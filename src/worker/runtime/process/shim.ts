/**
 * The tiny supervisor of one process task, and what /proc says of it.
 *
 * A task is a session of its own with a /bin/sh that runs the command and writes its exit code to a file it was given
 * as descriptor 3. The shell costs under 1 MB, needs no daemon, and outlives ours. Output goes straight to append-only
 * files, so nothing breaks when the daemon is gone. Where the task has namespaces of its own, the session is led by the
 * program that made them, and the shell is the first process inside.
 *
 * Invariants: the command does not begin before its pid is on disk (the shell waits for a line on its input, and
 * ends when there is none); a pid is believed only together with its start time and the boot it belongs to.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { systemErrorCode } from '../../../base/errors.ts';
import { quoted, setupScript, type Sandbox, unshareCommand } from './sandbox/namespaces.ts';

/** Waits for a line, so that the task's limits are set before anything of it runs. */
const GATE = 'read -r go || exit 125; unset go; exec "$@"';

/**
 * Runs the command and writes its exit code.
 *
 * Handled signals are reset to their default in the command, which ignored ones would not be; the shell itself
 * survives them and stays to write the exit code. What the shell itself would say of a command that died by a
 * signal does not belong into the command's output: it goes nowhere, and the command is in a subshell of its own,
 * because a shell may apply a plain command's redirections to itself.
 */
const SUPERVISE = `
exec 4>&2 2>/dev/null
(exec "$@" </dev/null 2>&4 3>&- 4>&- 5>&-)
code=$?
printf '%s\\n%s\\n' "$code" "$swarmd_end" >&3
exit "$code"
`;
/** swarmd never sends SIGTERM to a supervisor; a shutdown of the machine does. */
const TRAPS =
  'trap : HUP INT QUIT USR1 USR2 ALRM VTALRM PROF; swarmd_end=exited; trap swarmd_end=signalled TERM\n';

/** What a supervisor runs: `argv[0]` is an absolute path, so that the shell takes it for no builtin. */
export function supervised(argv: readonly string[], surroundings: Sandbox | null, folder: string): string[] {
  if (surroundings === null) return ['/bin/sh', '-c', TRAPS + SUPERVISE, 'swarmd-task', ...argv];
  // What goes wrong is read by the daemon; the exit code 125 leads it there.
  // The working folder is entered anew: what was mounted since may be in its place.
  const setup = `(\n${setupScript(surroundings)}) 2>&5 && cd ${quoted(folder)} 2>&5 || { echo 125 >&3; exit 125; }\n`;
  return [...unshareCommand(surroundings, TRAPS + setup + SUPERVISE), ...argv];
}

/** Which process, of which boot of the machine. */
export interface ProcessIdentity {
  readonly pid: number;
  /** Field 22 of /proc/PID/stat: clock ticks since boot. */
  readonly startTicks: number;
  readonly bootId: string;
}

export interface ShimOptions {
  /** As {@link supervised} makes it. */
  readonly command: readonly string[];
  readonly cwd: string;
  readonly env: Readonly<Record<string, string>>;
  readonly uid: number | null;
  readonly gid: number | null;
  readonly stdoutFd: number;
  readonly stderrFd: number;
  readonly exitFd: number;
  /** Takes what goes wrong before the command runs. */
  readonly setupFd: number;
}

/** A shell that waits for `release` to run the command. */
export interface WaitingShim {
  readonly child: ChildProcess;
  readonly identity: ProcessIdentity;
  /** Lets the command run. */
  release(): Promise<void>;
  /** Ends it without the command. */
  abandon(): void;
}

/** Starts the supervisor; rejects with the system's error when it cannot be started. */
export async function startShim(options: ShimOptions): Promise<WaitingShim> {
  const child = spawn('/bin/sh', ['-c', GATE, 'swarmd-task', ...options.command], {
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

/** What /proc/PID/stat says; null when there is no such process. */
export interface ProcessStat {
  readonly pid: number;
  readonly parent: number;
  readonly state: string;
  readonly group: number;
  readonly session: number;
  readonly startTicks: number;
}

/** Reads the line of /proc/PID/stat. The command name in it may hold blanks and parentheses. */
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
 * Asks the kernel about a process. It answers from memory in microseconds, so there is nothing to wait for; by way of
 * the thread pool a look at all processes of a busy machine took seconds.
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

/** Identity of this boot of the machine. */
export function readBootId(): string {
  bootId ??= readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
  return bootId;
}

/** Whether that very process still runs (a zombie does not). */
export function isAlive(identity: ProcessIdentity): boolean {
  if (identity.bootId !== readBootId()) return false;
  const stat = readStat(identity.pid);
  return stat !== null && stat.startTicks === identity.startTicks && stat.state !== 'Z' && stat.state !== 'X';
}

/** Every living process by session. */
type SessionTable = ReadonlyMap<number, readonly ProcessStat[]>;

/** Processes looked at without a pause. */
const LOOK_AT_ONCE = 500;

async function readSessions(): Promise<SessionTable> {
  const sessions = new Map<number, ProcessStat[]>();
  let looked = 0;
  for (const name of readdirSync('/proc')) {
    const pid = Number(name);
    const stat = Number.isInteger(pid) ? readStat(pid) : null;
    if (++looked % LOOK_AT_ONCE === 0) await new Promise((resolve) => setImmediate(resolve));
    if (stat === null || stat.state === 'Z' || stat.state === 'X') continue;
    const members = sessions.get(stat.session);
    if (members === undefined) sessions.set(stat.session, [stat]);
    else members.push(stat);
  }
  return sessions;
}

let reading: Promise<SessionTable> | null = null;
let waiting: Promise<SessionTable> | null = null;

/** One look at all processes serves everybody who asked before it began: many tasks often stop at once. */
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

/** Living members of a session that a process of ours leads now. */
export async function sessionOf(leader: number): Promise<readonly ProcessStat[]> {
  return (await sessionTable()).get(leader) ?? [];
}

/** Living members of the session of a task, its leader left out. */
export async function sessionMembers(identity: ProcessIdentity): Promise<readonly ProcessStat[]> {
  if (identity.bootId !== readBootId()) return [];
  const members = (await sessionTable()).get(identity.pid) ?? [];
  // A session outlives its leader; a later one with the same number begins later than this task did.
  return members.filter((stat) => stat.pid !== identity.pid && stat.startTicks >= identity.startTicks);
}

/** Sends a signal; a process that is gone is no error. */
export function sendSignal(pid: number, signal: NodeJS.Signals | number): void {
  try {
    process.kill(pid, signal);
  } catch (error) {
    // Gone, or turned into another user's program: neither can be helped here.
    const code = systemErrorCode(error);
    if (code !== 'ESRCH' && code !== 'EPERM') throw error;
  }
}
