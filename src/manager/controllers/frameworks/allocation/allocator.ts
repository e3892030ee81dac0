/**
 * Decides which framework is offered which free resources (ADR 87). It lives on the leader, and nothing in it is replicated.
 *
 * The driver reports what changed (`setNode`, `setFramework`, `setUsage`, `setWeight`) and what frameworks answered
 * (`accept`, `decline`, `suppress`, `revive`), and calls `allocate` at `nextRunAt`. Times are milliseconds of one clock.
 *
 * Invariants:
 * 1. After `allocate`, the offers of a node fit into what is free there and not being launched.
 * 2. An offer ends once: it is accepted, declined or rescinded, or its framework disconnects.
 * 3. A node is examined only if it changed, a filter on it ended, or a framework began to want offers while it was idle.
 */
import { type Amount, covers, dominantShare, minus, NOTHING, plus, same } from './amounts.ts';
import { Deadlines } from './deadlines.ts';
import {
  type Account,
  type FrameworkEntry,
  type NodeEntry,
  type Offer,
  offerable,
  type Outstanding,
  type Promised,
  sumOf,
  worthOffering,
} from './entries.ts';
import { choose, type Refusal, type Role } from './fairness.ts';

/** An unanswered offer is rescinded after this long. */
export const OFFER_TIMEOUT_MS = 30_000;
/** A framework that lets an offer time out gets none for one timeout, doubling each time up to this. */
export const HOARDING_PAUSE_MAX_MS = 600_000;
export const REFUSE_DEFAULT_MS = 5_000;
/** The shortest filter after an answer that launches nothing; without it, offer and answer would spin. */
export const REFUSE_MIN_MS = 1_000;
export const REFUSE_MAX_MS = 365 * 86_400_000;
/** Bounds the time for which one `allocate` holds the event loop. */
export const NODES_PER_RUN = 500;
const REFUSALS_PER_NODE_MAX = 8;

export interface AllocatorOptions {
  /** Begins every offer's id. It must differ between leaderships, so that an offer of a former leader is unknown. */
  readonly idPrefix: string;
}

export type { Amount, Offer };

export interface Rescission {
  readonly offer: Offer;
  /** `taken`: the resources are no longer free. */
  readonly reason: 'timeout' | 'taken' | 'node-lost' | 'role-removed';
}

export interface Allocation {
  /** To be sent before the offers. */
  readonly rescinded: readonly Rescission[];
  readonly offers: readonly Offer[];
}

/** Accepted resources. They stay the framework's until `release`, which covers the time in which its tasks are committed. */
export interface Launch {
  readonly frameworkId: string;
  readonly role: string;
  readonly nodeId: string;
  readonly resources: Amount;
}

export type AcceptRefusal =
  'unknown-offer' | 'repeated-offer' | 'several-nodes' | 'several-roles' | 'exceeds-offer';

export type AcceptResult =
  | { readonly ok: true; readonly launch: Launch }
  | { readonly ok: false; readonly reason: AcceptRefusal; readonly message: string };

export class OfferAllocator {
  readonly #idPrefix: string;
  readonly #nodes = new Map<string, NodeEntry>();
  readonly #frameworks = new Map<string, FrameworkEntry>();
  readonly #roles = new Map<string, Role>();
  readonly #launches = new Map<Launch, Promised>();
  /** The accounts that can be made an offer now. */
  readonly #wanting = new Map<Account, FrameworkEntry>();
  /** Nodes whose resources changed. They go before `#waiting`, so that a freed resource never queues behind refused ones. */
  readonly #changed = new Set<NodeEntry>();
  readonly #waiting = new Set<NodeEntry>();
  /** Nodes with resources that nobody wanted when they were last examined. */
  readonly #idle = new Set<NodeEntry>();
  readonly #filterEnds = new Deadlines<NodeEntry>();
  readonly #expiries = new Deadlines<Outstanding>();
  readonly #pauseEnds = new Deadlines<FrameworkEntry>();
  #rescinded: Rescission[] = [];
  #total = NOTHING;
  #offersMade = 0;
  #turns = 0;
  #examined = 0;

