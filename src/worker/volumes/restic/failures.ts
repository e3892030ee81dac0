/** Turns what restic writes to its standard error into an error of ours, and says when to stop waiting for it. */
import { escapeValue } from '../../../base/control-characters.ts';
import { type ErrorCode, SwarmdError } from '../../../base/errors.ts';
import { isObject } from '../../../base/is-object.ts';
import { tryParseJson } from '../../../base/json.ts';
import { EXIT_REFUSED, EXIT_UNAVAILABLE } from './confine.ts';

/** How long one request to a target may keep failing. restic itself would retry for 15 minutes. */
export const RETRY_MS_MAX = 20_000;

export const EXIT_INCOMPLETE = 3;
export const EXIT_NO_REPOSITORY = 10;
const EXIT_LOCKED = 11;
const EXIT_WRONG_PASSWORD = 12;

const LINES_MAX = 4;
const LINE_LENGTH_MAX = 400;
const REQUESTS_MAX = 1_000;

/** restic exits with 1 for all of these. The first that any line matches applies. */
const CAUSES: readonly (readonly [ErrorCode, string, RegExp])[] = [
  [
    'RESOURCE_EXHAUSTED',
    'no space is left',
    /no space left|quota exceeded|exceeded.* quota|cap exceeded|minimum free|insufficient storage/i,
  ],
  ['PERMISSION_DENIED', "the server's key is not in SSH_KNOWN_HOSTS", /host key verification failed/i],
  [
    'PERMISSION_DENIED',
    'access was refused',
    /access denied|permission denied|signature we calculated|access key id/i,
  ],
  [
    'UNAVAILABLE',
    'it cannot be reached',
    /dial tcp|connection (refused|reset|lost)|x509:|ssh command exited|unable to start the sftp|request timeout/i,
  ],
  [
    'CORRUPT',
    'it is damaged',
    /ciphertext verification failed|repository contains errors|invalid data returned|not found in (index|repository)|<data\/\w+>.*(no such file|not exist|too short)/i,
  ],
];

/** A file was removed or replaced between two looks at it. */
const RACE =
  /(no such file or directory|not a directory|too many levels of symbolic links|changed type, refusing to archive|readlink .*: invalid argument)$/;

export class Failures {
  readonly #secrets: readonly string[];
  /** The first few, and the last. */
  readonly #lines: string[] = [];
  readonly #causes = new Set<RegExp>();
  readonly #failingSinceMs = new Map<string, number>();
  /** Whether restic should be stopped. */
  isHopeless = false;
  /** Whether a file failed for another reason than that it was removed or replaced. */
  hasUnreadableFile = false;

  constructor(secrets: readonly string[]) {
    this.#secrets = secrets.filter((secret) => secret !== '');
  }

  add(line: string, nowMs: number): void {
    if (this.isHopeless) return;
    const text = textOf(line);
    if (line.startsWith('{"message_type":"error"') && !RACE.test(text)) this.hasUnreadableFile = true;
    const recovered = /^(\w+\(.*\)) operation successful after/.exec(text)?.[1];
    const [, request, reason = text] =
      /^(\w+\(.*\)) returned error, retrying after \S+ (.*)/.exec(text) ?? [];
    if (recovered !== undefined) return void this.#failingSinceMs.delete(recovered);
    const cause = CAUSES.find(([, , pattern]) => pattern.test(reason));
    if (request !== undefined) {
      // Every command starts with the config, so no work is lost by giving up early.
      const isOpening =
        request.includes('<config') && (this.#failingSinceMs.has(request) || /timeout/.test(reason));
      this.isHopeless =
        isOpening ||
        cause?.[0] === 'RESOURCE_EXHAUSTED' ||
        nowMs - this.#failingSinceMs.getOrInsert(request, nowMs) >= RETRY_MS_MAX ||
        this.#failingSinceMs.size > REQUESTS_MAX;
      if (!this.isHopeless) return;
    }
    if (cause !== undefined) this.#causes.add(cause[2]);
    const masked = this.#secrets.reduce((rest, secret) => rest.replaceAll(secret, '***'), reason);
    const shown = escapeValue(masked.replaceAll(/\s+/g, ' ').trim().slice(0, LINE_LENGTH_MAX));
    if (/\w \w/.test(shown) && !this.#lines.includes(shown))
      this.#lines[Math.min(this.#lines.length, LINES_MAX - 1)] = shown;
  }

  /** `status` is a code or a signal's name. */
  toError(name: string, status: number | string, wasConfined: boolean): SwarmdError {
    // If it is interrupted while it loads a key, restic reports a wrong password.
    const exit = this.isHopeless ? EXIT_UNAVAILABLE : status;
    const said = this.#lines.join('; ') || `it ended with ${exit}`;
    const error = (code: ErrorCode, text: string): SwarmdError => new SwarmdError(code, `${name}: ${text}`);
    if (exit === EXIT_REFUSED) return new SwarmdError('FAILED_PRECONDITION', said);
    if (exit === EXIT_NO_REPOSITORY)
      return error('NOT_FOUND', 'it does not exist; check that its disk is mounted and its address is right');
    if (exit === EXIT_WRONG_PASSWORD)
      return new SwarmdError('PERMISSION_DENIED', `${name}: wrong key`, { details: { isWrongKey: true } });
    if (exit === EXIT_LOCKED) return error('LOCKED', `another restic has locked it (${said})`);
    if (exit === EXIT_INCOMPLETE) return error('RUNTIME', `restic could not process every file (${said})`);
    if (!wasConfined && exit !== EXIT_UNAVAILABLE)
      return new SwarmdError(
        'FAILED_PRECONDITION',
        `cannot confine restic (${said}); it needs util-linux, and a daemon that is root or may create user namespaces`,
      );
    const cause = CAUSES.find(([, , pattern]) => this.#causes.has(pattern));
    if (cause !== undefined) return error(cause[0], `${cause[1]} (${said})`);
    if (exit === EXIT_UNAVAILABLE) return error('UNAVAILABLE', said);
    return error('RUNTIME', `restic failed (${said})`);
  }
}

function textOf(line: string): string {
  const value = tryParseJson(line);
  if (!isObject(value)) return line;
  const { message, error, item } = value as { message?: string; error?: { message?: string }; item?: string };
  return [item, message ?? error?.message].filter(Boolean).join(': ');
}
