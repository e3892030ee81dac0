/** Generates the table of the service keys that the compose loader ignores. */
import { serviceKeys } from '../../src/stacks/compose/service/keys.ts';
import { code, table } from './markdown.ts';

export function ignoredComposeKeys(): string {
  const rows = Object.entries(serviceKeys.ignored ?? {}).map(([key, reason]) => [code(key), reason]);
  return table(['ignored key', 'reason'], rows);
}
