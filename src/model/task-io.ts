/**
 * What passes between people and running tasks: output, commands, copies, connections, statistics.
 *
 * The worker serves it over the connection it holds to the leader: stream `worker.logs` (LogSelection; in:
 * LogWish[], out: WorkerLogs), call `worker.stats` (task ids; TaskStats[]), call `worker.link` (LinkRequest). Asked for a
 * link, it connects to the manager named there, says `manager.link`, and serves on that connection the stream
 * `worker.channel` (ChannelRequest; ChannelFrame both ways), which a change of leader does not touch.
 * Invariants: output is told exactly (`bytes` where text cannot); a position leads on after the batch it came with,
 * with nothing lost and nothing twice.
 */
import type { Channel } from '../base/channel.ts';
import type { TaskId } from './ids.ts';

export type LogStream = 'stdout' | 'stderr';

/** One line of a task's output, without its newline. */
export interface LogRecord {
  readonly stream: LogStream;
  /** Wall-clock milliseconds, with a fraction where the runtime knows it. */
  readonly atMs: number;
  /** As text; what is no UTF-8 in it shows as U+FFFD. */
  readonly line: string;
  /** The line's bytes in base64, where `line` does not say them all. */
  readonly bytes?: string;
  /** No newline followed: a long line comes in pieces, and output may end in the middle of one. */
  readonly partial?: true;
}

/** Lines of one task, in order. */
export interface LogBatch {
  readonly records: readonly LogRecord[];
  /** Given back as `after`, reading goes on behind this batch. Opaque. */
  readonly position: string;
}

/** Which lines are wanted. */
export interface LogSelection {
  /** Go on with new lines until the task ends. */
  readonly follow: boolean;
  /** Last lines only; null: all. */
  readonly tail: number | null;
  /** Wall-clock milliseconds; null: from the start. */
  readonly sinceMs: number | null;
  /** Absent: both. */
  readonly streams?: readonly LogStream[];
  /** Name of an init container or sidecar; absent: the main container. */
  readonly container?: string;
}

/** Output of one task, as a runtime is asked for it. */
export interface LogRequest extends LogSelection {
  readonly taskId: TaskId;
  /** A position from an earlier batch: then `tail` and `sinceMs` do not count. */
  readonly after?: string;
}

/** A task whose output is wanted on an open `worker.logs` stream. */
export interface LogWish {
  readonly taskId: TaskId;
  readonly after?: string;
  /** The task began while its service was followed: all its lines are news, whatever the selection's `tail` says. */
  readonly isNew?: boolean;
}

/** What a worker sends on `worker.logs`: lines, or that a task is read to its end (with the reason if too early). */
export type WorkerLogs =
  | ({ readonly kind: 'lines'; readonly taskId: TaskId } & LogBatch)
  | { readonly kind: 'end'; readonly taskId: TaskId; readonly error: string };

export interface TerminalSize {
  readonly columns: number;
  readonly rows: number;
}

/** What a channel to a task is opened for. */
export type ChannelPurpose =
  /** Runs a command beside the task's own, in its surroundings. It ends with the channel unless detached. */
  | {
      readonly kind: 'exec';
      readonly command: readonly string[];
      /** `NAME=value` entries over the task's own environment. */
      readonly env: readonly string[];
      /** Absent: the task's. */
      readonly user?: string;
      readonly dir?: string;
      readonly tty: boolean;
      /** False: the command's input is empty. */
      readonly stdin: boolean;
      readonly size?: TerminalSize;
      /** Name of an init container or sidecar; absent: the main container. */
      readonly container?: string;
      /** Only start it. */
      readonly detach: boolean;
    }
  /** Joins the task's own input and output, from now on. */
  | { readonly kind: 'attach'; readonly stdin: boolean }
  /** Sends a file or folder as a tar archive whose top entry is its base name. */
  | { readonly kind: 'copy-out'; readonly path: string }
  /** Unpacks a tar archive into a folder of the task. */
  | { readonly kind: 'copy-in'; readonly path: string }
  /** Connects to a TCP port of the task. */
  | { readonly kind: 'dial'; readonly port: number };

/** One message on a channel. */
export type ChannelFrame =
  /** Both ways. From the task: its output, `stderr` where told apart. */
  | { readonly kind: 'data'; readonly stream?: 'stderr'; readonly bytes: Uint8Array }
  /** To the task. */
  | { readonly kind: 'resize'; readonly size: TerminalSize }
  | { readonly kind: 'signal'; readonly name: string }
  /** Leave the command running when the channel ends. */
  | { readonly kind: 'detach' }
  /** From the task: first on copy-out. */
  | { readonly kind: 'file'; readonly name: string; readonly isFolder: boolean }
  /** From the task: last on exec and attach. */
  | { readonly kind: 'exit'; readonly code: number };

/** One end of a channel to a task. */
export type TaskChannel = Channel<ChannelFrame, ChannelFrame>;

export interface ChannelRequest {
  readonly taskId: TaskId;
  readonly purpose: ChannelPurpose;
}

/** What a task uses now. Absent members: not known for its runtime. */
export interface TaskStats {
  readonly taskId: TaskId;
  readonly atMs: number;
  /** Processor time since its start, billionths of a second. */
  readonly cpuNanos: number;
  readonly memoryBytes: number;
  /** 0: no limit. */
  readonly memoryLimitBytes: number;
  readonly pids: number;
  readonly network?: { readonly receivedBytes: number; readonly sentBytes: number };
  readonly disk?: { readonly readBytes: number; readonly writtenBytes: number };
}

/** A manager wants a connection from a worker, for channels to its tasks. */
export interface LinkRequest {
  /** `host:port` of the manager. */
  readonly address: string;
  /** The manager has none, whatever the worker believes. */
  readonly isNew: boolean;
}

/** Maximum number of columns or rows of a terminal. */
export const TERMINAL_SIZE_MAX = 10_000;

function isTerminalSize(value: unknown): boolean {
  const { columns, rows, ...unknown } = (value ?? {}) as Readonly<Record<string, unknown>>;
  const inRange = (n: unknown): boolean =>
    typeof n === 'number' && Number.isInteger(n) && n >= 1 && n <= TERMINAL_SIZE_MAX;
  return inRange(columns) && inRange(rows) && Object.values(unknown).every((member) => member === undefined);
}

const frameChecks: {
  readonly [K in ChannelFrame['kind']]: (frame: Readonly<Record<string, unknown>>) => boolean;
} = {
  data: ({ bytes, stream }) => bytes instanceof Uint8Array && (stream === undefined || stream === 'stderr'),
  resize: ({ size }) => isTerminalSize(size),
  signal: ({ name }) => typeof name === 'string',
  detach: () => true,
  file: ({ name, isFolder }) => typeof name === 'string' && typeof isFolder === 'boolean',
  exit: ({ code }) => typeof code === 'number',
};

/** Whether `value` is a valid channel frame. Written by hand because the API client uses it and must not load zod. */
export function isChannelFrame(value: unknown): value is ChannelFrame {
  const frame = (value ?? {}) as Readonly<Record<string, unknown>>;
  const { kind } = frame;
  return (
    typeof kind === 'string' &&
    Object.hasOwn(frameChecks, kind) &&
    frameChecks[kind as ChannelFrame['kind']](frame)
  );
}
