import { existsSync, realpathSync } from 'node:fs';

/** The path without its links; unchanged if it does not exist. */
export function withoutLinks(path: string): string {
  return existsSync(path) ? realpathSync(path) : path;
}
