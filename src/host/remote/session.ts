/**
 * One POSIX shell script that runs on a host, with its standard streams.
 *
 * The script travels on standard input. The remote command line is only `sh`, which every login shell reads alike and
 * which reveals nothing to other users. The script first prints a marker: output before it comes from the user's shell
 * profile and is dropped, and no data is sent before it, because `sh` may read ahead of the script's end.
 */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import type { Readable, Writable } from 'node:stream';
import { abortable, timeLimit } from '../../base/abort.ts';
import { systemClock } from '../../base/clock.ts';
import { errorMessage, SwarmdError, systemErrorCode } from '../../base/errors.ts';
import { printable } from './text.ts';

const STARTED = 'swarmd-script-started';
/** Characters kept of a script's output and of its error output; the rest is dropped from the front. */
const OUTPUT_KEPT = 64 * 1024;
/** Lines of error output shown in a message. */
const ERROR_LINES_SHOWN = 15;
/** Time that output may take to arrive after the process has exited, milliseconds. */
const DRAIN_MS = 1_000;
/** The status with which ssh reports its own failures. */
const SSH_FAILED = 255;

/** How to start a shell on a host. */
export interface Launcher {
  /** Names the host in messages. */
  readonly name: string;
  /** A command that runs `sh` there. */
  readonly argv: readonly [string, ...string[]];
  /** Timeout for the script to start. */
  readonly startMs: number;
}

/** How a script ended. */
export interface Exit {
  /** Null if a signal ended it. */
  readonly status: number | null;
  /** The last lines of its error output, printable. */
  readonly errors: string;
}

/** A running script. Owns its process. */
export class Session {
  readonly exited: Promise<Exit>;
  readonly #launcher: Launcher;
  readonly #child: ChildProcessWithoutNullStreams;
  #errors = '';

  private constructor(launcher: Launcher, script: string) {
    const [program, ...args] = launcher.argv;
    const child = spawn(program, args);
    this.#launcher = launcher;
    this.#child = child;
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      this.#errors = (this.#errors + text).slice(-OUTPUT_KEPT);
    });
    // A script may exit without reading its input; its status says why.
    child.stdin.on('error', () => {});
    child.stdin.write(`{ echo ${STARTED}; echo ${STARTED} >&2\n${script}\nexit; }\n`);
    this.exited = new Promise((resolve) => {
      const finish = (): void => resolve({ status: child.exitCode, errors: this.#lastErrors() });
      child.on('error', (error) => resolve({ status: SSH_FAILED, errors: spawnFailure(program, error) }));
      child.on('close', finish);
      // A ProxyCommand or a persistent control master may hold the pipes open after ssh has exited.
      child.on('exit', () => setTimeout(finish, DRAIN_MS).unref());
    });
  }

  /** Starts `script` and resolves once it runs. Rejects with UNAVAILABLE or TIMEOUT and ssh's own explanation. */
  static async start(launcher: Launcher, script: string, signal: AbortSignal): Promise<Session> {
    signal.throwIfAborted();
    const session = new Session(launcher, script);
    if (await session.expect(STARTED, signal)) return session;
    const { status, errors } = await session.exited;
    signal.throwIfAborted();
    const reason = errors === '' ? `the login shell exited with status ${status}` : errors;
    throw new SwarmdError('UNAVAILABLE', `cannot connect to ${launcher.name}: ${withSshAdvice(reason)}`);
  }

  get input(): Writable {
    return this.#child.stdin;
  }

  get output(): Readable {
    return this.#child.stdout;
  }

  /**
   * Consumes output up to and including the line `marker`; false if the script exits first. Kills the script and
   * rejects if the marker does not come in time or `signal` aborts.
   */
  async expect(marker: string, signal: AbortSignal): Promise<boolean> {
    const { name, startMs } = this.#launcher;
    const line = `${marker}\n`;
    const found = Promise.withResolvers<boolean>();
    let tail: Buffer = Buffer.alloc(0);
    const onData = (chunk: Buffer): void => {
      tail = Buffer.concat([tail.subarray(-line.length), chunk]);
      const at = tail.indexOf(line);
      if (at < 0) return;
      this.output.pause().off('data', onData);
      if (at + line.length < tail.length) this.output.unshift(tail.subarray(at + line.length));
      found.resolve(true);
    };
    this.output.on('data', onData).resume();
    const advice = 'check that ssh reaches a shell there without waiting, or raise SWARMD_SSH_TIMEOUT';
    const timeout = new SwarmdError('TIMEOUT', `${name} did not respond in ${startMs / 1000} s; ${advice}`);
    return await this.within(
      Promise.race([found.promise, this.exited.then(() => false)]),
      startMs,
      timeout,
      signal,
    );
  }

  /** Waits for `work`. After `timeoutMs`, or when `signal` aborts, kills the script and rejects. */
  async within<T>(
    work: Promise<T>,
    timeoutMs: number,
    timeout: SwarmdError,
    signal: AbortSignal,
  ): Promise<T> {
    using limit = timeLimit(systemClock(), timeoutMs, () => timeout, signal);
    try {
      return await abortable(limit.signal, () => work);
    } catch (error) {
      this.kill();
      throw error;
    }
  }

  /** Reads the rest of the output and waits for the exit. */
  async collect(): Promise<Exit & { readonly output: string }> {
    let output = '';
    this.output.setEncoding('utf8').on('data', (text: string) => {
      output = (output + text).slice(-OUTPUT_KEPT);
    });
    this.output.resume();
    const exit = await this.exited;
    this.kill();
    return { ...exit, output };
  }

  /** Ends the local process; the script sees the end of its input. */
  kill(): void {
    this.#child.kill();
    for (const stream of this.#child.stdio) stream?.destroy();
    this.#child.unref();
  }

  #lastErrors(): string {
    const own = this.#errors.split(`${STARTED}\n`).at(-1) ?? '';
    return printable(own).trim().split('\n').slice(-ERROR_LINES_SHOWN).join('\n');
  }
}

/** Whether a script that had started ended because its connection broke. */
export function isConnectionLost({ status }: Exit): boolean {
  return status === null || status === SSH_FAILED;
}

function spawnFailure(program: string, error: Error): string {
  return systemErrorCode(error) === 'ENOENT'
    ? `${program} is not installed on this machine (Debian: apt-get install openssh-client)`
    : errorMessage(error);
}

const SSH_ADVICE = [
  [
    /Permission denied \(/,
    'Check the user in the address, and add your public key to ~/.ssh/authorized_keys of that user',
  ],
  [/Host key verification failed/, "Log in once with ssh, and check the host's key before you accept it"],
  [/Could not resolve hostname/, "Check the host's name, or use its IP address"],
  [
    /^ssh: connect to host /m,
    'Check the address, that sshd runs there, and that no firewall blocks its port',
  ],
] as const;

/** ssh exits with one status for every failure, so only its words tell the cause. */
function withSshAdvice(reason: string): string {
  const advice = SSH_ADVICE.find(([words]) => words.test(reason))?.[1];
  return advice === undefined ? reason : `${reason.replace(/\.$/, '')}. ${advice}`;
}
