/**
 * Keeps a line-oriented tool running, so that a change takes 1 ms instead of the 20 ms of a new process.
 *
 * The process starts with the first request and is restarted if it exits. Requests run one at a time, each with a
 * timeout.
 */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { SwarmdError, systemErrorCode } from '../../../base/errors.ts';
import { SYSTEM_ENVIRONMENT } from '../commands.ts';

const ANSWER_TIMEOUT_MS = 20_000;

interface Running {
  readonly child: ChildProcessWithoutNullStreams;
  /** Standard error output since the current request began. */
  heard: string;
  /** Called with the output so far, or with null when the process exits. */
  listener: ((heard: string | null) => void) | null;
}

/** A session with one tool, such as `nft -i`. */
export class LineSession {
  readonly #argv: readonly [string, ...string[]];
  #running: Running | null = null;
  #turn: Promise<unknown> = Promise.resolve();
  #texts = 0;

  constructor(argv: readonly [string, ...string[]]) {
    this.#argv = argv;
  }

  /**
   * Sends `text` and resolves with the tool's error output, '' if none. Rejects with NOT_FOUND if the tool is not
   * installed, TIMEOUT if it hangs, UNAVAILABLE if it exits, or CANCELLED.
   */
  tell(text: string, signal: AbortSignal): Promise<string> {
    const told = this.#turn.then(() => this.#tell(text, signal));
    this.#turn = told.catch(() => {});
    return told;
  }

  async close(): Promise<void> {
    await this.#turn;
    const session = this.#running;
    if (session === null) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    session.child.once('close', () => resolve());
    session.child.stdin.end();
    session.child.kill('SIGTERM');
    await promise;
  }

  async #tell(text: string, signal: AbortSignal): Promise<string> {
    signal.throwIfAborted();
    const session = this.#running ?? this.#start();
    // A sentinel that is never valid input: the error for it shows that all earlier lines are done.
    const end = `@${++this.#texts}@`;
    session.heard = '';
    const { promise, resolve } = Promise.withResolvers<string | null>();
    session.listener = (heard) => {
      // The error is complete once the line with the sentinel has ended.
      const at = heard?.indexOf(end) ?? 0;
      if (heard === null || (at >= 0 && heard.includes('\n', at))) resolve(heard);
    };
    const limit = AbortSignal.any([signal, AbortSignal.timeout(ANSWER_TIMEOUT_MS)]);
    const giveUp = (): void => {
      // The process is in an unknown state, so the next request gets a new one.
      session.child.kill('SIGKILL');
      resolve(null);
    };
    limit.addEventListener('abort', giveUp, { once: true });
    session.child.stdin.write(`${text.trimEnd()}\n${end}\n`);
    const heard = await promise;
    limit.removeEventListener('abort', giveUp);
    session.listener = null;
    if (heard === null) throw this.#ended(session.heard, signal, limit);
    const lines = heard.slice(0, heard.indexOf(end)).split('\n');
    // The last line starts the error about the sentinel.
    return lines.slice(0, -1).join('\n').trim();
  }

  #start(): Running {
    const [command, ...args] = this.#argv;
    const child = spawn(command, args, { stdio: 'pipe', env: SYSTEM_ENVIRONMENT });
    const now: Running = { child, heard: '', listener: null };
    child.stdout.resume();
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      now.heard += text;
      now.listener?.(now.heard);
    });
    const ended = (): void => {
      if (this.#running === now) this.#running = null;
      now.listener?.(null);
    };
    child.once('error', (error) => {
      now.heard += systemErrorCode(error) ?? 'failed';
      ended();
    });
    child.once('close', ended);
    // The process may exit during a write.
    child.stdin.on('error', () => {});
    this.#running = now;
    return now;
  }

  #ended(heard: string, signal: AbortSignal, limit: AbortSignal): SwarmdError {
    const command = this.#argv.join(' ');
    if (heard.includes('ENOENT')) {
      return new SwarmdError('NOT_FOUND', `the command "${this.#argv[0]}" is not installed`);
    }
    if (signal.aborted) return new SwarmdError('CANCELLED', `"${command}" was cancelled`);
    if (limit.aborted) {
      return new SwarmdError('TIMEOUT', `"${command}" did not respond within ${ANSWER_TIMEOUT_MS} ms`);
    }
    return new SwarmdError('UNAVAILABLE', `"${command}" exited: ${heard.slice(0, 2_000)}`);
  }
}
