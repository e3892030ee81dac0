/**
 * A tool that reads commands line by line, kept running: a change costs a millisecond where a process each time costs
 * twenty.
 *
 * Owns the process: it is started with the first line and started anew when it has died. Invariants: texts are taken one
 * after the other; what is awaited always ends.
 */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { SwarmdError, systemErrorCode } from '../../../base/errors.ts';
import { SYSTEM_ENVIRONMENT } from '../commands.ts';

const ANSWER_TIMEOUT_MS = 20_000;

interface Running {
  readonly child: ChildProcessWithoutNullStreams;
  /** What it wrote to its errors since the last text. */
  heard: string;
  /** Takes what is heard, or null when the process has ended. */
  listener: ((heard: string | null) => void) | null;
}

/** One tool, such as `nft -i`. */
export class LineSession {
  readonly #argv: readonly [string, ...string[]];
  #running: Running | null = null;
  #turn: Promise<unknown> = Promise.resolve();
  #texts = 0;

  constructor(argv: readonly [string, ...string[]]) {
    this.#argv = argv;
  }

  /**
   * Has the tool carry out `text`, and resolves with what it complained of, '' for nothing. Rejects with NOT_FOUND without
   * the tool, TIMEOUT when it hangs, UNAVAILABLE when it ends, CANCELLED.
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
    // No tool knows this word: its complaint says that everything before it is done.
    const end = `@${++this.#texts}@`;
    session.heard = '';
    const { promise, resolve } = Promise.withResolvers<string | null>();
    session.listener = (heard) => {
      // The whole complaint has come when a line follows the word's own.
      const at = heard?.indexOf(end) ?? 0;
      if (heard === null || (at >= 0 && heard.includes('\n', at))) resolve(heard);
    };
    const limit = AbortSignal.any([signal, AbortSignal.timeout(ANSWER_TIMEOUT_MS)]);
    const giveUp = (): void => {
      // What it still does is not known: the next text gets a new process.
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
    // The last line is the beginning of the complaint about the word.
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
    // It may end while it is written to.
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
      return new SwarmdError('TIMEOUT', `"${command}" did not answer within ${ANSWER_TIMEOUT_MS} ms`);
    }
    return new SwarmdError('UNAVAILABLE', `"${command}" ended: ${heard.slice(0, 2_000)}`);
  }
}
