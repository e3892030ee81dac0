/**
 * Splits a command line into words, with a shell's quotes, backslashes and comments but no expansion. Unlike in a
 * shell, and as in Docker, a backslash inside double quotes escapes any character.
 */
import { ok, refuse, type Result } from '../../../base/result.ts';

/**
 * Splits `sh -c "echo hi"` into words. For Docker's CLI, a `#` at the start of a word begins a comment. For `compose`,
 * only one at the start of a line does, `\n` and `\t` are escapes, and `$(a b)` and text in backticks are not split.
 */
export function splitShellWords(text: string, rules: 'docker' | 'compose' = 'docker'): Result<string[]> {
  const isCompose = rules === 'compose';
  const escapes: Escapes = isCompose ? COMPOSE_ESCAPES : {};
  let isLineStart = true;
  const words: string[] = [];
  let word: string | null = null;
  let at = 0;
  while (at < text.length) {
    const character = text[at] as string;
    const isComment = character === '#' && word === null && (isLineStart || !isCompose);
    isLineStart = character === '\n' || (isLineStart && (character === ' ' || character === '\t'));
    const substitution = isCompose ? substitutionAt(text, at) : undefined;
    if (substitution !== undefined) {
      word = (word ?? '') + substitution;
      at += substitution.length;
    } else if (character === ' ' || character === '\t' || character === '\n' || character === '\r') {
      if (word !== null) words.push(word);
      word = null;
      at++;
    } else if (isComment) {
      const end = text.indexOf('\n', at);
      at = end < 0 ? text.length : end;
    } else if (character === "'" || character === '"') {
      const quoted = character === "'" ? singleQuoted(text, at) : doubleQuoted(text, at, escapes);
      if (quoted === null) return refuse(`the ${character} at position ${at + 1} is not closed`);
      word = (word ?? '') + quoted.value;
      at = quoted.end;
    } else if (character === '\\') {
      if (at + 1 >= text.length) return refuse('the text ends in a single backslash');
      word = (word ?? '') + (escapes[text[at + 1] as string] ?? (text[at + 1] as string));
      at += 2;
    } else {
      word = (word ?? '') + character;
      at++;
    }
  }
  if (word !== null) words.push(word);
  return ok(words);
}

type Escapes = Readonly<Record<string, string>>;
const COMPOSE_ESCAPES: Escapes = { n: '\n', t: '\t' };
const SUBSTITUTION = /\$\([^()]*\)|`[^`]*`/y;

function substitutionAt(text: string, at: number): string | undefined {
  SUBSTITUTION.lastIndex = at;
  return SUBSTITUTION.exec(text)?.[0];
}

interface Quoted {
  readonly value: string;
  readonly end: number;
}

function singleQuoted(text: string, start: number): Quoted | null {
  const close = text.indexOf("'", start + 1);
  return close < 0 ? null : { value: text.slice(start + 1, close), end: close + 1 };
}

function doubleQuoted(text: string, start: number, escapes: Escapes): Quoted | null {
  let value = '';
  for (let i = start + 1; i < text.length; i++) {
    const character = text[i] as string;
    if (character === '"') return { value, end: i + 1 };
    if (character !== '\\') {
      value += character;
      continue;
    }
    const next = text[++i];
    if (next === undefined) return null;
    value += escapes[next] ?? next;
  }
  return null;
}
