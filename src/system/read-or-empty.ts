/** Reads files that a host may lack. */
import { readFileSync } from 'node:fs';

/** The text of a file; empty if it cannot be read. */
export function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}
