/**
 * Enriches the worst problems with extra API calls: scheduling advice, and the last output of a failed task.
 * The calls are limited in number and duration, and their results are cached briefly.
 */
import type { Clock } from '../../base/clock.ts';
import type { ApiClient } from '../../model/api.ts';
import { findingOf, grouped } from './findings.ts';
import { lastOutputOf } from './last-output.ts';
import { placementHelp } from './placement-help.ts';
import type { Finding } from './finding.ts';
import type { ClusterProblem } from '../../model/problems/problem.ts';

/** Limit on the services that are queried, for each of the two kinds of query. */
const EXPLAINED = 25;
const QUERY_TIMEOUT_MS = 2_000;
const CACHE_TTL_MS = 10_000;

type Api = Pick<ApiClient, 'call' | 'serviceLogs'>;

type Entry = readonly [service: string, text: string];

interface CachedResult {
  readonly untilMs: number;
  readonly text: Promise<string>;
}

/** By service id: the advice for an unschedulable one, and the last output of a failing one. Either may be empty. */
export interface Found {
  readonly advice: ReadonlyMap<string, string>;
  readonly output: ReadonlyMap<string, string>;
}

export class Reasons {
  readonly #api: Api;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  /** The dashboard's own signal, not a request's: all viewers share the results. */
  readonly #signal: AbortSignal;
  readonly #ttlMs: number;
  readonly #timeoutMs: number;
  /** Cached results, by query, service and cause. */
  #known: ReadonlyMap<string, CachedResult> = new Map();

  constructor(
    api: Api,
    clock: Pick<Clock, 'monotonicMs'>,
    signal: AbortSignal,
    ttlMs: number = CACHE_TTL_MS,
    timeoutMs: number = QUERY_TIMEOUT_MS,
  ) {
    this.#api = api;
    this.#clock = clock;
    this.#signal = signal;
    this.#ttlMs = ttlMs;
    this.#timeoutMs = timeoutMs;
  }

  async find(problems: readonly ClusterProblem[]): Promise<Found> {
    const known = new Map<string, CachedResult>();
    const run = async (query: Query, service: string, ref: string, why: string): Promise<Entry> => {
      const key = `${query.name} ${service} ${why}`;
      const result = this.#cached(key, query, ref);
      known.set(key, result);
      return [service, await result.text];
    };
    const advice: Promise<Entry>[] = [];
    const output: Promise<Entry>[] = [];
    for (const {
      code,
      subject: { id },
      taskId,
      why,
      effectOf,
    } of problems) {
      if (code === 'Unschedulable' && effectOf === undefined && advice.length < EXPLAINED)
        advice.push(run(placementOf, id, id, why));
      else if (taskId !== undefined && output.length < EXPLAINED)
        output.push(run(lastOutputOf, id, taskId, why));
    }
    this.#known = known;
    return { advice: new Map(await Promise.all(advice)), output: new Map(await Promise.all(output)) };
  }

  #cached(key: string, query: Query, ref: string): CachedResult {
    const nowMs = this.#clock.monotonicMs();
    const known = this.#known.get(key);
    if (known !== undefined && known.untilMs > nowMs) return known;
    const signal = AbortSignal.any([this.#signal, AbortSignal.timeout(this.#timeoutMs)]);
    // A removed task or an unreachable node simply adds nothing.
    return { untilMs: nowMs + this.#ttlMs, text: query(this.#api, ref, signal).catch(() => '') };
  }
}

/** The problems with what was found. Those that still read the same are one finding. */
export function withReasons(problems: readonly ClusterProblem[], { advice, output }: Found): Finding[] {
  return grouped(
    problems.map((problem) => {
      const { code, subject, taskId, fix, effectOf } = problem;
      const finding = findingOf(problem);
      if (code === 'Unschedulable' && effectOf === undefined)
        return { ...finding, help: advice.get(subject.id) || fix };
      const last = taskId === undefined ? '' : (output.get(subject.id) ?? '');
      return last === '' ? finding : { ...finding, output: last };
    }),
  );
}

type Query = (api: Api, id: string, signal: AbortSignal) => Promise<string>;

const placementOf: Query = async (api, ref, signal) =>
  placementHelp((await api.call('service.explain', { ref }, { signal })).nodes);
