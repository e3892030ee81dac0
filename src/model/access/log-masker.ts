/** Masks values in one task's log, whose records may split them. */
import { Buffer } from 'node:buffer';
import type { LogRecord, LogStream } from '../task-io.ts';
import { isCommonWord } from './masks.ts';
import { type ValueIndex, withoutValues } from './value-search.ts';

/** A line of more records is masked in sections. */
const PIECES_MAX = 64;

export class LogMasker {
  readonly #indexes: readonly ValueIndex[];
  readonly #withoutEscapes: (text: string) => string;
  readonly #unfinished = new Map<LogStream, LogRecord[]>();

  constructor(indexes: readonly ValueIndex[], withoutEscapes: (text: string) => string) {
    this.#indexes = indexes;
    this.#withoutEscapes = withoutEscapes;
  }

  /** One record for each line that these complete. */
  push(records: readonly LogRecord[]): LogRecord[] {
    return records.flatMap((record) => {
      const pieces = this.#unfinished.getOrInsert(record.stream, []);
      pieces.push(record);
      return record.partial === true && pieces.length < PIECES_MAX ? [] : this.#masked(pieces.splice(0));
    });
  }

  /** The lines that no newline has ended. */
  flush(): LogRecord[] {
    return [...this.#unfinished.values()].flatMap((pieces) => this.#masked(pieces.splice(0)));
  }

  #masked(pieces: readonly LogRecord[]): LogRecord[] {
    const last = pieces.at(-1);
    if (last === undefined) return [];
    // The raw bytes would give the values away. They are needed to join a character that was split.
    const { bytes: _bytes, ...record } = last;
    const text = Buffer.concat(
      pieces.map(({ line, bytes }) =>
        bytes === undefined ? Buffer.from(line) : Buffer.from(bytes, 'base64'),
      ),
    ).toString();
    const options = { mayBeCut: true, mayStartInside: true, isKnown: isCommonWord };
    return [{ ...record, line: withoutValues(this.#withoutEscapes(text).trimEnd(), this.#indexes, options) }];
  }
}
