/** Passes the names of services that requests wait for to the leader, one call at a time. */
import { errorMessage } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import type { ServiceId } from '../../model/ids.ts';
import { TRAFFIC_BATCH_SIZE } from '../../model/routes/traffic.ts';

export class WakeRequests {
  readonly #call: (services: readonly ServiceId[]) => Promise<unknown>;
  readonly #log: Logger;
  readonly #queued = new Set<ServiceId>();
  #isSending = false;

  constructor(call: (services: readonly ServiceId[]) => Promise<unknown>, log: Logger) {
    this.#call = call;
    this.#log = log;
  }

  /** A failed call is not repeated here: the data plane asks again for as long as a request waits. */
  add(services: readonly ServiceId[]): void {
    for (const id of services) this.#queued.add(id);
    if (!this.#isSending) void this.#send();
  }

  async #send(): Promise<void> {
    this.#isSending = true;
    while (this.#queued.size > 0) {
      const batch = [...this.#queued].slice(0, TRAFFIC_BATCH_SIZE);
      for (const id of batch) this.#queued.delete(id);
      await this.#call(batch).catch((error: unknown) => {
        this.#log.debug('cannot ask the leader to start services', { error: errorMessage(error) });
      });
    }
    this.#isSending = false;
  }
}
