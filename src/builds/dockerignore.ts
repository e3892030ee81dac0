/**
 * Decides which paths a `.dockerignore` excludes, as BuildKit does (ADR 179).
 *
 * Docker turns a pattern with wildcards into a regular expression of Go, and passes `[]{}|^\` through. So `[!a]`
 * matches "!" or "a", `[[:digit:]]` works, and `\d` is a digit. RE2 has the same syntax, and never backtracks.
 */
import { createRequire } from 'node:module';
import { normalize } from 'node:path/posix';
import type * as Re2 from 're2js';
import { SwarmdError } from '../base/errors.ts';

interface Pattern {
  /** It starts with "!", and brings paths back. */
  readonly isException: boolean;
  readonly text: string;
  readonly matches: (path: string) => boolean;
}

export interface Verdict {
  readonly isExcluded: boolean;
  /** The patterns that have decided on this path or on a directory above it. They count as matching all below. */
  readonly applied: ReadonlySet<Pattern>;
}

export interface IgnoreRules {
  /** `parent` is the verdict on the path's directory. */
  judge(path: string, parent?: Verdict): Verdict;
  /** Whether an exception can bring back a path in this excluded directory. */
  mayKeepBelow(directory: string): boolean;
}

const SPECIAL = /[*?[\]\\]/;
const OUTER_SPACE = /^\p{White_Space}+|\p{White_Space}+$/gu;

/** Throws COMPOSE for a pattern that Docker refuses too. */
export function parseDockerignore(content: string): IgnoreRules {
  const patterns = content.split('\n').flatMap((line, index) => {
    try {
      return parseLine(line) ?? [];
    } catch (cause) {
      throw new SwarmdError(
        'COMPOSE',
        `line ${index + 1} of .dockerignore has the invalid pattern "${line.trim()}"; separate directories with "/", and close each "["`,
        { cause },
      );
    }
  });
  // The directories in which exceptions apply. One with a wildcard may apply wherever its plain start leads.
  const stems = patterns.flatMap(({ isException, text }) =>
    isException ? [text.replace(/\/\*\*$/, '').replace(/\/\*$/, '')] : [],
  );
  const arePlain = !stems.some((stem) => SPECIAL.test(stem) || stem.includes('^'));
  // An alternative or a repetition in the regular expression can do without that start.
  const starts = patterns.flatMap(({ isException, text }) =>
    isException ? [/[|{]/.test(text) ? '' : text.replace(/[*?[\\^].*$/s, '')] : [],
  );
  return {
    judge: (path, parent) => judge(patterns, path, parent?.applied ?? new Set()),
    mayKeepBelow(directory) {
      const path = `${directory}/`;
      // BuildKit takes this shortcut, although it overlooks the files of `!a/*/**`.
      if (arePlain) return stems.some((stem) => `${stem}/`.startsWith(path));
      return starts.some((start) => start.startsWith(path) || path.startsWith(start));
    },
  };
}

/** The last pattern that matches wins. A pattern that would change nothing is not tried, and so is not inherited. */
function judge(patterns: readonly Pattern[], path: string, inherited: ReadonlySet<Pattern>): Verdict {
  let [isExcluded, applied] = [false, inherited];
  for (const pattern of patterns) {
    if (!inherited.has(pattern)) {
      if (pattern.isException !== isExcluded || !pattern.matches(path)) continue;
      applied = new Set(applied).add(pattern);
    }
    isExcluded = !pattern.isException;
  }
  return { isExcluded, applied };
}

/** Null for a comment or an empty line. A "#" after a space starts a pattern. */
function parseLine(line: string): Pattern | null {
  const trim = (text: string): string => text.replace(OUTER_SPACE, '');
  const clean = (path: string): string => normalize(path).replace(/(?<=.)\/$/s, '');
  if (line.startsWith('#') || trim(line) === '') return null;
  const sign = trim(line).startsWith('!') ? '!' : '';
  const path = trim(trim(line).slice(sign.length));
  // Docker cleans the line twice: when it reads the file, and with its sign when it compiles the pattern.
  const signed = clean(trim(sign + (path === '' ? '' : clean(path).replace(/^\/(?=.)/s, ''))));
  if (signed === '!') throw new Error('an exception needs a pattern');
  const isException = signed.startsWith('!');
  const text = signed.slice(Number(isException));
  return { isException, text, matches: matcherOf(text) };
}

function matcherOf(text: string): Pattern['matches'] {
  if (!SPECIAL.test(text)) return (path) => path === text;
  const [start, end] = [text.slice(0, -2), text.slice(2)];
  // Only here does a leading `**` match a part of a name: `**.pem` matches `a.pem`, but `**.pe?` only `.pem`.
  if (text.startsWith('**') && !SPECIAL.test(end)) return (path) => `/${path}`.endsWith(end);
  if (text.endsWith('**') && !SPECIAL.test(start)) return (path) => path.startsWith(start);
  if (/(?<!\\)(?:\\\\)*\\$/.test(text)) throw new Error('a backslash ends the pattern');
  const source = text.replace(/\\.|\*\*\/?|[*?.+()$]/gs, (token, offset: number) => {
    if (token.startsWith('**')) return offset + token.length === text.length ? '.*' : '(.*/)?';
    if (token === '*') return '[^/]*';
    if (token === '?') return '[^/]';
    return token.startsWith('\\') ? token : `\\${token}`;
  });
  const { RE2JS } = createRequire(import.meta.url)('re2js') as typeof Re2;
  const expression = RE2JS.compile(`^${source}$`);
  return (path) => expression.test(path);
}
