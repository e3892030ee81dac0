/** Decides when the dispatcher's core is flushed, and hands the sets to the sessions' writer. */
import type { Clock, Timer } from '../../../base/clock.ts';
import type { NodeId } from '../../../model/ids.ts';
import type { StateView } from '../../state/view.ts';
import { BroadcastPace } from './core/pace.ts';
import type { DispatcherCore } from './core/sessions.ts';
import type { OpenSession, SessionWriter } from './session-writer.ts';

export interface FlusherDependencies {
  readonly view: StateView;
  readonly clock: Clock;
  readonly core: DispatcherCore;
  readonly writer: SessionWriter;
  readonly sessions: ReadonlyMap<NodeId, OpenSession>;
  /** Aborts when the term ends. */
  readonly signal: AbortSignal;
}

export class Flusher {
  readonly #dependencies: FlusherDependencies;
  readonly #pace = new BroadcastPace();
  #isPlanned = false;
  /** Set while a flush is being delayed. */
  #timer: Timer | null = null;
  /** Null once the core has published the state that the term began with. */
  preparing: Promise<void> | null;

  constructor(dependencies: FlusherDependencies) {
    this.#dependencies = dependencies;
    this.preparing = dependencies.core.prepare() ? null : this.#prepare();
    dependencies.signal.addEventListener('abort', () => this.#timer?.cancel(), { once: true });
  }

  /** A large state takes seconds, in which the leader must answer calls. */
  async #prepare(): Promise<void> {
    const { core, signal } = this.#dependencies;
    do await new Promise((resolve) => setImmediate(resolve));
    while (!signal.aborted && !core.prepare());
    this.preparing = null;
    this.soon();
  }

  soon(): void {
    if (this.#isPlanned || this.preparing !== null) return;
    this.#isPlanned = true;
    setImmediate(() => {
      this.#isPlanned = false;
      if (this.#dependencies.signal.aborted) return;
      const { clock } = this.#dependencies;
      const nowMs = clock.monotonicMs();
      const nextMs = nowMs < this.#pace.heldUntilMs ? this.#pace.heldUntilMs : this.#flush(nowMs);
      this.#timer?.cancel();
      this.#timer = nextMs === null ? null : clock.setTimer(nextMs - nowMs, () => this.soon());
    });
  }

  /** Returns when the pending broadcast is due; null if there is none. */
  #flush(nowMs: number): number | null {
    const { view, core, writer, sessions } = this.#dependencies;
    // Backpressure: a worker with queued messages gets its changes later, coalesced into one set.
    const accepts = (nodeId: NodeId): boolean => sessions.get(nodeId)?.queue.length === 0;
    const { isUrgent } = core;
    const broadcast = nowMs >= this.#pace.nextMs(isUrgent);
    const sets = core.flush(view, accepts, broadcast);
    for (const { nodeId, sessionId, messages } of sets) {
      const session = sessions.get(nodeId);
      if (session === undefined || session.id !== sessionId) continue;
      for (const message of messages) writer.sendSet(session, message);
    }
    if (broadcast) this.#pace.recordBroadcast(nowMs, sets.length, isUrgent);
    const tasks = sets.reduce((sum, set) => sum + set.tasks, 0);
    this.#pace.recordTasks(nowMs, tasks, sessions.size);
    return core.isBehind ? this.#pace.nextMs(core.isUrgent) : null;
  }
}
