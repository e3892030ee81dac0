/**
 * Follows the store while someone watches, and hands each watcher its messages.
 * Invariants:
 * 1. The rows of all audiences are those of one state: a watcher joins only right after a flush.
 * 2. A watcher has at most {@link QUEUE_MAX} messages waiting. One that falls further behind gets all rows again.
 */
import type { Clock, Timer } from '../../../base/clock.ts';
import { deepEqual } from '../../../base/deep-equal.ts';
import type { Caller } from '../../../model/access/caller.ts';
import { type SummarySelection, WATCH_HEARTBEAT_MS, type WatchMessage } from '../../../model/summary/api.ts';
import type { RaftStatus } from '../../../raft/types.ts';
import type { Change } from '../../state/actions.ts';
import type { StoreStateMachine } from '../../state/state-machine.ts';
import { Affected, NetChanges } from './affected.ts';
import { Audience, audienceKey, NO_UPDATE, type Update } from './audience.ts';
import { type Measurements, Rows } from './rows.ts';

/** How long the first change after a quiet period waits for those that follow from it. */
export const GATHER_MS = 50;
/** The least time between two batches of changes. */
export const BATCH_MS = 250;
/** How often the leader and the conditions that depend on time are checked. */
export const TICK_MS = 1_000;
export const QUEUE_MAX = 16;

export interface BroadcastDependencies {
  readonly clock: Clock;
  readonly stateMachine: Pick<StoreStateMachine, 'store' | 'subscribe'>;
  status(): RaftStatus;
  /** Building rows failed, so they can no longer be trusted. */
  onFailure(error: unknown): void;
}

export interface Watcher {
  /** The next message; undefined if there is none yet. */
  take(): WatchMessage | undefined;
  leave(): void;
}

interface Mailbox {
  /** Null: the next message has all rows. */
  queue: WatchMessage[] | null;
  wake(): void;
}

interface Group {
  readonly audience: Audience;
  readonly mailboxes: Set<Mailbox>;
  sentAtMs: number;
  /** The message with all rows, for watchers who join at about the same time. */
  first: WatchMessage | null;
}

export class Broadcast {
  readonly #dependencies: BroadcastDependencies;
  readonly #groups = new Map<string, Group>();
  readonly #changes = new NetChanges();
  readonly #unsubscribe: () => void;
  #status: RaftStatus;
  #rows: Rows;
  #measurements: Measurements = {};
  readonly #remeasured = new Set<string>();
  #wasReplaced = false;
  #flushedAtMs = -Infinity;
  #timer: Timer | null = null;
  #isChangeDue = false;

  constructor(dependencies: BroadcastDependencies) {
    this.#dependencies = dependencies;
    this.#status = dependencies.status();
    this.#rows = this.#newRows();
    this.#unsubscribe = dependencies.stateMachine.subscribe((changes) => this.#changed(changes));
    this.#schedule(TICK_MS);
  }

  stop(): void {
    this.#unsubscribe();
    this.#timer?.cancel();
  }

