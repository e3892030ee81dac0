/**
 * Turns the end of a restic into an error of ours, and says when to stop waiting for it.
 * Invariant: its messages are quoted, and never interpreted. Only exit codes, JSON fields and timing count.
 */
import { escapeValue } from '../../../base/control-characters.ts';
import { type ErrorCode, SwarmdError } from '../../../base/errors.ts';
import { isObject } from '../../../base/is-object.ts';
import { tryParseJson } from '../../../base/json.ts';
import { EXIT_REFUSED, EXIT_UNAVAILABLE } from './confine.ts';

/** How long restic may complain without progress. It would retry a request for 15 minutes. */
export const RETRY_MS_MAX = 20_000;

/** For every failure without a code of its own: damage, a refused login, a full disk. */
export const EXIT_FATAL = 1;
export const EXIT_INCOMPLETE = 3;
export const EXIT_NO_REPOSITORY = 10;
const EXIT_LOCKED = 11;
export const EXIT_WRONG_PASSWORD = 12;

const LINES_MAX = 4;
const LINE_LENGTH_MAX = 400;
const FILES_MAX = 100_000;
/** restic waits at least half a second before a retry. Lines that are closer together are one complaint. */
const COMPLAINT_GAP_MS = 400;
/** A request that succeeds at its second attempt causes two. */
const COMPLAINTS_MAX = 3;

/**
 * - `none`: the command only opens the repository, so its time runs from the start.
 * - `once-working`: before its first output, no work is lost by giving up early.
 * - `full`: it works in silence.
 */
export type RetryPolicy = 'none' | 'once-working' | 'full';

/** Whether restic ended by itself, with one of these codes. */
export function hasExited(error: unknown, ...codes: readonly number[]): error is SwarmdError {
  return error instanceof SwarmdError && codes.some((code) => code === error.details['exit']);
}

/** The first thing that restic complained of. */
export function wordsOf({ details }: SwarmdError): string {
  return String(details['said']);
}

export class Failures {
  readonly #secrets: readonly string[];
  readonly #retryPolicy: RetryPolicy;
  readonly #startMs: number;
  /** The first and the last few. */
  #lines: string[] = [];
  #progress: string | undefined;
  /** Since the last progress. */
  #complaints: { count: number; readonly firstMs: number; lastMs: number } | undefined;
  /** Whether restic should be stopped. */
  isHopeless = false;
  /** The paths that restic could not process; null if not all are known. */
  files: Set<string> | null = new Set();

  constructor(secrets: readonly string[], retryPolicy: RetryPolicy, startMs: number) {
    this.#secrets = secrets.filter((secret) => secret !== '');
    this.#retryPolicy = retryPolicy;
    this.#startMs = startMs;
  }

  /** A line of the standard output. A status is repeated with other times while nothing advances. */
  addOutput(line: string): void {
    const progress = line.replaceAll(/^\[[\d:]+\]|"seconds_\w+":\d+,?/g, '');
    if (progress === '' || progress === this.#progress) return;
    this.#progress = progress;
    this.#complaints = undefined;
  }

  /** A line of the standard error. Findings come as JSON, and failed requests as plain text. */
  add(line: string, nowMs: number): void {
    if (this.isHopeless) return;
    const value = tryParseJson(line);
    if (!isObject(value)) {
      this.isHopeless = this.#isTooMuch(nowMs);
      if (this.isHopeless) this.#lines = [];
      return this.#quote(line);
    }
    const { message, error, item } = value as {
      message?: string;
      error?: { message?: string };
      item?: string;
    };
    if (value['message_type'] === 'error')
      this.files = item && this.files !== null && this.files.size < FILES_MAX ? this.files.add(item) : null;
    this.#quote([item, message ?? error?.message].filter(Boolean).join(': '));
  }

  #isTooMuch(nowMs: number): boolean {
    const complaints = (this.#complaints ??= { count: 0, firstMs: nowMs, lastMs: -Infinity });
    if (nowMs - complaints.lastMs >= COMPLAINT_GAP_MS) complaints.count++;
    complaints.lastMs = nowMs;
    if (this.#retryPolicy === 'none' && nowMs - this.#startMs >= RETRY_MS_MAX) return true;
    const isWorking = this.#retryPolicy === 'full' || this.#progress !== undefined;
    return complaints.count >= COMPLAINTS_MAX && (!isWorking || nowMs - complaints.firstMs >= RETRY_MS_MAX);
  }

  #quote(text: string): void {
    const masked = this.#secrets.reduce((rest, secret) => rest.replaceAll(secret, '***'), text);
    const shown = escapeValue(masked.replaceAll(/\s+/g, ' ').trim().slice(0, LINE_LENGTH_MAX));
    if (/\w \w/.test(shown) && !this.#lines.includes(shown)) this.#lines.push(shown);
    if (this.#lines.length > LINES_MAX) this.#lines.splice(LINES_MAX / 2, 1);
  }

  /** `status` is a code or a signal's name. */
  toError(name: string, status: number | string, wasConfined: boolean): SwarmdError {
    // If it is interrupted while it loads a key, restic reports a wrong password.
    const exit = this.isHopeless ? EXIT_UNAVAILABLE : status;
    const said = this.#lines.join('; ') || `it ended with ${exit}`;
    // A heading says nothing without the line below it.
    const first = this.#lines.slice(0, this.#lines[0]?.endsWith(':') ? 2 : 1).join(' ');
    const details = { exit, said: first || said, isWrongKey: exit === EXIT_WRONG_PASSWORD };
    const error = (code: ErrorCode, text: string): SwarmdError =>
      new SwarmdError(code, `${name}: ${text}`, { details });
    if (exit === EXIT_REFUSED) return new SwarmdError('FAILED_PRECONDITION', said);
    if (exit === EXIT_NO_REPOSITORY)
      return error('NOT_FOUND', 'it does not exist; check that its disk is mounted and its address is right');
    if (exit === EXIT_WRONG_PASSWORD) return error('PERMISSION_DENIED', 'wrong key');
    if (exit === EXIT_LOCKED) return error('LOCKED', `another restic has locked it (${said})`);
    if (exit === EXIT_INCOMPLETE) return error('RUNTIME', `restic could not process every file (${said})`);
    if (exit === EXIT_UNAVAILABLE)
      return error('UNAVAILABLE', this.isHopeless ? `its requests keep failing (${said})` : said);
    if (wasConfined) return error('RUNTIME', `restic failed (${said})`);
    return new SwarmdError(
      'FAILED_PRECONDITION',
      `cannot confine restic (${said}); it needs util-linux, and a daemon that is root or may create user namespaces`,
    );
  }
}
