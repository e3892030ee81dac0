/**
 * A healthy simulated cluster with default timeouts and a task on every node, for scripted failures of managers.
 *
 * It checks one invariant: a node that can reach a quorum never loses a task. A script names the nodes that it takes away;
 * any other must never be marked down, and must still run its first tasks in the end.
 */
import { silentLogger } from '../../src/base/log.ts';
import type { Change } from '../../src/manager/state/actions.ts';
import { defaultServiceSpec, defaultTaskSpec } from '../../src/model/defaults.ts';
import { newId, type NodeId, type TaskId } from '../../src/model/ids.ts';
import type { ClusterNode } from '../../src/model/objects.ts';
import type { ServiceSpec } from '../../src/model/spec.ts';
import { coreDefaults } from '../../src/raft/core/config.ts';
import { raftLimits } from '../../src/raft/options.ts';
import { ClusterMachines } from './cluster-machines.ts';
import { Dice, type Draws, drawWith, healthyNetwork } from './draws.ts';
import type { ManagerHost, World } from './world/manager-host.ts';
import { Network } from './world/network.ts';
import type { Served } from './world/rpc.ts';
import { VirtualTime } from './world/virtual-time.ts';
import type { WorkerHost } from './world/worker-host.ts';

export interface FailoverOptions extends Pick<World, 'Link' | 'skipsProbes'> {
  readonly seed: number;
  /** For each manager, the rank of its node id. The first manager leads. */
  readonly ranks: readonly number[];
  /** Heartbeats are eight periods apart, as in a cluster of a thousand nodes. */
  readonly isLarge?: boolean;
  /** The leader's heartbeat budget, to simulate intermediate cluster sizes. */
  readonly heartbeatsPerSecond?: number;
  /** The tasks stop themselves when their node loses contact with the leader (`--when-cut-off stop`). */
  readonly isFenced?: boolean;
}

const WORKERS = 2;
/** Time until every session has its keepalive connection and its final heartbeat interval. */
const WARM_UP_MS = 3_000;
const WAIT_MS = 90_000;
const ignore = (): void => {};

export class FailoverCluster {
  readonly time = new VirtualTime();
  readonly dice: Dice;
  readonly network: Network<Served>;
  readonly machines: ClusterMachines;
  readonly problems = new Set<string>();
  /** When each node was first marked down, by host name. */
  readonly downAtMs = new Map<string, number>();
  readonly #options: FailoverOptions;
  /** Names of the nodes that may lose their tasks. */
  readonly #lost = new Set<string>();
  readonly #tasks = new Map<WorkerHost, readonly TaskId[]>();

