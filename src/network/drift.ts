/**
 * Debounces kernel events and triggers at most one repair per second, even if another program keeps undoing swarmd's
 * changes. Deletions by swarmd itself trigger no repair.
 */
import type { Clock, Timer } from '../base/clock.ts';
import type { KernelEvent } from './kernel/monitor.ts';
import { entryId, type KernelEntry } from './plan/operations.ts';

/** Debounce delay, from the first event of a burst. */
const DEBOUNCE_MS = 200;
/** Minimum time between two repairs. */
const REPAIR_INTERVAL_MIN_MS = 1_000;

export interface DriftRepairDependencies {
  readonly clock: Clock;
  /** Whether any of these entries should still exist. */
  isAnyDesired(deleted: readonly KernelEntry[]): Promise<boolean>;
  repair(): void;
}

export class DriftRepair {
  readonly #deps: DriftRepairDependencies;
  #timer: Timer | null = null;
  #hasDrift = false;
  readonly #deleted = new Map<string, KernelEntry>();
  #nextMs = 0;

  constructor(deps: DriftRepairDependencies) {
    this.#deps = deps;
  }

  add(event: Exclude<KernelEvent, { kind: 'port' }>): void {
    if (event.kind === 'deleted') this.#deleted.set(entryId(event.entry), event.entry);
    else this.#hasDrift = true;
    const { clock } = this.#deps;
    const delayMs = Math.max(DEBOUNCE_MS, this.#nextMs - clock.monotonicMs());
    this.#timer ??= clock.setTimer(delayMs, () => void this.#flush());
  }

  close(): void {
    this.#timer?.cancel();
  }

  async #flush(): Promise<void> {
    this.#timer = null;
    const [hasDrift, deleted] = [this.#hasDrift, [...this.#deleted.values()]];
    this.#hasDrift = false;
    this.#deleted.clear();
    if (!hasDrift && !(await this.#deps.isAnyDesired(deleted))) return;
    this.#nextMs = this.#deps.clock.monotonicMs() + REPAIR_INTERVAL_MIN_MS;
    this.#deps.repair();
  }
}
