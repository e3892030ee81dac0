/**
 * One deterministic run: a cluster of real managers and workers in one thread, under the faults of one seed, then
 * healed.
 *
 * Invariants: the seed, event count and variant reproduce a run exactly; every check runs after every event; after
 * healing, the cluster must converge to its desired state within a bounded virtual time.
 */
import { randomBase36 } from '../../src/base/random.ts';
import type { LogFields, Logger } from '../../src/base/log.ts';
import { SwarmdError } from '../../src/base/errors.ts';
import { type BrokenVariant, breakCode } from './broken.ts';
import { ClusterChecks } from './cluster-checks.ts';
import { ClusterMachines } from './cluster-machines.ts';
import { convergenceProblems, isFull } from './convergence.ts';
import { Dice, type Draws, drawWith, variedDraws } from './draws.ts';
import { Exemptions } from './exemptions.ts';
import { Faults } from './faults/faults.ts';
import { Frameworks } from './frameworks/models.ts';
import { FOLLOWER } from './mix/repository.ts';
import { Mix } from './mix/mix.ts';
import { type MutantName, mutantNamed } from './mix/mutants/all.ts';
import { mixDraws } from './mix/ordinary-day.ts';
import { together } from './patches.ts';
import { PlanChecks } from './plan-checks.ts';
import { ResumeChecks } from './resume-checks.ts';
import type { World } from './world/manager-host.ts';
import { Network } from './world/network.ts';
import { RaftChecks } from './raft-checks.ts';
import type { Served } from './world/rpc.ts';
import { type Process, VirtualTime } from './world/virtual-time.ts';
import { Releases } from './releases.ts';
import { Workload } from './workload.ts';
import { DEFAULT_POLICY, TARGET } from './mix/service-settings.ts';
import { SUPPORTED_FEATURE_LEVEL } from '../../src/base/feature-level.ts';
import type { Store } from '../../src/manager/state/store.ts';

export interface SimulationOptions {
  readonly seed: number;
  /** The number of events under faults, not counting the healing phase. */
  readonly events: number;
  readonly broken?: BrokenVariant | null;
  /** Uses the stake of this mutant, without its defect. */
  readonly stake?: MutantName | null;
  /** Ends the run after its events, as a mutant's `skipsHealing` does. */
  readonly skipsHealing?: boolean;
  /** Overrides of the seed's parameters, to narrow a search. */
  readonly draws?: Partial<Pick<Draws, 'managers' | 'workers' | 'faults'>>;
  /** Users release one application with dependencies, instead of changing services at random. */
  readonly releases?: boolean;
  /** An operator uses a random subset of all settings and actions, and the promises are checked at the engines. */
  readonly mix?: boolean;
  /** Frameworks run beside the services. They expect faults that lose no committed entry. */
  readonly frameworks?: boolean;
  /** Prints every event and log line. */
  readonly trace?: (line: string) => void;
}

export interface SimulationResult {
  readonly seed: number;
  readonly events: number;
  readonly virtualMs: number;
  readonly problems: readonly string[];
  /** The event at which the first problem was found. */
  readonly failedAt: number | null;
  /** A hash of all events, equal for identical runs. */
  readonly trail: number;
  /** The last events before the failure. */
  readonly history: readonly string[];
  readonly facts: Readonly<Record<string, unknown>>;
}

const HISTORY_EVENTS = 50;
const SETUP_MS = 30_000;
/** Virtual time for the healed cluster to converge. */
const CONVERGENCE_MS = 240_000;
const CONVERGENCE_EVERY_MS = 1_000;
const CONVERGENCE_EVENTS_MAX = 2_000_000;
/** The mix has few tasks and few ticks, so more events mean that planners undo each other. */
const MIX_CONVERGENCE_EVENTS_MAX = 60_000;
/** Limit on pending events, far above what a cluster's bounded queues can produce. */
const PENDING_EVENTS_MAX = 100_000;

