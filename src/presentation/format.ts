/** How ids, times and labels are written, and how names are ordered. */

/** Characters of an id shown unless `--no-trunc`. */
export const SHORT_ID_LENGTH = 12;

export function shortId(id: string, full = false): string {
  return full ? id : id.slice(0, SHORT_ID_LENGTH);
}

/** Formats a duration: `3 minutes`, `about an hour`. */
export function humanDuration(ms: number): string {
  const seconds = Math.max(0, Math.floor(ms / 1000));
  if (seconds < 1) return 'less than a second';
  if (seconds === 1) return '1 second';
  if (seconds < 60) return `${seconds} seconds`;
  const minutes = Math.floor(seconds / 60);
  if (minutes === 1) return 'about a minute';
  if (minutes < 60) return `${minutes} minutes`;
  const hours = Math.round(minutes / 60);
  if (hours === 1) return 'about an hour';
  if (hours < 48) return `${hours} hours`;
  if (hours < 24 * 14) return `${Math.floor(hours / 24)} days`;
  if (hours < 24 * 60) return `${Math.floor(hours / 24 / 7)} weeks`;
  if (hours < 24 * 365 * 2) return `${Math.floor(hours / 24 / 30)} months`;
  return `${Math.floor(hours / 24 / 365)} years`;
}

const PLAIN_NAME = /^[\w:./-]{0,250}$/;
/** In the order of the English collation, which puts them before digits and letters. */
const PUNCTUATION = '_-:./';
/** Creating a collator takes as long as this many comparisons without one: a fifth of a short command's time. */
let plainComparisonsLeft = 2_000;
let namesOrder: Intl.Collator | undefined;

/** Natural sort order: web.2 before web.10. */
export function naturalCompare(a: string, b: string): number {
  if (namesOrder === undefined && plainComparisonsLeft-- > 0 && PLAIN_NAME.test(a) && PLAIN_NAME.test(b))
    return comparePlainNames(a, b);
  // A cached collator is about ten times as fast as `localeCompare`.
  namesOrder ??= new Intl.Collator('en', { numeric: true });
  return namesOrder.compare(a, b);
}

/** The collator's order for names of ASCII letters, digits and {@link PUNCTUATION}. Lowercase wins a tie. */
export function comparePlainNames(a: string, b: string): number {
  const compare = (left: string, right: string): number => Number(left > right) - Number(left < right);
  const letters = (name: string): string => name.replaceAll(/[^a-z]/gi, '');
  return compare(sortKey(a), sortKey(b)) || compare(letters(b), letters(a));
}

/** A number is preceded by its length, so that a longer one comes later. */
function sortKey(name: string): string {
  return name
    .toLowerCase()
    .replaceAll(/0*(\d+)|[^a-z]/g, (part, digits: string | undefined) =>
      digits === undefined
        ? String(PUNCTUATION.indexOf(part))
        : `9${String.fromCharCode(digits.length)}${digits}`,
    );
}

/** Labels as the LABELS field of listings: `a=b,c=`. */
export function labelsText(labels: Readonly<Record<string, string>>): string {
  return Object.entries(labels)
    .map(([name, value]) => `${name}=${value}`)
    .join(',');
}

export function capitalized(text: string): string {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}`;
}

/** `2026-12-27T14:05:09.000`. */
export function localTime(ms: number): string {
  return new Date(ms - new Date(ms).getTimezoneOffset() * 60_000).toISOString().slice(0, -1);
}

/** `2026-03-01 14:05:09`, in the client's zone. */
export function localDateTime(ms: number): string {
  return localTime(ms).slice(0, 19).replace('T', ' ');
}
