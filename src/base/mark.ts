/** Notices that a text has changed, without keeping the text. */
import { hash } from 'node:crypto';

/** One in 65,536 texts has the same mark, so a mark says little about a random password. */
export function markOf(text: string): string {
  return hash('sha256', text).slice(0, 4);
}
