/** Environment files: one `NAME=value` per line and `#` comments. A bare name takes its value from the environment. */
import { ok, refuse, type Result } from '../base/result.ts';
import type { Lookup } from './substitute.ts';

/** Parses an env file into name-value pairs, in order. Values are literal: quotes are not interpreted. */
export function parseEnvFile(content: Uint8Array, lookup: Lookup): Result<[string, string][]> {
  const decoded = decodeUtf8(content);
  if (decoded === null) return refuse('the file is not UTF-8 text');
  const pairs: [string, string][] = [];
  const lines = decoded.replace(/^\uFEFF/, '').split(/\r?\n/);
  for (const [i, raw] of lines.entries()) {
    const line = raw.trimStart();
    if (line === '' || line.startsWith('#')) continue;
    const equals = line.indexOf('=');
    const name = equals < 0 ? line.trimEnd() : line.slice(0, equals);
    if (name === '') return refuse(`line ${i + 1} has no variable name: "${line}"`);
    if (/\s/.test(name)) return refuse(`line ${i + 1}: the variable name "${name}" contains whitespace`);
    if (equals >= 0) pairs.push([name, line.slice(equals + 1)]);
    else {
      const value = lookup(name);
      if (value !== undefined) pairs.push([name, value]);
    }
  }
  return ok(pairs);
}

/** Decodes UTF-8 and keeps a byte order mark; null if the bytes are invalid. */
export function decodeUtf8(content: Uint8Array): string | null {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(content);
  } catch {
    return null;
  }
}
