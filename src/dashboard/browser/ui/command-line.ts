/** Command lines for people to paste into a shell. */

/** Quotes a word for a POSIX shell. Control characters are escaped, so that pasting runs nothing and it reads as it runs. */
export function shellWord(word: string): string {
  if (/^[\w@%+:,./-][\w@%+=:,./-]*$/.test(word)) return word;
  if (!/[\p{Cc}\p{Bidi_Control}]/u.test(word)) return `'${word.replaceAll("'", "'\\''")}'`;
  const bytesOf = (character: string): string =>
    Array.from(new TextEncoder().encode(character), (byte) => `\\${byte.toString(8).padStart(3, '0')}`).join(
      '',
    );
  return `$'${word.replaceAll(/[\p{Cc}\p{Bidi_Control}\\']/gu, bytesOf)}'`;
}

export function commandLine(args: readonly string[]): string {
  return ['swarmd', ...args].map(shellWord).join(' ');
}
