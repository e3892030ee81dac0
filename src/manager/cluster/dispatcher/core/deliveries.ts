/**
 * Decides what each session is sent, and when: its own changes at once, and shared records with the next broadcast.
 * Invariants:
 * - Every set brings its node wholly up to date, so no record arrives later than a task that needs it.
 * - A flush visits only the nodes that a change concerns.
 */
import { deepEqual } from '../../../../base/deep-equal.ts';
import { nodeSupports } from '../../../../base/feature-level.ts';
import type { NodeId } from '../../../../model/ids.ts';
import type { ClusterNode, Task } from '../../../../model/objects.ts';
import { Inventory } from '../../../../model/session/inventory.ts';
import type {
  AssignmentItem,
  AssignmentMessage,
  InventoryClaim,
} from '../../../../model/session/messages.ts';
import type { Change } from '../../../state/actions.ts';
import { ingressChoiceOf } from '../../../state/ingress-nodes.ts';
import { type PodNetworks, reachIndex } from '../../../state/reach-index.ts';
import { accessChoiceOf } from '../../../state/router-access.ts';
import type { StateView } from '../../../state/view.ts';
import { ownSet } from './assignments.ts';
import { type ChangeSink, isLeaving, markNetwork, reachChanged, routeChanges } from './changes.ts';
import { messages, partsOf } from './parts.ts';
import { changedReach } from './reach-records.ts';
import { type Comparison, compare, type Resumption } from './resume.ts';
import { Routers } from './routers.ts';
import { nodeScopes, taskScopes } from './scopes.ts';
import { convertedFor, hasOwnUpdates, type Session, takePending } from './session.ts';
import { SharedRecords } from './shared-records.ts';
import { Topics } from './topics.ts';
import { type LeavingTask, Withdrawals } from './withdrawals.ts';

/** The messages of one set, for one session. */
export interface Delivery {
  readonly nodeId: NodeId;
  readonly sessionId: string;
  readonly messages: AssignmentMessage[];
  /** How many of the node's tasks it changes. */
  readonly tasks: number;
}

/** Objects of the state that one call of `prepare` deals with: about 20 ms of work. */
export const PREPARED_PER_STEP = 2_000;

export class Deliveries {
  readonly #sessions: ReadonlyMap<NodeId, Session>;
  readonly #topics = new Topics();
  readonly #withdrawals = new Withdrawals();
  readonly #records: SharedRecords;
  readonly #routers: Routers;
  readonly #sink: ChangeSink;
  /** Nodes that the next flush visits even if it does not broadcast. */
  readonly #due = new Set<NodeId>();
  /** Nodes that missed a broadcast, and take messages again. */
  readonly #late = new Set<NodeId>();
  /** Nodes that missed a broadcast and are still busy, with whether it was urgent. */
  readonly #busy = new Map<NodeId, boolean>();
  /** Nodes that get their peers inside their networks. */
  readonly #withInlinePeers = new Set<NodeId>();
  /** The nodes that may still route by what the previous leader sent them, until they are subscribers. */
  readonly #expected: Set<NodeId>;
  /** What is left of the first pass over the state. */
  #preparation: Iterator<void> | null;
  #ingress: string;
  #access: readonly unknown[];
  #podNetworks: PodNetworks;

  /** Whether a broadcast is pending. */
  isBehind = false;
  /** Whether the pending broadcast holds more than new services, which have no endpoints yet. */
  isUrgent = false;

