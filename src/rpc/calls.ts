/**
 * The outgoing and incoming calls of one connection.
 *
 * Invariants:
 * - Every outgoing call settles exactly once: response, error, timeout, cancellation or connection loss.
 * - Every incoming call gets exactly one response, or none if it was cancelled.
 * - At most `callsInFlightMax` calls are in flight in each direction.
 */
import type { Clock } from '../base/clock.ts';
import { errorMessage, invalidArgument, SwarmdError } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import { ok, type Result, refuse } from '../base/result.ts';
import {
  type EncodedRecord,
  encodeRecord,
  isMethodName,
  type OutgoingRecord,
  type WireError,
} from './frame.ts';
import type { RpcCallHandler, RpcCallOptions, RpcConnection } from './types.ts';
import {
  limitReached,
  cancelled,
  escalateAssertion,
  fromWireError,
  tooLarge,
  toWireError,
} from './wire-error.ts';

/** What the call tables need from their connection. */
export interface CallLink {
  readonly clock: Clock;
  readonly log: Logger;
  /** Describes the peer in error messages. */
  readonly peerName: string;
  readonly callsInFlightMax: number;
  readonly sendMessageBytesMax: number;
  readonly sendBytesMax: number;
  /** Whether unsent bytes reached `sendBytesMax`. */
  isFull(): boolean;
  post(record: EncodedRecord): void;
}

interface PendingCall {
  settle(outcome: Result<unknown, SwarmdError>): void;
}

/** Encodes a record and enforces the size limit; `what` describes it in the error. */
export function encodeWithin(
  record: OutgoingRecord,
  what: string,
  bytesMax: number,
): Result<EncodedRecord, SwarmdError> {
  let encoded: EncodedRecord;
  try {
    encoded = encodeRecord(record);
  } catch (cause) {
    const message = `${what} is not plain data and cannot be sent: ${errorMessage(cause)}`;
    return refuse(new SwarmdError('INVALID_ARGUMENT', message, { cause }));
  }
  if (encoded.bytes > bytesMax) return refuse(tooLarge(what, encoded.bytes, bytesMax));
  return ok(encoded);
}

/** Calls sent to the peer that await a response. */
export class OutgoingCalls {
  readonly #link: CallLink;
  readonly #pending = new Map<number, PendingCall>();
  #lastId = 0;

  constructor(link: CallLink) {
    this.#link = link;
  }

  /** Sends a call and settles with its outcome. */
  async call(method: string, params: unknown, options: RpcCallOptions): Promise<unknown> {
    const { signal, timeoutMs } = options;
    const link = this.#link;
    const what = `call "${method}" to ${link.peerName}`;
    if (signal.aborted) throw cancelled(signal, what);
    if (!isMethodName(method)) throw invalidArgument(`${what} has an invalid method name`);
    if (this.#pending.size >= link.callsInFlightMax) {
      throw limitReached(
        `${what} was not sent, too many calls are in flight`,
        'callsInFlightMax',
        link.callsInFlightMax,
      );
    }
    if (link.isFull()) {
      throw limitReached(
        `${what} was not sent, too many bytes are unsent`,
        'sendBytesMax',
        link.sendBytesMax,
      );
    }
    const id = this.#lastId + 1;
    const encoded = encodeWithin({ kind: 'call', id, method, params }, what, link.sendMessageBytesMax);
    if (!encoded.ok) throw encoded.reason;
    this.#lastId = id;
    link.post(encoded.value);
    return this.#wait(id, what, signal, timeoutMs);
  }

