/**
 * The name servers of the host's resolv.conf.
 *
 * The file is read again by its path when a query needs it, at most once a second. Unlike a file watcher, this follows
 * every kind of change: a rewrite, a rename, and a new target of a symbolic link.
 */
import type { Clock } from '../base/clock.ts';
import { parseResolvConf } from '../model/network/resolv-conf.ts';
import { readOrEmpty } from '../system/read-or-empty.ts';
import { type Upstream, upstreamsAt } from './forwarder.ts';

const REREAD_MS = 1_000;

export class HostUpstreams {
  readonly #path: string;
  readonly #clock: Clock;
  #upstreams: readonly Upstream[] = [];
  #readMs = Number.NEGATIVE_INFINITY;

  constructor(path: string, clock: Clock) {
    this.#path = path;
    this.#clock = clock;
  }

  /** A missing or empty file is usually being replaced, so the last known servers stay. */
  current(): readonly Upstream[] {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#readMs < REREAD_MS) return this.#upstreams;
    this.#readMs = nowMs;
    const found = this.#read();
    if (found.length > 0) this.#upstreams = found;
    return this.#upstreams;
  }

  #read(): Upstream[] {
    return upstreamsAt(parseResolvConf(readOrEmpty(this.#path)).nameservers);
  }
}
