/**
 * Exec, attach and copy for process tasks. An exec'd command is killed when its channel closes, unless it was detached.
 */
import type { ChildProcess } from 'node:child_process';
import { basename, dirname, resolve } from 'node:path';
import type { Readable, Writable } from 'node:stream';
import { assertNever } from '../../../base/assert.ts';
import { failedPrecondition, SwarmdError } from '../../../base/errors.ts';
import { merge } from '../../../base/fan-in.ts';
import type { ChannelFrame, ChannelPurpose, LogBatch, TaskChannel } from '../../../model/task-io.ts';
import { FrameChannel, unexpectedFrame, writeBytes } from '../frame-channel.ts';
import { bytesOf } from '../log-lines.ts';
import {
  type Command,
  execCommand,
  discardOutput,
  exitCodeOf,
  keepOutput,
  signalCommand,
  startCommand,
  type TaskSandbox,
} from './command.ts';
import { sendSignal } from './shim.ts';
import { startOnTerminal, type TerminalProcess } from './terminal.ts';
import { signalName } from '../signal-name.ts';
import type { TaskPurpose } from '../../types.ts';

type Purpose<K extends ChannelPurpose['kind']> = Extract<ChannelPurpose, { readonly kind: K }>;

async function* framesOf(source: AsyncIterable<Buffer>, stream?: 'stderr'): AsyncGenerator<ChannelFrame> {
  for await (const bytes of source)
    yield { kind: 'data', bytes, ...(stream === undefined ? {} : { stream }) };
}

/** What channels need from a process task. */
export interface ProcessTask extends TaskSandbox {
  readonly isRunning: boolean;
  /** Follows its output until it exits. */
  follow(signal: AbortSignal): AsyncIterable<LogBatch>;
  /** Null if it is not known yet. */
  exitCode(): Promise<number | null>;
}

export async function openProcessChannel(task: ProcessTask, purpose: TaskPurpose): Promise<TaskChannel> {
  const { record } = task;
  if (purpose.kind === 'copy-out') return await copyOutChannel(task, purpose);
  if (!task.isRunning) {
    throw failedPrecondition(`task ${record.taskId} does not run (any more)`);
  }
  switch (purpose.kind) {
    case 'exec':
      return await execChannel(task, purpose);
    case 'attach':
      return attachChannel(purpose, task);
    case 'copy-in':
      return await copyInChannel(task, purpose);
    default:
      return assertNever(purpose);
  }
}

/** Runs a command in the task's sandbox. */
async function execChannel(task: ProcessTask, purpose: Purpose<'exec'>): Promise<TaskChannel> {
  const command = await execCommand(task, purpose.command, purpose);
  if (purpose.detach) {
    const child = await startCommand(command, 'ignore');
    child.unref();
    return new FrameChannel(nothing);
  }
  if (purpose.tty) return terminalChannel(startOnTerminal(command, purpose.size), command);
  const child = await startCommand(command, [purpose.stdin ? 'pipe' : 'ignore', 'pipe', 'pipe']);
  return commandChannel(child, command);
}

/** A channel without output. */
const nothing = {
  frames: async function* (): AsyncGenerator<ChannelFrame> {},
  write: () => Promise.resolve(),
  end: (): void => {},
  release: (): void => {},
};

function commandChannel(child: ChildProcess, command: Command): TaskChannel {
  const { stdin } = child;
  const [stdout, stderr] = [keepOutput(child.stdout as Readable), keepOutput(child.stderr as Readable)];
  const exit = exitCodeOf(child);
  const pid = child.pid as number;
  let detached = false;
  stdin?.on('error', () => {});
  return new FrameChannel({
    frames: async function* (): AsyncGenerator<ChannelFrame> {
      yield* merge([framesOf(stdout), framesOf(stderr, 'stderr')]);
      yield { kind: 'exit', code: await exit };
    },
    write: async (frame) => {
      if (frame.kind === 'signal') await signalCommand(pid, command, signalName(frame.name));
      else if (frame.kind === 'detach') detached = true;
      else if (frame.kind === 'data' && stdin !== null) await writeInput(stdin, frame.bytes);
      else if (frame.kind !== 'resize') throw unexpectedFrame(frame, 'a command without input');
    },
    end: () => stdin?.end(),
    release: (finished) => {
      if (finished) return;
      // Discard the output, so that a command that keeps running does not block on a full pipe.
      for (const output of [stdout, stderr]) discardOutput(output);
      if (detached) child.unref();
      else sendSignal(-pid, 'SIGKILL');
    },
  });
}

/** Writes to stdin, ignoring errors: the command may have closed it or exited. */
async function writeInput(stdin: Writable, bytes: Uint8Array): Promise<void> {
  if (stdin.writable) await writeBytes(stdin, bytes).catch(() => {});
}

