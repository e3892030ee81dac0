/** The dispatcher's writes to nodes, serialized per node so that a late "down" cannot overwrite a newer "ready". */
import { SwarmdError } from '../../../base/errors.ts';
import type { NodeId } from '../../../model/ids.ts';
import { type ClusterNode, stateSince } from '../../../model/objects.ts';
import type { Action, Proposer } from '../../state/actions.ts';
import type { StateView } from '../../state/view.ts';
import { removed } from './responses.ts';
import { supports } from '../../../base/feature-level.ts';
import { clusterLevel } from '../../state/feature-levels.ts';
import { isSilent } from '../../../model/status/node-status.ts';
import { isDue } from '../../state/deadline.ts';
import { OUTAGE_GRACE_MS } from '../../../model/defaults.ts';

/** Limit on attempts after version conflicts. */
const ATTEMPTS_MAX = 20;

export class NodeWrites {
  readonly #view: StateView;
  readonly #proposer: Proposer;
  readonly #last = new Map<NodeId, Promise<void>>();

  constructor(view: StateView, proposer: Proposer) {
    this.#view = view;
    this.#proposer = proposer;
  }

  /** Resolves once all writes in flight have settled. */
  async settled(): Promise<void> {
    await Promise.all(this.#last.values());
  }

  /** Runs `run` after the node's earlier writes have settled. */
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

  /** Writes the result of `change` unless it is null. Rejects with NOT_FOUND (node removed) or UNAVAILABLE. */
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
      const object = withTransition(this.#view, node, next);
      const action: Action = { kind: 'update', table: 'node', object, expect: node.meta.version };
      const result = await this.#proposer.propose([action], signal);
      if (result.kind === 'applied') return;
      if (result.kind !== 'refused') {
        throw new SwarmdError('UNAVAILABLE', `failed to write the node's state (${result.kind})`);
      }
    }
    throw new SwarmdError('UNAVAILABLE', `the state of node ${nodeId} changes too fast to be written`);
  }
}

/** Adds what a node records of a change of its state. */
export function withTransition(view: StateView, before: ClusterNode, after: ClusterNode): ClusterNode {
  const { state, since } = after.status;
  const level = clusterLevel(view);
  if (state === before.status.state || !supports(level, 'nodeTransitions')) return after;
  const isBack = supports(level, 'nodeReports') && isSilent(before.status) && since !== undefined;
  if (!isBack) return { ...after, stateIndex: view.index + 1 };
  const hasFlapped = !isDue(before.returnedAt ?? -Infinity, OUTAGE_GRACE_MS, stateSince(before));
  return { ...after, stateIndex: view.index + 1, returnedAt: since, ...(hasFlapped && { flappedAt: since }) };
}
