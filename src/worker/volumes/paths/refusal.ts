/** The host paths that a node does not read or replace, whatever the managers ask. They see no links. */
import { isOfSystem, overlaps, pathInside } from '../../../model/volumes/directories.ts';
import { isSystemPath } from '../../../model/volumes/mounts.ts';
import type { Resolved } from './links.ts';

/** `read on request`: a person or a policy has named the path. */
export type PathUse = 'read' | 'read on request' | 'replace';

export interface PathFacts extends Resolved {
  /** A socket, a device or a pipe. */
  readonly isSpecial: boolean;
  readonly isSourceTree: boolean;
  /** The data directories of swarmd and of the engine. */
  readonly own: readonly string[];
  readonly targets: readonly string[];
}

/** Completes "the path ...". */
export function pathRefusal(facts: PathFacts, use: PathUse): string | null {
  const { real, links } = facts;
  if (facts.isSpecial) return 'is neither a directory nor a regular file';
  if (real === '/' || (use === 'read on request' ? isSystemPath(real) : isOfSystem(real)))
    return 'belongs to the system';
  if (facts.own.some((one) => overlaps(one, real))) return 'overlaps the data of swarmd or of the engine';
  if (facts.targets.some((one) => overlaps(one, real))) return 'overlaps the directory of a backup target';
  if (use !== 'read on request' && links.some((link) => pathInside(real, link) !== null))
    return 'contains the link that leads to it';
  return use === 'replace' && facts.isSourceTree ? 'is a source tree' : null;
}
