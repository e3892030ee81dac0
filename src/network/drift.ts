/**
 * Decides when what the kernel tells of losses is looked after.
 *
 * Invariants: what went by our own hand is no loss; losses come in groups, and each group is mended once; whoever goes on
 * undoing our work makes us look once a second, not more.
 */
import type { Clock, Timer } from '../base/clock.ts';
import type { KernelEvent } from './kernel/monitor.ts';
import { entryId } from './plan/operations.ts';

/** Time between the first loss of a group and the look at it, milliseconds. */
const GROUP_MS = 200;
/** Least time between two times of mending, milliseconds. */
const PAUSE_MS = 1_000;

export interface DriftRepairDependencies {
  readonly clock: Clock;
  /** Whether one of these lines of a batch would remove something that should be there. */
  isAnyDesired(deletedIds: ReadonlySet<string>): Promise<boolean>;
  repair(): void;
}

/** Until `close`. */
export class DriftRepair {
  readonly #deps: DriftRepairDependencies;
  #timer: Timer | null = null;
  #hasDrift = false;
  #deletedIds = new Set<string>();
  #nextMs = 0;

  constructor(deps: DriftRepairDependencies) {
    this.#deps = deps;
  }

  add(event: Exclude<KernelEvent, { kind: 'port' }>): void {
    if (event.kind === 'deleted') this.#deletedIds.add(entryId(event.entry));
    else this.#hasDrift = true;
    const { clock } = this.#deps;
    const delayMs = Math.max(GROUP_MS, this.#nextMs - clock.monotonicMs());
    this.#timer ??= clock.setTimer(delayMs, () => void this.#flush());
  }

  close(): void {
    this.#timer?.cancel();
  }

  async #flush(): Promise<void> {
    this.#timer = null;
    const [hasDrift, deletedIds] = [this.#hasDrift, this.#deletedIds];
    this.#hasDrift = false;
    this.#deletedIds = new Set();
    if (!hasDrift && !(await this.#deps.isAnyDesired(deletedIds))) return;
    this.#nextMs = this.#deps.clock.monotonicMs() + PAUSE_MS;
    this.#deps.repair();
  }
}
