/**
 * The time series of one manager (ADR 79). The leader collects a step in each round, rolls steps up, and copies them to
 * the other managers. Every manager stores them and answers from them.
 * Invariants:
 * - Nothing here enters the Raft log, and no failure here reaches the rest of the daemon.
 * - A follower has no timer. Neither has the leader while no task runs and everything has been counted.
 */
import { join } from 'node:path';
import { type Clock, sleep } from '../../../base/clock.ts';
import { errorMessage } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import { FINE_STEP_MS, SAMPLE_INTERVALS_MS } from '../../../model/samples/api.ts';
import type { RaftMember } from '../../../raft/types.ts';
import type { RpcConnection } from '../../../rpc/types.ts';
import type { NodeApiContext } from '../../calls/context.ts';
import type { AssemblyDependencies } from '../history/assembly.ts';
import type { Change } from '../../state/actions.ts';
import type { StateView } from '../../state/view.ts';
import type { StoreStateMachine } from '../../state/state-machine.ts';
import { Collector } from './collector.ts';
import { exchange } from './copying.ts';
import { type Occurrences, occurrencesOf } from './core/occurrences.ts';
import { type Step, type Tier, TIERS } from './core/step.ts';
import { StepStore } from './core/store.ts';
import { StepFiles, type StepFilesOptions } from './step-files.ts';

export interface Peer {
  readonly nodeId: string;
  connect(signal: AbortSignal): Promise<Pick<RpcConnection, 'call'>>;
}

export interface SamplesDependencies {
  readonly view: StateView;
  readonly clock: Clock;
  readonly log: Logger;
  /** The other managers. */
  peers(): readonly Peer[];
}

export interface SamplesOptions extends StepFilesOptions {
  readonly tiers?: readonly Tier[];
}

/** Restarts and deployments that no round has counted for this long, as in a replayed log, belong to no new step. */
const UNCOUNTED_AGE_MAX_MS = 600_000;
/** The most log entries whose restarts and deployments wait for a round. */
const UNCOUNTED_MAX = 10_000;

export class Samples {
  readonly store: StepStore;
  readonly loaded: Promise<void>;
  readonly #dependencies: SamplesDependencies;
  readonly #files: StepFiles;
  readonly #stop = new AbortController();
  readonly #exchanges = new Map<string, Promise<void>>();
  #uncounted: Occurrences[] = [];
  #collecting: Promise<void> = Promise.resolve();
  /** Set while the leader waits for something to sample. */
  #wake: (() => void) | null = null;

