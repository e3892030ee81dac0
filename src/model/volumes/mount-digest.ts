/** The part of an anonymous volume's name that stands for its mount. Managers and nodes must agree on it. */
import { hash } from 'node:crypto';
import { resolve } from 'node:path/posix';
import type { TaskSpec } from '../spec.ts';
import { generationSuffix, TARGET_DIGEST_LENGTH } from '../stack/project.ts';

/** The one spelling of a mount's path in its container. */
export function mountPath(target: string): string {
  return resolve('/', target);
}

export function mountDigest(target: string): string {
  return hash('sha256', mountPath(target)).slice(0, TARGET_DIGEST_LENGTH);
}

/** How the name of the anonymous volume at `target` ends, after its slot's prefix. */
export function anonymousSuffix(target: string, spec: TaskSpec): string {
  return `-${mountDigest(target)}${generationSuffix(spec)}`;
}
