/** The part of an anonymous volume's name that stands for its mount. Managers and nodes must agree on it. */
import { hash } from 'node:crypto';
import { resolve } from 'node:path/posix';
import { TARGET_DIGEST_LENGTH } from '../stack/project.ts';

export function mountDigest(target: string): string {
  return hash('sha256', resolve('/', target)).slice(0, TARGET_DIGEST_LENGTH);
}
