/** Edits single top-level keys of a host's configuration file and keeps its other lines and comments. */

function linePattern(key: string): RegExp {
  return new RegExp(`^(\\uFEFF?)["']?${key}["']?[ \\t]*:.*$`, 'm');
}

/** `text` with each of `settings` set: its line is replaced, or appended. */
export function withSettings(text: string, settings: Readonly<Record<string, string>>): string {
  let result = text;
  for (const [key, value] of Object.entries(settings)) {
    // A JSON string is a valid double-quoted YAML scalar.
    const line = `${key}: ${JSON.stringify(value)}`;
    const pattern = linePattern(key);
    if (pattern.test(result)) result = result.replace(pattern, (_all, mark: string) => mark + line);
    else result += `${result === '' || result.endsWith('\n') ? '' : '\n'}${line}\n`;
  }
  return result;
}
