/**
 * PURE: how many tasks a service is to have by what these use.
 *
 * Invariants:
 * 1. What is not known changes nothing: a task without figures counts as idle where tasks would be added, and as just busy
 *    enough where some would be taken away.
 * 2. Tasks are taken away only when fewer would have done at every look of a whole window: one of this leader, in which
 *    nobody else changed their number.
 * 3. The number stays as it is during an update, and while one is paused.
 */
import type { AutoscaleView } from '../../model/api.ts';
import {
  type ScaledResource,
  scaledResources,
  targetAmount,
  TOLERANCE,
  usageText,
  withinBounds,
} from '../../model/autoscale.ts';
import type { Service, Task } from '../../model/objects.ts';
import type { AutoscaleConfig } from '../../model/spec.ts';
import type { TaskStats } from '../../model/task-io.ts';
import { isActive, isUp } from './slots.ts';

/** Time from one look at the tasks to the next, milliseconds. */
export const SAMPLE_INTERVAL_MS = 15_000;
/** Looks further apart than this make no window, milliseconds: what was between them is not known. */
export const SAMPLE_GAP_MS = 3 * SAMPLE_INTERVAL_MS;
/**
 * A task that is up for less time counts for no more than the others do on average, milliseconds.
 * What it does to begin (fill caches, compile) is no reason for more of its kind.
 */
export const SETTLED_MS = 60_000;
/** Tasks that may be added in a minute where there are fewer than that. */
export const GROW_LEAST = 4;
/** How far the clocks of a worker and its leader may part between two looks, milliseconds; else one of them was set. */
const CLOCK_SLACK_MS = 5_000;
const MINUTE_MS = 60_000;
/** What sums of fractions may be off. */
const ROUNDING = 1e-6;

/** What a task used up to a moment, and when the leader heard of it by its monotonic clock. */
export interface Sample {
  readonly stats: TaskStats;
  readonly heardMs: number;
}

/** What a task uses: billionths of a core, on average since the look before, and bytes. */
export interface TaskUsage extends Readonly<Record<ScaledResource, number>> {
  readonly isSettled: boolean;
}

/** What was found at one look. */
interface Look {
  readonly atMs: number;
  /** Tasks there were to be at that time, and those that would have done. */
  readonly replicas: number;
  readonly needed: number;
}

/** The looks of one leader at a service, as long as nobody else changes its number of tasks. */
export interface SampleHistory {
  readonly sinceMs: number;
  /** The number that the last look left. */
  readonly replicas: number;
  readonly looks: readonly Look[];
}

export interface ScalingDecision {
  /** How many tasks there are to be from now on, and why another number than before. */
  readonly replicas: number;
  readonly reason: string;
  readonly view: AutoscaleView;
  readonly looks: SampleHistory;
}

/** What the tasks use that do their work, as far as two looks at a task tell. */
export function usageOf(
  tasks: Iterable<Task>,
  before: ReadonlyMap<string, Sample>,
  now: ReadonlyMap<string, Sample>,
): TaskUsage[] {
  const uses: TaskUsage[] = [];
  for (const task of tasks) {
    const [from, to] = [before.get(task.id), now.get(task.id)];
    if (from === undefined || to === undefined || !isActive(task) || !isUp(task)) continue;
    // Both times are of the task's node, and so is that of its status.
    if (from.stats.atMs < task.status.at) continue;
    const tookMs = to.stats.atMs - from.stats.atMs;
    if (Math.abs(tookMs - (to.heardMs - from.heardMs)) > CLOCK_SLACK_MS) continue;
    const cpu = ((to.stats.cpuNanos - from.stats.cpuNanos) / tookMs) * 1_000;
    const memory = to.stats.memoryBytes;
    // The counter of a task falls where a child of it ended and was not waited for.
    if (!(cpu >= 0 && memory >= 0)) continue;
    uses.push({ cpu, memory, isSettled: to.stats.atMs - task.status.at >= SETTLED_MS });
  }
  return uses;
}

/** Looks at the service at `nowMs` (monotonic); `before` is what the last look left, null at the first. */
export function decideScale(
  service: Service,
  config: AutoscaleConfig,
  uses: readonly TaskUsage[],
  nowMs: number,
  before: SampleHistory | null,
): ScalingDecision {
  const { mode, task } = service.spec;
  const replicas = mode.kind === 'replicated' ? mode.replicas : 0;
  const asked = askedBy(config, task.resources, uses, replicas);
  const update = updateInTheWay(service);
  const needed = update === null ? asked.needed : Math.max(asked.needed, replicas);
  const goesOn =
    before !== null &&
    before.replicas === replicas &&
    nowMs - (before.looks.at(-1)?.atMs ?? 0) <= SAMPLE_GAP_MS;
  const keptMs = nowMs - Math.max(config.shrinkAfterMs, MINUTE_MS);
  const kept = goesOn ? before.looks.filter(({ atMs }) => atMs >= keptMs) : [];
  const looks = [...kept, { atMs: nowMs, replicas, needed }];
  const sinceMs = goesOn ? before.sinceMs : nowMs;
  const next = update === null ? nextNumber(config, looks, sinceMs) : replicas;
  const lowForMs = nowMs - lowSince(looks, replicas, sinceMs);
  const used = asked.texts.join(', ');
  return {
    replicas: next,
    reason: next < replicas ? `${used}; fewer tasks did for ${timeText(config.shrinkAfterMs)}` : used,
    view: {
      needed: asked.needed,
      measured: uses.length,
      ...averages(uses),
      held: update ?? unknownYet(uses) ?? heldBack(config, next, needed, lowForMs),
    },
    looks: { sinceMs, replicas: next, looks },
  };
}

