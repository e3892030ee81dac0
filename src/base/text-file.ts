/** Decodes text files as editors and shells save them: UTF-8 or UTF-16, with any line ends. */

/** The encoding that the byte order mark names; UTF-8 if there is none. */
function encodingOf([first, second]: Uint8Array): string {
  if (first === 0xff && second === 0xfe) return 'utf-16le';
  return first === 0xfe && second === 0xff ? 'utf-16be' : 'utf-8';
}

/** The text without its byte order mark. Invalid bytes become U+FFFD. */
export function decodeText(content: Uint8Array): string {
  return new TextDecoder(encodingOf(content)).decode(content);
}

/** Like {@link decodeText}, but null if the bytes are invalid. */
export function decodeValidText(content: Uint8Array): string | null {
  try {
    return new TextDecoder(encodingOf(content), { fatal: true }).decode(content);
  } catch {
    return null;
  }
}

/** The text with CRLF and CR replaced by LF. */
export function withLineFeeds(text: string): string {
  return text.replaceAll(/\r\n?/g, '\n');
}
