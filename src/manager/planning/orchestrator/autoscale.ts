/**
 * Computes a service's replica count from the resource usage of its tasks.
 * Invariants:
 * 1. Missing data changes nothing: a task without stats counts as idle for scaling up, and as exactly on target for
 *    scaling down.
 * 2. A service scales down only if fewer tasks would have sufficed at every evaluation in a full window. The window
 *    restarts with a new leader, and when someone else changes the replica count.
 * 3. The count does not change while an update is in progress or paused, except that a request starts a service at zero.
 * 4. Only idleness takes the last task, and only if every router has confirmed it.
 */
import type { AutoscaleView } from '../../../model/api.ts';
import {
  IDLE_AFTER_MS,
  type ScaledResource,
  scaledResources,
  targetAmount,
  timeText,
  TOLERANCE,
  trafficMeasures,
  trafficText,
  usageText,
  usesTraffic,
  withinBounds,
} from '../../../model/autoscale.ts';
import type { Service, Task } from '../../../model/objects.ts';
import type { AutoscaleConfig } from '../../../model/spec.ts';
import type { TaskStats } from '../../../model/task-io.ts';
import { isActive, isUp } from '../../../model/task-state.ts';

/** Time between two samples of a task. */
export const SAMPLE_INTERVAL_MS = 15_000;
/** Time between two samples of the routers' counters. */
export const TRAFFIC_INTERVAL_MS = 3_000;
/** A longer gap between evaluations restarts the window, because the load during the gap is unknown. */
export const SAMPLE_GAP_MS = 3 * SAMPLE_INTERVAL_MS;
/**
 * Warm-up time. A younger task counts as no busier than the average of the others, so that startup work (filling
 * caches, compiling) does not cause scaling.
 */
export const WARM_UP_MS = 60_000;
/** By default a service may double every minute, or add this many tasks if that is more. */
export const SCALE_UP_STEP_MIN = 4;
/** Tolerated drift between a worker's and the leader's clock across two samples. More means a clock was set. */
const CLOCK_SLACK_MS = 5_000;
const MINUTE_MS = 60_000;
/** Tolerance for floating-point error. */
const ROUNDING = 1e-6;

/** A task's cumulative stats, with their arrival time on the leader's monotonic clock. */
export interface Sample {
  readonly stats: TaskStats;
  readonly receivedMs: number;
}

/** A task's usage: CPU in nano-CPUs, averaged since the previous sample, and memory in bytes. */
export interface TaskUsage extends Readonly<Record<ScaledResource, number>> {
  readonly isWarm: boolean;
}

/** What the routers have counted for a service since the previous evaluation. */
export interface TrafficLoad {
  readonly rps: number;
  readonly concurrency: number;
  /** The time since a request was last open. */
  readonly idleMs: number;
  /** If not, the traffic may have been higher. */
  readonly isComplete: boolean;
  /** Whether a task runs. If none does, requests pile up for another reason than load. */
  readonly isServing: boolean;
}

/** The result of one evaluation. */
interface Evaluation {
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
  readonly evaluations: readonly Evaluation[];
  /** Since when a task has run without an update in progress; absent if that is not so now. */
  readonly servingSinceMs?: number;
}

export interface ScalingDecision {
  /** The new replica count; `reason` explains a change. */
  readonly replicas: number;
  readonly reason: string;
  readonly view: AutoscaleView;
  readonly history: SampleHistory;
}

/** The usage of each running task that has two usable samples. */
export function usageOf(
  tasks: Iterable<Task>,
  before: ReadonlyMap<string, Sample>,
  now: ReadonlyMap<string, Sample>,
): TaskUsage[] {
  const usages: TaskUsage[] = [];
  for (const task of tasks) {
    const [from, to] = [before.get(task.id), now.get(task.id)];
    if (from === undefined || to === undefined || !isActive(task) || !isUp(task)) continue;
    // The sample times and the status time all come from the node's clock.
    if (from.stats.atMs < task.status.at) continue;
    const tookMs = to.stats.atMs - from.stats.atMs;
    if (Math.abs(tookMs - (to.receivedMs - from.receivedMs)) > CLOCK_SLACK_MS) continue;
    const cpu = ((to.stats.cpuNanos - from.stats.cpuNanos) / tookMs) * 1_000;
    const memory = to.stats.memoryBytes;
    // A task's CPU counter drops when a child process exits without being waited for.
    if (!(cpu >= 0 && memory >= 0)) continue;
    usages.push({ cpu, memory, isWarm: to.stats.atMs - task.status.at >= WARM_UP_MS });
  }
  return usages;
}