function terminalChannel(terminal: TerminalProcess, command: Command): TaskChannel {
  let detached = false;
  return new FrameChannel({
    frames: async function* (): AsyncGenerator<ChannelFrame> {
      yield* framesOf(terminal.output);
      yield { kind: 'exit', code: await terminal.exit };
    },
    write: async (frame) => {
      if (frame.kind === 'data') terminal.write(frame.bytes);
      else if (frame.kind === 'resize') terminal.resize(frame.size);
      else if (frame.kind === 'signal') await signalCommand(terminal.pid, command, signalName(frame.name));
      else if (frame.kind === 'detach') detached = true;
    },
    // Ctrl-D.
    end: () => terminal.write(Buffer.from([4])),
    release: (finished) => {
      if (!finished && !detached) sendSignal(-terminal.pid, 'SIGKILL');
    },
  });
}

/** Streams the task's new output, line by line. There is no stdin: the task must not depend on this daemon. */
function attachChannel(purpose: Purpose<'attach'>, task: ProcessTask): TaskChannel {
  if (purpose.stdin) {
    throw failedPrecondition(
      'a process task has no input to attach to; attach without it, or run a command beside the task with exec',
    );
  }
  const abort = new AbortController();
  return new FrameChannel({
    frames: async function* (): AsyncGenerator<ChannelFrame> {
      for await (const { records } of task.follow(abort.signal)) {
        for (const record of records) {
          const stderr = record.stream === 'stderr' ? ({ stream: 'stderr' } as const) : {};
          yield { kind: 'data', bytes: bytesOf(record), ...stderr };
        }
      }
      const code = await task.exitCode();
      if (code !== null) yield { kind: 'exit', code };
    },
    write: (frame) =>
      frame.kind === 'data' ? Promise.reject(unexpectedFrame(frame, 'a process task')) : Promise.resolve(),
    end: () => {},
    release: () => abort.abort(),
  });
}

/** The type of a path as the task sees it, tested by a shell in its sandbox; null if it does not exist. */
async function kindOf(task: ProcessTask, path: string): Promise<'directory' | 'file' | null> {
  const script = 'if [ -d "$0" ]; then exit 10; elif [ -e "$0" ] || [ -L "$0" ]; then exit 11; fi; exit 12';
  const command = await execCommand(task, ['/bin/sh', '-c', script, path], { dir: '/' });
  const code = await exitCodeOf(await startCommand(command, 'ignore'));
  return code === 10 ? 'directory' : code === 11 ? 'file' : null;
}

/** Sends a file or directory of the task as a tar archive. */
async function copyOutChannel(task: ProcessTask, { path }: Purpose<'copy-out'>): Promise<TaskChannel> {
  const absolute = resolve(task.record.cwd, path);
  const kind = await kindOf(task, absolute);
  if (kind === null) throw new SwarmdError('NOT_FOUND', `${path} does not exist in the task`);
  const name = basename(absolute) === '' ? '.' : basename(absolute);
  const argv = ['tar', '--create', '--file=-', `--directory=${dirname(absolute)}`, '--', name];
  const child = await startCommand(await execCommand(task, argv, { dir: '/' }), ['ignore', 'pipe', 'pipe']);
  const archive = keepOutput(child.stdout as Readable);
  return archiveChannel(child, null, async function* () {
    yield { kind: 'file', name, isFolder: kind === 'directory' };
    yield* framesOf(archive);
  });
}

/** Extracts a tar archive into a directory of the task. */
async function copyInChannel(task: ProcessTask, { path }: Purpose<'copy-in'>): Promise<TaskChannel> {
  const directory = resolve(task.record.cwd, path);
  if ((await kindOf(task, directory)) !== 'directory')
    throw new SwarmdError('NOT_FOUND', `${path} is not a directory in the task`);
  const argv = ['tar', '--extract', '--file=-', '--no-same-owner', `--directory=${directory}`];
  const child = await startCommand(await execCommand(task, argv, { dir: '/' }), ['pipe', 'ignore', 'pipe']);
  // No frames: the channel closes when tar exits.
  return archiveChannel(child, child.stdin, async function* () {});
}

function archiveChannel(
  child: ChildProcess,
  input: Writable | null,
  frames: () => AsyncIterable<ChannelFrame>,
): TaskChannel {
  const exit = exitCodeOf(child);
  let errorOutput = '';
  child.stderr?.on('data', (bytes: Buffer) => {
    if (errorOutput.length < 1_000) errorOutput += bytes.toString('utf8');
  });
  input?.on('error', () => {});
  return new FrameChannel({
    frames: async function* (): AsyncGenerator<ChannelFrame> {
      yield* frames();
      const code = await exit;
      if (code !== 0)
        throw new SwarmdError('RUNTIME', `the files were not copied: ${errorOutput.trim() || code}`);
    },
    write: async (frame) => {
      if (frame.kind !== 'data' || input === null) throw unexpectedFrame(frame, 'a copy');
      await writeInput(input, frame.bytes);
    },
    end: () => input?.end(),
    release: (finished) => {
      if (!finished && child.pid !== undefined) sendSignal(-child.pid, 'SIGKILL');
    },
  });
}
