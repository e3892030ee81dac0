/** Lets a node and a planner find out whether they have the same files, without sending any. */
import { hash } from 'node:crypto';

/** Of the regular files, in any order. Links, modes and empty directories do not count. */
export function treeDigest(files: readonly { readonly name: string; readonly data: string }[]): string {
  return hash('sha256', JSON.stringify(files.map(({ name, data }) => hash('sha256', data) + name).sort()));
}
