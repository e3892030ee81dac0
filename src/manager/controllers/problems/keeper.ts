/**
 * Keeps the list of problems for one term of leadership (ADR 180).
 * Invariant: while the state stays the same, a round reads no task.
 */
import type { Clock } from '../../../base/clock.ts';
import { errorMessage } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import type { Caller } from '../../../model/access/caller.ts';
import type { TableName } from '../../../model/objects.ts';
import { type ClusterProblem, isWrong, type ProblemList } from '../../../model/problems/problem.ts';
import type { ClusterSummary } from '../../../model/summary/api.ts';
import { type Read, readProblems } from '../../../problems/list.ts';
import { CallerScope } from '../../access/caller-scope.ts';
import { commit } from '../../calls/commit.ts';
import type { ApiContext, CallAs } from '../../calls/context.ts';
import { Affected, NetChanges } from '../../records/summary/affected.ts';
import { Rows, type RowSource } from '../../records/summary/rows.ts';
import type { Change } from '../../state/actions.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import { routeIndex } from '../../state/route-index.ts';
import { Rounds } from '../rounds.ts';
import type { AlertBacklog } from '../webhooks/core/backlog.ts';
import { Timeline } from './timeline.ts';
import { writtenData } from '../../../model/volumes/written-data.ts';

/** Changes within this time share a round. */
const GATHER_MS = 5_000;
/** Between the rounds while a problem is there, or has yet to end. */
const WATCH_MS = 10_000;
/** Failed requests change no state, so the routers are asked this often. */
const ROUTERS_MS = 60_000;
const WITHOUT_EFFECT: ReadonlySet<TableName> = new Set(['audit', 'webhook', 'problem', 'identity']);
const DATA_TABLES: ReadonlySet<TableName> = new Set(['volume', 'managedVolume', 'volumeBackup']);

interface Dependencies extends Pick<RowSource, 'raftStatus' | 'measurements'> {
  readonly alerts: Pick<AlertBacklog, 'raised'>;
  readonly clock: Clock;
  readonly log: Logger;
  /** Runs a method that reads, without asking the other managers whether this one still leads. */
  readonly readAs: CallAs;
}

export class ProblemKeeper {
  /** As of the last round, for all stacks. */
  latest: readonly ClusterProblem[] = [];
  readonly #context: ApiContext;
  readonly #dependencies: Dependencies;
  readonly #abort = new AbortController();
  readonly #rounds: Rounds;
  readonly #timeline: Timeline;
  readonly #rows: Rows;
  readonly #changes = new NetChanges();
  /** What the rounds have read since the last change, by method. */
  readonly #results = new Map<string, unknown>();

  constructor(context: ApiContext, dependencies: Dependencies) {
    this.#context = context;
    this.#dependencies = dependencies;
    this.#timeline = new Timeline(context.view, dependencies.alerts.raised);
    this.#rows = new Rows({ ...dependencies, view: context.view, nowMs: () => context.nowMs() });
    this.#rounds = new Rounds(dependencies.clock, () => this.#run());
    this.#rounds.runWithin(GATHER_MS);
  }

  changed(changes: readonly Change[]): void {
    const relevant = changes.filter(({ table }) => !WITHOUT_EFFECT.has(table));
    if (relevant.length === 0) return;
    for (const change of relevant) this.#changes.add(change);
    this.#results.clear();
    this.#rounds.runWithin(GATHER_MS);
  }

  async stop(): Promise<void> {
    this.#abort.abort(new Error('no longer the leader'));
    await this.#rounds.stop();
  }

  /** The list as it is now, within the caller's role. */
  async list(caller: Caller, signal: AbortSignal): Promise<ProblemList> {
    const read = ((method, params) => this.#dependencies.readAs(caller, method, params, signal)) as Read;
    const list = await readProblems(read, caller, () => this.#context.nowMs());
    const dated = (one: ClusterProblem): ClusterProblem =>
      isWrong(one) ? { ...one, since: this.#timeline.since(one) ?? this.#context.nowMs() } : one;
    return { ...list, problems: list.problems.map(dated) };
  }

  /** Builds only the rows that may have changed. */
  #summary(caller: Caller): ClusterSummary {
    const { view } = this.#context;
    const changes = this.#changes.take();
    const { nodes, services, hasNodeChanged } = new Affected(view, changes);
    // What a node reports of its volumes, or a record of one, may concern any service with data.
    const concernsData = hasNodeChanged || changes.some(({ table }) => DATA_TABLES.has(table));
    const withData = concernsData
      ? [...view.all('service')].filter(({ spec }) => writtenData(spec.task).size > 0)
      : [];
    this.#rows.forget(nodes, [
      ...services,
      ...withData.map(({ id }) => id),
      ...Object.keys(this.#dependencies.measurements()),
      ...this.#rows.outdatedServices(hasNodeChanged),
    ]);
    return this.#rows.select(new CallerScope(caller, view), { nodes: true, services: true, tasks: null });
  }

  /** Never rejects. */
  async #run(): Promise<void> {
    const context = this.#context;
    const { caller, view } = context;
    const { readAs, log, measurements } = this.#dependencies;
    const { signal } = this.#abort;
    try {
      const read = (async (method, params) => {
        if (method === 'cluster.summary') return this.#summary(caller);
        const result = this.#results.getOrInsertComputed(method, () =>
          readAs(caller, method, params, signal),
        );
        if (method === 'route.errors') this.#results.delete(method);
        return await result;
      }) as Read;
      const list = await readProblems(read, caller, () => context.nowMs());
      this.latest = list.problems;
      if (list.hasFailedCheck) this.#results.clear();
      const actions = this.#timeline.advance(list, context.nowMs());
      if (actions.length > 0 && clusterSupports(view, 'problemAlerts'))
        await commit(context, actions, signal);
    } catch (error) {
      if (!signal.aborted) log.warn('failed to record problems', { error: errorMessage(error) });
      this.#rounds.runWithin(WATCH_MS);
    }
    const isMeasured = view.derived(routeIndex).services.size + Object.keys(measurements()).length > 0;
    if (isMeasured) this.#rounds.runWithin(ROUTERS_MS);
    if (this.#timeline.isWatching || view.count('problem') > 0) this.#rounds.runWithin(WATCH_MS);
    const expiresInMs = this.#rows.expiresAtMs - context.nowMs();
    if (expiresInMs < Infinity)
      this.#rounds.runWithin(Math.min(Math.max(expiresInMs, GATHER_MS), ROUTERS_MS));
  }
}
