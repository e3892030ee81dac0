/**
 * One stream of a framework: the events that wait for its reader, and the statuses that wait for an acknowledgement.
 * Invariants: a task has at most one unacknowledged status on the stream; memory is bounded whatever the reader does.
 * Times are monotonic milliseconds.
 */
import { SwarmdError } from '../../../../base/errors.ts';
import { type FrameworkEvent, isTerminal, type LaunchStatus } from '../../../../model/frameworks/api.ts';
import {
  EVENTS_QUEUED_MAX,
  FRAMEWORK_HEARTBEAT_MS,
  STATUS_RETRY_MS,
  STATUS_RETRY_MS_MAX,
  STREAM_STALL_MS,
} from '../../../../model/frameworks/limits.ts';
import { Deadlines } from '../allocation/deadlines.ts';

type Update = LaunchStatus & { readonly uuid: string };

interface Delivery {
  readonly serviceId: string;
  /** The first is on the stream. There is at most one more for each state. */
  readonly unacknowledged: Update[];
  last: Update;
  retryMs: number;
}

export class Session {
  readonly frameworkId: string;
  readonly streamId: string;
  /** Why the stream has ended; null while it is open. */
  ended: SwarmdError | null = null;
  #events: FrameworkEvent[] = [];
  #read = 0;
  /** The queued events, in which each offer counts as one. */
  #weight = 0;
  #stalledSince: number | null = null;
  #heartbeatAt: number;
  readonly #deliveries = new Map<string, Delivery>();
  readonly #byUuid = new Map<string, Delivery>();
  readonly #retries = new Deadlines<Delivery>();

  constructor(frameworkId: string, streamId: string, now: number) {
    this.frameworkId = frameworkId;
    this.streamId = streamId;
    this.#heartbeatAt = now + FRAMEWORK_HEARTBEAT_MS;
    this.send({ kind: 'subscribed', frameworkId, streamId, heartbeatMs: FRAMEWORK_HEARTBEAT_MS });
  }

  /** The number of tasks with an unacknowledged status. */
  get unacknowledged(): number {
    return this.#byUuid.size;
  }

  get hasEvents(): boolean {
    return this.#weight > 0;
  }

  get nextRunAt(): number {
    return Math.min(this.#heartbeatAt, this.#retries.next);
  }

  send(event: FrameworkEvent): void {
    if (this.ended !== null) return;
    this.#events.push(event);
    this.#weight += weightOf(event);
    if (this.#weight > EVENTS_QUEUED_MAX) this.#endUnread();
  }

  /** The next event for the reader. */
  take(): FrameworkEvent | undefined {
    const event = this.#events[this.#read];
    if (event === undefined) return undefined;
    this.#weight -= weightOf(event);
    this.#stalledSince = null;
    if (++this.#read * 2 >= this.#events.length) {
      this.#events = this.#events.slice(this.#read);
      this.#read = 0;
    }
    return event;
  }

  end(reason: SwarmdError): void {
    this.ended ??= reason;
    this.#events = [];
    this.#read = this.#weight = 0;
  }

  /** Delivers a task's status, unless it says nothing new. */
  report(serviceId: string, status: Update, now: number): void {
    const known = this.#deliveries.get(serviceId);
    if (known !== undefined && !isNews(known.last, status)) return;
    const delivery = known ?? { serviceId, unacknowledged: [], last: status, retryMs: 0 };
    this.#deliveries.set(serviceId, delivery);
    delivery.last = status;
    const { unacknowledged } = delivery;
    // A health check may flap without end, so only its newest result waits.
    if (unacknowledged.length > 1 && unacknowledged.at(-1)?.state === status.state) unacknowledged.pop();
    if (unacknowledged.push(status) === 1) this.#transmit(delivery, STATUS_RETRY_MS, now);
  }

  /** Returns the id of the service if the status was terminal. */
  acknowledge(uuid: string, now: number): string | undefined {
    const delivery = this.#byUuid.get(uuid);
    const status = delivery?.unacknowledged.shift();
    if (delivery === undefined || status === undefined) return undefined;
    this.#byUuid.delete(uuid);
    this.#retries.delete(delivery);
    this.#transmit(delivery, STATUS_RETRY_MS, now);
    if (!isTerminal(status.state)) return undefined;
    this.#deliveries.delete(delivery.serviceId);
    return delivery.serviceId;
  }

  /** Repeats statuses, sends a heartbeat, and ends a stream that is not read. */
  run(now: number): void {
    for (let due; (due = this.#retries.takeDue(now)) !== undefined;)
      this.#transmit(due, Math.min(2 * due.retryMs, STATUS_RETRY_MS_MAX), now);
    if (now >= this.#heartbeatAt) {
      this.#heartbeatAt = now + FRAMEWORK_HEARTBEAT_MS;
      this.send({ kind: 'heartbeat' });
    }
    if (this.hasEvents && now - (this.#stalledSince ??= now) >= STREAM_STALL_MS) this.#endUnread();
  }

  #transmit(delivery: Delivery, retryMs: number, now: number): void {
    const [status] = delivery.unacknowledged;
    if (status === undefined) return;
    delivery.retryMs = retryMs;
    this.#byUuid.set(status.uuid, delivery);
    this.#retries.set(delivery, now + retryMs);
    this.send({ kind: 'status', status });
  }

  #endUnread(): void {
    this.end(new SwarmdError('RESOURCE_EXHAUSTED', 'the stream is not being read; subscribe again'));
  }
}

function weightOf(event: FrameworkEvent): number {
  return event.kind === 'offers' ? event.offers.length : 1;
}

/** A task that has ended reads as `starting` until its outcome is stored, and a status never goes back. */
function isNews(last: Update, status: Update): boolean {
  if (isTerminal(last.state) || status.state === 'starting') return false;
  return last.state !== status.state || last.healthy !== status.healthy;
}
