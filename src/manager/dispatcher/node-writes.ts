/**
 * What the dispatcher writes of nodes.
 *
 * Data owned: the last change of each node that is under way. Invariant: changes of one node happen one after the other, so that
 * a late "down" never outlasts a return.
 */
import { SwarmdError } from '../../base/errors.ts';
import type { NodeId } from '../../model/ids.ts';
import type { ClusterNode } from '../../model/objects.ts';
import type { Action, Proposer } from '../state/actions.ts';
import type { StateView } from '../state/view.ts';
import { removed } from './responses.ts';

/** Times that a change is made anew because somebody else changed the node first. */
const ATTEMPTS_MAX = 20;

export class NodeWrites {
  readonly #view: StateView;
  readonly #proposer: Proposer;
  readonly #last = new Map<NodeId, Promise<void>>();

  constructor(view: StateView, proposer: Proposer) {
    this.#view = view;
    this.#proposer = proposer;
  }

  /** Resolves once the changes that are under way have ended, in whatever way. */
  async settled(): Promise<void> {
    await Promise.all(this.#last.values());
  }

  /** Runs one change of a node after those before it. */
  async serially<T>(nodeId: NodeId, run: () => Promise<T>): Promise<T> {
    const result = (this.#last.get(nodeId) ?? Promise.resolve()).then(run);
    const settled = result.then(
      () => {},
      () => {},
    );
    this.#last.set(nodeId, settled);
    try {
      return await result;
    } finally {
      if (this.#last.get(nodeId) === settled) this.#last.delete(nodeId);
    }
  }

  /** Writes what `change` makes of the node; null: it is so already. NOT_FOUND for a removed node, else UNAVAILABLE. */
  async update(
    nodeId: NodeId,
    change: (node: ClusterNode) => ClusterNode | null,
    signal: AbortSignal,
  ): Promise<void> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const node = this.#view.get('node', nodeId);
      if (node === undefined) throw removed(nodeId);
      const next = change(node);
      if (next === null) return;
      const action: Action = { kind: 'update', table: 'node', object: next, expect: node.meta.version };
      const result = await this.#proposer.propose([action], signal);
      if (result.kind === 'applied') return;
      if (result.kind !== 'refused') {
        throw new SwarmdError('UNAVAILABLE', `the node's state cannot be written now (${result.kind})`);
      }
    }
    throw new SwarmdError('UNAVAILABLE', `the state of node ${nodeId} changes too fast to be written`);
  }
}
