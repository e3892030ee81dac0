/**
 * Makes control characters visible, so that a terminal shows a user's text instead of acting on it.
 *
 * The escapes are JSON's, so escaping a JSON document does not change its value.
 */

/** C0, DEL, C1, and the characters that change the direction of text. */
const CONTROLS = /[\p{Cc}\p{Bidi_Control}]/gu;

function escapeOf(character: string): string {
  return `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
}

/** A value that must stay on one line, such as a table cell. */
export function escapeValue(text: string): string {
  return text.replace(CONTROLS, escapeOf);
}

/** Text with a layout of its own: line feeds and tabs stay. */
export function escapeText(text: string): string {
  return text.replace(CONTROLS, (found) => (found === '\n' || found === '\t' ? found : escapeOf(found)));
}