  /** `wake` is called when there is a message to take. */
  join(caller: Caller, selection: SummarySelection, wake: () => void): Watcher {
    this.#flush();
    const key = audienceKey(caller, selection);
    const group = this.#groups.getOrInsertComputed(key, () => {
      const audience = new Audience(this.#dependencies.stateMachine.store, caller, selection);
      audience.load(this.#rows);
      return { audience, mailboxes: new Set(), sentAtMs: this.#flushedAtMs, first: null };
    });
    const mailbox: Mailbox = { queue: null, wake };
    group.mailboxes.add(mailbox);
    return {
      take: () => {
        if (mailbox.queue !== null) return mailbox.queue.shift();
        mailbox.queue = [];
        if (group.first === null || this.#dependencies.clock.nowMs() - group.first.atMs > TICK_MS)
          group.first = this.#messageOf(group.audience.everything());
        return group.first;
      },
      leave: () => {
        if (group.mailboxes.delete(mailbox) && group.mailboxes.size === 0) this.#groups.delete(key);
      },
    };
  }

  /** They reach the rows with the next flush. */
  setMeasurements(next: Measurements): void {
    const last = this.#measurements;
    for (const id of Object.keys({ ...last, ...next }))
      if (!deepEqual(last[id], next[id])) this.#remeasured.add(id);
    this.#measurements = next;
  }

  #newRows(): Rows {
    const { clock, stateMachine } = this.#dependencies;
    return new Rows({
      view: stateMachine.store,
      nowMs: () => clock.nowMs(),
      raftStatus: () => this.#status,
      measurements: () => this.#measurements,
    });
  }

  /** Runs in the apply loop, so it only takes notes. */
  #changed(changes: readonly Change[] | null): void {
    if (changes === null) this.#wasReplaced = true;
    else for (const change of changes) this.#changes.add(change);
    if (this.#isChangeDue) return;
    this.#isChangeDue = true;
    const sinceMs = this.#dependencies.clock.monotonicMs() - this.#flushedAtMs;
    this.#schedule(Math.max(GATHER_MS, BATCH_MS - sinceMs));
  }

  #schedule(delayMs: number): void {
    this.#timer?.cancel();
    this.#timer = this.#dependencies.clock.setTimer(delayMs, () => this.#flush());
  }

  #flush(): void {
    try {
      this.#sendChanges();
    } catch (error) {
      this.#dependencies.onFailure(error);
    }
  }

  #sendChanges(): void {
    const { clock, status } = this.#dependencies;
    const lastLeader = this.#status.leaderId;
    this.#status = status();
    this.#flushedAtMs = clock.monotonicMs();
    this.#isChangeDue = false;
    this.#schedule(TICK_MS);
    const changes = this.#changes.take();
    if (this.#wasReplaced) {
      this.#reload();
      return;
    }
    const hasLeaderChanged = lastLeader !== this.#status.leaderId;
    const affected = this.#affectedBy(changes, hasLeaderChanged);
    this.#rows.forget(affected.nodes, affected.services);
    for (const group of this.#groups.values()) {
      const update = group.audience.update(this.#rows, changes, affected);
      const isDue = hasLeaderChanged || this.#flushedAtMs - group.sentAtMs >= WATCH_HEARTBEAT_MS - TICK_MS;
      if (update !== null || isDue) this.#send(group, this.#messageOf(update ?? NO_UPDATE));
    }
  }

  #affectedBy(changes: readonly Change[], hasLeaderChanged: boolean): Affected {
    const { store } = this.#dependencies.stateMachine;
    const affected = new Affected(store, changes);
    for (const id of this.#rows.outdatedServices(affected.hasNodeChanged)) affected.services.add(id);
    for (const id of this.#remeasured) affected.services.add(id);
    this.#remeasured.clear();
    if (hasLeaderChanged)
      for (const { id, manager } of store.all('node')) if (manager !== undefined) affected.nodes.add(id);
    return affected;
  }

  /** A snapshot has replaced the state. */
  #reload(): void {
    this.#wasReplaced = false;
    this.#rows = this.#newRows();
    for (const group of this.#groups.values()) {
      group.audience.load(this.#rows);
      this.#send(group, null);
    }
  }

  /** Null sends all rows. */
  #send(group: Group, message: WatchMessage | null): void {
    group.first = null;
    group.sentAtMs = this.#flushedAtMs;
    for (const mailbox of group.mailboxes) {
      if (message === null || mailbox.queue?.length === QUEUE_MAX) mailbox.queue = null;
      else mailbox.queue?.push(message);
      mailbox.wake();
    }
  }

  #messageOf(update: Update): WatchMessage {
    return { ...update, atMs: this.#dependencies.clock.nowMs(), hasLeader: this.#status.leaderId !== null };
  }
}
