/** Measures and wraps text by the cells that it takes on a terminal. */
import { stripVTControlCharacters } from 'node:util';

const ASCII = /^[ -~]*$/;
const INVISIBLE = /^[\p{Mark}\p{Default_Ignorable_Code_Point}]+$/u;
/** Emoji, and the blocks that Unicode's East Asian Width calls wide or fullwidth. */
const WIDE =
  /\p{Emoji_Presentation}|\p{Emoji}\uFE0F|[\u1100-\u115F\u2E80-\u303E\u3041-\uA4CF\uA960-\uA97F\uAC00-\uD7A3\uF900-\uFAFF\uFE10-\uFE19\uFE30-\uFE6F\uFF01-\uFF60\uFFE0-\uFFE6\u{20000}-\u{3FFFD}]/u;

/** A word with the blanks before it. Quoted text is one word, and so is a command after a colon. */
const WORD = / *(?:(?<=: )swarmd [^;]*;?|(?:\\_ |"[^"]*"|[^ ])+)/g;
const COMMAND_OR_NAME = /\b(?:swarmd|docker|kubectl) |"x-|\\_ /;

let segmenter: Intl.Segmenter | undefined;

/** Colors take no cells, and wide characters take two. */
export function textWidth(text: string): number {
  if (ASCII.test(text)) return text.length;
  segmenter ??= new Intl.Segmenter();
  let width = 0;
  for (const { segment } of segmenter.segment(stripVTControlCharacters(text)))
    if (!INVISIBLE.test(segment)) width += WIDE.test(segment) ? 2 : 1;
  return width;
}

/**
 * Breaks a line at blanks. People copy names and commands, so a name or a command that is wider than `width`
 * stays whole on a line of its own, which the terminal folds without a line break.
 */
export function wrapText(text: string, width: number): string[] {
  const words = (text.match(WORD) ?? []).flatMap((word) =>
    COMMAND_OR_NAME.test(word) ? word : (word.match(/ *[^ ]+/g) ?? []),
  );
  const lines: string[] = [];
  let line = '';
  for (const word of words) {
    if (line !== '' && textWidth(line + word) > width) {
      lines.push(line);
      line = word.trimStart();
    } else line += word;
  }
  return [...lines, line];
}
