/**
 * Chooses the newest release among the tags that a pattern such as `v*` matches (ADR 178).
 *
 * A `*` stands only for a version number. So `v*` passes over `v2.0.0-rc.1` and `vendor-import` without a list of
 * the words that mark a pre-release, and `v*-rc*` asks for release candidates.
 */

/** These two bound the backtracking of a match. */
export const WILDCARDS_MAX = 4;
const NUMBERS_MAX = 6;

export function isTagPattern(tag: string): boolean {
  return tag.includes('*');
}

/** Undefined if no tag matches. */
export function newestRelease(pattern: string, tags: Iterable<string>): string | undefined {
  const [dotted, dashed] = [matcherOf(pattern, '[.]'), matcherOf(pattern, '[-_]')];
  let newest: string | undefined;
  for (const tag of tags) {
    // Dashes separate the numbers of 2027-01-31, but 1.2.4-0 is a pre-release.
    const matcher = /\d\.\d/.test(tag) ? dotted : dashed;
    if (/\d/.test(tag) && matcher.test(tag) && (newest === undefined || compareTags(tag, newest) > 0))
      newest = tag;
  }
  return newest;
}

/** As in Semantic Versioning, a release may end in build metadata: `v1.2.0+build.5`. */
function matcherOf(pattern: string, separator: string): RegExp {
  const version = String.raw`(?:[v.]?\d+(?:${separator}\d+){0,${NUMBERS_MAX - 1}}(?!\d))?`;
  const literals = pattern.split('*').map((text) => text.replace(/[$()+.{|}]/g, '\\$&'));
  return new RegExp(String.raw`^${literals.join(version)}(?:\+[\w.-]+)?$`);
}

/** The name breaks a tie, so that the order of the server's list never matters. */
function compareTags(a: string, b: string): number {
  const compareVersions = (left: readonly number[], right: readonly number[]): number =>
    compareLists(left, right, (x, y) => x - y);
  return compareLists(versionsIn(a), versionsIn(b), compareVersions) || (a < b ? -1 : 1);
}

/** `v1.10-rc.2` has the versions 1.10 and 2. */
function versionsIn(tag: string): number[][] {
  const versions = tag.replace(/(?<=\d)\+.*/, '').match(/\d+(?:\.\d+)*/g) ?? [];
  return versions.map((version) => version.split('.').map(Number));
}

function compareLists<T>(left: readonly T[], right: readonly T[], compare: (a: T, b: T) => number): number {
  for (const [index, item] of left.slice(0, right.length).entries()) {
    const order = compare(item, right[index] as T);
    if (order !== 0) return order;
  }
  return left.length - right.length;
}