  constructor(options: AllocatorOptions) {
    this.#idPrefix = options.idPrefix;
  }

  /** Adds or updates a node that can take tasks. `free` is what no task reserves; offers are not subtracted from it. */
  setNode(id: string, total: Amount, free: Amount): void {
    const node = this.#nodes.getOrInsertComputed(id, () => ({
      id,
      total: NOTHING,
      free: NOTHING,
      promised: NOTHING,
      offers: new Set(),
      refusals: new Map(),
    }));
    if (!same(node.total, total)) this.#total = plus(minus(this.#total, node.total), total);
    node.total = total;
    // An overcommitted node reports negative amounts.
    const clamped = minus(free, NOTHING);
    if (!same(node.free, clamped)) this.#changed.add(node);
    node.free = clamped;
  }

  /** For a node that is gone, down, paused or drained. */
  removeNode(id: string): void {
    const node = this.#nodes.get(id);
    if (node === undefined) return;
    for (const outstanding of node.offers) this.#rescind(outstanding, 'node-lost');
    for (const account of node.refusals.keys()) account.refusedNodes.delete(node);
    this.#total = minus(this.#total, node.total);
    for (const nodes of [this.#changed, this.#waiting, this.#idle, this.#filterEnds]) nodes.delete(node);
    this.#nodes.delete(id);
  }

  /**
   * Adds or updates a framework. Disconnecting drops its offers without rescissions, and its filters and suppression;
   * when one subscription replaces another, report a disconnection between them.
   */
  setFramework(id: string, state: { readonly roles: readonly string[]; readonly connected: boolean }): void {
    const framework = this.#framework(id);
    framework.roles = state.roles;
    framework.connected = state.connected;
    for (const role of state.roles) this.#account(id, role);
    for (const outstanding of framework.offers.values()) {
      if (!state.connected) this.#end(outstanding);
      else if (!state.roles.includes(outstanding.offer.role)) this.#rescind(outstanding, 'role-removed');
    }
    if (!state.connected) {
      this.#clearFilters(framework);
      this.#pauseEnds.delete(framework);
      framework.suppressed = framework.paused = false;
      framework.pauseMs = 0;
    }
    this.#updateWanting(framework);
  }

  removeFramework(id: string): void {
    this.setFramework(id, { roles: [], connected: false });
    for (const [launch] of this.#launches) if (launch.frameworkId === id) this.release(launch);
    for (const role of this.#framework(id).accounts.keys()) this.setUsage(id, role, NOTHING);
    this.#frameworks.delete(id);
    const inUse = new Set([...this.#frameworks.values()].flatMap(({ accounts }) => [...accounts.keys()]));
    for (const [name, role] of this.#roles)
      if (role.weight === 1 && !inUse.has(name)) this.#roles.delete(name);
  }

  /** Sets what the framework's unfinished tasks reserve in one role. */
  setUsage(frameworkId: string, role: string, used: Amount): void {
    const account = this.#account(frameworkId, role);
    this.#hold(account, account.used, minus);
    this.#hold(account, used, plus);
    account.used = used;
  }

  /** Sets a role's weight, a positive number that is 1 by default. It affects later offers only. */
  setWeight(role: string, weight: number): void {
    this.#role(role).weight = weight;
  }

  /** Stops new offers. Those that it holds stay valid. */
  suppress(frameworkId: string): void {
    const framework = this.#frameworks.get(frameworkId);
    if (framework === undefined) return;
    framework.suppressed = true;
    this.#updateWanting(framework);
  }

  /** Resumes offers and clears filters. It does not end a pause. */
  revive(frameworkId: string): void {
    const framework = this.#frameworks.get(frameworkId);
    if (framework === undefined) return;
    framework.suppressed = false;
    this.#clearFilters(framework);
    this.#updateWanting(framework);
  }

  /** Returns offers. Unknown ids are ignored, since a decline may cross a rescission. */
  decline(frameworkId: string, offerIds: readonly string[], now: number, refuseMs = REFUSE_DEFAULT_MS): void {
    const until = now + Math.min(Math.max(refuseMs, REFUSE_MIN_MS), REFUSE_MAX_MS);
    for (const outstanding of this.#held(frameworkId, offerIds)) {
      outstanding.framework.pauseMs = 0;
      this.#end(outstanding);
      this.#refuse(outstanding, { resources: outstanding.offer.resources, until, turn: ++this.#turns });
    }
  }

  /**
   * Uses offers for tasks that reserve `resources` in all, and declines the rest. A refused accept declines the valid
   * offers that it names. The caller must `release` the launch.
   */
  accept(
    frameworkId: string,
    offerIds: readonly string[],
    resources: Amount,
    now: number,
    refuseMs = REFUSE_DEFAULT_MS,
  ): AcceptResult {
    const held = this.#held(frameworkId, offerIds);
    const refuse = (reason: AcceptRefusal, message: string): AcceptResult => {
      this.decline(frameworkId, offerIds, now, refuseMs);
      return { ok: false, reason, message };
    };
    const [first] = held;
    if (new Set(offerIds).size < offerIds.length) return refuse('repeated-offer', 'an offer is named twice');
    if (first === undefined || held.length < offerIds.length) {
      return refuse('unknown-offer', 'an offer was already used, declined or rescinded, or was never made');
    }
    const { node, account, framework } = first;
    if (held.some((other) => other.node !== node))
      return refuse('several-nodes', 'the offers are of several nodes');
    if (held.some((other) => other.account !== account)) {
      return refuse('several-roles', 'the offers are for several roles');
    }
    const offered = sumOf(held);
    if (!covers(offered, resources))
      return refuse('exceeds-offer', 'the tasks reserve more than was offered');
    // A service may have taken the resources since the last run.
    if (!covers(offerable(node), resources)) {
      for (const outstanding of held) this.#end(outstanding);
      return { ok: false, reason: 'unknown-offer', message: 'the offered resources are no longer free' };
    }
    if (covers(NOTHING, resources)) this.decline(frameworkId, offerIds, now, refuseMs);
    else {
      framework.pauseMs = 0;
      for (const outstanding of held) this.#end(outstanding);
      this.#forgetEndedRefusals(node, now);
      const until = now + Math.min(refuseMs, REFUSE_MAX_MS);
      if (until > now) this.#refuse(first, { resources: minus(offered, resources), until, turn: 0 });
    }
    const launch = { frameworkId, role: account.role.name, nodeId: node.id, resources };
    this.#launches.set(launch, { node, account });
    this.#promise(first, resources, plus);
    return { ok: true, launch };
  }

  /** Ends a launch: its tasks are now counted by `setNode` and `setUsage`, or were not created. */
  release(launch: Launch): void {
    const promised = this.#launches.get(launch);
    if (promised === undefined) return;
    this.#launches.delete(launch);
    this.#promise(promised, launch.resources, minus);
    if (this.#nodes.get(launch.nodeId) === promised.node) this.#changed.add(promised.node);
  }

  /** Releases a launch whose tasks were refused, as by a quota. It counts as a decline, or the framework would retry at once. */
  abandon(launch: Launch, now: number): void {
    const promised = this.#launches.get(launch);
    this.release(launch);
    if (promised === undefined || this.#nodes.get(launch.nodeId) !== promised.node) return;
    this.#refuse(promised, {
      resources: promised.node.free,
      until: now + REFUSE_MIN_MS,
      turn: ++this.#turns,
    });
  }

  /** Stops offers for the time of the shortest filter, which `revive` does not shorten. */
  pause(frameworkId: string, now: number): void {
    const framework = this.#frameworks.get(frameworkId);
    if (framework === undefined || framework.paused) return;
    framework.paused = true;
    this.#pauseEnds.set(framework, now + REFUSE_MIN_MS);
    this.#updateWanting(framework);
  }

  /** Rescinds the offers that timed out or no longer fit, and makes new ones. */
  allocate(now: number): Allocation {
    for (let due; (due = this.#expiries.takeDue(now)) !== undefined;) this.#timeOut(due, now);
    for (let due; (due = this.#pauseEnds.takeDue(now)) !== undefined;) {
      due.paused = false;
      this.#updateWanting(due);
    }
    for (let due; (due = this.#filterEnds.takeDue(now)) !== undefined;) this.#waiting.add(due);
    const offers: Offer[] = [];
    let budget = NODES_PER_RUN;
    for (const node of this.#changed) {
      this.#rescindExcess(node);
      this.#waiting.add(node);
      if (budget-- > 0) this.#examine(node, now, offers);
    }
    this.#changed.clear();
    for (const node of this.#waiting) {
      if (budget-- <= 0) break;
      this.#examine(node, now, offers);
    }
    const rescinded = this.#rescinded;
    this.#rescinded = [];
    return { rescinded, offers };
  }

  /** When `allocate` next has work: `now` if it has some already, undefined if only a change can give it any. */
  nextRunAt(now: number): number | undefined {
    if (this.#changed.size + this.#waiting.size + this.#rescinded.length > 0) return now;
    const at = Math.min(this.#expiries.next, this.#pauseEnds.next, this.#filterEnds.next);
    return at === Infinity ? undefined : Math.max(at, now);
  }

  /** One outstanding offer of a framework. */
  offer(frameworkId: string, offerId: string): Offer | undefined {
    return this.#frameworks.get(frameworkId)?.offers.get(offerId)?.offer;
  }

  offersOf(frameworkId: string): Offer[] {
    return [...(this.#frameworks.get(frameworkId)?.offers.values() ?? [])].map(({ offer }) => offer);
  }

  isSuppressed(frameworkId: string): boolean {
    return this.#frameworks.get(frameworkId)?.suppressed ?? false;
  }

  /** The dominant share of the framework's tasks in all its roles, without its offers and unweighted. */
  shareOf(frameworkId: string): number {
    const accounts = [...(this.#frameworks.get(frameworkId)?.accounts.values() ?? [])];
    const used = accounts.reduce((sum, account) => plus(sum, account.used), NOTHING);
    return dominantShare(used, this.#total);
  }

  /** How often a node has been examined: the measure of the allocator's work. */
  get examined(): number {
    return this.#examined;
  }

  #examine(node: NodeEntry, now: number, offers: Offer[]): void {
    this.#examined++;
    this.#waiting.delete(node);
    this.#idle.delete(node);
    this.#filterEnds.delete(node);
    const resources = minus(node.free, node.promised);
    if (!worthOffering(resources)) return;
    const { member: account, retryAt } = choose(
      this.#wanting.keys(),
      node.refusals,
      resources,
      this.#total,
      now,
    );
    const framework = account && this.#wanting.get(account);
    if (account === undefined || framework === undefined) {
      this.#idle.add(node);
      this.#filterEnds.set(node, retryAt);
      return;
    }
    const offer: Offer = {
      id: `${this.#idPrefix}-${++this.#offersMade}`,
      frameworkId: account.name,
      role: account.role.name,
      nodeId: node.id,
      resources,
      expiresAt: now + OFFER_TIMEOUT_MS,
    };
    const outstanding = { offer, node, account, framework };
    node.offers.add(outstanding);
    framework.offers.set(offer.id, outstanding);
    this.#expiries.set(outstanding, offer.expiresAt);
    this.#promise(outstanding, resources, plus);
    account.offersMade++;
    account.role.offersMade++;
    offers.push(offer);
  }

  /** The newest offers go first, as the oldest are the likeliest to have an accept under way. */
  #rescindExcess(node: NodeEntry): void {
    for (const outstanding of [...node.offers].reverse()) {
      if (covers(offerable(node), sumOf([...node.offers]))) return;
      this.#rescind(outstanding, 'taken');
    }
  }

  #timeOut(outstanding: Outstanding, now: number): void {
    const { framework, node } = outstanding;
    this.#rescind(outstanding, 'timeout');
    this.#refuse(outstanding, { resources: node.total, until: now, turn: ++this.#turns });
    if (framework.paused) return;
    framework.paused = true;
    framework.pauseMs = Math.min(Math.max(2 * framework.pauseMs, OFFER_TIMEOUT_MS), HOARDING_PAUSE_MAX_MS);
    this.#pauseEnds.set(framework, now + framework.pauseMs);
    this.#updateWanting(framework);
  }

  #rescind(outstanding: Outstanding, reason: Rescission['reason']): void {
    this.#end(outstanding);
    this.#rescinded.push({ offer: outstanding.offer, reason });
  }

  #end(outstanding: Outstanding): void {
    const { offer, node, framework } = outstanding;
    node.offers.delete(outstanding);
    framework.offers.delete(offer.id);
    this.#expiries.delete(outstanding);
    this.#promise(outstanding, offer.resources, minus);
    this.#changed.add(node);
  }

  #promise({ node, account }: Promised, resources: Amount, operation: typeof plus): void {
    node.promised = operation(node.promised, resources);
    this.#hold(account, resources, operation);
  }

  #hold(account: Account, resources: Amount, operation: typeof plus): void {
    account.held = operation(account.held, resources);
    account.role.held = operation(account.role.held, resources);
  }

  #held(frameworkId: string, offerIds: readonly string[]): Outstanding[] {
    const offers = this.#frameworks.get(frameworkId)?.offers;
    return [...new Set(offerIds)].flatMap((id) => offers?.get(id) ?? []);
  }

  #refuse({ node, account }: Promised, refusal: Refusal): void {
    const others = (node.refusals.get(account) ?? []).filter(
      ({ resources, until }) => until > refusal.until || !covers(refusal.resources, resources),
    );
    node.refusals.set(account, [...others, refusal].slice(-REFUSALS_PER_NODE_MAX));
    account.refusedNodes.add(node);
  }

  /** After a launch, shares alone decide again who is next on the node. */
  #forgetEndedRefusals(node: NodeEntry, now: number): void {
    for (const [account, refusals] of node.refusals) {
      const lasting = refusals.filter(({ until }) => until > now);
      if (lasting.length > 0) node.refusals.set(account, lasting);
      else {
        node.refusals.delete(account);
        account.refusedNodes.delete(node);
      }
    }
  }

  #clearFilters(framework: FrameworkEntry): void {
    for (const account of framework.accounts.values()) {
      for (const node of account.refusedNodes) {
        node.refusals.delete(account);
        if (this.#idle.delete(node)) this.#waiting.add(node);
      }
      account.refusedNodes.clear();
    }
  }

  #updateWanting(framework: FrameworkEntry): void {
    const wants = framework.connected && !framework.suppressed && !framework.paused;
    for (const [role, account] of framework.accounts) {
      if (!wants || !framework.roles.includes(role)) this.#wanting.delete(account);
      else if (!this.#wanting.has(account)) {
        this.#wanting.set(account, framework);
        for (const node of this.#idle) this.#waiting.add(node);
        this.#idle.clear();
      }
    }
  }

  #framework(id: string): FrameworkEntry {
    return this.#frameworks.getOrInsertComputed(id, () => ({
      roles: [],
      connected: false,
      suppressed: false,
      paused: false,
      pauseMs: 0,
      accounts: new Map(),
      offers: new Map(),
    }));
  }

  #account(frameworkId: string, role: string): Account {
    return this.#framework(frameworkId).accounts.getOrInsertComputed(role, () => ({
      name: frameworkId,
      role: this.#role(role),
      held: NOTHING,
      used: NOTHING,
      offersMade: 0,
      refusedNodes: new Set(),
    }));
  }

  #role(name: string): Role {
    return this.#roles.getOrInsertComputed(name, () => ({ name, weight: 1, held: NOTHING, offersMade: 0 }));
  }
}
