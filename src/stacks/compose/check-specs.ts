/** Runs the managers' validation on a stack's specs early, while errors can still name a file and line. */
import type { Result } from '../../base/result.ts';
import type { TaskSpec } from '../../model/spec.ts';
import { composeError } from './compose-error.ts';
import { firstProblem } from './field-names.ts';
import type { MappingEntry, MappingNode, YamlNode } from './yaml/tree.ts';

/**
 * Throws the first validation error of the object at `path`, at the closest key in the file. `task` is set for a
 * service.
 */
export function checkSpec(
  read: Result<unknown>,
  root: MappingNode,
  path: readonly string[],
  task?: TaskSpec,
): void {
  if (read.ok) return;
  // Only services have spec fields whose names differ from their compose keys.
  const { key, problem } =
    path[0] === 'services' ? firstProblem(read.reason, task) : { key: '', problem: read.reason };
  let mark = root.mark;
  let node: YamlNode | undefined = root;
  for (const name of [...path, ...key.split('.')]) {
    const entry: MappingEntry | undefined = node?.kind === 'mapping' ? node.entries.get(name) : undefined;
    mark = entry?.mark ?? mark;
    node = entry?.value;
  }
  // Routes keep the order of the file, unlike ports and mounts, so the item can be named.
  const index = /^routes\[(\d+)\]/.exec(read.reason)?.[1];
  const item = index !== undefined && node?.kind === 'sequence' ? node.items[Number(index)] : undefined;
  const at = [...path, ...(key === '' ? [] : [key])].join('.');
  throw composeError(item?.mark ?? mark, `${at}${item === undefined ? '' : `[${index}]`}: ${problem}`);
}