/**
 * Evaluates a service that has replicas, at monotonic time `nowMs`. `before` is the history from the previous evaluation, if any, and
 * `traffic` is null if there is no sample of it.
 */
export function decideScale(
  service: Service,
  config: AutoscaleConfig,
  usages: readonly TaskUsage[],
  nowMs: number,
  before: SampleHistory | null,
  traffic: TrafficLoad | null = null,
): ScalingDecision {
  const { mode, task } = service.spec;
  const replicas = mode.kind === 'replicated' ? mode.replicas : 0;
  const demand = demandOf(config, task.resources, usages, traffic, replicas);
  const update = blockingUpdate(service);
  const needed = update === null ? demand.needed : Math.max(demand.needed, replicas);
  const earlier = continuedHistory(before, replicas, nowMs);
  const keptMs = nowMs - Math.max(config.shrinkAfterMs, MINUTE_MS);
  const kept = earlier.evaluations.filter(({ atMs }) => atMs >= keptMs);
  const evaluations = [...kept, { atMs: nowMs, replicas, needed }];
  const { sinceMs, servingSinceMs = nowMs } = earlier;
  const next = update === null ? nextReplicas(config, evaluations, sinceMs) : replicas;
  const lowForMs = nowMs - lowSince(evaluations, replicas, sinceMs);
  const used = demand.texts.join(', ');
  // Canaries that wait do not block scaling, but they need old tasks to be compared with.
  const isServing = traffic?.isServing === true && update === null && service.canaryStatus?.state !== 'ready';
  const { idleAfterMs = IDLE_AFTER_MS } = config;
  // A service that starts slowly must get the whole idle time too, or it might never serve a request.
  const idleMs = isServing && traffic.isComplete ? Math.min(traffic.idleMs, nowMs - servingSinceMs) : 0;
  if (config.min === 0 && idleMs >= idleAfterMs)
    return { ...decideAtZero(false, nowMs), reason: `no request for ${timeText(idleAfterMs)}` };
  return {
    replicas: next,
    reason: next < replicas ? `${used}; below target for ${timeText(config.shrinkAfterMs)}` : used,
    view: {
      needed: demand.needed,
      measured: usages.length,
      ...averages(usages),
      ...trafficPerTask(traffic, replicas),
      held: update ?? missingData(config, usages, traffic) ?? heldBack(config, next, needed, lowForMs),
    },
    history: { sinceMs, replicas: next, evaluations, ...(isServing ? { servingSinceMs } : {}) },
  };
}

/** The history begins again after a gap in the samples, or if someone else has changed the replicas. */
function continuedHistory(before: SampleHistory | null, replicas: number, nowMs: number): SampleHistory {
  const continues =
    before?.replicas === replicas && nowMs - (before.evaluations.at(-1)?.atMs ?? 0) <= SAMPLE_GAP_MS;
  return continues ? before : { sinceMs: nowMs, replicas, evaluations: [] };
}

