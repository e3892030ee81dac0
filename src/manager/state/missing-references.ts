/** Finds what a task spec refers to and the cluster no longer has. */
import { configIdsOf } from '../../model/file-references.ts';
import { containersOf } from '../../model/pod.ts';
import type { TaskSpec } from '../../model/spec.ts';
import type { StateView } from './view.ts';
import { copyPartsOf } from '../../model/stack/file-copies.ts';

/** The first secret, config or network that is gone, as `secret NAME`; null if all exist. */
export function missingReference(state: Pick<StateView, 'get'>, spec: TaskSpec): string | null {
  const containers = containersOf(spec);
  const byId = (id: string): { id: string; name: string } => ({ id, name: id });
  const references = [
    ['secret', [...containers.flatMap(({ secrets }) => secrets), ...copyPartsOf(spec)]],
    // Credential specs have no name.
    ['config', [...containers.flatMap(({ configs }) => configs), ...configIdsOf(spec).map(byId)]],
    ['network', spec.networks.map(({ target }) => byId(target))],
  ] as const;
  for (const [table, used] of references)
    for (const { id, name } of used) if (state.get(table, id) === undefined) return `${table} ${name}`;
  return null;
}
