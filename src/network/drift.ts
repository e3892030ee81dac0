/**
 * Decides when what the kernel tells of losses is looked after.
 *
 * Invariants: what went by our own hand is no loss; losses come in groups, and each group is mended once; whoever goes on
 * undoing our work makes us look once a second, not more.
 */
import type { Clock, Timer } from '../base/clock.ts';
import type { KernelEvent } from './kernel/monitor.ts';

/** Time between the first loss of a group and the look at it, milliseconds. */
const GROUP_MS = 200;
/** Least time between two times of mending, milliseconds. */
const PAUSE_MS = 1_000;

export interface DriftRepairDependencies {
  readonly clock: Clock;
  /** Whether one of these lines of a batch would remove something that should be there. */
  isMissed(removals: ReadonlySet<string>): Promise<boolean>;
  mend(): void;
}

/** Until `close`. */
export class DriftRepair {
  readonly #deps: DriftRepairDependencies;
  #timer: Timer | null = null;
  #isLost = false;
  #removals = new Set<string>();
  #nextMs = 0;

  constructor(deps: DriftRepairDependencies) {
    this.#deps = deps;
  }

  add(event: Exclude<KernelEvent, { kind: 'port' }>): void {
    if (event.kind === 'gone') this.#removals.add(event.removal);
    else this.#isLost = true;
    const { clock } = this.#deps;
    const delayMs = Math.max(GROUP_MS, this.#nextMs - clock.monotonicMs());
    this.#timer ??= clock.setTimer(delayMs, () => void this.#look());
  }

  close(): void {
    this.#timer?.cancel();
  }

  async #look(): Promise<void> {
    this.#timer = null;
    const [isLost, removals] = [this.#isLost, this.#removals];
    this.#isLost = false;
    this.#removals = new Set();
    if (!isLost && !(await this.#deps.isMissed(removals))) return;
    this.#nextMs = this.#deps.clock.monotonicMs() + PAUSE_MS;
    this.#deps.mend();
  }
}