/** The decision for a service without tasks. `isWanted`: a request waits for it. */
export function decideAtZero(isWanted: boolean, nowMs: number): ScalingDecision {
  const replicas = isWanted ? 1 : 0;
  return {
    replicas,
    reason: isWanted ? 'a request arrived' : '',
    view: { needed: replicas, measured: 0, held: '' },
    history: { sinceMs: nowMs, replicas, evaluations: [{ atMs: nowMs, replicas, needed: replicas }] },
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

function blockingUpdate({ updateStatus, canaryStatus }: Service): string | null {
  // Ready canaries may wait for days.
  if (canaryStatus?.state === 'ready') return null;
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
function demandOf(
  config: AutoscaleConfig,
  resources: Service['spec']['task']['resources'],
  usages: readonly TaskUsage[],
  traffic: TrafficLoad | null,
  replicas: number,
): { readonly needed: number; readonly texts: readonly string[] } {
  const needs: number[] = [];
  const texts: string[] = [];
  for (const resource of scaledResources) {
    const target = config[resource];
    const amount = target === undefined ? null : targetAmount(resource, target, resources);
    if (target === undefined || amount === null) continue;
    const counted = countedUsages(usages, resource);
    needs.push(neededFor(sum(counted) / amount, replicas, Math.max(0, replicas - counted.length)));
    if (usages.length > 0) texts.push(usageText(resource, average(usages, resource), target, resources));
  }
  for (const measure of trafficMeasures) {
    const target = config[measure];
    if (target === undefined) continue;
    const total = traffic?.isServing === true ? traffic[measure] : 0;
    const isKnown = traffic?.isServing === true && traffic.isComplete;
    needs.push(neededFor(total / target, replicas, isKnown ? 0 : replicas));
    texts.push(trafficText(measure, trafficPerTask(traffic, replicas)[measure], target));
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
function countedUsages(usages: readonly TaskUsage[], resource: ScaledResource): number[] {
  const warm = usages.filter(({ isWarm }) => isWarm);
  if (warm.length === 0) return [];
  const usual = average(warm, resource);
  return usages.map((use) => (use.isWarm ? use[resource] : Math.min(use[resource], usual)));
}

function nextReplicas(config: AutoscaleConfig, evaluations: readonly Evaluation[], sinceMs: number): number {
  const { growMax, shrinkMax, shrinkAfterMs, max } = config;
  const { atMs: nowMs, replicas, needed } = evaluations.at(-1) as Evaluation;
  const ofMinute = evaluations
    .filter(({ atMs }) => atMs > nowMs - MINUTE_MS)
    .map((evaluation) => evaluation.replicas);
  if (needed > replicas) {
    const least = Math.min(...ofMinute);
    const most = least + (growMax ?? Math.max(least, SCALE_UP_STEP_MIN));
    return Math.max(replicas, Math.min(needed, max, most));
  }
  if (nowMs - sinceMs < shrinkAfterMs) return replicas;
  const most = Math.max(...ofMinute);
  const least = most - (shrinkMax ?? Math.floor(most / 2));
  const ofWindow = evaluations
    .filter(({ atMs }) => atMs >= nowMs - shrinkAfterMs)
    .map((evaluation) => evaluation.needed);
  return Math.min(replicas, withinBounds(config, Math.max(...ofWindow, least, 1)));
}

/** The time since which fewer tasks would have sufficed. */
function lowSince(evaluations: readonly Evaluation[], replicas: number, sinceMs: number): number {
  const last = evaluations.findLastIndex(({ needed }) => needed >= replicas);
  return last < 0 ? sinceMs : (evaluations[last + 1]?.atMs ?? (evaluations.at(-1) as Evaluation).atMs);
}

function missingData(
  config: AutoscaleConfig,
  usages: readonly TaskUsage[],
  traffic: TrafficLoad | null,
): string | null {
  if (usesTraffic(config)) {
    if (traffic?.isServing !== true) return 'no task is running';
    if (!traffic.isComplete) return 'not every router has reported its traffic yet';
  }
  if (scaledResources.every((resource) => config[resource] === undefined)) return null;
  if (usages.length === 0) return 'no task has reported stats yet';
  return usages.some(({ isWarm }) => isWarm) ? null : 'its tasks are still warming up';
}

/** Why the replica count differs from the needed one; '' if it does not. */
function heldBack(
  { min, max, shrinkAfterMs }: AutoscaleConfig,
  next: number,
  needed: number,
  lowForMs: number,
): string {
  if (needed > next) return next === max ? `at the maximum of ${max} tasks` : 'scaling up in steps';
  if (needed === next || (min === 0 && next === 1)) return '';
  if (next === min) return `at the minimum of ${min} tasks`;
  if (lowForMs < shrinkAfterMs)
    return `scales down after ${timeText(shrinkAfterMs)} below target; ${timeText(lowForMs)} so far`;
  return 'scaling down in steps';
}

function averages(usages: readonly TaskUsage[]): Pick<AutoscaleView, 'nanoCpus' | 'memoryBytes'> {
  if (usages.length === 0) return {};
  return { nanoCpus: average(usages, 'cpu'), memoryBytes: average(usages, 'memory') };
}

function trafficPerTask(
  traffic: TrafficLoad | null,
  replicas: number,
): Pick<AutoscaleView, 'rps' | 'concurrency'> {
  if (traffic === null || (!traffic.isComplete && traffic.rps + traffic.concurrency === 0)) return {};
  return { rps: traffic.rps / replicas, concurrency: traffic.concurrency / replicas };
}

function average(usages: readonly TaskUsage[], resource: ScaledResource): number {
  return sum(usages.map((use) => use[resource])) / usages.length;
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, one) => total + one, 0);
}
