/** Generates the tables of the service keys that the compose loader ignores or rejects. */
import { serviceKeys } from '../../src/compose/service/keys.ts';
import { code, table } from './markdown.ts';

export function ignoredComposeKeys(): string {
  const rows = (reasons: Readonly<Record<string, string>> = {}): string[][] =>
    Object.entries(reasons).map(([key, reason]) => [code(key), reason]);
  return [
    table(['ignored key', 'reason'], rows(serviceKeys.ignored)),
    table(['rejected key', 'instead'], rows(serviceKeys.refused)),
  ].join('\n\n');
}