class Simulation {
  readonly time = new VirtualTime();
  readonly draws: Draws;
  readonly problems: string[] = [];
  readonly machines: ClusterMachines;
  failedAt: number | null = null;
  readonly #options: SimulationOptions;
  readonly #history: string[] = [];
  readonly #raftChecks: RaftChecks;
  readonly #clusterChecks: ClusterChecks;
  readonly #workload: Workload;
  readonly #releases: Releases | null;
  readonly #frameworks: Frameworks | null;
  readonly #mix: Mix | null;
  readonly #faults: Faults;
  readonly #world: World;
  readonly #resumeChecks = new ResumeChecks((what) => this.#fail(what));
  readonly #exemptions = new Exemptions();
  readonly planChecks = new PlanChecks((what) => this.#fail(what), this.#exemptions);
  #trail = 0;
  #convergedMs: number | null = null;
  #unjudged = 0;

  constructor(options: SimulationOptions) {
    this.#options = options;
    const stake = mutantNamed(options.stake ?? options.broken)?.stake;
    this.draws = drawWith(options.seed, {
      ...(options.mix === true && (stake ? variedDraws : mixDraws)(options.seed)),
      ...stake,
      ...options.draws,
    });
    const dice = new Dice(options.seed ^ 0x5bd1e995);
    const violation = (what: string): void => this.#fail(what);
    this.#raftChecks = new RaftChecks({
      hosts: () => this.machines.managers,
      maxUncommittedBytes: this.draws.raft.maxUncommittedBytes,
      violation,
      note: (what) => this.#remember(what),
    });
    this.#clusterChecks = new ClusterChecks(violation, this.#exemptions);
    this.#releases = options.releases === true ? new Releases(violation) : null;
    const note = (what: string): void => this.#remember(what);
    this.#mix =
      options.mix === true
        ? new Mix(
            {
              time: this.time,
              dice: dice.fork(),
              draws: this.draws,
              violation,
              note,
              exemptions: this.#exemptions,
            },
            () => this.machines,
          )
        : null;
    this.#world = {
      ...this.#mix?.hooks,
      Link: this.#resumeChecks.Link,
      time: this.time,
      network: new Network<Served>(this.time, dice.fork()),
      dice,
      draws: this.draws,
      broken: options.broken ?? null,
      violation,
      note,
      bounded: (limitMs, work) => this.#bounded(limitMs, work),
      logger: (host) => this.#logger(host),
      onFrame: (host, bytes) => {
        options.trace?.(`    ${host.name} sends ${RaftChecks.describe(bytes)}`);
        this.#raftChecks.frame(host, bytes);
      },
      onState: (host, state) => {
        state.subscribe((changes) => {
          this.#releases?.applied(state.store, changes);
          this.#frameworks?.applied(changes);
          this.planChecks.applied(changes);
          if (!host.isRetired) this.#mix?.ledger.applied(state.store, changes, host.clock?.nowMs() ?? 0);
          if (host.isRetired) this.#clusterChecks.leftBehind(changes);
          else this.#clusterChecks.applied(state.store, changes);
        });
      },
      onRaft: (host) => this.#raftChecks.check(host),
      onPowerLoss: (host) => this.#faults.powerLost(host),
      onLogLost: (host, why) => this.#faults.logLost(host, why),
    };
    this.machines = new ClusterMachines(this.#world, {
      joined: (host) => this.#raftChecks.watch(host),
      retired: (host) => this.#raftChecks.unwatch(host),
      started: (nodeId, taskId, resumed) => this.#clusterChecks.started(nodeId, taskId, resumed),
      rewound: (survivor, committed) => {
        const index = this.#raftChecks.agreedTo(survivor);
        this.#rewind(index, committed);
      },
      restored: (saved, index) => this.#rewind(saved.index, index),
      recovered: (saved, index) => {
        this.#rewind(saved.index, index);
        this.#mix?.recovered(saved);
      },
    });
    this.#workload = new Workload(this.#world, () => this.machines.managers);
    this.#frameworks =
      options.frameworks === true ? new Frameworks(this.#world, () => this.machines.managers) : null;
    this.#faults = new Faults(this.#world, this.machines);
    this.#raftChecks.onLeaderCommit = (host) => this.#faults.committed(host);
    this.time.onEvent = (label, owner) => this.#remember(label, owner);
  }

  #rewind(index: number, committed: number): void {
    this.#raftChecks.rewind(index, committed);
    this.#clusterChecks.rewind(index);
    this.#mix?.ledger.rewind(index);
    this.#workload.rewind(index, committed);
  }

  async run(): Promise<void> {
    const { draws, time, machines } = this;
    const first = machines.build(this.#mix === null ? this.#workload.firstActions() : []);
    for (const host of machines.managers) host.start(host === machines.managers[0] ? { first } : null);
    for (const host of machines.workers) host.start();
    await time.settle();
    const began = await this.#until(() => machines.leader() !== null, 10_000);
    if (!began) this.#fail('the first manager does not lead');
    if (this.#mix !== null) await this.#setUp(this.#mix);
    this.#faults.begin();
    this.#every(draws.workloadEveryMs, 'user', () =>
      this.#workload.act(this.#mix?.operator ?? this.#releases),
    );
    if (this.#mix === null) this.#every(draws.registerEveryMs, 'client', () => this.#workload.register());
    if (this.#frameworks !== null) this.#every(1_000, 'frameworks', () => this.#frameworks?.act());
    this.#every(draws.faultEveryMs, 'fault', () => this.#faults.strike());
    while (time.events < this.#options.events && this.failedAt === null) await this.#step();
    if (this.#options.skipsHealing ?? mutantNamed(this.#options.broken)?.skipsHealing) return;
    if (this.failedAt === null) await this.#heal();
    if (this.failedAt === null) this.#unjudged = this.#workload.checkHistories();
    if (time.leaks.length > 0) this.#fail(`not repeatable: ${time.leaks.join('; ')}`);
  }

  async #setUp({ operator }: Mix): Promise<void> {
    await this.#until(() => this.machines.workers.every(({ agent }) => agent?.connected), SETUP_MS);
    let isDone = false;
    const state = (): Store | undefined => this.machines.leader()?.state?.store;
    if (this.draws.movesData === true || operator.followsProject)
      await this.#until(
        () => [...(state()?.all('cluster') ?? [])][0]?.featureLevel === SUPPORTED_FEATURE_LEVEL,
        SETUP_MS,
      );
    if (operator.followsProject) {
      void this.machines.addIdentity(FOLLOWER);
      await this.#until(() => state()?.count('identity') === 1, SETUP_MS);
    }
    if (this.draws.movesData === true) {
      const isDefault = this.draws.theme?.includes('setDefault');
      void this.machines.addTarget({
        ...TARGET,
        ...(isDefault && { default: { ...DEFAULT_POLICY, since: 0 } }),
      });
      await this.#until(() => state()?.count('backupTarget') === 1, SETUP_MS);
    }
    void operator.setUp(this.#workload.client()).then(() => (isDone = true));
    if (!(await this.#until(() => isDone, SETUP_MS))) this.#fail('the first objects were not created');
  }

  result(): SimulationResult {
    const { seed } = this.#options;
    const { managers, workers } = this.draws;
    return {
      seed,
      events: this.time.events,
      virtualMs: Math.round(this.time.nowMs),
      problems: this.problems,
      failedAt: this.failedAt,
      trail: this.#trail,
      history: this.#history,
      facts: {
        managers,
        workers,
        committed: this.#raftChecks.highestCommit,
        digestsCompared: this.#raftChecks.digestsCompared,
        ...this.#world.network.watches,
        snapshotsCompared: this.#raftChecks.snapshotsCompared,
        changesChecked: this.#clusterChecks.changesChecked,
        ...this.#workload.counts,
        ...this.#clusterChecks.seen,
        ...this.#resumeChecks.seen,
        ...this.planChecks.seen,
        ...this.#releases?.seen,
        ...this.#frameworks?.seen,
        ...this.#mix?.ledger.seen,
        ...this.#exemptions.seen,
        convergedMs: this.#convergedMs,
        unjudged: this.#unjudged,
        faults: Object.fromEntries(this.#faults.counts),
      },
    };
  }

  #bounded<T>(limitMs: number, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const abort = new AbortController();
      const timer = this.time.after(limitMs, null, 'client timeout', () => {
        const late = new SwarmdError('TIMEOUT', 'the client timed out');
        abort.abort(late);
        reject(late);
      });
      work(abort.signal)
        .finally(() => timer.cancel())
        .then(resolve, reject);
    });
  }

  async #step(): Promise<void> {
    await this.time.step();
    const { managers, workers } = this.machines;
    for (const host of managers) this.#raftChecks.check(host);
    if (this.#workload.isSuspended) this.#resume();
    if (this.time.pending > PENDING_EVENTS_MAX)
      this.#fail(`bounded queues: ${this.time.pending} events are pending`);
    for (const host of workers) {
      if (!host.hasUpdates) continue;
      host.hasUpdates = false;
      this.#clusterChecks.endpoints(host.name, host.routing?.endpoints.values() ?? []);
    }
  }

  /** Resumes the clients once a forced new cluster's survivor leads and has applied its log. */
  #resume(): void {
    const leader = this.machines.leader();
    const status = leader?.raft?.status();
    const store = leader?.state?.store;
    if (status !== undefined && store !== undefined && status.appliedIndex >= this.#workload.decided)
      this.#workload.resume(store);
  }

  async #until(check: () => boolean, maxMs: number): Promise<boolean> {
    const end = this.time.nowMs + maxMs;
    while (this.time.nowMs < end && this.failedAt === null) {
      if (check()) return true;
      await this.#step();
    }
    return false;
  }

  #every(periodMs: number, label: string, act: () => void): void {
    const again = (): void => {
      if (this.#healing) return;
      act();
      this.time.after(1 + this.#world.dice.below(periodMs * 2), null, label, again);
    };
    this.time.after(periodMs, null, label, again);
  }

  #healing = false;

  async #heal(): Promise<void> {
    this.#healing = true;
    this.#remember('everything is healed');
    this.#faults.heal();
    this.machines.tidy();
    const { time } = this;
    const from = time.nowMs;
    const waitingMs = Math.min(this.#mix?.stoppingMs ?? 0, CONVERGENCE_MS) + (this.#mix?.migratingMs ?? 0);
    let nextMs = from;
    let problems: readonly string[] = ['not checked yet'];
    const lastEvent =
      time.events + (this.#mix === null ? CONVERGENCE_EVENTS_MAX : MIX_CONVERGENCE_EVENTS_MAX);
    let index = 0;
    while (problems.length > 0 && this.failedAt === null) {
      if (time.nowMs > from + CONVERGENCE_MS + waitingMs || time.events > lastEvent) {
        this.#fail(
          `liveness: ${Math.round(time.nowMs - from)} ms after healing:\n  ${problems.slice(0, 10).join('\n  ')}`,
        );
        return;
      }
      await this.#step();
      if (time.nowMs < nextMs) continue;
      nextMs = time.nowMs + CONVERGENCE_EVERY_MS;
      this.#faults.revive();
      const { managers, workers } = this.machines;
      const { kept } = this.#workload;
      const history = [...this.planChecks.history.values()];
      problems =
        index === 0
          ? ['checked only once']
          : convergenceProblems(managers, workers, {
              kept,
              index,
              history,
              skipsServices: this.#mix !== null,
            });
      const leader = this.machines.leader();
      if (problems.length === 0 && leader?.state)
        problems = this.#releases?.problems(leader.state.store, leader.clock?.nowMs() ?? 0) ?? [];
      if (problems.length === 0 && this.#mix !== null)
        problems = this.#mix.problems(this.planChecks.steadySinceMs);
      if (this.#frameworks !== null && leader?.state)
        problems = [...problems, ...this.#frameworks.problems(!isFull(leader.state.store))];
      index = leader?.state?.store.index ?? index;
    }
    this.#convergedMs = Math.round(time.nowMs - from);
  }

  #fail(what: string): void {
    // A mutant often breaks something else first. The run goes on, until the promise in question breaks.
    if (mutantNamed(this.#options.broken)?.violation.test(what) === false) {
      this.#remember(`IGNORED ${what}`);
      return;
    }
    if (this.problems.length < 20) this.problems.push(what);
    this.failedAt ??= this.time.events;
    this.#remember(`VIOLATION ${what}`);
  }

  #remember(what: string, owner: Process | null = null): void {
    const line = `${this.time.events} ${this.time.nowMs.toFixed(3)} ${owner === null ? '' : `${owner.name} `}${what}`;
    for (let i = 0; i < line.length; i++)
      this.#trail = Math.imul(this.#trail ^ line.charCodeAt(i), 0x01000193);
    this.#options.trace?.(line);
    if (this.failedAt !== null && this.#history.length >= HISTORY_EVENTS) return;
    this.#history.push(line);
    if (this.#history.length > HISTORY_EVENTS) this.#history.shift();
  }

  /** A logged error is a bug: injected faults may cause warnings at most. */
  #logger(host: string): Logger {
    const { trace } = this.#options;
    const write = (level: string, message: string, fields: LogFields = {}): void => {
      trace?.(`    ${this.time.nowMs.toFixed(3)} ${host} ${level}: ${message} ${JSON.stringify(fields)}`);
    };
    const silent = (): void => {};
    return {
      debug: trace === undefined ? silent : (message, fields) => write('debug', message, fields),
      info: trace === undefined ? silent : (message, fields) => write('info', message, fields),
      warn: trace === undefined ? silent : (message, fields) => write('warn', message, fields),
      error: (message, fields) => {
        write('error', message, fields);
        this.#fail(`${host} logged an error: ${message} ${JSON.stringify(fields)}`);
      },
      child: () => this.#logger(host),
    };
  }

  /** An unhandled rejection fails the run. */
  readonly onRejection = (error: unknown): void => {
    this.#fail(`unhandled rejection: ${error instanceof Error ? error.stack : String(error)}`);
  };
}

/** Runs one seed. */
export async function simulate(options: SimulationOptions): Promise<SimulationResult> {
  const simulation = new Simulation(options);
  const restore = together(breakCode(options.broken ?? null), simulation.planChecks.watch());
  process.on('unhandledRejection', simulation.onRejection);
  try {
    await simulation.time.rule(() => simulation.run());
  } catch (error) {
    simulation.problems.push(
      `the simulation failed: ${error instanceof Error ? error.stack : String(error)}`,
    );
    simulation.failedAt ??= simulation.time.events;
  } finally {
    restore();
    process.off('unhandledRejection', simulation.onRejection);
  }
  return simulation.result();
}

/** A seed for a fresh run, from the kernel. */
export function freshSeed(random: { uint32(): number }): number {
  return Number.parseInt(randomBase36(random, 5), 36);
}
