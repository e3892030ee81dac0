/** Runs extra commands (exec, health checks) in a process task's directory, with its environment and user. */
import { type ChildProcess, spawn, type StdioOptions } from 'node:child_process';
import { constants } from 'node:os';
import type { Readable } from 'node:stream';
import type { Clock } from '../../../base/clock.ts';
import { SwarmdError } from '../../../base/errors.ts';
import type { TaskCgroups } from './sandbox/cgroup.ts';
import { holderId, type ProcessRecord, type ProcessRun } from './task-directory.ts';
import { insideNamespace } from './sandbox/network.ts';
import { enterableProcess } from './session.ts';
import { sendSignal, sessionOf } from './shim.ts';
import { asUser, enterCommand } from './sandbox/namespaces.ts';
import { throughShells, valuesOf } from './variables.ts';
import { userOf } from './sandbox/user.ts';

/** A command ready to be started. */
export interface Command {
  readonly file: string;
  readonly args: readonly string[];
  readonly cwd: string;
  readonly env: Readonly<Record<string, string>>;
  readonly uid: number | null;
  readonly gid: number | null;
  /** The spawned process is nsenter; the command is its child. */
  readonly isNsenter?: boolean;
}

/** Signals a command started by {@link startCommand}, and its process group. */
export async function signalCommand(
  pid: number,
  { isNsenter = false }: Command,
  signal: NodeJS.Signals,
): Promise<void> {
  // Spare nsenter: it would die of the signal and report its own exit status.
  const inside = (await sessionOf(pid)).filter((member) => member.group === pid && member.pid !== pid);
  if (!isNsenter) sendSignal(-pid, signal);
  else for (const member of inside) sendSignal(member.pid, signal);
}

/** Settings that override the task's. */
export interface CommandOverrides {
  readonly env?: readonly string[];
  readonly dir?: string;
  readonly user?: string;
}

/** The process task in which a command runs. */
export interface TaskSandbox {
  readonly record: ProcessRecord;
  /** Null if the task is not running; commands then run directly on the node. */
  readonly run: ProcessRun | null;
  readonly cgroups: TaskCgroups;
  readonly clock: Clock;
}

/** Builds the command that runs `argv` inside the task, with its mounts, cgroups, environment and user. */
export async function execCommand(
  { record, run, cgroups, clock }: TaskSandbox,
  argv: readonly string[],
  overrides: CommandOverrides = {},
): Promise<Command> {
  const env: Record<string, string> = { ...(await valuesOf(record)).env };
  for (const entry of overrides.env ?? []) {
    const equals = entry.indexOf('=');
    if (equals < 0) delete env[entry];
    else env[entry.slice(0, equals)] = entry.slice(equals + 1);
  }
  const directory = overrides.dir ?? record.cwd;
  const other = await userOf(overrides.user);
  const { uid, gid } = other ?? record;
  const inside = run === null ? null : await enterableProcess(run, clock);
  const [file = '', ...args] = argv;
  if (inside === null && (run === null || record.namespace === undefined))
    return { file, args, env, cwd: directory, uid, gid };
  if (inside === null) {
    const [ip = '', ...words] = insideNamespace(holderId(record.taskId, record.pod), argv, { uid, gid });
    return { file: ip, args: words, env, cwd: directory, uid: null, gid: null };
  }
  const { taskId, noNewPrivileges = false } = record;
  const groups = other === null ? (record.groups ?? []) : [];
  const joins = cgroups.joinFiles(taskId);
  const carried = throughShells({ argv, env });
  const words = [...asUser({ uid, gid, groups, noNewPrivileges }), ...carried.argv];
  const [shell = '', ...rest] = enterCommand(inside, directory, joins, words);
  return { file: shell, args: rest, env: carried.env, cwd: '/', uid: null, gid: null, isNsenter: true };
}

/** Spawns a command in a new session. Rejects with INVALID_ARGUMENT if that fails. */
export async function startCommand(command: Command, stdio: StdioOptions): Promise<ChildProcess> {
  const { file, args, cwd, env, uid, gid } = command;
  const child = spawn(file, args, {
    cwd,
    env: { ...env },
    detached: true,
    stdio,
    ...(uid === null ? {} : { uid }),
    ...(gid === null ? {} : { gid }),
  });
  await new Promise<void>((resolve, reject) => {
    child.once('spawn', resolve);
    child.once('error', (error) =>
      reject(
        new SwarmdError('INVALID_ARGUMENT', `${file} cannot be run in ${cwd}: ${error.message}`, {
          cause: error,
        }),
      ),
    );
  });
  child.on('error', () => {});
  return child;
}

/**
 * Buffers a child's output until it is read. Call it right after spawning: Node discards unread output when the process
 * exits, and a remote reader may arrive after a short command has finished.
 */
export function keepOutput(output: Readable): Readable {
  return output.on('readable', keeps);
}

/** Drains output that nobody will read, so that the writer does not block. */
export function discardOutput(output: Readable): void {
  output.off('readable', keeps);
  output.resume();
}

/** Does nothing: a `readable` listener by itself pauses the stream. */
function keeps(): void {}

/** The exit code as a shell reports it: 128 plus the signal number if the command was killed. */
export function exitCodeOf(child: ChildProcess): Promise<number> {
  const shellCode = (code: number | null, signal: NodeJS.Signals | null): number =>
    code ?? 128 + (signal === null ? 0 : constants.signals[signal]);
  if (child.exitCode !== null || child.signalCode !== null) {
    return Promise.resolve(shellCode(child.exitCode, child.signalCode));
  }
  return new Promise((resolve) => {
    child.once('exit', (code, signal) => resolve(shellCode(code, signal)));
  });
}
