/**
 * Answers the leader's request for a sample of this node's tasks and routes. It has no timer of its own.
 * Invariant: a round costs the engine a bounded number of reads, a few at a time, however many tasks the node has.
 */
import { type Clock, sleep } from '../../base/clock.ts';
import type { TaskId } from '../../model/ids.ts';
import type { RouteTraffic } from '../../model/routes/traffic.ts';
import { TaskReadings } from '../../model/samples/readings.ts';
import {
  type NodeReport,
  type Reading,
  routeRatesBetween,
  type SampleRequest,
} from '../../model/samples/report.ts';
import type { Runtime } from '../types.ts';
import { withinSignal } from './stats.ts';

export interface SamplerDependencies {
  readonly clock: Clock;
  runtimeOf(taskId: TaskId, signal: AbortSignal): Promise<Runtime>;
  /** Null if the router does not answer. */
  readonly routeCounters?: ((signal: AbortSignal) => Promise<readonly RouteTraffic[] | null>) | undefined;
}

const CONCURRENCY = 4;
/** After this time the node answers with what it has. */
const DEADLINE_MS = 5_000;
/** A new task is read again after this time, so that its first sample has rates. */
const SECOND_READ_MS = 500;
/** An average over a longer time, as after a lost quorum, would say nothing about this step. */
const BASELINE_AGE_MAX_MS = 300_000;

export class NodeSampler {
  readonly #dependencies: SamplerDependencies;
  #tasks = new TaskReadings();
  #routes: Reading<readonly RouteTraffic[]> | null = null;
  #askedMs = -Infinity;

  constructor(dependencies: SamplerDependencies) {
    this.#dependencies = dependencies;
  }

  async sample({ taskIds, routesMax }: SampleRequest, cancelled: AbortSignal): Promise<NodeReport> {
    const { clock } = this.#dependencies;
    if (clock.monotonicMs() - this.#askedMs > BASELINE_AGE_MAX_MS) this.#tasks = new TaskReadings();
    this.#askedMs = clock.monotonicMs();
    const deadline = new AbortController();
    const timer = clock.setTimer(DEADLINE_MS, () => deadline.abort());
    const signal = AbortSignal.any([cancelled, deadline.signal]);
    try {
      const [routes] = await Promise.all([
        this.#readRoutes(routesMax, signal),
        this.#readTasks(taskIds, signal),
      ]);
      return { usage: this.#tasks.usageOf(taskIds), ...routes };
    } finally {
      timer.cancel();
    }
  }

  async #readTasks(taskIds: readonly TaskId[], signal: AbortSignal): Promise<void> {
    const added = await this.#read(this.#tasks.due(taskIds), signal);
    if (added.length === 0) return;
    await sleep(this.#dependencies.clock, SECOND_READ_MS, signal).catch(() => {});
    if (!signal.aborted) await this.#read(added, signal);
  }

  /** Returns the tasks that were read for the first time. Those that the deadline cuts off are due first next time. */
  async #read(left: TaskId[], signal: AbortSignal): Promise<TaskId[]> {
    const { clock, runtimeOf } = this.#dependencies;
    const added: TaskId[] = [];
    const statsOf = async (id: TaskId) => await (await runtimeOf(id, signal)).stats(id, signal);
    const work = async (): Promise<void> => {
      for (let id = left.shift(); id !== undefined && !signal.aborted; id = left.shift()) {
        const counters = await withinSignal(statsOf(id), signal);
        const reading = counters === null ? undefined : { counters, atMs: clock.monotonicMs() };
        if (this.#tasks.record(id, reading)) added.push(id);
      }
    };
    await Promise.all(Array.from({ length: CONCURRENCY }, work));
    return added;
  }

  async #readRoutes(routesMax: number, signal: AbortSignal): Promise<Omit<NodeReport, 'usage'>> {
    const { clock, routeCounters } = this.#dependencies;
    const counters = routesMax === 0 ? null : ((await routeCounters?.(signal)) ?? null);
    const before = this.#routes;
    const now = counters === null ? null : { counters, atMs: clock.monotonicMs() };
    this.#routes = now;
    const isComparable = before !== null && now !== null && now.atMs - before.atMs <= BASELINE_AGE_MAX_MS;
    const rates = isComparable ? routeRatesBetween(before, now) : null;
    return { routes: rates?.slice(0, routesMax) ?? null, hasMoreRoutes: (rates?.length ?? 0) > routesMax };
  }
}
