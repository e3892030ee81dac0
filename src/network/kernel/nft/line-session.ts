/**
 * Keeps a line-oriented tool running, so that a change takes 1 ms instead of the 20 ms of a new process.
 *
 * The process starts with the first request and is restarted if it exits. Requests run one at a time, each with a
 * timeout.
 */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { SwarmdError, systemErrorCode } from '../../../base/errors.ts';
import { SYSTEM_ENVIRONMENT } from '../commands.ts';

const RESPONSE_TIMEOUT_MS = 20_000;

interface Running {
  readonly child: ChildProcessWithoutNullStreams;
  /** Standard error output since the current request began. */
  stderr: string;
  isMissing?: boolean;
  /** Called with the output so far, or with null when the process exits. */
  listener: ((stderr: string | null) => void) | null;
}

/** A session with one tool, such as `nft -i`. */
export class LineSession {
  readonly #argv: readonly [string, ...string[]];
  #running: Running | null = null;
  #queue: Promise<unknown> = Promise.resolve();
  #requests = 0;

  constructor(argv: readonly [string, ...string[]]) {
    this.#argv = argv;
  }

  /**
   * Sends `text` and resolves with the tool's error output, '' if none. Rejects with NOT_FOUND if the tool is not
   * installed, TIMEOUT if it hangs, UNAVAILABLE if it exits, or CANCELLED.
   */
  send(text: string, signal: AbortSignal): Promise<string> {
    const response = this.#queue.then(() => this.#send(text, signal));
    this.#queue = response.catch(() => {});
    return response;
  }

  async close(): Promise<void> {
    await this.#queue;
    const session = this.#running;
    if (session === null) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    session.child.once('close', () => resolve());
    session.child.stdin.end();
    session.child.kill('SIGTERM');
    await promise;
  }

  async #send(text: string, signal: AbortSignal): Promise<string> {
    signal.throwIfAborted();
    const session = this.#running ?? this.#start();
    // A sentinel that is never valid input: the error for it shows that all earlier lines are done.
    const sentinel = `@${++this.#requests}@`;
    session.stderr = '';
    const { promise, resolve } = Promise.withResolvers<string | null>();
    session.listener = (stderr) => {
      // The error is complete once the line with the sentinel has ended.
      const at = stderr?.indexOf(sentinel) ?? 0;
      if (stderr === null || (at >= 0 && stderr.includes('\n', at))) resolve(stderr);
    };
    const limit = AbortSignal.any([signal, AbortSignal.timeout(RESPONSE_TIMEOUT_MS)]);
    const abort = (): void => {
      // The process is in an unknown state, so the next request gets a new one.
      session.child.kill('SIGKILL');
      resolve(null);
    };
    limit.addEventListener('abort', abort, { once: true });
    session.child.stdin.write(`${text.trimEnd()}\n${sentinel}\n`);
    const stderr = await promise;
    limit.removeEventListener('abort', abort);
    session.listener = null;
    if (stderr === null) throw this.#failure(session, signal, limit);
    const lines = stderr.slice(0, stderr.indexOf(sentinel)).split('\n');
    // The last line starts the error about the sentinel.
    return lines.slice(0, -1).join('\n').trim();
  }

  #start(): Running {
    const [command, ...args] = this.#argv;
    const child = spawn(command, args, { stdio: 'pipe', env: SYSTEM_ENVIRONMENT });
    const running: Running = { child, stderr: '', listener: null };
    child.stdout.resume();
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      running.stderr += text;
      running.listener?.(running.stderr);
    });
    const onExit = (): void => {
      if (this.#running === running) this.#running = null;
      running.listener?.(null);
    };
    child.once('error', (error) => {
      running.isMissing = systemErrorCode(error) === 'ENOENT';
      running.stderr += systemErrorCode(error) ?? 'failed';
      onExit();
    });
    child.once('close', onExit);
    // The process may exit during a write.
    child.stdin.on('error', () => {});
    this.#running = running;
    return running;
  }

  #failure({ stderr, isMissing }: Running, signal: AbortSignal, limit: AbortSignal): SwarmdError {
    const command = this.#argv.join(' ');
    if (isMissing) {
      return new SwarmdError('NOT_FOUND', `the command "${this.#argv[0]}" is not installed`);
    }
    if (signal.aborted) return new SwarmdError('CANCELLED', `"${command}" was cancelled`);
    if (limit.aborted) {
      return new SwarmdError('TIMEOUT', `"${command}" did not respond within ${RESPONSE_TIMEOUT_MS} ms`);
    }
    return new SwarmdError('UNAVAILABLE', `"${command}" exited: ${stderr.slice(0, 2_000)}`);
  }
}
