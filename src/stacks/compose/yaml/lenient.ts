/**
 * Rewrites the forms that Docker's YAML parser accepts although YAML 1.2 forbids them. Meaning and line numbers stay.
 *
 * - A line inside brackets or quotes may have any indentation, such as a closing `]` below its key.
 * - A comment may follow a quote, a bracket or a comma without a space.
 */

/** The indentation and dashes of a line, its key if it has one, and the anchor and tag of its value. */
const LINE_START =
  /( *(?:- +)*)((?:"[^"\n]*"|'[^'\n]*'|[^\s"'[{#|>](?:[^\n:#]|:(?!\s)|(?<!\s)#)*):(?=\s|$))?[ \t]*(?:[&!]\S*[ \t]*)*/y;

/** The start or end of a document. Neither can be part of a scalar. */
const DOCUMENT_MARKER = /(?:---|\.\.\.)(?=\s|$)/y;

/** The text as YAML 1.2, as far as these forms go. */
export function withStrictLayout(text: string): string {
  const parts: string[] = [];
  let copied = 0;
  const insert = (offset: number, spaces: number): void => {
    parts.push(text.slice(copied, offset), ' '.repeat(spaces));
    copied = offset;
  };
  /** The column of the last key or dash. */
  let owner = -1;
  /** Whether the lines that are indented more than `owner` continue a plain or block scalar. */
  let isInScalar = false;
  for (let at = 0; at < text.length; at = endOfLine(text, at) + 1) {
    DOCUMENT_MARKER.lastIndex = at;
    if (DOCUMENT_MARKER.test(text)) {
      at = DOCUMENT_MARKER.lastIndex;
      owner = -1;
      isInScalar = false;
    }
    LINE_START.lastIndex = at;
    const [start = '', lead = '', key] = LINE_START.exec(text) ?? [];
    const indent = lead.search(/-|$/);
    const first = text[at + start.length] ?? '\n';
    if ((isInScalar && indent > owner) || (start.trim() === '' && '#\n'.includes(first))) continue;
    owner = key === undefined ? (lead.includes('-') ? lead.lastIndexOf('-') : owner) : lead.length;
    isInScalar = !'[{"\'#\n'.includes(first);
    if (!'[{"\''.includes(first)) continue;
    const flow = scanFlow(text, at + start.length);
    if (flow === null) break;
    for (const offset of flow.gaps) insert(offset, text[offset - 1] === '\n' ? owner + 1 : 1);
    at = flow.end;
  }
  return parts.join('') + text.slice(copied);
}

function endOfLine(text: string, at: number): number {
  const end = text.indexOf('\n', at);
  return end < 0 ? text.length : end;
}

/** Where the quoted scalar or flow collection at `from` ends, and where it needs spaces; null if it is not closed. */
function scanFlow(text: string, from: number): { readonly end: number; readonly gaps: number[] } | null {
  const gaps: number[] = [];
  let depth = 0;
  let quote = '';
  /** Inside a plain scalar, quotes and `#` are ordinary characters. */
  let isPlain = false;
  for (let at = from; at < text.length; at++) {
    const character = text[at] as string;
    if (character === '\n') gaps.push(at + 1);
    else if (quote !== '') {
      const isEscape =
        quote === '"' ? character === '\\' && text[at + 1] !== '\n' : text.startsWith("''", at);
      if (isEscape) at++;
      else if (character === quote) quote = '';
    } else if (character === '#' && (!isPlain || /\s/.test(text[at - 1] ?? ''))) {
      if (text[at - 1] !== '\n') gaps.push(at);
      at = endOfLine(text, at) - 1;
    } else if ('[]{},'.includes(character)) {
      depth += '[{'.includes(character) ? 1 : character === ',' ? 0 : -1;
      isPlain = false;
    } else if (!isPlain && '"\''.includes(character)) quote = character;
    else if (character === ':') isPlain &&= !/\s/.test(text[at + 1] ?? '');
    else isPlain ||= /\S/.test(character);
    if (depth === 0 && quote === '')
      return { end: at, gaps: text[at + 1] === '#' ? [...gaps, at + 1] : gaps };
  }
  return null;
}
