/** Splits raw output into log records, losslessly. */
import { isUtf8 } from 'node:buffer';
import type { LogRecord, LogStream } from '../../model/task-io.ts';

/** Longer lines are split into partial records. */
export const LOG_LINE_BYTES_MAX = 16 * 1024;
/** A batch is flushed when its lines reach this size. */
export const LOG_BATCH_BYTES = 64 * 1024;

/** The record of a line or part of one, without its newline. */
export function logRecord(stream: LogStream, atMs: number, bytes: Buffer, partial: boolean): LogRecord {
  const isText = isUtf8(bytes);
  const line = bytes.toString('utf8');
  if (isText && !partial) return { stream, atMs, line };
  return {
    stream,
    atMs,
    line,
    ...(isText ? {} : { bytes: bytes.toString('base64') }),
    ...(partial ? { partial } : {}),
  };
}

/** The original bytes of a record, including its newline. */
export function bytesOf({ line, bytes, partial }: LogRecord): Buffer {
  const exact = bytes === undefined ? Buffer.from(line, 'utf8') : Buffer.from(bytes, 'base64');
  return partial === true ? exact : Buffer.concat([exact, Buffer.from('\n')]);
}

/** A line's range in a chunk of output, excluding the newline. */
export interface LineSpan {
  readonly start: number;
  readonly end: number;
  readonly partial: boolean;
}

/** Splits a chunk into lines. An unterminated last line is left unconsumed, unless `atEnd`. */
export function splitLines(
  content: Buffer,
  atEnd: boolean,
): { readonly lines: readonly LineSpan[]; readonly used: number } {
  const lines: LineSpan[] = [];
  let start = 0;
  while (start < content.length) {
    const newline = content.indexOf(10, start);
    const end = newline < 0 ? content.length : newline;
    if (end - start > LOG_LINE_BYTES_MAX) {
      lines.push({ start, end: start + LOG_LINE_BYTES_MAX, partial: true });
      start += LOG_LINE_BYTES_MAX;
    } else if (newline >= 0) {
      lines.push({ start, end, partial: false });
      start = newline + 1;
    } else {
      if (atEnd) lines.push({ start, end, partial: true });
      return { lines, used: atEnd ? end : start };
    }
  }
  return { lines, used: start };
}
