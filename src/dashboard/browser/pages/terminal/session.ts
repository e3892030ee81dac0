/** Runs one command in a task, connected to a terminal. */
import type { Terminal } from '@xterm/xterm';
import { SwarmdError, toSwarmdError } from '../../../../base/errors.ts';
import type { TaskChannelParams } from '../../../../model/api.ts';
import { openStream } from '../../api/client.ts';
import { bytesOf, inputFrames, isMissingProgram, type TerminalFrame } from './exec.ts';

export const TERM = 'TERM=xterm-256color';
/** An engine prints why it cannot start a command. Longer output comes from the command. */
const ENGINE_MESSAGE_LENGTH = 500;

export interface Exec {
  readonly taskId: string;
  readonly command: readonly string[];
  /** Empty: the main container. */
  readonly container: string;
}

export type Outcome =
  | { readonly kind: 'exited'; readonly code: number }
  | { readonly kind: 'missing'; readonly program: string }
  | { readonly kind: 'failed'; readonly error: SwarmdError }
  | { readonly kind: 'closed' };

export async function runSession(exec: Exec, terminal: Terminal, signal: AbortSignal): Promise<Outcome> {
  const { taskId, command, container } = exec;
  const params: TaskChannelParams = {
    ref: taskId,
    purpose: {
      kind: 'exec',
      command,
      env: [TERM],
      tty: true,
      stdin: true,
      detach: false,
      size: { columns: terminal.cols, rows: terminal.rows },
      ...(container === '' ? {} : { container }),
    },
  };
  const stream = openStream<TerminalFrame>('task.channel', params, signal);
  const send = (bytes: Uint8Array): void => {
    for (const frame of inputFrames(bytes)) stream.send(frame);
  };
  const listeners = [
    terminal.onData((text) => send(new TextEncoder().encode(text))),
    terminal.onBinary((binary) => send(bytesOf(binary))),
    terminal.onResize(({ cols, rows }) => stream.send({ kind: 'resize', size: { columns: cols, rows } })),
  ];
  const missing: Outcome = { kind: 'missing', program: command[0] ?? '' };
  let start = '';
  try {
    for await (const frame of stream) {
      if (frame.kind === 'exit') {
        const hasNotStarted =
          frame.code >= 126 && start.length < ENGINE_MESSAGE_LENGTH && isMissingProgram(start);
        return hasNotStarted ? missing : { kind: 'exited', code: frame.code };
      }
      if (frame.kind !== 'data') continue;
      const binary = atob(frame.bytes);
      start += binary.slice(0, ENGINE_MESSAGE_LENGTH - start.length);
      // The stream acknowledges a frame when the next is requested, so a flood waits for the terminal.
      await new Promise<void>((resolve) => terminal.write(bytesOf(binary), resolve));
    }
    if (signal.aborted) return { kind: 'closed' };
    return { kind: 'failed', error: new SwarmdError('UNAVAILABLE', 'the connection to the task was lost') };
  } catch (cause) {
    const error = toSwarmdError(cause);
    return isMissingProgram(error.message) ? missing : { kind: 'failed', error };
  } finally {
    for (const listener of listeners) listener.dispose();
  }
}
