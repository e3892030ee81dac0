/** Sums up the calls of clients that poll, such as those that read the join tokens with every `GET /swarm`. */
import type { Clock, Timer } from '../base/clock.ts';
import type { AuditEntry } from '../model/audit/record.ts';

/** Calls of one client for one object that are recorded one by one. It gets as many again after a period without calls. */
export const SINGLE_RECORDS_MAX = 5;
export const REPEAT_PERIOD_MS = 3_600_000;
const CLIENTS_MAX = 1_000;

interface Client {
  recorded: number;
  sum: AuditEntry | null;
}

export class Repeats {
  readonly #clock: Clock;
  readonly #record: (entry: AuditEntry) => void;
  readonly #clients = new Map<string, Client>();
  #timer: Timer | null = null;

  /** `record` gets the sums. */
  constructor(clock: Clock, record: (entry: AuditEntry) => void) {
    this.#clock = clock;
    this.#record = record;
  }

  /** Counts the call if its client has had its single records of that object. Otherwise calls `recordSingly`. */
  async add(
    entry: AuditEntry,
    identityId: string | undefined,
    recordSingly: () => Promise<void>,
  ): Promise<void> {
    const { operation, caller, objects } = entry;
    // Helm keeps each version of a release in a Secret of its own.
    const subject = objects[0]?.name.replace(/(\/sh\.helm\.release\.v1\..*)\.v\d+$/, '$1');
    const key = [operation, identityId, caller.name, caller.via, caller.from, subject].join('\n');
    const client = this.#clients.get(key) ?? { recorded: 0, sum: null };
    if (client.recorded >= SINGLE_RECORDS_MAX) {
      client.sum = {
        ...entry,
        count: (client.sum?.count ?? 0) + 1,
        firstAt: client.sum?.firstAt ?? entry.at,
      };
      return;
    }
    await recordSingly();
    client.recorded++;
    if (this.#clients.size < CLIENTS_MAX) this.#clients.set(key, client);
    this.#timer ??= this.#clock.setTimer(REPEAT_PERIOD_MS, () => this.#flush());
  }

  /** Records the sums, and forgets all clients. */
  reset(): void {
    this.#timer?.cancel();
    this.#timer = null;
    for (const { sum } of this.#clients.values()) if (sum !== null) this.#record(sum);
    this.#clients.clear();
  }

  #flush(): void {
    const polling = [...this.#clients].filter(([, { sum }]) => sum !== null);
    this.reset();
    for (const [key, { recorded }] of polling) this.#clients.set(key, { recorded, sum: null });
    if (polling.length > 0) this.#timer = this.#clock.setTimer(REPEAT_PERIOD_MS, () => this.#flush());
  }
}
