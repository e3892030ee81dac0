/**
 * The steps that one manager has in memory.
 * Invariants:
 * - A tier has a fixed number of steps and bytes at most. Single tasks are dropped first, and the oldest first.
 * - Steps expire by their number, never by the clock alone, so a clock that jumps erases nothing at once.
 */
import { Catalog } from './catalog.ts';
import { emptied, rollUp, type Step, stepBytes, type Tier, TIERS, withoutTasks } from './step.ts';

export type StepId = readonly [tier: number, startMs: number];

export class StepStore {
  readonly tiers: readonly Tier[];
  readonly catalog = new Catalog();
  readonly #steps: readonly Map<number, Step>[];

  constructor(tiers: readonly Tier[] = TIERS) {
    this.tiers = tiers;
    this.#steps = tiers.map(() => new Map());
  }

  get([tier, startMs]: StepId): Step | undefined {
    return this.#steps[tier]?.get(startMs);
  }

  all(): Step[] {
    return this.#steps.flatMap((steps) => [...steps.values()]);
  }

  /** Whether a step is recent enough to be copied to another manager. */
  isCurrent([tier, startMs]: StepId, nowMs: number): boolean {
    const { stepMs = NaN, spanMs = NaN } = this.tiers[tier] ?? {};
    return startMs % stepMs === 0 && startMs >= nowMs - spanMs && startMs <= nowMs;
  }

  /** Adds a step unless it is there. Returns the steps that were added, thinned or removed. */
  add(step: Step, nowMs: number): StepId[] {
    const [steps, tier] = [this.#steps[step.tier], this.tiers[step.tier]];
    if (steps === undefined || tier === undefined || steps.has(step.startMs)) return [];
    steps.set(step.startMs, step);
    this.catalog.add(step.series, step.startMs);
    const changed = new Set([step.startMs]);
    const distance = ({ startMs }: Step): number => Math.abs(nowMs - startMs);
    const kept = [...steps.values()].sort((a, b) => distance(b) - distance(a));
    for (const { startMs } of kept.splice(0, kept.length - (tier.spanMs / tier.stepMs + 2))) {
      steps.delete(startMs);
      changed.add(startMs);
    }
    let bytes = kept.reduce((sum, one) => sum + stepBytes(one), 0);
    for (const thin of [withoutTasks, emptied]) {
      for (const { startMs } of kept) {
        if (bytes <= tier.bytesMax) break;
        const before = steps.get(startMs) as Step;
        if (before.weights[thin === emptied ? 'groups' : 'tasks'] === 0) continue;
        const after = thin(before);
        bytes -= stepBytes(before) - stepBytes(after);
        steps.set(startMs, after);
        changed.add(startMs);
      }
    }
    return [...changed].map((startMs) => [step.tier, startMs]);
  }

  /** The steps that cover an interval of a tier: its own, or finer ones if it has not been rolled up. */
  partsOf([tier, startMs]: StepId): Step[] {
    const own = this.get([tier, startMs]);
    if (own !== undefined) return [own];
    const [outer, inner] = [this.tiers[tier], this.tiers[tier - 1]];
    if (outer === undefined || inner === undefined) return [];
    const parts: Step[] = [];
    for (let atMs = startMs; atMs < startMs + outer.stepMs; atMs += inner.stepMs)
      parts.push(...this.partsOf([tier - 1, atMs]));
    return parts;
  }

  /** One step of a coarser tier that is missing and whose interval was over at `untilMs`; null if there is none. */
  nextRollUp(untilMs: number): Step | null {
    for (const [tier, { stepMs, spanMs }] of this.tiers.entries()) {
      for (const atMs of this.#steps[tier - 1]?.keys() ?? []) {
        const id: StepId = [tier, atMs - (atMs % stepMs)];
        const isDue = id[1] + stepMs <= untilMs && id[1] >= untilMs - spanMs;
        if (isDue && this.get(id) === undefined) return rollUp(...id, this.partsOf(id));
      }
    }
    return null;
  }

  /** The last log entry that a round has counted, among those up to `appliedIndex`. A restored backup has fewer. */
  countedIndex(appliedIndex: number): number {
    let counted = 0;
    for (const { logIndex } of this.#steps[0]?.values() ?? [])
      if (logIndex <= appliedIndex) counted = Math.max(counted, logIndex);
    return counted;
  }
}