  constructor(options: FailoverOptions) {
    this.#options = options;
    this.dice = new Dice(options.seed);
    this.network = new Network(this.time, this.dice.fork());
    this.network.faults = { ...healthyNetwork, delayMaxMs: this.dice.oneOf(1, 5, 20) };
    const violation = (what: string): void => void this.problems.add(what);
    const world: World = {
      ...options,
      time: this.time,
      network: this.network,
      dice: this.dice,
      draws: drawsOf(options),
      broken: null,
      violation,
      note: ignore,
      bounded: (limitMs, work) => work(AbortSignal.timeout(limitMs)),
      logger: (host) => ({ ...silentLogger, error: (message) => violation(`${host} logged: ${message}`) }),
      onFrame: ignore,
      onState: (_host, state) => void state.subscribe((changes) => this.#check(changes ?? [])),
      onRaft: ignore,
      onPowerLoss: ignore,
      onLogLost: (_host, why) => violation(why),
    };
    this.machines = new ClusterMachines(world, {
      joined: ignore,
      retired: ignore,
      started: ignore,
      rewound: ignore,
    });
  }

  /** Starts all machines, and resolves at a random moment after each runs a task. */
  async start(): Promise<void> {
    const { machines, dice } = this;
    const { ranks, isFenced = false } = this.#options;
    const ids = ranks.map(() => newId<NodeId>(dice.random)).sort();
    const first = machines.build(
      [],
      ranks.map((rank) => ids[rank] as NodeId),
    );
    for (const host of machines.managers) host.start(host === machines.managers[0] ? { first } : null);
    for (const host of machines.workers) host.start();
    await this.untilHealthy();
    await this.call(this.leader, 'service.create', { spec: globalService(isFenced) });
    await this.until('a task on each node', () => machines.workers.every((host) => running(host).length > 0));
    for (const host of machines.workers) this.#tasks.set(host, running(host));
    await this.pass(WARM_UP_MS + dice.below(this.#options.isLarge === true ? 8_000 : 1_000));
  }

  get leader(): ManagerHost {
    const leader = this.machines.leader();
    if (leader === null) throw new Error('no manager leads');
    return leader;
  }

  get followers(): ManagerHost[] {
    return this.machines.managers.filter((host) => host !== this.leader && !this.#lost.has(host.name));
  }

  /** The worker half of a machine. */
  workerOf(name: string): WorkerHost {
    const worker = this.machines.workers.find((host) => host.name === name);
    if (worker === undefined) throw new Error(`there is no machine ${name}`);
    return worker;
  }

  /** The node as the leader has it. */
  nodeOf(name: string): ClusterNode | undefined {
    return this.machines.leader()?.state?.store.get('node', this.workerOf(name).nodeId);
  }

  /** Exempts a node from the invariant: the script takes it away. */
  giveUp(name: string): void {
    this.#lost.add(name);
  }

  async until(what: string, check: () => boolean): Promise<void> {
    const endMs = this.time.nowMs + WAIT_MS;
    await this.time.settle();
    while (!check()) {
      if (this.time.nowMs > endMs) throw new Error(`waited ${WAIT_MS} ms for ${what}`);
      await this.time.step();
    }
  }

  /** Runs the cluster until `work` settles. */
  async finish<T>(what: string, work: Promise<T>): Promise<T> {
    let isSettled = false;
    const settle = (): void => void (isSettled = true);
    work.then(settle, settle);
    await this.until(what, () => isSettled);
    return await work;
  }

  pass(durationMs: number): Promise<void> {
    return this.finish('time to pass', this.time.sleep(durationMs, null, 'script'));
  }

  /** An API call at one manager; it must succeed. */
  call(host: ManagerHost, method: string, params: unknown): Promise<unknown> {
    if (host.manager === null) throw new Error(`${host.name} is not running`);
    return this.finish(method, host.manager.call(method, params, new AbortController().signal));
  }

  /** Waits until all remaining managers vote, and all remaining nodes have a session and are ready. */
  untilHealthy(): Promise<void> {
    const { managers, workers } = this.machines;
    const votes = ({ member }: ManagerHost): boolean =>
      this.machines
        .leader()
        ?.raft?.status()
        .members.some(({ id, voter }) => voter && id === member.id) === true;
    const isReady = ({ name, agent }: WorkerHost): boolean =>
      agent?.connected === true && this.nodeOf(name)?.status.state === 'ready';
    const remains = ({ name }: { readonly name: string }): boolean => !this.#lost.has(name);
    return this.until(
      'a healthy cluster',
      () => managers.filter(remains).every(votes) && workers.filter(remains).every(isReady),
    );
  }

  #check(changes: readonly Change[]): void {
    for (const change of changes) {
      if (change.table !== 'node' || change.after?.status.state !== 'down') continue;
      const name = change.after.description.hostname;
      if (!this.downAtMs.has(name)) this.downAtMs.set(name, this.time.nowMs);
      if (!this.#lost.has(name)) this.problems.add(`healthy node ${name} was marked down`);
    }
  }

  /** Reports the tasks that healthy nodes no longer run, or are no longer meant to. */
  checkTasks(): void {
    for (const [host, tasks] of this.#tasks) {
      if (this.#lost.has(host.name)) continue;
      const isKept = (id: TaskId): boolean =>
        running(host).includes(id) && this.leader.state?.store.get('task', id)?.desiredState === 'running';
      if (!tasks.every(isKept)) this.problems.add(`healthy node ${host.name} lost its task`);
    }
  }
}

function running(host: WorkerHost): TaskId[] {
  return host.engine.fake.held('running');
}

function drawsOf({
  seed,
  ranks,
  isLarge = false,
  heartbeatsPerSecond: beatsASecond = 100,
}: FailoverOptions): Draws {
  const { tickMs, electionTicks, snapshotEntries, snapshotKeepEntries, promotionLagEntries } = raftLimits;
  return drawWith(seed, {
    managers: ranks.length,
    workers: WORKERS,
    managersWork: true,
    heartbeatMs: 1_000,
    heartbeatsPerSecond: isLarge ? 0.5 : beatsASecond,
    ballastBytes: 0,
    raft: {
      tickMs,
      electionTicks,
      snapshotEntries,
      snapshotKeepEntries,
      promotionLagEntries,
      maxMessageBytes: coreDefaults.maxMessageBytes,
      maxInflightMessages: coreDefaults.maxInflightMessages,
      maxUncommittedBytes: raftLimits.maxUncommittedBytes,
    },
  });
}

function globalService(isFenced: boolean): ServiceSpec {
  const container = { ...defaultTaskSpec.container, command: ['run'] };
  return {
    ...defaultServiceSpec,
    name: 'app',
    mode: { kind: 'global' },
    task: { ...defaultTaskSpec, runtime: 'process', container, ...(isFenced ? { whenCutOff: 'stop' } : {}) },
  };
}
