/** Tracks in-flight requests and gives each an abort signal. */
import type { ServerResponse } from 'node:http';
import { SwarmdError } from '../base/errors.ts';

export class ActiveRequests {
  readonly #open = new Set<AbortController>();
  readonly #byResponse = new WeakMap<ServerResponse, AbortController>();
  #closed = false;

  /** A signal that aborts when the client disconnects before the response is sent, or when the server stops. */
  signalOf(response: ServerResponse): AbortSignal {
    const known = this.#byResponse.get(response);
    if (known !== undefined) return known.signal;
    const request = new AbortController();
    this.#byResponse.set(response, request);
    this.#open.add(request);
    if (this.#closed) request.abort(stopping());
    // Listen on the response, not the socket: a keep-alive connection serves many requests.
    response.once('close', () => {
      this.#open.delete(request);
      if (!response.writableFinished) request.abort(new SwarmdError('CANCELLED', 'the client went away'));
    });
    return request.signal;
  }

  abort(response: ServerResponse, reason: SwarmdError): void {
    this.#byResponse.get(response)?.abort(reason);
  }

  /** Aborts all current and future requests. */
  close(): void {
    this.#closed = true;
    for (const request of this.#open) request.abort(stopping());
  }
}

/** Whether a request was aborted because its caller's credential lapsed, or can no longer be checked. */
export function isAccessLost({ reason }: AbortSignal): boolean {
  return reason instanceof SwarmdError && (reason.code === 'UNAUTHENTICATED' || reason.code === 'NO_LEADER');
}

export function stopping(): SwarmdError {
  return new SwarmdError('UNAVAILABLE', 'the daemon is stopping; retry when it is back');
}
