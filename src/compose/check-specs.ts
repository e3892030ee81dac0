/** What a stack asks for against the rules of the managers, while file and line are known. */
import type { Result } from '../base/result.ts';
import type { TaskSpec } from '../model/spec.ts';
import { composeError } from './compose-error.ts';
import { firstProblem } from './field-names.ts';
import type { MappingEntry, MappingNode, YamlNode } from './yaml/tree.ts';

/** Throws for the first problem of the object at `path`, at the nearest key there is of it. `task`: that of a service. */
export function checkSpec(
  read: Result<unknown>,
  root: MappingNode,
  path: readonly string[],
  task?: TaskSpec,
): void {
  if (read.ok) return;
  // Only the fields of services are far from their keys.
  const { key, problem } =
    path[0] === 'services' ? firstProblem(read.reason, task) : { key: '', problem: read.reason };
  let mark = root.mark;
  let node: YamlNode | undefined = root;
  for (const name of [...path, ...key.split('.')]) {
    const entry: MappingEntry | undefined = node?.kind === 'mapping' ? node.entries.get(name) : undefined;
    mark = entry?.mark ?? mark;
    node = entry?.value;
  }
  throw composeError(mark, `${[...path, ...(key === '' ? [] : [key])].join('.')}: ${problem}`);
}
