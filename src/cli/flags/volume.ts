/** The options of `--mount` that make a task volume, or set a volume's owner and mode. */
import { parseBytes } from '../../model/quantities.ts';
import type { Mount } from '../../model/spec.ts';
import { UsageError } from '../command.ts';

export const VOLUME_OPTIONS = ['volume-scope', 'volume-memory', 'volume-uid', 'volume-gid', 'volume-mode'];

export function volumeSettings(
  flag: string,
  pairs: ReadonlyMap<string, string>,
): NonNullable<Mount['volume']> {
  const invalid = (key: string, expected: string): UsageError =>
    new UsageError(`--${flag}: ${key} must be ${expected}, not "${pairs.get(key)}"`);
  const read = <T>(
    key: string,
    pattern: RegExp,
    expected: string,
    convert: (text: string) => T,
  ): Partial<T> => {
    const text = pairs.get(key);
    if (text !== undefined && !pattern.test(text)) throw invalid(key, expected);
    return text === undefined ? {} : convert(text);
  };
  return {
    ...read('volume-scope', /^task$/, 'task', () => ({ scope: 'task' as const })),
    ...read('volume-uid', /^\d+$/, 'a number', (text) => ({ uid: Number(text) })),
    ...read('volume-gid', /^\d+$/, 'a number', (text) => ({ gid: Number(text) })),
    ...read('volume-mode', /^[0-7]{1,5}$/, 'octal such as 2775', (text) => ({
      mode: Number.parseInt(text, 8),
    })),
    ...read('volume-memory', /^/, '', (text) => {
      if (['', 'true'].includes(text)) return { memory: {} };
      const size = parseBytes(text);
      if (!size.ok) throw invalid('volume-memory', 'true or a size such as 64m');
      return { memory: { sizeBytes: size.value } };
    }),
  };
}
