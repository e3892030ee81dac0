/**
 * Computes a service's replica count from the resource usage of its tasks.
 *
 * Invariants:
 * 1. Missing data changes nothing: a task without stats counts as idle for scaling up, and as exactly on target for
 *    scaling down.
 * 2. A service scales down only if fewer tasks would have sufficed at every evaluation in a full window. The window
 *    restarts with a new leader, and when someone else changes the replica count.
 * 3. The count does not change while an update is in progress or paused.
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

/** Time between two samples of a task. */
export const SAMPLE_INTERVAL_MS = 15_000;
/** A longer gap between evaluations restarts the window, because the load during the gap is unknown. */
export const SAMPLE_GAP_MS = 3 * SAMPLE_INTERVAL_MS;
/**
 * Warm-up time. A younger task counts as no busier than the average of the others, so that startup work (filling
 * caches, compiling) does not cause scaling.
 */
export const SETTLED_MS = 60_000;
/** By default a service may double every minute, or add this many tasks if that is more. */
export const GROW_LEAST = 4;
/**
 * Tolerated drift between the worker's and the leader's clock from one sample to the next. More means a clock was set.
 */
const CLOCK_SLACK_MS = 5_000;
const MINUTE_MS = 60_000;
/** Tolerance for floating-point error. */
const ROUNDING = 1e-6;

/** A task's cumulative stats, with their arrival time on the leader's monotonic clock. */
export interface Sample {
  readonly stats: TaskStats;
  readonly heardMs: number;
}

/** A task's usage: CPU in nano-CPUs, averaged since the previous sample, and memory in bytes. */
export interface TaskUsage extends Readonly<Record<ScaledResource, number>> {
  readonly isSettled: boolean;
}

/** The result of one evaluation. */
interface Look {
  readonly atMs: number;
  /** The replica count at that time; `needed` is the count that would have sufficed. */
  readonly replicas: number;
  readonly needed: number;
}

/** One leader's recent evaluations of a service, since someone else last changed its replica count. */
export interface SampleHistory {
  readonly sinceMs: number;
  /** The replica count after the last evaluation. */
  readonly replicas: number;
  readonly looks: readonly Look[];
}

export interface ScalingDecision {
  /** The new replica count; `reason` explains a change. */
  readonly replicas: number;
  readonly reason: string;
  readonly view: AutoscaleView;
  readonly looks: SampleHistory;
}

/** The usage of each running task that has two usable samples. */
export function usageOf(
  tasks: Iterable<Task>,
  before: ReadonlyMap<string, Sample>,
  now: ReadonlyMap<string, Sample>,
): TaskUsage[] {
  const uses: TaskUsage[] = [];
  for (const task of tasks) {
    const [from, to] = [before.get(task.id), now.get(task.id)];
    if (from === undefined || to === undefined || !isActive(task) || !isUp(task)) continue;
    // The sample times and the status time all come from the node's clock.
    if (from.stats.atMs < task.status.at) continue;
    const tookMs = to.stats.atMs - from.stats.atMs;
    if (Math.abs(tookMs - (to.heardMs - from.heardMs)) > CLOCK_SLACK_MS) continue;
    const cpu = ((to.stats.cpuNanos - from.stats.cpuNanos) / tookMs) * 1_000;
    const memory = to.stats.memoryBytes;
    // A task's CPU counter drops when a child process exits without being waited for.
    if (!(cpu >= 0 && memory >= 0)) continue;
    uses.push({ cpu, memory, isSettled: to.stats.atMs - task.status.at >= SETTLED_MS });
  }
  return uses;
}

/** Evaluates the service at monotonic time `nowMs`. `before` is the history from the previous evaluation, if any. */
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
    reason: next < replicas ? `${used}; below target for ${timeText(config.shrinkAfterMs)}` : used,
    view: {
      needed: asked.needed,
      measured: uses.length,
      ...averages(uses),
      held: update ?? unknownYet(uses) ?? heldBack(config, next, needed, lowForMs),
    },
    looks: { sinceMs, replicas: next, looks },
  };
}

/** The service with the new replica count. This is not an update, and leaves nothing to roll back. */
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
      return 'an update is in progress';
    case 'paused':
    case 'rollback_paused':
      return 'its update is paused: update it again, or roll it back';
    default:
      return null;
  }
}

/** The replica count that the usage calls for, before limits, and a description of that usage. */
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

/** @param busy the total known usage, in units of one task at its target. */
function neededFor(busy: number, replicas: number, unknown: number): number {
  if (busy > replicas * (1 + TOLERANCE)) return Math.ceil(busy - ROUNDING);
  if (busy + unknown < replicas * (1 - TOLERANCE)) return Math.ceil(busy + unknown - ROUNDING);
  return replicas;
}

/** The usage values that count; none until at least one task has warmed up. */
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

/** The time since which fewer tasks would have sufficed. */
function lowSince(looks: readonly Look[], replicas: number, sinceMs: number): number {
  const last = looks.findLastIndex(({ needed }) => needed >= replicas);
  return last < 0 ? sinceMs : (looks[last + 1]?.atMs ?? (looks.at(-1) as Look).atMs);
}

function unknownYet(uses: readonly TaskUsage[]): string | null {
  if (uses.length === 0) return 'no task has reported stats yet';
  return uses.some(({ isSettled }) => isSettled) ? null : 'its tasks are still warming up';
}

/** Why the replica count differs from the needed one; '' if it does not. */
function heldBack(
  { min, max, shrinkAfterMs }: AutoscaleConfig,
  next: number,
  needed: number,
  lowForMs: number,
): string {
  if (needed > next) return next === max ? `at the maximum of ${max} tasks` : 'scaling up in steps';
  if (needed === next) return '';
  if (next === min) return `at the minimum of ${min} tasks`;
  if (lowForMs < shrinkAfterMs)
    return `scales down after ${timeText(shrinkAfterMs)} below target; ${timeText(lowForMs)} so far`;
  return 'scaling down in steps';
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
