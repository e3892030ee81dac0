/** The operator's calls of `volume abandon`. Each excuses one entry at most, and a refused one nothing. */
import { SwarmdError } from '../../../src/base/errors.ts';
import { parseAnonymous } from '../../../src/model/stack/project.ts';

const REFUSALS = ['ALREADY_EXISTS', 'CONFLICT', 'FAILED_PRECONDITION', 'INVALID_ARGUMENT', 'NOT_FOUND'];

/** Whether the error proves that the call has changed nothing. */
export function isRefusal(error: unknown): boolean {
  return error instanceof SwarmdError && REFUSALS.includes(error.code);
}

export class Abandonments {
  /** The calls that may still take effect. */
  readonly #open = new Set<{ readonly name: string }>();
  readonly #applied = new Set<string>();

  async request(name: string, call: () => Promise<unknown>): Promise<void> {
    const request = { name };
    this.#open.add(request);
    try {
      await call();
    } catch (error) {
      if (isRefusal(error)) this.#open.delete(request);
      throw error;
    }
    this.#open.delete(request);
    this.#applied.add(name);
  }

  /** Uses up the newest open call for the records of this name. False if there is none. */
  consume(recordName: string): boolean {
    const request = [...this.#open].findLast(
      ({ name }) => (parseAnonymous(name)?.prefix ?? name) === recordName,
    );
    if (request === undefined) return false;
    this.#open.delete(request);
    this.#applied.add(request.name);
    return true;
  }

  /** Whether a call for the volume has taken effect, or may have. */
  has(name: string): boolean {
    return this.#applied.has(name) || this.#open.values().some((one) => one.name === name);
  }
}
