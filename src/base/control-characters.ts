/**
 * Escapes control characters, so that a terminal displays untrusted text instead of interpreting it. The escapes are
 * JSON's, so escaping a JSON document does not change its value.
 */

/** C0, DEL, C1 and the bidirectional controls. */
const CONTROLS = /[\p{Cc}\p{Bidi_Control}]/gu;

function escapeOf(character: string): string {
  return `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
}

/** Escapes every control character, for a value that must stay on one line, such as a table cell. */
export function escapeValue(text: string): string {
  return text.replace(CONTROLS, escapeOf);
}

/** Escapes every control character except line feeds and tabs. */
export function escapeText(text: string): string {
  return text.replace(CONTROLS, (found) => (found === '\n' || found === '\t' ? found : escapeOf(found)));
}
