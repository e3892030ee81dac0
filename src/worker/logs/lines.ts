/**
 * The lines in the blocks of a kept log.
 *
 * A line is `TIME o TEXT` for stdout, and `TIME e TEXT` for stderr. TEXT is what a search sees: the line without escape
 * sequences. Whatever else the record has follows as JSON, after a unit separator. A search can therefore scan a whole
 * block for its text, and parse only the lines that have it.
 */
import { plainLogText, searchPattern } from '../../model/log-filter.ts';
import type { LogRecord, LogStream } from '../../model/task-io.ts';
import { LOG_BATCH_BYTES } from '../runtime/log-lines.ts';

/** A block is scanned for this much of a text, which bounds the time that the scan can take. */
const SCANNED_CHARACTERS = 32;
const SEPARATOR = '\u001f';
const NEWLINE = 10;
/** In the JSON of a piece of a line. */
const PARTIAL = '"partial":true';

export function encodeLine({ stream, atMs, line, ...rest }: LogRecord): string {
  const text = plainLogText(line).replaceAll('\n', ' ');
  const extra = JSON.stringify(text === line ? rest : { line, ...rest });
  return `${atMs} ${stream === 'stderr' ? 'e' : 'o'} ${text}${extra === '{}' ? '' : SEPARATOR + extra}\n`;
}

function decodeLine(text: string): LogRecord {
  const [space, separator] = [text.indexOf(' '), text.indexOf(SEPARATOR)];
  const record: LogRecord = {
    stream: text[space + 1] === 'e' ? 'stderr' : 'stdout',
    atMs: Number(text.slice(0, space)),
    line: text.slice(space + 3, separator < 0 ? undefined : separator),
  };
  return separator < 0 ? record : { ...record, ...(JSON.parse(text.slice(separator + 1)) as object) };
}

/** Finds the records that may have a text, in the consecutive blocks of one log. */
export class LineScanner {
  /** Null if every line is wanted. */
  readonly #patterns: { readonly text: RegExp; readonly orPiece: RegExp } | null;
  /** ASCII is found in the bytes themselves, which saves decoding them. */
  readonly #isBytewise: boolean;
  /** The streams whose last record was a piece. The text may span a cut, so all pieces of a line are wanted. */
  readonly #unfinished = new Set<LogStream>();

  constructor(contains: string) {
    const wanted = contains.slice(0, SCANNED_CHARACTERS);
    const { source } = searchPattern(wanted);
    this.#isBytewise = /^[ -~]*$/.test(wanted);
    this.#patterns =
      wanted === ''
        ? null
        : { text: new RegExp(source, 'gi'), orPiece: new RegExp(`${source}|${PARTIAL}`, 'gi') };
  }

  /** In lists of about a batch's size. A string for the whole block would be a large object, which is slow to allocate. */
  *linesOf(block: Buffer, skipped: number): Generator<LogRecord[]> {
    let start = 0;
    for (let count = 0; count < skipped; count++) start = block.indexOf(NEWLINE, start) + 1;
    while (start < block.length) {
      const end = block.indexOf(NEWLINE, start + LOG_BATCH_BYTES) + 1 || block.length;
      const records = this.#scan(block.subarray(start, end));
      if (records.length > 0) yield records;
      start = end;
    }
  }

  #scan(bytes: Buffer): LogRecord[] {
    const text = bytes.toString(this.#isBytewise ? 'latin1' : 'utf8');
    const hasPieces = text.includes(SEPARATOR) && text.includes(PARTIAL);
    const pattern = this.#patterns?.[hasPieces ? 'orPiece' : 'text'];
    const records: LogRecord[] = [];
    for (let start = 0; start < text.length;) {
      if (pattern !== undefined && this.#unfinished.size === 0) {
        pattern.lastIndex = start;
        const found = pattern.exec(text);
        if (found === null) break;
        if (found.index > start) start = text.lastIndexOf('\n', found.index - 1) + 1;
      }
      const end = text.indexOf('\n', start);
      if (end < 0) break;
      const record = decodeLine(
        this.#isBytewise ? bytes.toString('utf8', start, end) : text.slice(start, end),
      );
      if (record.partial === true) this.#unfinished.add(record.stream);
      else this.#unfinished.delete(record.stream);
      records.push(record);
      start = end + 1;
    }
    return records;
  }
}
