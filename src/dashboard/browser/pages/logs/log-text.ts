/** Log lines as text: their times, their matches, and the rows that they take. */
import { binarySearch } from '../../../../base/order.ts';
import { searchPattern } from '../../../../model/log-filter.ts';
import type { LogLine } from './log-buffer.ts';

/** More highlights in one line would only slow the page down. */
const HIGHLIGHTS_MAX = 50;

/** Splits a line so that the parts at odd indexes are the matches. */
export function splitMatches(text: string, search: string): string[] {
  if (search === '') return [text];
  const parts = text.split(new RegExp(`(${searchPattern(search).source})`, 'i'), 2 * HIGHLIGHTS_MAX);
  return parts.length % 2 === 1 ? parts : [...parts, text.slice(parts.join('').length)];
}

/** The first row of each line, and lastly the number of rows. `indent` columns of a first row are taken. */
export function rowOffsets(lines: readonly LogLine[], columns: number, indent: number): Uint32Array {
  const offsets = new Uint32Array(lines.length + 1);
  let row = 0;
  for (const [index, { text }] of lines.entries()) {
    row += Math.max(1, Math.ceil((indent + text.length) / columns));
    offsets[index + 1] = row;
  }
  return offsets;
}

/** The index of the line that has a row, or of the nearest one. */
export function lineAtRow(offsets: Uint32Array, row: number): number {
  return binarySearch(offsets, (offset) => offset > row, 1, offsets.length - 1) - 1;
}

/** A line of the downloaded file. */
export function fileLine({ atMs, task, isError, text }: LogLine): string {
  return `${new Date(atMs).toISOString()} ${task.name} ${isError ? 'stderr' : 'stdout'} | ${text}\n`;
}
