/**
 * PURE: regular expressions whose time is bounded by pattern times text, for patterns that users write into specs.
 *
 * JavaScript's own engine can take exponential time, which would stop the leader. Here all ways to match are followed
 * at once, one character after the other. Supported: literals, `.`, classes, `\d \w \s` and their opposites, groups,
 * `|`, `* + ?`, `{n,m}`, `^` and `$`. Not: references back, look-around. Case does not count.
 */
import { ok, refuse, type Result } from '../../base/result.ts';

/** Steps of one compiled pattern; `{n,m}` multiplies what it repeats. */
const STEPS_MAX = 1_000;
/** Characters of a pattern, which also bounds how deep groups nest. */
const PATTERN_CHARACTERS_MAX = 256;

type CharacterTest = (code: number) => boolean;

type Part =
  | { readonly kind: 'character'; readonly test: CharacterTest }
  | { readonly kind: 'start' }
  | { readonly kind: 'end' }
  | { readonly kind: 'sequence'; readonly parts: readonly Part[] }
  | { readonly kind: 'choice'; readonly options: readonly Part[] }
  | { readonly kind: 'repeat'; readonly part: Part; readonly min: number; readonly max: number };

type Step =
  | { readonly kind: 'character'; readonly test: CharacterTest }
  | { readonly kind: 'start' }
  | { readonly kind: 'end' }
  | { readonly kind: 'split'; to: number; or: number }
  | { readonly kind: 'match' };

/** A compiled pattern: whether it matches anywhere in the text. */
export type Pattern = (text: string) => boolean;

/** What a pattern cannot be; thrown inside this file only. */
class PatternProblem extends Error {}

/** Compiles a pattern; the refusal says what is wrong with it. */
export function compilePattern(text: string): Result<Pattern> {
  if (text.length > PATTERN_CHARACTERS_MAX)
    return refuse(`a pattern has ${PATTERN_CHARACTERS_MAX} characters at most`);
  try {
    const steps: Step[] = [];
    emit(new PatternReader(folded(text), text).read(), steps);
    push(steps, { kind: 'match' });
    return ok((subject) => matches(steps, folded(subject)));
  } catch (error) {
    if (error instanceof PatternProblem) return refuse(error.message);
    throw error;
  }
}

/** In lower case as far as ASCII goes, which keeps every character at its place. */
function folded(text: string): string {
  return text.replace(/[A-Z]+/g, (letters) => letters.toLowerCase());
}

function push(steps: Step[], step: Step): number {
  if (steps.length >= STEPS_MAX) throw new PatternProblem('the pattern repeats too much');
  return steps.push(step) - 1;
}

function emit(part: Part, steps: Step[]): void {
  switch (part.kind) {
    case 'character':
    case 'start':
    case 'end':
      push(steps, part);
      return;
    case 'sequence':
      for (const one of part.parts) emit(one, steps);
      return;
    case 'choice':
      emitChoice(part.options, steps);
      return;
    case 'repeat':
      emitRepeat(part, steps);
  }
}

function emitChoice(options: readonly Part[], steps: Step[]): void {
  const ends: { to: number; or: number }[] = [];
  for (const [index, option] of options.entries()) {
    if (index === options.length - 1) {
      emit(option, steps);
      break;
    }
    const split = { kind: 'split' as const, to: steps.length + 1, or: 0 };
    push(steps, split);
    emit(option, steps);
    const end = { kind: 'split' as const, to: 0, or: 0 };
    push(steps, end);
    ends.push(end);
    split.or = steps.length;
  }
  for (const end of ends) end.to = end.or = steps.length;
}

function emitRepeat({ part, min, max }: Extract<Part, { kind: 'repeat' }>, steps: Step[]): void {
  for (let i = 0; i < min; i++) {
    const before = steps.length;
    emit(part, steps);
    // What takes no step is no different when repeated.
    if (steps.length === before) break;
  }
  if (max === Number.POSITIVE_INFINITY) {
    const split = { kind: 'split' as const, to: steps.length + 1, or: 0 };
    const at = push(steps, split);
    emit(part, steps);
    push(steps, { kind: 'split', to: at, or: at });
    split.or = steps.length;
    return;
  }
  const splits: { or: number }[] = [];
  for (let i = min; i < max; i++) {
    const split = { kind: 'split' as const, to: steps.length + 1, or: 0 };
    push(steps, split);
    splits.push(split);
    emit(part, steps);
  }
  for (const split of splits) split.or = steps.length;
}

function matches(steps: readonly Step[], text: string): boolean {
  const seenAt = new Int32Array(steps.length).fill(-1);
  let now: number[] = [];
  for (let at = 0; at <= text.length; at++) {
    const next: number[] = [];
    // The match may begin at every character.
    const open = [0, ...now];
    while (open.length > 0) {
      const index = open.pop() as number;
      if (seenAt[index] === at) continue;
      seenAt[index] = at;
      const step = steps[index] as Step;
      if (step.kind === 'match') return true;
      if (step.kind === 'split') open.push(step.or, step.to);
      else if (step.kind === 'character') {
        if (at < text.length && step.test(text.charCodeAt(at))) next.push(index + 1);
      } else if (step.kind === 'start' ? at === 0 : at === text.length) open.push(index + 1);
    }
    now = next;
  }
  return false;
}