  constructor(options: SamplesOptions, dependencies: SamplesDependencies) {
    this.#dependencies = dependencies;
    this.store = new StepStore(options.tiers);
    this.#files = new StepFiles(options, this.store, dependencies.log);
    this.loaded = this.#files
      .load(dependencies.clock.nowMs(), this.#stop.signal)
      .catch((error: unknown) =>
        dependencies.log.warn('failed to read samples', { error: errorMessage(error) }),
      );
  }

  get isStored(): boolean {
    return this.#files.isStored;
  }

  /** The change feed: call after each applied batch, with the leader's time of it. */
  applied(changes: readonly Change[], atMs: number): void {
    const found = occurrencesOf(this.#dependencies.view, changes, atMs);
    if (found !== null && this.#uncounted.push(found) > 2 * UNCOUNTED_MAX)
      this.#uncounted = this.#uncounted.slice(-UNCOUNTED_MAX);
    if (this.#wake === null) return;
    if (
      found !== null ||
      changes.some(({ table, after }) => table === 'task' && after?.status.state === 'running')
    )
      this.#wake();
  }

  add(step: Step): void {
    if (this.#stop.signal.aborted) return;
    this.#files.update(this.store.add(step, this.#dependencies.clock.nowMs()));
    this.#dropCounted();
  }

  /** Collects in the background until `ended` aborts. */
  collect(nodes: Pick<NodeApiContext, 'connectionOf'>, ended: AbortSignal): void {
    const collector = new Collector({
      ...this.#dependencies,
      catalog: this.store.catalog,
      connectionOf: (id) => nodes.connectionOf(id),
    });
    const signal = AbortSignal.any([ended, this.#stop.signal]);
    this.#collecting = this.#collecting.then(() => this.#lead(collector, signal));
  }

  /** Rewrites the files after the cipher's keys have changed. */
  reseal(): void {
    void this.loaded.then(() => {
      if (!this.#stop.signal.aborted)
        this.#files.update(this.store.all().map((one) => [one.tier, one.startMs]));
    });
  }

  async stop(): Promise<void> {
    this.#stop.abort(new Error('the manager is stopping'));
    await Promise.all([this.loaded, this.#collecting, ...this.#exchanges.values()]);
    await this.#files.flushed();
  }

  /** Never rejects. */
  async #lead(collector: Collector, signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#dependencies;
    const { stepMs } = this.store.tiers[0] as Tier;
    await this.loaded;
    signal.addEventListener('abort', () => this.#wake?.(), { once: true });
    // The previous leader's last steps say what has been counted.
    if (this.#hasWork()) this.#exchange(signal);
    while (!signal.aborted) {
      try {
        if (!this.#hasWork()) await new Promise<void>((resolve) => (this.#wake = resolve));
        this.#wake = null;
        await sleep(clock, stepMs - (clock.nowMs() % stepMs), signal);
        // Rounded, because a timer may fire a little early.
        const startMs = (Math.round(clock.nowMs() / stepMs) - 1) * stepMs;
        if (this.store.get([0, startMs]) !== undefined) continue;
        const round = await collector.collect(startMs, signal);
        this.#dropCounted();
        this.add(round.finish(this.#uncounted));
        // A rollup waits a few rounds, in which a new leader gets the steps that it lacks.
        const rollUp = this.store.nextRollUp(startMs - 2 * stepMs);
        if (rollUp !== null) this.add(rollUp);
        this.#exchange(signal);
      } catch (error) {
        if (!signal.aborted) log.warn('failed to collect samples', { error: errorMessage(error) });
      }
    }
  }

  #hasWork(): boolean {
    this.#dropCounted();
    for (const { status } of this.#dependencies.view.all('task')) if (status.state === 'running') return true;
    return this.#uncounted.length > 0;
  }

  #dropCounted(): void {
    const { view, clock } = this.#dependencies;
    const counted = this.store.countedIndex(view.index);
    const sinceMs = clock.nowMs() - UNCOUNTED_AGE_MAX_MS;
    this.#uncounted = this.#uncounted.filter(({ logIndex, atMs }) => logIndex > counted && atMs >= sinceMs);
  }

  /** Starts an exchange with each manager that has none in progress. */
  #exchange(signal: AbortSignal): void {
    const { clock, log, peers } = this.#dependencies;
    for (const { nodeId, connect } of peers()) {
      if (this.#exchanges.has(nodeId)) continue;
      const done = connect(signal)
        .then((peer) => exchange(this, peer, clock.nowMs(), signal))
        .catch((error: unknown) =>
          log.debug('failed to copy samples', { node: nodeId, error: errorMessage(error) }),
        )
        .finally(() => this.#exchanges.delete(nodeId));
      this.#exchanges.set(nodeId, done);
    }
  }
}

export interface SamplesAssembly extends AssemblyDependencies {
  /** The step of the finest tier: a key of {@link SAMPLE_INTERVALS_MS}. */
  readonly sampleInterval?: string | undefined;
}

/** Call it before Raft starts. A manager without a history, as in the simulator, has no samples either. */
export function openSamples(
  { dataDir, self }: { readonly dataDir: string; readonly self: RaftMember },
  { pool, clock, log, historyCipher: cipher, sampleInterval = '' }: SamplesAssembly,
  stateMachine: StoreStateMachine,
  members: () => readonly RaftMember[],
): Samples | undefined {
  const sampleIntervalMs = SAMPLE_INTERVALS_MS[sampleInterval] ?? FINE_STEP_MS;
  if (cipher === undefined || sampleIntervalMs === 0) return undefined;
  const tiers = TIERS.map((tier, index) => (index === 0 ? { ...tier, stepMs: sampleIntervalMs } : tier));
  const peers = (): Peer[] =>
    members()
      .filter(({ id }) => id !== self.id)
      .map(({ address, nodeId }) => ({ nodeId, connect: (signal) => pool.get(address, nodeId, signal) }));
  const samples = new Samples(
    { directory: join(dataDir, 'samples'), cipher, tiers },
    { view: stateMachine.store, clock, log, peers },
  );
  stateMachine.subscribe((changes) => samples.applied(changes ?? [], stateMachine.lastEntryAt ?? 0));
  return samples;
}
