/**
 * Enriches the overview's worst findings with extra API calls: scheduling advice, and the last output of a failed task.
 * The calls are limited in number and duration, and their results are cached briefly.
 */
import type { Clock } from '../../base/clock.ts';
import type { ApiClient } from '../../model/api.ts';
import type { LogBatch } from '../../model/task-io.ts';
import { grouped } from './findings.ts';
import { placementHelp } from './placement-help.ts';
import type { Finding } from '../views.ts';

/** In a finding's `why`, what separates the cause from the task's last output. */
export const LAST_OUTPUT = '; it printed last: ';

/** Limit on the services that are queried, for each of the two kinds of query. */
const EXPLAINED = 25;
/** Log lines read from a failed task. */
const LAST_LINES = 5;
/** Limit on the characters shown of a line. */
const LINE_LENGTH_MAX = 300;
const QUERY_TIMEOUT_MS = 2_000;
const CACHE_TTL_MS = 10_000;

/** A terminal's control sequences (CSI) and operating system commands (OSC). */
const ESCAPES = /\u001B(?:\[[0-?]*[ -/]*[@-~]|\][^\p{Cc}]*(?:\u0007|\u001B\\)?)/gu;

type Api = Pick<ApiClient, 'call' | 'serviceLogs'>;

interface WithFindings {
  readonly findings: readonly Finding[];
  readonly services: readonly { readonly id: string; readonly isUnschedulable: boolean }[];
}

interface CachedResult {
  readonly untilMs: number;
  readonly text: Promise<string>;
}

export class Reasons {
  readonly #api: Api;
  readonly #clock: Clock;
  /** The dashboard's own signal, not a request's: all viewers share the results. */
  readonly #signal: AbortSignal;
  /** Cached results, by query and service. */
  #known: ReadonlyMap<string, CachedResult> = new Map();

  constructor(api: Api, clock: Clock, signal: AbortSignal) {
    this.#api = api;
    this.#clock = clock;
    this.#signal = signal;
  }

  /** Returns the page with enriched findings. */
  async add<T extends WithFindings>(page: T): Promise<T> {
    const unschedulable = new Set(
      page.services.filter((service) => service.isUnschedulable).map((service) => service.id),
    );
    const known = new Map<string, CachedResult>();
    const run = async (query: Query, service: string, ref: string): Promise<string> => {
      const key = `${query.name} ${service}`;
      const result = this.#cached(key, query, ref);
      known.set(key, result);
      return await result.text;
    };
    let [places, words] = [0, 0];
    const findings = page.findings.flatMap(bySubject).map(async (finding): Promise<Finding> => {
      const service = finding.subjects[0]?.id ?? '';
      if (unschedulable.has(service)) {
        const help = places++ < EXPLAINED ? await run(placementOf, service, service) : '';
        return { ...finding, help: help || finding.help || 'the page of each service has its reason' };
      }
      const task = finding.failedTasks?.[service];
      if (task === undefined || words++ >= EXPLAINED) return finding;
      const last = await run(lastOutputOf, service, task);
      return last === '' ? finding : { ...finding, why: `${finding.why}${LAST_OUTPUT}${last}` };
    });
    // All queries have been started synchronously by now, so `known` is complete.
    this.#known = known;
    return { ...page, findings: grouped(await Promise.all(findings)) };
  }

  #cached(key: string, query: Query, ref: string): CachedResult {
    const nowMs = this.#clock.monotonicMs();
    const known = this.#known.get(key);
    if (known !== undefined && known.untilMs > nowMs) return known;
    const signal = AbortSignal.any([this.#signal, AbortSignal.timeout(QUERY_TIMEOUT_MS)]);
    // A removed task or an unreachable node simply adds nothing.
    return { untilMs: nowMs + CACHE_TTL_MS, text: query(this.#api, ref, signal).catch(() => '') };
  }
}

/** One finding for each subject: services with the same symptom may have different causes. */
function bySubject(finding: Finding): Finding[] {
  if (finding.subjects.length < 2) return [finding];
  const { failedTasks = {}, ...common } = finding;
  return finding.subjects.map((subject) => {
    const task = failedTasks[subject.id];
    return {
      ...common,
      subjects: [subject],
      ...(task === undefined ? {} : { failedTasks: { [subject.id]: task } }),
    };
  });
}

type Query = (api: Api, id: string, signal: AbortSignal) => Promise<string>;

const placementOf: Query = async (api, ref, signal) =>
  placementHelp((await api.call('service.explain', { ref }, { signal })).nodes);

/** A task's last line on stderr, or else its last line. */
const lastOutputOf: Query = async (api, ref, signal) => {
  const selection = { ref, follow: false, tail: LAST_LINES, sinceMs: null };
  const records: LogBatch['records'][number][] = [];
  for await (const batch of api.serviceLogs(selection, { signal }))
    if (batch.kind === 'lines') records.push(...batch.records);
  const nonEmpty = records
    .map(({ stream, line }) => ({ stream, text: line.replaceAll(ESCAPES, '').trim() }))
    .filter(({ text }) => text !== '');
  const last = nonEmpty.findLast(({ stream }) => stream === 'stderr') ?? nonEmpty.at(-1);
  return last?.text.slice(0, LINE_LENGTH_MAX) ?? '';
};
