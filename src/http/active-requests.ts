/** Tracks in-flight requests and gives each an abort signal. */
import type { ServerResponse } from 'node:http';
import { SwarmdError } from '../base/errors.ts';

export class ActiveRequests {
  readonly #open = new Set<AbortController>();
  #closed = false;

  /** A signal that aborts when the client disconnects before the response is sent, or when the server stops. */
  signalOf(response: ServerResponse): AbortSignal {
    const request = new AbortController();
    this.#open.add(request);
    if (this.#closed) request.abort(stopping());
    // Listen on the response, not the socket: a keep-alive connection serves many requests.
    response.once('close', () => {
      this.#open.delete(request);
      if (!response.writableFinished) request.abort(new SwarmdError('CANCELLED', 'the client went away'));
    });
    return request.signal;
  }

  /** Aborts all current and future requests. */
  close(): void {
    this.#closed = true;
    for (const request of this.#open) request.abort(stopping());
  }
}

function stopping(): SwarmdError {
  return new SwarmdError('UNAVAILABLE', 'the daemon is stopping; retry when it is back');
}
