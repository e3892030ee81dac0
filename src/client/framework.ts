/**
 * The client of a framework: one subscription that outlives broken connections and leaders, and the calls on it.
 *
 * Invariants:
 * 1. Once it has an id, it resumes only that framework, so it never recreates one that was removed.
 * 2. A call whose outcome is unknown ends its stream, so a `subscribed` event always follows a call that returned false.
 *
 * It uses nothing that Node 20 lacks, because programs that were written for 0.4.0 may run there.
 */
import { Backoff } from '../base/backoff.ts';
import { type Clock, systemClock, type Timer } from '../base/clock.ts';
import { type ErrorCode, SwarmdError } from '../base/errors.ts';
import { type Random, systemRandom } from '../base/random.ts';
import { connectApi, type Connection, type Transport } from '../http/client.ts';
import type { ApiClient, ApiMethod, ApiParams } from '../model/api.ts';
import type { FrameworkEvent, Launch, StreamRef, SubscribeParams } from '../model/frameworks/api.ts';

/** How long a manager may take to answer a subscription or a call. */
const ANSWER_TIMEOUT_MS = 20_000;
/** A stream that is silent for this many heartbeat periods is given up. */
const MISSED_HEARTBEATS_MAX = 2;

/** Failures that another manager, or the same one later, may not have. */
const PASSING: readonly ErrorCode[] = [
  'UNAVAILABLE',
  'NO_LEADER',
  'NOT_A_MANAGER',
  'OUTCOME_UNKNOWN',
  'TIMEOUT',
  'CANCELLED',
];

export interface FrameworkOptions extends SubscribeParams {
  /** Managers, which are tried in turn: `unix:///path/to/swarmd.sock` or `tcp://host:port`. */
  readonly hosts: readonly string[];
  readonly token?: string | undefined;
  readonly transport?: Transport | undefined;
  /** Told of each failed or broken subscription, before the next host is tried. */
  readonly onRetry?: (error: SwarmdError, host: string) => void;
}

/** A connection to one manager. */
export type FrameworkConnection = Pick<Connection, 'call' | 'serviceLogs' | 'subscribe' | 'close'>;

export interface FrameworkDependencies {
  readonly clock: Clock;
  readonly random: Random;
  connect(host: string): FrameworkConnection;
}

interface Stream {
  readonly api: FrameworkConnection;
  readonly end: AbortController;
  ref?: StreamRef;
}

/**
 * Iterate over {@link events} and answer them. Each call resolves to false if the stream broke, in which case it may or
 * may not have taken effect. It throws a SwarmdError if the request itself is refused.
 */
export class Framework {
  readonly #options: FrameworkOptions;
  readonly #dependencies: FrameworkDependencies;
  readonly #closed = new AbortController();
  #id: string | undefined;
  #stream: Stream | undefined;
  #isTearingDown = false;

