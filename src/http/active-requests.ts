/** The requests under way: each has a signal that tells its work when nobody waits for it any more. */
import type { ServerResponse } from 'node:http';
import { SwarmdError } from '../base/errors.ts';

export class ActiveRequests {
  readonly #open = new Set<AbortController>();
  #closed = false;

  /** Aborts when the client goes away before its answer is out, or the server stops. */
  signalOf(response: ServerResponse): AbortSignal {
    const request = new AbortController();
    this.#open.add(request);
    if (this.#closed) request.abort(stopping());
    // One listener a response: a connection that is kept open serves many requests.
    response.once('close', () => {
      this.#open.delete(request);
      if (!response.writableFinished) request.abort(new SwarmdError('CANCELLED', 'the client went away'));
    });
    return request.signal;
  }

  /** Ends every request, and those that still come. */
  close(): void {
    this.#closed = true;
    for (const request of this.#open) request.abort(stopping());
  }
}

function stopping(): SwarmdError {
  return new SwarmdError('UNAVAILABLE', 'the daemon is stopping; ask again when it is back');
}