/** The service with the number of tasks that was found: that is no update, and nothing to go back from. */
export function withDecision(
  service: Service,
  { replicas, reason }: ScalingDecision,
  nowMs: number,
): Service {
  const { mode } = service.spec;
  if (mode.kind !== 'replicated' || mode.replicas === replicas) return service;
  const from = mode.replicas;
  return {
    ...service,
    spec: { ...service.spec, mode: { kind: 'replicated', replicas } },
    autoscaleStatus: { at: nowMs, from, to: replicas, reason },
  };
}

function updateInTheWay({ updateStatus }: Service): string | null {
  switch (updateStatus?.state) {
    case 'updating':
    case 'rollback_started':
      return 'an update goes on';
    case 'paused':
    case 'rollback_paused':
      return 'its update is paused: update it again, or roll it back';
    default:
      return null;
  }
}

/** The number of tasks that the figures ask for, within no bounds, and what they are. */
function askedBy(
  config: AutoscaleConfig,
  resources: Service['spec']['task']['resources'],
  uses: readonly TaskUsage[],
  replicas: number,
): { readonly needed: number; readonly texts: readonly string[] } {
  const needs: number[] = [];
  const texts: string[] = [];
  for (const resource of scaledResources) {
    const target = config[resource];
    const amount = target === undefined ? null : targetAmount(resource, target, resources);
    if (target === undefined || amount === null || uses.length === 0) continue;
    const counted = countedUses(uses, resource);
    needs.push(neededFor(sum(counted) / amount, replicas, Math.max(0, replicas - counted.length)));
    texts.push(usageText(resource, average(uses, resource), target, resources));
  }
  return { needed: needs.length === 0 ? replicas : Math.max(...needs), texts };
}

/** @param busy how many tasks, each at its target, use as much as those whose figures are known. */
function neededFor(busy: number, replicas: number, unknown: number): number {
  if (busy > replicas * (1 + TOLERANCE)) return Math.ceil(busy - ROUNDING);
  if (busy + unknown < replicas * (1 - TOLERANCE)) return Math.ceil(busy + unknown - ROUNDING);
  return replicas;
}

/** The uses that count. Where no task has settled yet, none does. */
function countedUses(uses: readonly TaskUsage[], resource: ScaledResource): number[] {
  const settled = uses.filter(({ isSettled }) => isSettled);
  if (settled.length === 0) return [];
  const usual = average(settled, resource);
  return uses.map((use) => (use.isSettled ? use[resource] : Math.min(use[resource], usual)));
}

function nextNumber(config: AutoscaleConfig, looks: readonly Look[], sinceMs: number): number {
  const { growMax, shrinkMax, shrinkAfterMs, max } = config;
  const { atMs: nowMs, replicas, needed } = looks.at(-1) as Look;
  const ofMinute = looks.filter(({ atMs }) => atMs > nowMs - MINUTE_MS).map((look) => look.replicas);
  if (needed > replicas) {
    const least = Math.min(...ofMinute);
    const most = least + (growMax ?? Math.max(least, GROW_LEAST));
    return Math.max(replicas, Math.min(needed, max, most));
  }
  if (nowMs - sinceMs < shrinkAfterMs) return replicas;
  const most = Math.max(...ofMinute);
  const least = most - (shrinkMax ?? Math.floor(most / 2));
  const ofWindow = looks.filter(({ atMs }) => atMs >= nowMs - shrinkAfterMs).map((look) => look.needed);
  return Math.min(replicas, withinBounds(config, Math.max(...ofWindow, least)));
}

/** Since when fewer tasks than there are would have done. */
function lowSince(looks: readonly Look[], replicas: number, sinceMs: number): number {
  const last = looks.findLastIndex(({ needed }) => needed >= replicas);
  return last < 0 ? sinceMs : (looks[last + 1]?.atMs ?? (looks.at(-1) as Look).atMs);
}

function unknownYet(uses: readonly TaskUsage[]): string | null {
  if (uses.length === 0) return 'no task has figures yet';
  return uses.some(({ isSettled }) => isSettled) ? null : 'its tasks have only begun';
}

/** What keeps the number from being the one that is needed; '' where nothing does. */
function heldBack(
  { min, max, shrinkAfterMs }: AutoscaleConfig,
  next: number,
  needed: number,
  lowForMs: number,
): string {
  if (needed > next) return next === max ? `${max} tasks are the most it may have` : 'it grows step by step';
  if (needed === next) return '';
  if (next === min) return `${min} tasks are the least it may have`;
  if (lowForMs < shrinkAfterMs)
    return `fewer tasks must do for ${timeText(shrinkAfterMs)}; they have for ${timeText(lowForMs)}`;
  return 'it shrinks step by step';
}

function timeText(ms: number): string {
  const seconds = Math.round(ms / 1_000);
  return seconds < 120 ? `${seconds} s` : `${Math.round(seconds / 60)} min`;
}

function averages(uses: readonly TaskUsage[]): Pick<AutoscaleView, 'nanoCpus' | 'memoryBytes'> {
  if (uses.length === 0) return {};
  return { nanoCpus: average(uses, 'cpu'), memoryBytes: average(uses, 'memory') };
}

function average(uses: readonly TaskUsage[], resource: ScaledResource): number {
  return sum(uses.map((use) => use[resource])) / uses.length;
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, one) => total + one, 0);
}
