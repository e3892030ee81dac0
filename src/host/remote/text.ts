/** Text that crosses into a shell or comes back from a host. */
import { stripVTControlCharacters } from 'node:util';

/** `text` without escape sequences and control characters, except newlines: safe to print on a terminal. */
export function printable(text: string): string {
  return stripVTControlCharacters(text).replace(/[^\P{Cc}\n]/gu, (found) => (found === '\t' ? ' ' : ''));
}

/** Directories that a non-interactive login may lack in its PATH. */
export const SYSTEM_PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';