  /** `expected` are the nodes that may still route by what the previous leader sent them. */
  constructor(view: StateView, sessions: ReadonlyMap<NodeId, Session>, expected: readonly ClusterNode[]) {
    this.#sessions = sessions;
    this.#ingress = ingressChoiceOf(view);
    this.#access = accessChoiceOf(view);
    this.#podNetworks = view.derived(reachIndex).networks;
    this.#records = new SharedRecords(this.#topics, (isUrgent) => this.#fallBehind(isUrgent));
    this.#sink = {
      mark: (nodeId, kind, id, item) => {
        sessions.get(nodeId)?.pending[kind].set(id, item);
        this.#due.add(nodeId);
      },
      rescope: (nodeId) => this.#rescope(nodeId),
      records: this.#records,
      withdraw: (state, task) => this.#withdraw(state, task),
    };
    this.#routers = new Routers(view, this.#sink);
    this.#expected = new Set(expected.map(({ id }) => id));
    this.#preparation = this.#firstPass(view);
    this.prepare();
  }

  /** Continues to publish the state that the term began with. True once that is done. Opening a session finishes it. */
  prepare(): boolean {
    for (let count = 0; count < PREPARED_PER_STEP && this.#preparation !== null; count++)
      if (this.#preparation.next().done === true) this.#preparation = null;
    return this.#preparation === null;
  }

  /** Each object is read when its turn comes, so changes may be processed in between. */
  *#firstPass(view: StateView): Generator<void> {
    for (const { id } of [...view.all('node')]) yield this.#records.refreshNode(view, id);
    for (const { id } of [...view.all('service')]) yield this.#records.refreshService(view, id);
    for (const { id } of [...view.all('task')]) {
      this.#records.refreshTask(view, id);
      // Some nodes may have missed the previous leader's withdrawals.
      const task = view.get('task', id);
      yield task && this.#withdraw(view, task);
    }
    for (const id of this.#expected) {
      const node = view.get('node', id);
      yield node && this.#topics.expect(id, nodeScopes(view, node));
    }
    this.#expected.clear();
    this.#seal(new Set());
  }

  /** Compares the node's claim with its complete set, without a change to its session. */
  compare(view: StateView, node: ClusterNode, claim: InventoryClaim): Comparison {
    while (!this.prepare());
    const { parts, except } = this.#topics.setOf(nodeScopes(view, node));
    return compare(claim, { parts: [...parts, new Inventory(this.#ownSet(view, node))], except });
  }

  /** The COMPLETE set of a new session. `resumed` is the result of a comparison in this same state. */
  open(view: StateView, node: ClusterNode, session: Session, resumed?: Resumption): AssignmentMessage[] {
    while (!this.prepare());
    if (session.takesPeers) this.#withInlinePeers.delete(node.id);
    else this.#withInlinePeers.add(node.id);
    this.#topics.disconnect(node.id);
    const scopes = nodeScopes(view, node, session.takesPeers);
    if (resumed !== undefined) this.#topics.resume(node.id, scopes);
    const shared = this.#topics.take(node.id, resumed === undefined ? scopes : null);
    const own = partsOf(resumed?.put ?? this.#ownSet(view, node), []);
    const unrouted = [...view.tasksOfNode(node.id)].flatMap((task) =>
      isLeaving(task) && !this.#withdrawals.isWaiting(task.id) ? [task.id] : [],
    );
    session.withdrawal = this.#withdrawals.owedBy(node.id);
    const notes = {
      withdrawal: session.withdrawal,
      unrouted,
      ...(resumed && { keepsAllBut: resumed.dropped }),
    };
    return convertedFor(view, session, messages('complete', 1, [...shared, ...own], notes));
  }

  #ownSet(view: StateView, node: ClusterNode): AssignmentItem[] {
    return [...ownSet(view, node), ...this.#routers.open(node)];
  }

  /** The node's session has ended, but its routes stay, so withdrawals still wait for it. */
  pause(nodeId: NodeId): void {
    this.#topics.disconnect(nodeId);
  }

  forget(nodeId: NodeId): void {
    this.#topics.remove(nodeId);
    for (const nodes of [this.#busy, this.#late, this.#withInlinePeers, this.#expected]) nodes.delete(nodeId);
    this.#release(this.#withdrawals.leave(nodeId));
  }

  /** Records that the node has applied a withdrawal. True if that released a task, so that a flush is needed. */
  confirm(nodeId: NodeId, withdrawal: number): boolean {
    return this.#release(this.#withdrawals.confirm(nodeId, withdrawal));
  }

  /** Processes one applied batch. `view` is the state after it. */
  changed(view: StateView, changes: readonly Change[]): void {
    const networks = routeChanges(view, changes, this.#sink);
    this.#routers.changed(view, changes);
    for (const nodeId of networks.size === 0 ? [] : this.#withInlinePeers)
      for (const { networkId } of view.get('node', nodeId)?.attachments ?? [])
        if (networks.has(networkId)) markNetwork(this.#sink, view, nodeId, networkId);
    const podNetworks = view.derived(reachIndex).networks;
    for (const id of changedReach(this.#podNetworks, podNetworks)) reachChanged(this.#sink, view, id);
    this.#podNetworks = podNetworks;
    this.#followAccess(view);
    const ingress = ingressChoiceOf(view);
    if (ingress === this.#ingress) return;
    this.#ingress = ingress;
    for (const { id } of view.all('node')) {
      this.#records.refreshNode(view, id);
      this.#rescope(id);
    }
  }

  #followAccess(view: StateView): void {
    const access = accessChoiceOf(view);
    if (deepEqual(access, this.#access)) return;
    this.#access = access;
    for (const node of view.all('node'))
      for (const { networkId } of !nodeSupports(node, 'routerInside') ? [] : node.attachments)
        markNetwork(this.#sink, view, node.id, networkId);
  }

  /**
   * Returns the sets that bring each changed node up to date, and clears what was pending for it.
   *
   * Nodes for which `accepts` is false are skipped (backpressure); their changes are coalesced per object until
   * {@link acceptsAgain}. Without `broadcast`, only nodes with changes of their own are visited.
   */
  flush(view: StateView, accepts: (nodeId: NodeId) => boolean, broadcast: boolean): Delivery[] {
    if (this.#preparation !== null) return [];
    const behind = new Set(broadcast ? this.#late : []);
    if (broadcast) {
      this.#topics.release(behind);
      this.#seal(behind);
    }
    const out: Delivery[] = [];
    for (const nodeId of this.#due.union(behind)) {
      const session = this.#sessions.get(nodeId);
      if (session === undefined || !(behind.has(nodeId) || hasOwnUpdates(session))) continue;
      if (accepts(nodeId)) {
        const tasks = session.pending.task.size;
        const list = convertedFor(view, session, this.#difference(view, session));
        if (list.length > 0) out.push({ nodeId, sessionId: session.id, messages: list, tasks });
      } else if (behind.has(nodeId)) this.#busy.set(nodeId, this.isUrgent || this.#busy.get(nodeId) === true);
    }
    this.#due.clear();
    if (broadcast) {
      this.#late.clear();
      // A skipped node's backlog is no reason to broadcast to the others sooner.
      this.isBehind = this.isUrgent = false;
    }
    return out;
  }

  /** Records that a node can take messages again. True if it is behind, so that a flush is needed. */
  acceptsAgain(nodeId: NodeId): boolean {
    const session = this.#sessions.get(nodeId);
    if (session === undefined) return false;
    if (hasOwnUpdates(session)) this.#due.add(nodeId);
    const wasUrgent = this.#busy.get(nodeId);
    if (wasUrgent === undefined) return hasOwnUpdates(session);
    this.#busy.delete(nodeId);
    this.#late.add(nodeId);
    this.#fallBehind(wasUrgent);
    return true;
  }

  /** Builds the node's incremental set and clears its pending changes. No messages if nothing has changed for it. */
  #difference(view: StateView, session: Session): AssignmentMessage[] {
    const { nodeId, unrouted, takesPeers } = session;
    const node = session.mayHaveNewScopes ? view.get('node', nodeId) : undefined;
    session.mayHaveNewScopes = false;
    session.unrouted = [];
    const { put, remove } = takePending(view, session);
    const shared = this.#topics.take(nodeId, node === undefined ? null : nodeScopes(view, node, takesPeers));
    const parts = [...shared, ...partsOf(put, remove)];
    const withdrawal = this.#withdrawals.owedBy(nodeId);
    const mustConfirm = withdrawal > session.withdrawal;
    if (mustConfirm) session.withdrawal = withdrawal;
    else if (parts.length + unrouted.length === 0) return [];
    session.sequence += 1;
    const notes = { ...(mustConfirm && { withdrawal }), ...(unrouted.length > 0 && { unrouted }) };
    return messages('incremental', session.sequence, parts, notes);
  }

  #rescope(nodeId: NodeId): void {
    const session = this.#sessions.get(nodeId);
    if (session === undefined) return;
    session.mayHaveNewScopes = true;
    this.#due.add(nodeId);
  }

  #fallBehind(isUrgent: boolean): void {
    this.isBehind = true;
    this.isUrgent ||= isUrgent;
  }

  /** Withdraws the routes to a stopping task, before its endpoint is removed. */
  #withdraw(view: StateView, task: Task): void {
    if (task.nodeId === '' || !isLeaving(task)) return;
    const scopes = new Set([
      ...taskScopes(view, task),
      ...(this.#topics.get('endpoint', task.id)?.scopes ?? []),
    ]);
    // Its service may just have lost the port or the route, and a node may not have applied that yet.
    if (
      task.endpointPorts.some(
        ({ publishMode, publishedPort }) => publishMode === 'ingress' && publishedPort !== 0,
      )
    )
      scopes.add('ports');
    if (task.endpointSpec?.routedPorts !== undefined) scopes.add('routes');
    this.#withdrawals.withdraw({ id: task.id, nodeId: task.nodeId }, scopes);
    this.#fallBehind(true);
  }

  #seal(asked: Set<NodeId>): void {
    this.#release(this.#withdrawals.seal((scope) => this.#topics.subscribersOf(scope), asked));
  }

  /** Queues `unrouted` notices for the tasks' nodes. True if there were any. */
  #release(tasks: readonly LeavingTask[]): boolean {
    for (const { id, nodeId } of tasks) {
      this.#sessions.get(nodeId)?.unrouted.push(id);
      this.#due.add(nodeId);
    }
    return tasks.length > 0;
  }
}
