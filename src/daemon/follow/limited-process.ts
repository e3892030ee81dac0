/** Runs a program on untrusted input, with limits on its time, memory, files and output. */
import { spawn } from 'node:child_process';
import { SwarmdError } from '../../base/errors.ts';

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

const DATA_BYTES_MAX = 2 * 2 ** 30;
const STDERR_LENGTH_MAX = 64 * 1024;

/** Rejects only if `signal` aborts or no process can be started. The process and its children have ended by then. */
export async function runLimited(
  { argv, cwd, env, input = '' }: ProcessRequest,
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
  const child = spawn('/bin/sh', ['-c', script, 'sh', ...argv], { cwd, env, detached: true });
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
  const timer = setTimeout(() => killFor('time'), timeoutMs);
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
    clearTimeout(timer);
    signal.removeEventListener('abort', kill);
  }
}
