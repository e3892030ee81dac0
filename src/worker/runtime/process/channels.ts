/**
 * Channels to process tasks: commands beside them, their output as it comes, files in and out.
 *
 * Invariant: a command that was not detached ends with its channel.
 */
import type { ChildProcess } from 'node:child_process';
import { basename, dirname, resolve } from 'node:path';
import type { Readable, Writable } from 'node:stream';
import { assertNever } from '../../../base/assert.ts';
import { SwarmdError } from '../../../base/errors.ts';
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

/** A process task as channels see it. */
export interface ProcessTask extends TaskSandbox {
  readonly isRunning: boolean;
  /** Its output from now on, until it ends. */
  follow(signal: AbortSignal): AsyncIterable<LogBatch>;
  /** null while it is not known. */
  exitCode(): Promise<number | null>;
}

/** Opens a channel to a task. */
export async function openProcessChannel(task: ProcessTask, purpose: TaskPurpose): Promise<TaskChannel> {
  const { record } = task;
  if (purpose.kind === 'copy-out') return await copyOutChannel(task, purpose);
  if (!task.isRunning) {
    throw new SwarmdError('FAILED_PRECONDITION', `task ${record.taskId} does not run (any more)`);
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

/** Runs a command in the task's surroundings. */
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

/** A channel with nothing to say. */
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
      // Output of a command that was left running goes nowhere, so that it is not held up by it.
      for (const output of [stdout, stderr]) discardOutput(output);
      if (detached) child.unref();
      else sendSignal(-pid, 'SIGKILL');
    },
  });
}

/** A command that has closed its input, or ended, does not fail because somebody still types. */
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
    // End of input, as typed.
    end: () => terminal.write(Buffer.from([4])),
    release: (finished) => {
      if (!finished && !detached) sendSignal(-terminal.pid, 'SIGKILL');
    },
  });
}

/** The task's output from now on, by whole lines. Its input is empty: it must not depend on this daemon. */
function attachChannel(purpose: Purpose<'attach'>, task: ProcessTask): TaskChannel {
  if (purpose.stdin) {
    throw new SwarmdError(
      'FAILED_PRECONDITION',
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

/** What is at a path of the task: `folder`, `file`, or nothing. As the task sees it, so the task's own shell looks. */
async function kindOf(task: ProcessTask, path: string): Promise<'folder' | 'file' | null> {
  const look = 'if [ -d "$0" ]; then exit 10; elif [ -e "$0" ] || [ -L "$0" ]; then exit 11; fi; exit 12';
  const command = await execCommand(task, ['/bin/sh', '-c', look, path], { dir: '/' });
  const code = await exitCodeOf(await startCommand(command, 'ignore'));
  return code === 10 ? 'folder' : code === 11 ? 'file' : null;
}

/** Sends a file or folder of the task as a tar archive. */
async function copyOutChannel(task: ProcessTask, { path }: Purpose<'copy-out'>): Promise<TaskChannel> {
  const absolute = resolve(task.record.cwd, path);
  const kind = await kindOf(task, absolute);
  if (kind === null) throw new SwarmdError('NOT_FOUND', `${path} is not there in the task`);
  const name = basename(absolute) === '' ? '.' : basename(absolute);
  const argv = ['tar', '--create', '--file=-', `--directory=${dirname(absolute)}`, '--', name];
  const child = await startCommand(await execCommand(task, argv, { dir: '/' }), ['ignore', 'pipe', 'pipe']);
  const archive = keepOutput(child.stdout as Readable);
  return archiveChannel(child, null, async function* () {
    yield { kind: 'file', name, isFolder: kind === 'folder' };
    yield* framesOf(archive);
  });
}

/** Unpacks a tar archive into a folder of the task. */
async function copyInChannel(task: ProcessTask, { path }: Purpose<'copy-in'>): Promise<TaskChannel> {
  const folder = resolve(task.record.cwd, path);
  if ((await kindOf(task, folder)) !== 'folder')
    throw new SwarmdError('NOT_FOUND', `${path} is no folder in the task`);
  const argv = ['tar', '--extract', '--file=-', '--no-same-owner', `--directory=${folder}`];
  const child = await startCommand(await execCommand(task, argv, { dir: '/' }), ['pipe', 'ignore', 'pipe']);
  // It ends when the archive was read.
  return archiveChannel(child, child.stdin, async function* () {});
}

function archiveChannel(
  child: ChildProcess,
  input: Writable | null,
  frames: () => AsyncIterable<ChannelFrame>,
): TaskChannel {
  const exit = exitCodeOf(child);
  let complaint = '';
  child.stderr?.on('data', (bytes: Buffer) => {
    if (complaint.length < 1_000) complaint += bytes.toString('utf8');
  });
  input?.on('error', () => {});
  return new FrameChannel({
    frames: async function* (): AsyncGenerator<ChannelFrame> {
      yield* frames();
      const code = await exit;
      if (code !== 0)
        throw new SwarmdError('RUNTIME', `the files were not copied: ${complaint.trim() || code}`);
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
