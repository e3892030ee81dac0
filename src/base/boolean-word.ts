/** What a word means where a file needs a boolean, as in YAML 1.1; undefined if it means neither. */
export function booleanOfWord(text: string): boolean | undefined {
  const word = text.toLowerCase();
  if (['true', 'yes', 'y', 'on', '1'].includes(word)) return true;
  return ['false', 'no', 'n', 'off', '0'].includes(word) ? false : undefined;
}
