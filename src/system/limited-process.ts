/** Runs a program on untrusted input, with limits on its time, memory, files and output. */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import type { Duplex } from 'node:stream';
import { SwarmdError } from '../base/errors.ts';

export interface ProcessLimits {
  readonly timeoutMs: number;
  readonly outputBytes: number;
  /** Of each file that it writes. */
  readonly fileBytes: number;
}

export interface ProcessRequest {
  readonly argv: readonly string[];
  readonly cwd: string;
  /** Its whole environment. */
  readonly env: Readonly<Record<string, string>>;
  readonly input?: string;
  /**
   * Responds to each line that the process writes to {@link REQUEST_FD}, one at a time. The time that this takes does
   * not count against the process. `signal` aborts if the process ends.
   */
  readonly respond?: (line: string, signal: AbortSignal) => Promise<string>;
}

export interface ProcessResult {
  /** Null if a signal ended it. */
  readonly code: number | null;
  /** The limit for which it was killed, if it was. */
  readonly exceeded: 'time' | 'output' | null;
  readonly stdout: string;
  /** Only its end. */
  readonly stderr: string;
  readonly killedBy: NodeJS.Signals | null;
}

/** The shell's exit code for a program that it cannot find. */
export const NOT_INSTALLED = 127;

export const REQUEST_FD = 3;

const DATA_BYTES_MAX = 2 * 2 ** 30;
const STDERR_LENGTH_MAX = 64 * 1024;

/** Rejects only if `signal` aborts or no process can be started. The process and its children have ended by then. */
export async function runLimited(
  { argv, cwd, env, input = '', respond }: ProcessRequest,
  { timeoutMs, outputBytes, fileBytes }: ProcessLimits,
  signal: AbortSignal,
): Promise<ProcessResult> {
  signal.throwIfAborted();
  // The CPU limit also ends a process that a killed daemon leaves behind. A lower limit that is already set stays.
  const limits = [
    `-c 0`,
    `-f ${Math.ceil(fileBytes / 512)}`,
    `-d ${DATA_BYTES_MAX / 1024}`,
    `-t ${Math.ceil(timeoutMs / 500)}`,
  ];
  const script = `${limits.map((limit) => `ulimit ${limit} 2>/dev/null; `).join('')}exec "$@"`;
  // A session of its own has no terminal to prompt on, and its processes can be killed together.
  const child = spawn('/bin/sh', ['-c', script, 'sh', ...argv], {
    cwd,
    env,
    detached: true,
    stdio: ['pipe', 'pipe', 'pipe', respond === undefined ? 'ignore' : 'pipe'],
  }) as ChildProcessWithoutNullStreams;
  const requests = child.stdio[REQUEST_FD] as Duplex | null;
  let exceeded: ProcessResult['exceeded'] = null;
  const kill = (): void => {
    try {
      if (child.pid !== undefined) process.kill(-child.pid, 'SIGKILL');
    } catch {
      // They have ended already.
    }
    // A descendant in another session may hold the pipes open.
    child.stdout.destroy();
    child.stderr.destroy();
    requests?.destroy();
  };
  const killFor = (limit: ProcessResult['exceeded']): void => {
    exceeded ??= limit;
    kill();
  };
  const chunks: Buffer[] = [];
  let bytes = 0;
  let stderr = '';
  child.stdout.on('data', (chunk: Buffer) => {
    bytes += chunk.length;
    if (bytes > outputBytes) killFor('output');
    else chunks.push(chunk);
  });
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    stderr = (stderr + text).slice(-STDERR_LENGTH_MAX);
  });
  // A program that ends without reading its input reports the failure itself.
  child.stdin.on('error', () => {}).end(input);
  let deadlineMs = performance.now() + timeoutMs;
  let timer = setTimeout(killFor, timeoutMs, 'time');
  const ended = new AbortController();
  const serve = async (): Promise<void> => {
    if (requests === null || respond === undefined) return;
    let line = '';
    // The process waits for each response, so a line ends with a chunk.
    for await (const text of requests.setEncoding('utf8') as AsyncIterable<string>) {
      line += text;
      if (line.length > outputBytes) return killFor('output');
      if (!text.endsWith('\n')) continue;
      const leftMs = Math.max(0, deadlineMs - performance.now());
      clearTimeout(timer);
      requests.write(`${await respond(line, ended.signal)}\n`);
      [line, deadlineMs] = ['', performance.now() + leftMs];
      timer = setTimeout(killFor, leftMs, 'time');
    }
  };
  const serving = serve().catch(() => ended.signal.aborted || kill());
  signal.addEventListener('abort', kill);
  try {
    const code = await new Promise<number | null>((resolve, reject) => {
      child.once('close', resolve);
      child.once('error', (cause) =>
        reject(new SwarmdError('UNAVAILABLE', `cannot start ${argv[0]}: ${cause.message}`, { cause })),
      );
    });
    signal.throwIfAborted();
    return {
      code,
      exceeded,
      stdout: Buffer.concat(chunks).toString('utf8'),
      stderr,
      killedBy: child.signalCode,
    };
  } finally {
    ended.abort(signal.reason);
    requests?.destroy();
    await serving;
    clearTimeout(timer);
    signal.removeEventListener('abort', kill);
  }
}
