/**
 * The steps that one manager has in memory.
 * Invariants:
 * - A tier has a fixed number of steps and bytes at most. Single tasks are dropped first, and the oldest first.
 * - Steps expire by their number, never by the clock alone, so a clock that jumps erases nothing at once.
 */
import { Catalog } from './catalog.ts';
import { emptied, rollUp, type Step, stepBytes, type Tier, TIERS, withoutTasks } from './step.ts';
import { EMPTY_TABLE } from './table.ts';

export type StepId = readonly [tier: number, startMs: number];

export class StepStore {
  readonly tiers: readonly Tier[];
  readonly catalog = new Catalog();
  /** Grows with each step that is added. */
  version = 0;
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
    this.version++;
    this.catalog.add(step.series, step.startMs);
    const changed = new Set([step.startMs, ...(step.tier === 0 ? dropRecounted(steps, step) : [])]);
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

  /** For `count` intervals of a tier, the steps that cover each: its own, or finer ones if it has not been rolled up. */
  partsOf([tier, startMs]: StepId, count: number): Step[][] {
    const points = Array.from({ length: count }, (): Step[] => []);
    const tiers = this.tiers.slice(0, tier + 1);
    const isRolledUp = (step: Step): boolean =>
      tiers.some(
        ({ stepMs }, outer) =>
          outer > step.tier && this.#steps[outer]?.has(step.startMs - (step.startMs % stepMs)),
      );
    const { stepMs } = this.tiers[tier] as Tier;
    for (const steps of this.#steps.slice(0, tier + 1)) {
      for (const step of steps.values()) {
        const parts = points[Math.floor((step.startMs - startMs) / stepMs)];
        if (parts !== undefined && !isRolledUp(step)) parts.push(step);
      }
    }
    return points.map((parts) => parts.sort((a, b) => a.startMs - b.startMs));
  }

  /** One step of a coarser tier that is missing and whose interval was over at `untilMs`; null if there is none. */
  nextRollUp(untilMs: number): Step | null {
    for (const [tier, { stepMs, spanMs }] of this.tiers.entries()) {
      for (const atMs of this.#steps[tier - 1]?.keys() ?? []) {
        const id: StepId = [tier, atMs - (atMs % stepMs)];
        const isDue = id[1] + stepMs <= untilMs && id[1] >= untilMs - spanMs;
        if (isDue && this.get(id) === undefined) return rollUp(...id, this.partsOf(id, 1).flat());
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

/**
 * A leader may store a step and fail before it has copied it. The next one counts those restarts and deployments again,
 * so the earlier step loses them when the two meet. Returns the times of the steps that changed.
 */
function dropRecounted(steps: Map<number, Step>, added: Step): number[] {
  const changed: number[] = [];
  for (const other of added.firstLogIndex === undefined ? [] : steps.values()) {
    const [earlier, later] = other.startMs < added.startMs ? [other, added] : [added, other];
    const { firstLogIndex, ...rest } = earlier;
    if (other.startMs === added.startMs || firstLogIndex === undefined) continue;
    if ((later.firstLogIndex ?? Infinity) > firstLogIndex || later.logIndex < earlier.logIndex) continue;
    steps.set(rest.startMs, { ...rest, tables: { ...rest.tables, restarts: EMPTY_TABLE }, marks: [] });
    changed.push(rest.startMs);
  }
  return changed;
}