  constructor(options: FrameworkOptions, dependencies?: FrameworkDependencies) {
    if (options.hosts.length === 0)
      throw new SwarmdError('INVALID_ARGUMENT', 'a framework needs the address of at least one manager');
    this.#options = options;
    this.#id = options.frameworkId;
    this.#dependencies = dependencies ?? {
      clock: systemClock(),
      random: systemRandom(),
      connect: (host) => connectApi(host, options.transport, options.token),
    };
  }

  /** Known from the first `subscribed` event on. */
  get id(): string | undefined {
    return this.#id;
  }

  /** The connection of the current stream, for other calls and for logs. */
  get api(): Pick<ApiClient, 'call' | 'serviceLogs'> {
    return this.#current().api;
  }

  /**
   * Subscribes, and subscribes again whenever the stream breaks. Each `subscribed` event voids all earlier offers and
   * ends suppression. It ends after `close` or `teardown`. It throws if the subscription is refused, the framework was
   * removed (NOT_FOUND), or another process took it over (CONFLICT).
   */
  async *events(): AsyncGenerator<Exclude<FrameworkEvent, { kind: 'heartbeat' }>, void> {
    if (this.#stream !== undefined)
      throw new SwarmdError('FAILED_PRECONDITION', 'the events of a framework can be read only once');
    const { hosts, onRetry } = this.#options;
    const backoff = new Backoff(this.#dependencies);
    const { signal } = this.#closed;
    for (let attempt = 0; !signal.aborted; attempt++) {
      const host = hosts[attempt % hosts.length] ?? '';
      const stream: Stream = { api: this.#dependencies.connect(host), end: new AbortController() };
      this.#stream = stream;
      try {
        yield* this.#read(stream, backoff);
      } catch (error) {
        if (signal.aborted || (this.#isTearingDown && hasCode(error, ['NOT_FOUND']))) return;
        if (!hasCode(error, [...PASSING, 'RESOURCE_EXHAUSTED'])) throw error;
        onRetry?.(error, host);
      } finally {
        stream.end.abort();
        stream.api.close();
      }
      await backoff.wait(signal);
    }
  }

  /** Launches tasks on offers of one node, and declines the rest for `refuseMs`. A failed launch comes back as a status. */
  accept(offerIds: readonly string[], launches: readonly Launch[], refuseMs?: number): Promise<boolean> {
    return this.#call('framework.accept', {
      offerIds,
      launches,
      ...(refuseMs !== undefined && { refuseMs }),
    });
  }

  decline(offerIds: readonly string[], refuseMs?: number): Promise<boolean> {
    return this.#call('framework.decline', { offerIds, ...(refuseMs !== undefined && { refuseMs }) });
  }

  /** Stops offers until `revive` or the next subscription. */
  suppress(): Promise<boolean> {
    return this.#call('framework.suppress', {});
  }

  /** Resumes offers, including those that were declined. */
  revive(): Promise<boolean> {
    return this.#call('framework.revive', {});
  }

  kill(name: string): Promise<boolean> {
    return this.#call('framework.kill', { name });
  }

  /** Confirms statuses. Store what they mean first: an acknowledged end is not sent again. */
  acknowledge(...uuids: readonly string[]): Promise<boolean> {
    return this.#call('framework.acknowledge', { uuids });
  }

  /** Asks for the last status of the named tasks, or of all. */
  reconcile(names?: readonly string[]): Promise<boolean> {
    return this.#call('framework.reconcile', names === undefined ? {} : { names });
  }

  /** Removes the framework and its tasks, and ends {@link events}. */
  async teardown(): Promise<boolean> {
    this.#isTearingDown = true;
    const isDone = await this.#call('framework.teardown', {});
    if (isDone) this.close();
    return isDone;
  }

  /** Disconnects. The tasks run on for the failover timeout. */
  close(): void {
    this.#closed.abort();
    this.#stream?.end.abort();
  }

  async *#read(stream: Stream, backoff: Backoff): ReturnType<Framework['events']> {
    const { name, roles, failoverTimeoutMs } = this.#options;
    const params = {
      name,
      ...(this.#id !== undefined && { frameworkId: this.#id }),
      ...(roles !== undefined && { roles }),
      ...(failoverTimeoutMs !== undefined && { failoverTimeoutMs }),
    };
    const { signal } = stream.end;
    let silenceMs = ANSWER_TIMEOUT_MS;
    let timer = this.#endAfter(stream, silenceMs);
    try {
      for await (const event of stream.api.subscribe(params, { signal })) {
        // The time that the consumer takes is not the manager's silence.
        timer.cancel();
        if (signal.aborted) break;
        if (event.kind === 'subscribed') {
          this.#id = event.frameworkId;
          stream.ref = { frameworkId: event.frameworkId, streamId: event.streamId };
          silenceMs = MISSED_HEARTBEATS_MAX * event.heartbeatMs;
        } else backoff.succeeded();
        if (event.kind !== 'heartbeat') yield event;
        if (signal.aborted) break;
        timer = this.#endAfter(stream, silenceMs);
      }
    } finally {
      timer.cancel();
    }
    throw signal.reason instanceof SwarmdError
      ? signal.reason
      : new SwarmdError('UNAVAILABLE', 'the manager ended the subscription');
  }

  async #call<M extends ApiMethod>(method: M, params: Omit<ApiParams<M>, keyof StreamRef>): Promise<boolean> {
    const stream = this.#current();
    const { signal } = stream.end;
    if (stream.ref === undefined || signal.aborted) return false;
    const timer = this.#endAfter(stream, ANSWER_TIMEOUT_MS);
    try {
      await stream.api.call(method, { ...params, ...stream.ref } as ApiParams<M>, { signal });
      return true;
    } catch (error) {
      // The stream says why it was closed. Subscribing again now could take the framework back from its successor.
      if (hasCode(error, ['FAILED_PRECONDITION']) && error.details['reason'] === 'stream') return false;
      if (!hasCode(error, PASSING)) throw error;
      stream.end.abort(error);
      return false;
    } finally {
      timer.cancel();
    }
  }

  #endAfter({ end }: Stream, ms: number): Timer {
    return this.#dependencies.clock.setTimer(ms, () =>
      end.abort(new SwarmdError('TIMEOUT', `the manager has not answered for ${ms / 1000} s`)),
    );
  }

  #current(): Stream {
    if (this.#stream !== undefined) return this.#stream;
    throw new SwarmdError(
      'FAILED_PRECONDITION',
      'the framework is not subscribed; iterate over events() first',
    );
  }
}

function hasCode(error: unknown, codes: readonly ErrorCode[]): error is SwarmdError {
  return error instanceof SwarmdError && codes.includes(error.code);
}
