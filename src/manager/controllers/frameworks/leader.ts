/**
 * Drives the {@link Broker} for one term of leadership: its timer, its writes and the readers of its streams.
 * Invariant: while the cluster has no framework, there is no broker and no timer.
 */
import type { Clock, Timer } from '../../../base/clock.ts';
import { SwarmdError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import { tally } from '../../../base/tally.ts';
import type { FrameworkEvent } from '../../../model/frameworks/api.ts';
import type { Framework } from '../../../model/frameworks/objects.ts';
import { newId } from '../../../model/ids.ts';
import type { MetricValues } from '../../../model/metrics.ts';
import type { ApiContext } from '../../calls/context.ts';
import { proposeAll } from '../../state/propose-all.ts';
import { withAudit } from '../../records/audit/changes.ts';
import type { Action, Change } from '../../state/actions.ts';
import { Broker, type Time } from './core/broker.ts';
import type { Session } from './core/session.ts';

/** An open stream. */
export interface Subscription {
  /** Rejects when the stream has ended. */
  next(): Promise<FrameworkEvent>;
  /** @param hasLeft the framework closed the stream, and not a manager. */
  close(hasLeft: boolean): void;
}

const WRITE_RETRY_MS = 100;

export function leaderChanged(): SwarmdError {
  return new SwarmdError('UNAVAILABLE', 'the leader changed; subscribe again');
}

export class FrameworkLeader {
  readonly #context: ApiContext;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #abort = new AbortController();
  readonly #readers = new Map<Session, () => void>();
  readonly #subscribing = new Map<string, number>();
  readonly #counts = { offered: 0, rescinded: 0 };
  #broker: Broker | null = null;
  #timer: Timer | null = null;
  #runAt = Infinity;
  #writing: Promise<void> | null = null;
  #retryAt = 0;

  constructor(context: ApiContext, { clock, log }: { readonly clock: Clock; readonly log: Logger }) {
    this.#context = context;
    this.#clock = clock;
    this.#log = log;
    this.changed([]);
  }

  /** Aborts when this term ends. */
  get ended(): AbortSignal {
    return this.#abort.signal;
  }

  changed(changes: readonly Change[]): void {
    const { view, random } = this.#context;
    if (this.#broker !== null) this.use((broker, now) => broker.changed(changes, now));
    else if (view.count('framework') > 0) {
      this.#broker = new Broker(view, newId(random), this.#now());
      this.#runBy(0);
    }
  }

  /** Call it after a use of the broker outside {@link FrameworkLeader.use}. */
  wake(): void {
    this.#runBy(0);
  }

  /** @see Broker.planned */
  planned(index: number): void {
    if (this.#broker !== null) this.use((broker) => broker.planned(index));
  }

  /** Runs `work` on the broker, and then whatever that made due. Call it only for a stored framework. */
  use<T>(work: (broker: Broker, now: Time) => T): T {
    if (this.#broker === null) throw leaderChanged();
    this.#runBy(0);
    return work(this.#broker, this.#now());
  }

  /** Opens a stream of the framework that `store` commits. It does not expire meanwhile. */
  async subscribe(name: string, store: () => Promise<Framework>): Promise<Subscription> {
    tally(this.#subscribing, name, 1);
    try {
      const framework = await store();
      const streamId = newId(this.#context.random);
      this.#log.info('framework subscribed', { framework: name });
      return this.use((broker, now) => this.#subscription(broker, broker.attach(framework, streamId, now)));
    } finally {
      tally(this.#subscribing, name, -1);
      this.#runBy(0);
    }
  }

  metrics(): MetricValues {
    const views = [...this.#context.view.all('framework')].flatMap((one) => this.#broker?.viewOf(one) ?? []);
    return {
      swarmd_framework_connected: views.map(({ name, isConnected }) => [Number(isConnected), name]),
      swarmd_framework_tasks: views.map(({ name, tasks }) => [tasks, name]),
      swarmd_framework_dominant_share: views.map(({ name, dominantShare }) => [dominantShare, name]),
      swarmd_framework_outstanding_offers: views.map(({ name, offers }) => [offers, name]),
      swarmd_framework_unacknowledged_tasks: views.map(({ name, unacknowledged }) => [unacknowledged, name]),
      swarmd_framework_offers_total: this.#counts.offered,
      swarmd_framework_rescinded_offers_total: this.#counts.rescinded,
    };
  }

  async stop(): Promise<void> {
    this.#abort.abort(leaderChanged());
    this.#broker = null;
    this.#timer?.cancel();
    for (const session of this.#readers.keys()) session.end(leaderChanged());
    this.#wakeReaders();
    await this.#writing;
  }

  #subscription(broker: Broker, session: Session): Subscription {
    let resume = (): void => {};
    this.#readers.set(session, () => resume());
    return {
      async next() {
        for (;;) {
          if (session.ended !== null) throw session.ended;
          const event = session.take();
          if (event !== undefined) return event;
          await new Promise<void>((resolve) => {
            resume = resolve;
          });
        }
      },
      close: (hasLeft) => {
        broker.detach(session, hasLeft, this.#now());
        this.#readers.delete(session);
        resume();
        this.#runBy(0);
      },
    };
  }

  #now(): Time {
    return { wallMs: this.#clock.nowMs(), monotonicMs: this.#clock.monotonicMs() };
  }

  #runBy(monotonicMs: number): void {
    if (this.#broker === null || monotonicMs >= this.#runAt) return;
    this.#timer?.cancel();
    this.#runAt = monotonicMs;
    this.#timer = this.#clock.setTimer(Math.ceil(monotonicMs - this.#clock.monotonicMs()), () => this.#run());
  }

  #run(): void {
    this.#runAt = Infinity;
    const [broker, now] = [this.#broker, this.#now()];
    if (broker === null) return;
    const { offered, rescinded } = broker.run(now);
    this.#counts.offered += offered;
    this.#counts.rescinded += rescinded;
    this.#wakeReaders();
    if (this.#context.view.count('framework') === 0) this.#broker = null;
    this.#runBy(broker.nextRunAt(now));
    if (now.monotonicMs < this.#retryAt) this.#runBy(this.#retryAt);
    else if (this.#writing === null) {
      const actions = broker.writes(now, (name) => this.#subscribing.has(name));
      if (actions.length > 0) this.#writing = this.#write(actions);
    }
  }

  #wakeReaders(): void {
    for (const [session, wake] of this.#readers) if (session.hasEvents || session.ended !== null) wake();
  }

  /** Whatever is not applied is among the next writes again. */
  async #write(actions: readonly Action[]): Promise<void> {
    // Only an expiry is worth an audit record.
    const expiries = actions.filter(({ kind }) => kind === 'delete');
    const interruption = await (expiries.length === 0
      ? proposeAll(this.#context.proposer, actions, this.ended)
      : proposeAll(withAudit(this.#context, 'framework.remove').proposer, expiries, this.ended));
    if (interruption !== null) this.#retryAt = this.#clock.monotonicMs() + WRITE_RETRY_MS;
    this.#writing = null;
    this.#runBy(0);
  }
}
