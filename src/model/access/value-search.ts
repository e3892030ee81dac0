/** Finds hidden values in text and replaces them. The cost of a search grows with the text, not with the values. */
import { binarySearch } from '../../base/order.ts';

/** Stands for a hidden value. The cluster accepts no spec that has it. */
export const MASK = '<hidden by swarmd>';

/** Shorter values are not searched for: they occur in any text, and the gaps would give them away. */
export const SEARCHED_LENGTH_MIN = 4;
/** This much of a value's start counts as the value where a message may have been cut. */
const CUT_LENGTH_MIN = 6;
/** This much counts anywhere, which also bounds the work at each place of a text. */
const CERTAIN_LENGTH = 64;

/** What is searched for, sorted. */
export interface ValueIndex {
  readonly forms: readonly string[];
}

/** Indexes the values: whole, by lines, and as programs quote them. */
export function indexValues(values: readonly string[]): ValueIndex {
  const forms = values.flatMap((value) => [
    value,
    JSON.stringify(value).slice(1, -1),
    ...value.split('\n').map((line) => line.trim()),
  ]);
  return { forms: [...new Set(forms)].filter((form) => form.length >= SEARCHED_LENGTH_MIN).sort() };
}

export interface SearchOptions {
  /** The text may quote something that was cut, at its end or before `…`, `...` or `: `. */
  readonly mayBeCut?: boolean;
  /** The text may start in the middle of a value. */
  readonly mayStartInside?: boolean;
  /** Whether a match stays. It gets the match with the rest of the words in which that starts and ends. */
  readonly isKnown?: (words: string) => boolean;
  /** swarmd's own words. A match inside one of them stays. */
  readonly phrases?: readonly string[];
}

/**
 * Tests whether a range of the text lies inside one of the phrases. With the phrase "nothing listens on port" and the
 * value "listens", that word is no copy of the value, and a mask there would even give the value away.
 */
export function insidePhrases(
  text: string,
  phrases: readonly string[],
): (start: number, end: number) => boolean {
  return (start, end) =>
    phrases.some((phrase) => {
      const from = Math.max(0, end - phrase.length);
      return text.slice(from, start + phrase.length).includes(phrase) && end - start <= phrase.length;
    });
}

/** The text with one mask for each run of values. Values that overlap leave nothing of each other. */
export function withoutValues(
  text: string,
  indexes: readonly ValueIndex[],
  { mayBeCut = false, mayStartInside = false, isKnown, phrases = [] }: SearchOptions = {},
): string {
  const isOwn = insidePhrases(text, phrases);
  let result = '';
  let done = 0;
  for (let at = 0; at < text.length;) {
    let length = at === 0 && mayStartInside ? remainderLength(text, indexes) : 0;
    for (const index of indexes) length = Math.max(length, matchLength(index, text, at, mayBeCut));
    const isNew = length > 0 && at + length > done && !isOwn(at, at + length);
    if (isNew && isKnown?.(wordsAround(text, at, at + length)) !== true) {
      if (at > done || result === '') result += text.slice(done, at) + MASK;
      done = at + length;
    }
    at += length >= CERTAIN_LENGTH ? length : 1;
  }
  return result + text.slice(done);
}

const reversed = (text: string): string => text.split('').reverse().join('');
const reversedIndexes = new WeakMap<ValueIndex, ValueIndex>();

/** The length of the longest end of a value with which the text starts. Read backwards, that is a value that was cut. */
function remainderLength(text: string, indexes: readonly ValueIndex[]): number {
  const backwards = reversed(text);
  const all = indexes.map((index) =>
    reversedIndexes.getOrInsertComputed(index, () => ({ forms: index.forms.map(reversed).sort() })),
  );
  for (let at = 0; at < text.length;) {
    let length = 0;
    for (const index of all) length = Math.max(length, matchLength(index, backwards, at, true));
    if (at + length === text.length) return length;
    at += length >= CERTAIN_LENGTH ? length : 1;
  }
  return 0;
}

/** The length of the longest value that starts at `at`; 0 if none does. */
function matchLength({ forms }: ValueIndex, text: string, at: number, mayBeCut: boolean): number {
  let found = 0;
  // The forms from `low` to `high` begin with the characters read so far.
  let [low, high] = [0, forms.length];
  for (let length = 1; at + length <= text.length; length++) {
    const end = at + length;
    const code = text.charCodeAt(end - 1);
    low = lowerBound(forms, low, high, length - 1, code);
    high = lowerBound(forms, low, high, length - 1, code + 1);
    if (low === high) break;
    const isCut = mayBeCut && length >= CUT_LENGTH_MIN && /^(?:$|…|\.{3}|: )/.test(text.slice(end, end + 3));
    if (isCut || length >= CERTAIN_LENGTH || forms[low]?.length === length) found = length;
  }
  return found;
}

/** The first form in the range whose character at `place` is at least `code`. */
function lowerBound(forms: readonly string[], from: number, to: number, place: number, code: number): number {
  return binarySearch(forms, (form) => form.charCodeAt(place) >= code, from, to);
}

function wordsAround(text: string, start: number, end: number): string {
  let [from, to] = [start, end];
  while (start - from < CERTAIN_LENGTH && /\w/.test(text.charAt(from - 1))) from--;
  while (to - end < CERTAIN_LENGTH && /\w/.test(text.charAt(to))) to++;
  return text.slice(from, to);
}

/** A fragment of this length counts even inside a word. A shorter one counts if it is a whole word. */
const FRAGMENT_LENGTH = 8;
/** Fragments come from this much of a value. A longer one would have the n-grams of ordinary words by chance. */
const FRAGMENTED_LENGTH_MAX = 4096;

const gramAt = (text: string, at: number): string => text.slice(at, at + SEARCHED_LENGTH_MIN).toLowerCase();

/** The n-grams of the values, in lower case. Values with spaces are left out: scripts and files are full of ordinary words. */
export function gramsOf(values: readonly string[]): ReadonlySet<string> {
  const grams = new Set<string>();
  for (const value of values) {
    const token = value.trim().slice(0, FRAGMENTED_LENGTH_MAX);
    if (/\s/.test(token)) continue;
    for (let at = 0; at + SEARCHED_LENGTH_MIN <= token.length; at++) grams.add(gramAt(token, at));
  }
  return grams;
}

/** The text with a mask for each fragment of a value: a run of consecutive n-grams, in any case. */
export function withoutFragments(
  text: string,
  sets: readonly ReadonlySet<string>[],
  isKnown: (words: string) => boolean,
  phrases: readonly string[] = [],
): string {
  const isOwn = insidePhrases(text, phrases);
  const has = (gram: string): boolean => sets.some((grams) => grams.has(gram));
  const isLetter = (at: number): boolean => /[\p{L}\p{N}]/u.test(text.charAt(at));
  let result = '';
  let done = 0;
  for (let at = 0; at < text.length; at++) {
    if (!isLetter(at) || !has(gramAt(text, at))) continue;
    const start = at;
    while (has(gramAt(text, at + 1))) at++;
    let end = at + SEARCHED_LENGTH_MIN;
    while (!isLetter(end - 1)) end--;
    const isWord = end - start >= SEARCHED_LENGTH_MIN && !isLetter(start - 1) && !isLetter(end);
    if (!(isWord || end - start >= FRAGMENT_LENGTH) || isOwn(start, end)) continue;
    if (isKnown(wordsAround(text, start, end))) continue;
    if (start > done || result === '') result += text.slice(done, start) + MASK;
    done = end;
  }
  return result + text.slice(done);
}