const isDigit: CharacterTest = (code) => code >= 48 && code <= 57;
const isWord: CharacterTest = (code) => isDigit(code) || (code >= 97 && code <= 122) || code === 95;
const isSpace: CharacterTest = (code) => code === 32 || (code >= 9 && code <= 13);
const not =
  (test: CharacterTest): CharacterTest =>
  (code) =>
    !test(code);

/** Reads the pattern in lower case; `written` keeps the case of escapes, where it means something. */
class PatternReader {
  readonly #text: string;
  readonly #written: string;
  #at = 0;

  constructor(text: string, written: string) {
    this.#text = text;
    this.#written = written;
  }

  read(): Part {
    const part = this.#choice();
    if (this.#at < this.#text.length) throw new PatternProblem("there is a ')' without its '('");
    return part;
  }

  #choice(): Part {
    const options = [this.#sequence()];
    while (this.#take('|')) options.push(this.#sequence());
    return options.length === 1 ? (options[0] as Part) : { kind: 'choice', options };
  }

  #sequence(): Part {
    const parts: Part[] = [];
    while (this.#at < this.#text.length && this.#text[this.#at] !== '|' && this.#text[this.#at] !== ')') {
      parts.push(this.#repeated(this.#one()));
    }
    return { kind: 'sequence', parts };
  }

  #repeated(part: Part): Part {
    const counts = /^(?:([*+?])|\{(\d{1,4})(?:(,)(\d{0,4}))?\})/.exec(this.#text.slice(this.#at));
    if (counts === null) return part;
    this.#at += counts[0].length;
    // How much of the text a match takes makes no difference here.
    this.#take('?');
    const [, sign, least, comma, most] = counts;
    if (sign !== undefined)
      return { kind: 'repeat', part, min: sign === '+' ? 1 : 0, max: sign === '?' ? 1 : Infinity };
    const min = Number(least);
    const max = comma === undefined ? min : most === '' || most === undefined ? Infinity : Number(most);
    if (max < min) throw new PatternProblem(`${counts[0]} ends before it begins`);
    return { kind: 'repeat', part, min, max };
  }

  #one(): Part {
    const character = this.#text[this.#at++] as string;
    switch (character) {
      case '^':
        return { kind: 'start' };
      case '$':
        return { kind: 'end' };
      case '.':
        return { kind: 'character', test: () => true };
      case '(':
        return this.#group();
      case '[':
        return { kind: 'character', test: this.#class() };
      case '\\':
        return { kind: 'character', test: this.#escape() };
      case '*':
      case '+':
      case '?':
        throw new PatternProblem(`there is nothing before '${character}' to repeat`);
      default:
        return { kind: 'character', test: isCode(character.charCodeAt(0)) };
    }
  }

  #group(): Part {
    if (this.#take('?') && !this.#take(':'))
      throw new PatternProblem("of groups that begin with '(?' only '(?:' is supported");
    const part = this.#choice();
    if (!this.#take(')')) throw new PatternProblem("a '(' is not closed");
    return part;
  }

  #escape(): CharacterTest {
    const written = this.#written[this.#at++];
    if (written === undefined) throw new PatternProblem("it ends with a single '\\'");
    const known = { d: isDigit, w: isWord, s: isSpace, D: not(isDigit), W: not(isWord), S: not(isSpace) };
    if (Object.hasOwn(known, written)) return known[written as keyof typeof known];
    if (/[0-9A-Za-z]/.test(written)) throw new PatternProblem(`'\\${written}' is not supported`);
    return isCode(written.charCodeAt(0));
  }

  #class(): CharacterTest {
    const isNegated = this.#take('^');
    const tests: CharacterTest[] = [];
    for (let first = true; first || this.#text[this.#at] !== ']'; first = false) {
      const character = this.#text[this.#at++];
      if (character === undefined) throw new PatternProblem("a '[' is not closed");
      if (character === '\\') {
        tests.push(this.#escape());
        continue;
      }
      const from = character.charCodeAt(0);
      const last = this.#text[this.#at + 1];
      if (this.#text[this.#at] !== '-' || last === undefined || last === ']') {
        tests.push(isCode(from));
        continue;
      }
      this.#at += 2;
      const to = last.charCodeAt(0);
      if (to < from) throw new PatternProblem(`the range ${character}-${last} ends before it begins`);
      tests.push((code) => code >= from && code <= to);
    }
    this.#at++;
    const isOne: CharacterTest = (code) => tests.some((test) => test(code));
    return isNegated ? not(isOne) : isOne;
  }

  #take(character: string): boolean {
    if (this.#text[this.#at] !== character) return false;
    this.#at++;
    return true;
  }
}

function isCode(wanted: number): CharacterTest {
  return (code) => code === wanted;
}
