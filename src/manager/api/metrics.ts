/**
 * A manager's metrics. Counters are updated as events happen; everything else is computed at scrape time from the state
 * and the Raft driver.
 * Invariant: only the leader counts cluster-wide events, so that a sum over all managers counts nothing twice.
 */
import type { Clock } from '../../base/clock.ts';
import { type DurationCounts, DurationHistogram } from '../../base/duration-stats.ts';
import type { AutoscaleView } from '../../model/api.ts';
import type { ServiceId } from '../../model/ids.ts';
import type { Task } from '../../model/objects.ts';
import type { MetricValues, Sample } from '../../model/metrics.ts';
import type { ProposeOutcome, RaftMetrics, RaftStatus } from '../../raft/types.ts';
import { lastExitOf, newlyExited } from '../../model/status/restarts.ts';
import { clusterMetrics, stateMetrics } from './cluster-metrics.ts';
import type { Change } from '../state/actions.ts';
import type { StoreStateMachine } from '../state/state-machine.ts';
import { volumeMetrics } from '../controllers/volumes/core/reports.ts';
import { hasFailed } from '../../model/task-state.ts';
import type { ClusterProblem } from '../../model/problems/problem.ts';

export interface ManagerMetricsDependencies {
  readonly clock: Clock;
  readonly stateMachine: StoreStateMachine;
  status(): RaftStatus;
  /** The Raft driver's metrics; null if it does not respond in time. */
  measure(signal: AbortSignal): Promise<RaftMetrics | null>;
  /** The leader's components; null on a follower. */
  leadership(): {
    readonly dispatcher: { readonly sessionCount: number };
    readonly problems?: { readonly latest: readonly ClusterProblem[] };
    readonly frameworks?: { metrics(): MetricValues };
    readonly autoscaler: { views(): ReadonlyMap<ServiceId, AutoscaleView> };
  } | null;
}

export class ManagerMetrics {
  readonly #dependencies: ManagerMetricsDependencies;
  readonly #transactions = new DurationHistogram();
  readonly #schedulingDelays = new DurationHistogram();
  readonly #outcomes = { committed: 0, refused: 0, unknown: 0 };
  /** Tasks that failed while this manager led, by service. */
  readonly #failures = new Map<string, number>();
  #leaderId: number | null = null;
  #leaderChanges = 0;
  #preemptions = 0;

  constructor(dependencies: ManagerMetricsDependencies) {
    this.#dependencies = dependencies;
    dependencies.stateMachine.subscribe((changes) => {
      if (changes === null) this.#failures.clear();
      else this.#count(changes, dependencies.leadership() !== null);
    });
  }

  /** Records the outcome and duration of a local proposal. */
  proposed(outcome: ProposeOutcome['kind'], tookMs: number): void {
    this.#outcomes[outcome]++;
    if (outcome === 'committed') this.#transactions.observe(tookMs);
  }

  /** Counts leader changes. */
  statusChanged({ leaderId }: RaftStatus): void {
    if (leaderId === null || leaderId === this.#leaderId) return;
    this.#leaderId = leaderId;
    this.#leaderChanges++;
  }

  #count(changes: readonly Change[], isLeading: boolean): void {
    for (const change of changes) {
      if (change.table === 'service' && change.after === null) this.#failures.delete(change.id);
      if (isLeading && change.table === 'task' && change.before !== null && change.after !== null)
        this.#countTask(change.before, change.after);
    }
  }

  #countTask(before: Task, after: Task): void {
    if (before.preemptedBy === undefined && after.preemptedBy !== undefined) this.#preemptions++;
    const { state } = after.status;
    const isNew = before.status.state !== state;
    const crashes = newlyExited(before.status, after.status).filter((one) => lastExitOf(one)?.exitCode !== 0);
    if (isNew && state === 'running')
      this.#schedulingDelays.observe(this.#dependencies.clock.nowMs() - after.meta.createdAt);
    if (hasFailed(after) ? isNew : crashes.length > 0 && after.spec.pod === undefined)
      this.#failures.set(after.serviceId, (this.#failures.get(after.serviceId) ?? 0) + 1);
  }

  async logWrites(signal: AbortSignal): Promise<DurationCounts | undefined> {
    return (await this.#dependencies.measure(signal))?.logWrites;
  }

  /** The current values. The Raft driver's are omitted if it does not respond before `signal` aborts. */
  async collect(signal: AbortSignal): Promise<MetricValues> {
    const { measure, status, leadership, stateMachine } = this.#dependencies;
    const measured = await measure(signal);
    const transactions = this.#transactions.read();
    const leading = leadership();
    return {
      ...stateMetrics(stateMachine.store),
      swarm_manager_leader: leading === null ? 0 : 1,
      swarm_raft_transaction_latency_seconds: transactions,
      swarm_store_write_tx_latency_seconds: transactions,
      swarm_dispatcher_scheduling_delay_seconds: this.#schedulingDelays.read(),
      ...raftMetrics(status()),
      swarmd_raft_leader_changes_total: this.#leaderChanges,
      swarmd_raft_proposals_total: Object.entries(this.#outcomes).map(([outcome, count]) => [count, outcome]),
      ...(measured === null
        ? {}
        : {
            swarm_raft_snapshot_latency_seconds: measured.snapshots,
            swarmd_raft_log_write_seconds: measured.logWrites,
          }),
      ...(leading === null
        ? {}
        : {
            swarmd_dispatcher_sessions: leading.dispatcher.sessionCount,
            swarmd_problems: problemSamples(leading.problems?.latest ?? []),
            swarmd_preempted_tasks_total: this.#preemptions,
            ...leading.frameworks?.metrics(),
            swarmd_raft_follower_lag_entries: lagSamples(measured, status()),
            ...clusterMetrics(stateMachine.store, this.#failures, leading.autoscaler.views()),
            ...volumeMetrics(stateMachine.store, this.#dependencies.clock.nowMs()),
          }),
    };
  }
}

function raftMetrics({ leaderId, term, commitIndex, appliedIndex, members }: RaftStatus): MetricValues {
  const voters = members.filter(({ voter }) => voter).length;
  return {
    swarmd_raft_has_leader: leaderId === null ? 0 : 1,
    swarmd_raft_term: term,
    swarmd_raft_members: [
      [voters, 'voter'],
      [members.length - voters, 'learner'],
    ],
    swarmd_raft_commit_index: commitIndex,
    swarmd_raft_applied_index: appliedIndex,
  };
}

function problemSamples(problems: readonly ClusterProblem[]): Sample[] {
  return [...Map.groupBy(problems, ({ level }) => level)].flatMap(([level, some]) =>
    Array.from(
      Map.groupBy(some, ({ code }) => code),
      ([code, { length }]): Sample => [length, level, code],
    ),
  );
}

function lagSamples(measured: RaftMetrics | null, { members }: RaftStatus): Sample[] {
  return (measured?.followers ?? []).flatMap(({ memberId, lagEntries }) => {
    const member = members.find(({ id }) => id === memberId);
    return member === undefined ? [] : [[lagEntries, member.nodeId] as const];
  });
}
