/** Sets of whole numbers as text, such as `1,3-5`. */

/** Enough for any set of exit codes. */
const LENGTH = 1_000;
export const RANGES_RULE: string = `must be rising numbers such as 1,3-5, in at most ${LENGTH} characters`;

function boundsOf(text: string): [first: number, last: number][] {
  return text.split(',').map((part) => {
    const [, first, last = first] = /^(\d{1,9})(?:-(\d{1,9}))?$/.exec(part) ?? [];
    return [Number(first), Number(last)];
  });
}

export function isRangesText(text: string): boolean {
  if (text.length > LENGTH) return false;
  return boundsOf(text).every(([first, last], i, all) => first <= last && first > (all[i - 1]?.[1] ?? -1));
}

export function rangesSize(text: string): number {
  return boundsOf(text).reduce((sum, [first, last]) => sum + last - first + 1, 0);
}

export function inRanges(text: string | undefined): (value: number) => boolean {
  const bounds = text === undefined ? [] : boundsOf(text);
  return (value) => bounds.some(([first, last]) => first <= value && value <= last);
}

/** As in Kubernetes, only three or more numbers in a row become a range. */
export function rangesText(values: Iterable<number>): string {
  const rows: number[][] = [];
  for (const value of [...new Set(values)].sort((a, b) => a - b)) {
    const row = rows.at(-1);
    if (row?.at(-1) === value - 1) row.push(value);
    else rows.push([value]);
  }
  return rows.map((row) => (row.length < 3 ? row.join() : `${row[0]}-${row.at(-1)}`)).join();
}
