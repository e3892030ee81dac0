/** Commands that run beside a process task: in its folder, with its environment, as its user. */
import { type ChildProcess, spawn, type StdioOptions } from 'node:child_process';
import { constants } from 'node:os';
import type { Readable } from 'node:stream';
import type { Clock } from '../../../base/clock.ts';
import { SwarmdError } from '../../../base/errors.ts';
import type { TaskCgroups } from './sandbox/cgroup.ts';
import type { ProcessRecord, ProcessRun } from './task-directory.ts';
import { insideNamespace } from './sandbox/network.ts';
import { enterableProcess } from './session.ts';
import { sendSignal, sessionOf } from './shim.ts';
import { asUser, enterCommand } from './sandbox/namespaces.ts';
import { userOf } from './sandbox/user.ts';

/** A command ready to be started. */
export interface Command {
  readonly file: string;
  readonly args: readonly string[];
  readonly cwd: string;
  readonly env: Readonly<Record<string, string>>;
  readonly uid: number | null;
  readonly gid: number | null;
  /** Its process only leads into the task's namespaces; the command is a child of it. */
  readonly isDoor?: boolean;
}

/** Sends a signal to a command started by {@link startCommand}, and to what shares its group. */
export async function signalCommand(
  pid: number,
  { isDoor = false }: Command,
  signal: NodeJS.Signals,
): Promise<void> {
  // The door would end by it, and tell its own end.
  const inside = (await sessionOf(pid)).filter((member) => member.group === pid && member.pid !== pid);
  if (!isDoor) sendSignal(-pid, signal);
  else for (const member of inside) sendSignal(member.pid, signal);
}

/** What a command may have of its own. */
export interface CommandOverrides {
  readonly env?: readonly string[];
  readonly dir?: string;
  readonly user?: string;
}

/** A process task that commands are run beside. */
export interface TaskSandbox {
  readonly record: ProcessRecord;
  /** null: it does not run; commands run on the node itself. */
  readonly run: ProcessRun | null;
  readonly cgroups: TaskCgroups;
  readonly clock: Clock;
}

/** `argv` as it runs inside the task: with its files, limits, environment and user. */
export async function execCommand(
  { record, run, cgroups, clock }: TaskSandbox,
  argv: readonly string[],
  overrides: CommandOverrides = {},
): Promise<Command> {
  const env: Record<string, string> = { ...record.env };
  for (const entry of overrides.env ?? []) {
    const equals = entry.indexOf('=');
    if (equals < 0) delete env[entry];
    else env[entry.slice(0, equals)] = entry.slice(equals + 1);
  }
  const folder = overrides.dir ?? record.cwd;
  const other = await userOf(overrides.user);
  const { uid, gid } = other ?? record;
  const inside = run === null ? null : await enterableProcess(run, clock);
  const [file = '', ...args] = argv;
  if (inside === null && (run === null || record.namespace === undefined))
    return { file, args, env, cwd: folder, uid, gid };
  if (inside === null) {
    const [ip = '', ...words] = insideNamespace(record.taskId, argv, { uid, gid });
    return { file: ip, args: words, env, cwd: folder, uid: null, gid: null };
  }
  const { taskId, noNewPrivileges = false } = record;
  const groups = other === null ? (record.groups ?? []) : [];
  const joins = cgroups.joinFiles(taskId);
  const words = [...asUser({ uid, gid, groups, noNewPrivileges }), ...argv];
  const [shell = '', ...rest] = enterCommand(inside, folder, joins, words);
  return { file: shell, args: rest, env, cwd: '/', uid: null, gid: null, isDoor: true };
}

/** Starts a command in a session of its own; rejects with a plain reason when it cannot be started. */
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
 * Keeps what a child prints until somebody reads it. Node throws output away that nobody reads when its process ends,
 * and a reader on another machine may take longer to arrive than a short command takes. To be called at once.
 */
export function keepOutput(output: Readable): Readable {
  return output.on('readable', keeps);
}

/** Lets output go that nobody will read, so that its writer is not held up by it. */
export function discardOutput(output: Readable): void {
  output.off('readable', keeps);
  output.resume();
}

/** That there is a listener is all: it stops the flow. */
function keeps(): void {}

/** The exit code as a shell tells it: 128 and the signal's number for a command that died by one. */
export function exitCodeOf(child: ChildProcess): Promise<number> {
  const told = (code: number | null, signal: NodeJS.Signals | null): number =>
    code ?? 128 + (signal === null ? 0 : constants.signals[signal]);
  if (child.exitCode !== null || child.signalCode !== null) {
    return Promise.resolve(told(child.exitCode, child.signalCode));
  }
  return new Promise((resolve) => {
    child.once('exit', (code, signal) => resolve(told(code, signal)));
  });
}
