/**
 * Watches the sources of a running member's addresses: interfaces, a host name, or the managers' view of a node behind NAT.
 * Invariant: a change counts once two checks in a row have seen it, so that a lease that is being renewed moves nothing.
 */
import { timeLimit } from '../../base/abort.ts';
import { type Clock, sleep, systemClock } from '../../base/clock.ts';
import type { Logger } from '../../base/log.ts';
import { addressesOfName, hasLink, type HostAddress, hostAddresses } from '../addresses/host-addresses.ts';
import { type Addresses, dataPathName, followed, hasMoved, lostAddresses } from './address-change.ts';

/** A node must reconnect from its new address before the leader has missed three heartbeats. */
export const ADDRESS_CHECK_MS = 1_000;
/** How long a leader without its address expects a new one. */
export const UNADDRESSED_MS = 60_000;
/** A host name is looked up at every so many checks, and at a new session. */
const CHECKS_PER_LOOKUP = 30;
/** The longest that a name server or a manager delays a check, or the start. */
const QUERY_MS = 3_000;
/** Some gateways give each connection another address. Only one that all answers name is the node's own. */
const OBSERVATIONS = 3;

export interface AddressWatcherDependencies<T> {
  readonly clock: Clock;
  readonly log: Logger;
  addresses(): T;
  host(): readonly HostAddress[];
  lookUp(name: string): Promise<readonly string[]>;
  /** The address at which a manager sees this node. */
  observe(signal: AbortSignal): Promise<unknown>;
  /** The machine has a new address in place of the node's, so its connections are dead. */
  onSuspected(): void;
  /** Called once, and then the watcher ends. */
  onMoved(addresses: T): void;
}

export class AddressWatcher<T extends Addresses> {
  readonly #dependencies: AddressWatcherDependencies<T>;
  readonly #stop = new AbortController();
  #running: Promise<void> | null = null;
  #warnings: readonly string[] = [];
  #isSuspect = false;
  #lostAtMs: number | null = null;

  constructor(dependencies: AddressWatcherDependencies<T>) {
    this.#dependencies = dependencies;
  }

  /** The addresses that the machine has lost, with advice. */
  get warnings(): readonly string[] {
    return this.#warnings;
  }

  start(): void {
    this.#noteLost(this.#dependencies.host());
    this.#running ??= this.#run(this.#stop.signal);
  }

  /** Whether the machine lost the node's address a short while ago, though it has a link. It looks at once. */
  isUnaddressed(): boolean {
    const { clock, addresses } = this.#dependencies;
    const host = this.#dependencies.host();
    if (lostAddresses(addresses(), host).length === 0 || !hasLink(host)) return false;
    this.#lostAtMs ??= clock.monotonicMs();
    return clock.monotonicMs() - this.#lostAtMs < UNADDRESSED_MS;
  }

  /** A new public address ends the node's connections, so a new session is the time to ask for it. */
  sessionOpened(): void {
    this.#isSuspect = true;
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await this.#running;
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { clock, addresses, onMoved } = this.#dependencies;
    let seen: T | null = null;
    for (let checks = 1; ; checks++) {
      await sleep(clock, ADDRESS_CHECK_MS, signal).catch(() => {});
      if (signal.aborted) return;
      const next: T | null = await this.#check(seen !== null, checks % CHECKS_PER_LOOKUP === 0, signal).catch(
        () => null,
      );
      if (signal.aborted) return;
      if (next !== null && seen !== null && !hasMoved(seen, next)) return onMoved(next);
      seen = next !== null && hasMoved(addresses(), next) ? next : null;
    }
  }

  async #check(isConfirming: boolean, isLookupDue: boolean, signal: AbortSignal): Promise<T> {
    const { clock, lookUp } = this.#dependencies;
    const isSuspect = this.#isSuspect || isConfirming;
    this.#isSuspect = false;
    if (this.#dependencies.addresses().sources === undefined) return this.#dependencies.addresses();
    const [addresses, host] = [this.#dependencies.addresses(), this.#dependencies.host()];
    const named = isSuspect || isLookupDue ? await lookUpDataPath(addresses, clock, lookUp, signal) : [];
    const isAsked = isSuspect && addresses.sources?.advertise?.kind === 'observed';
    const next = followed(addresses, { host, named, observed: isAsked ? await this.#observe(signal) : '' });
    if (next === addresses) this.#noteLost(host);
    else if (!isConfirming && lostAddresses(addresses, host).length > 0) this.#dependencies.onSuspected();
    return next;
  }

  async #observe(signal: AbortSignal): Promise<string> {
    const { clock, observe } = this.#dependencies;
    using limit = timeLimit(clock, QUERY_MS, () => new Error('no manager answered'), signal);
    const queries = Array.from({ length: OBSERVATIONS }, () => observe(limit.signal).catch(() => ''));
    const [answer, ...others] = new Set(await Promise.all(queries));
    return typeof answer === 'string' && others.length === 0 ? answer : '';
  }

  #noteLost(host: readonly HostAddress[]): void {
    const warnings = lostAddresses(this.#dependencies.addresses(), host);
    for (const problem of warnings) {
      if (!this.#warnings.includes(problem))
        this.#dependencies.log.error('this node has lost its address', { problem });
    }
    this.#warnings = warnings;
    if (warnings.length === 0) this.#lostAtMs = null;
  }
}

/** `addresses` as their interfaces and host name have them now. */
export async function upToDate<T extends Addresses>(addresses: T): Promise<T> {
  const named = await lookUpDataPath(addresses, systemClock(), addressesOfName, new AbortController().signal);
  return followed(addresses, { host: hostAddresses(), named });
}

/** The addresses of the data path's host name; none without such a name, or without an answer in time. */
async function lookUpDataPath(
  addresses: Addresses,
  clock: Clock,
  lookUp: (name: string) => Promise<readonly string[]>,
  signal: AbortSignal,
): Promise<readonly string[]> {
  const name = dataPathName(addresses);
  if (name === null) return [];
  const done = new AbortController();
  const late = sleep(clock, QUERY_MS, AbortSignal.any([signal, done.signal])).catch(() => {});
  const named = await Promise.race([lookUp(name), late]);
  done.abort();
  return named ?? [];
}
