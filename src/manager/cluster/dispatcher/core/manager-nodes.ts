/** The nodes that are members of the Raft cluster. They are asked for at every node change, and are few among many. */
import type { ClusterNode } from '../../../../model/objects.ts';
import type { Change } from '../../../state/actions.ts';
import type { DerivedState, StateView } from '../../../state/view.ts';

class ManagerIndex implements DerivedState<'node'> {
  readonly tables = ['node'] as const;
  readonly nodes = new Map<string, ClusterNode>();

  constructor(view: StateView) {
    for (const node of view.all('node')) if (node.manager !== undefined) this.nodes.set(node.id, node);
  }

  changed({ id, after }: Change<'node'>): void {
    if (after?.manager === undefined) this.nodes.delete(id);
    else this.nodes.set(id, after);
  }
}

const managerIndex = (view: StateView): ManagerIndex => new ManagerIndex(view);

export function managerNodes(view: StateView): ClusterNode[] {
  return [...view.derived(managerIndex).nodes.values()];
}
