/** What the reading of a stack's files found: warnings, errors, and which keys were looked at. */
import { SwarmdError } from '../../base/errors.ts';
import { combineErrors, ERRORS_MAX } from '../compose/collect-errors.ts';
import type { Warnings } from '../compose/yaml/reader.ts';
import type { MappingNode, YamlNode } from '../compose/yaml/tree.ts';

export class Report {
  readonly warnings: Warnings = [];
  /** The keys that a reader asked each mapping for, whether or not it has them. */
  readonly asked = new Map<MappingNode, Set<string>>();
  /** The nodes that are dealt with as a whole. */
  readonly settled = new Set<YamlNode>();
  /** What is missing, and may be stored later: `ConfigMap app`. */
  readonly waits = new Set<string>();
  readonly #errors: SwarmdError[] = [];

  get hasErrors(): boolean {
    return this.#errors.length > 0;
  }

  /** Runs `read`. If it refuses something, the error is kept for {@link throwErrors}, and the result is undefined. */
  attempt<T>(read: () => T): T | undefined {
    try {
      return read();
    } catch (error) {
      if (!(error instanceof SwarmdError)) throw error;
      this.#errors.push(error);
      return undefined;
    }
  }

  /** Throws one error that lists those found so far, if there are any. */
  throwErrors(): void {
    Report.throwErrorsOf([this]);
  }

  static throwErrorsOf(reports: Iterable<Report>): void {
    const errors = [...reports].flatMap((report) => report.#errors);
    if (errors.length === 0) return;
    const more = errors.length - ERRORS_MAX;
    throw combineErrors(errors.slice(0, ERRORS_MAX), ...(more > 0 ? [`and ${more} more`] : []));
  }
}