  #wait(id: number, what: string, signal: AbortSignal, timeoutMs: number | undefined): Promise<unknown> {
    const link = this.#link;
    return new Promise((resolve, reject) => {
      const settle = (outcome: Result<unknown, SwarmdError>): void => {
        this.#pending.delete(id);
        timer?.cancel();
        signal.removeEventListener('abort', onAbort);
        if (outcome.ok) resolve(outcome.value);
        else reject(outcome.reason);
      };
      const cancel = (error: SwarmdError): void => {
        link.post(encodeRecord({ kind: 'cancel', id }));
        settle(refuse(error));
      };
      const onAbort = (): void => cancel(cancelled(signal, what));
      const timer =
        timeoutMs === undefined
          ? null
          : link.clock.setTimer(timeoutMs, () => {
              cancel(new SwarmdError('TIMEOUT', `${what} timed out after ${timeoutMs} ms`));
            });
      signal.addEventListener('abort', onAbort, { once: true });
      this.#pending.set(id, { settle });
    });
  }

  /** Handles a response; false if no call with this id was ever sent. */
  onResponse(id: number, value: unknown): boolean {
    this.#pending.get(id)?.settle(ok(value));
    return id <= this.#lastId;
  }

  /** Handles an error response; false if no call with this id was ever sent. */
  onError(id: number, error: WireError): boolean {
    this.#pending.get(id)?.settle(refuse(fromWireError(error)));
    return id <= this.#lastId;
  }

  /** Rejects every pending call, when the connection closes. */
  failAll(error: SwarmdError): void {
    for (const call of [...this.#pending.values()]) call.settle(refuse(error));
  }
}

/** Calls from the peer whose handlers are running. */
export class IncomingCalls {
  readonly #link: CallLink;
  readonly #handlers: Readonly<Record<string, RpcCallHandler>>;
  readonly #connection: RpcConnection;
  readonly #running = new Map<number, AbortController>();
  #lastId = 0;

  constructor(link: CallLink, handlers: Readonly<Record<string, RpcCallHandler>>, connection: RpcConnection) {
    this.#link = link;
    this.#handlers = handlers;
    this.#connection = connection;
  }

  /** Starts the handler of a call; false if the peer reused an id. */
  onCall(id: number, method: string, params: unknown): boolean {
    if (id <= this.#lastId) return false;
    this.#lastId = id;
    const { callsInFlightMax } = this.#link;
    if (this.#running.size >= callsInFlightMax) {
      this.#respondWithError(
        id,
        limitReached(`call "${method}" was not served`, 'callsInFlightMax', callsInFlightMax),
      );
      return true;
    }
    const handler = Object.hasOwn(this.#handlers, method) ? this.#handlers[method] : undefined;
    if (handler === undefined) {
      this.#respondWithError(
        id,
        invalidArgument(`this node serves no call "${method}"; it may run another version`),
      );
      return true;
    }
    const controller = new AbortController();
    this.#running.set(id, controller);
    void this.#run(id, method, params, handler, controller.signal);
    return true;
  }

  async #run(
    id: number,
    method: string,
    params: unknown,
    handler: RpcCallHandler,
    signal: AbortSignal,
  ): Promise<void> {
    try {
      const value = await handler(params, { connection: this.#connection, signal });
      if (!signal.aborted) this.#respond(id, method, value);
    } catch (error) {
      escalateAssertion(error);
      if (!signal.aborted) this.#respondWithError(id, error);
      if (!(error instanceof SwarmdError) && !signal.aborted) {
        this.#link.log.error('a call handler failed', { method, error });
      }
    } finally {
      this.#running.delete(id);
    }
  }

  #respond(id: number, method: string, value: unknown): void {
    const link = this.#link;
    if (link.isFull()) {
      this.#respondWithError(
        id,
        limitReached(
          `the response to "${method}" was not sent, too many bytes are unsent`,
          'sendBytesMax',
          link.sendBytesMax,
        ),
      );
      return;
    }
    const encoded = encodeWithin(
      { kind: 'response', id, value },
      `the response to "${method}"`,
      link.sendMessageBytesMax,
    );
    if (encoded.ok) link.post(encoded.value);
    else this.#respondWithError(id, encoded.reason);
  }

  #respondWithError(id: number, error: unknown): void {
    this.#link.post(encodeRecord({ kind: 'call-error', id, error: toWireError(error) }));
  }

  /** Aborts the handler's signal. The call counts as in flight until the handler settles. */
  onCancel(id: number): void {
    this.#running.get(id)?.abort(new SwarmdError('CANCELLED', 'the caller cancelled the call'));
  }

  /** Aborts every handler's signal, when the connection closes. */
  abortAll(error: SwarmdError): void {
    for (const controller of this.#running.values()) controller.abort(error);
  }
}
