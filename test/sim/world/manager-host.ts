/**
 * A simulated manager machine: a disk and a clock, on which successive processes run the real manager.
 *
 * Invariant: the manager reaches the world only through its injected dependencies, which stop working when its process
 * dies.
 */
import { AssertionError } from '../../../src/base/assert.ts';
import type { Clock } from '../../../src/base/clock.ts';
import { errorMessage, SwarmdError } from '../../../src/base/errors.ts';
import type { Logger } from '../../../src/base/log.ts';
import type { Repositories } from '../../../src/manager/calls/repositories.ts';
import type { ClusterArchive } from '../../../src/manager/controllers/backup-targets/archive.ts';
import { Manager } from '../../../src/manager/manager.ts';
import type { ManagerOptions, OpenRaft } from '../../../src/manager/options.ts';
import type { Action } from '../../../src/manager/state/actions.ts';
import type { StoreStateMachine } from '../../../src/manager/state/state-machine.ts';
import { RaftNode } from '../../../src/raft/node.ts';
import type { RaftMember, RaftStatus } from '../../../src/raft/types.ts';
import type { PeerIdentity } from '../../../src/rpc/types.ts';
import type { ManagerLink } from '../../../src/worker/connection/manager-link.ts';
import { SimDisk } from './disk.ts';
import type { BrokenVariant } from '../broken.ts';
import { type Dice, type Draws, heartbeatStepsOf } from '../draws.ts';
import type { Network } from './network.ts';
import { connect, dropConnections, isListening, type Served } from './rpc.ts';
import type { Engine, EngineObserver } from './runtime.ts';
import { driftingClock, type Drift, Process, type VirtualTime } from './virtual-time.ts';
import type { StepRunner } from '../../../src/worker/volumes/step-server.ts';

/** What can be seen of a machine that runs tasks. */
export interface Machine {
  readonly name: string;
  readonly nodeId: string;
  readonly engine: Engine;
  /** It stays when the machine rejoins as another node. */
  readonly engineId: string;
  readonly drift: Drift;
  readonly leaseLeftMs: number;
  /** Whether a leader has accepted one of its daemons since it last booted. */
  readonly hasMetLeader: boolean;
}

/** The environment shared by all hosts. */
export interface World {
  readonly time: VirtualTime;
  readonly network: Network<Served>;
  readonly dice: Dice;
  readonly draws: Draws;
  readonly broken: BrokenVariant | null;
  /** Replaces the agents' manager link, for example with a released version. */
  readonly Link?: typeof ManagerLink;
  /** A new leader gives every manager five periods, as 0.1.0 did. */
  readonly skipsProbes?: boolean;
  /** If present, machines run containers and pods too, and report to it. */
  readonly observe?: (machine: Machine) => EngineObserver;
  readonly volumeSteps?: (machine: Machine, process: Process) => StepRunner;
  readonly archive?: (process: Process) => ClusterArchive;
  readonly repositories?: (clock: Clock) => Repositories;
  /** A check failed. */
  violation(what: string): void;
  note(what: string): void;
  logger(host: string): Logger;
  /** Waits at most `limitMs` for work of a process that may die before it responds. */
  bounded<T>(limitMs: number, work: (signal: AbortSignal) => Promise<T>): Promise<T>;
  /** A raft frame is about to leave a manager. */
  onFrame(host: ManagerHost, bytes: Uint8Array): void;
  /** A manager is about to open its state, so checkers must subscribe now. */
  onState(host: ManagerHost, state: StoreStateMachine): void;
  /** A manager has opened its log. */
  onRaft(host: ManagerHost, raft: RaftNode): void;
  /** A manager's machine lost power, and with it any writes that only seemed durable. */
  onPowerLoss(host: ManagerHost): void;
  /** A manager found its log untrustworthy and exited. */
  onLogLost(host: ManagerHost, why: string): void;
}

/** The first entry for a new cluster's first manager; null to resume or join. */
export type StartOf = { readonly first: readonly Action[] } | null;

export const CLUSTER_ID = 'simulatedcluster000000000';

export class ManagerHost {
  readonly name: string;
  /** It may move to another address. */
  member: RaftMember;
  readonly disk = new SimDisk();
  readonly drift: Drift = { rate: 1, offsetMs: 0, lateMaxMs: 0 };
  process: Process | null = null;
  /** Its node was removed, so it is never restarted. */
  isRetired = false;
  /** Its disk is lost or untrustworthy, so it stays down until it is replaced. */
  isLost = false;
  /** It starts with force-new-cluster, until that is on its disk. */
  forcesNewCluster = false;
  /** The clock of the present process. */
  clock: Clock | null = null;
  manager: Manager | null = null;
  raft: RaftNode | null = null;
  state: StoreStateMachine | null = null;
  /** The status after the last event, for monotonicity checks. */
  seen: RaftStatus | null = null;
  readonly #world: World;
  readonly #dice: Dice;

  constructor(world: World, name: string, member: RaftMember) {
    this.#world = world;
    this.#dice = world.dice.fork();
    this.name = name;
    this.member = member;
  }

  get isUp(): boolean {
    return this.process !== null;
  }

  /** The running manager and its Raft node, once they are open. */
  get live(): { readonly manager: Manager; readonly raft: RaftNode } | null {
    const { process, manager, raft } = this;
    return process === null || manager === null || raft === null ? null : { manager, raft };
  }

  /** Starts the daemon. With an empty disk it creates the cluster or joins it. */
  start(as: StartOf = null): void {
    if (this.process !== null || this.isRetired || this.isLost) return;
    const process = new Process(this.name);
    this.process = process;
    void this.#open(process, as).catch((error: unknown) => {
      if (!process.alive) return;
      const noticed = this.disk.damage !== null && error instanceof SwarmdError && error.code === 'CORRUPT';
      if (!noticed && !isInjected(error))
        this.#world.violation(`${this.name} cannot start: ${errorMessage(error)}`);
      this.crash();
      if (noticed) this.#world.onLogLost(this, error.message);
    });
  }

  async #open(process: Process, as: StartOf): Promise<void> {
    const world = this.#world;
    const { time, network } = world;
    const dice = this.#dice.fork();
    const identity: PeerIdentity = { nodeId: this.member.nodeId, role: 'manager', clusterId: CLUSTER_ID };
    const late = (max: number): number => dice.below(max);
    const clock = driftingClock(time, process, this.drift, late);
    this.clock = clock;
    const pooled = new Map<string, ReturnType<typeof connect>>();
    const manager = await Manager.open(
      {
        dataDir: '',
        self: this.member,
        start: this.#start(as),
      },
      {
        pool: {
          get: (address, _nodeId, signal) => {
            const from = {
              host: this.name,
              address: this.member.address,
              process,
              identity,
              handlers: this.manager?.handlers() ?? noHandlers,
            };
            let known = pooled.get(address);
            if (known === undefined) {
              known = connect(network, from, address, signal);
              pooled.set(address, known);
              const forget = (): void => void pooled.delete(address);
              known.then((connection) => void connection.closed.then(forget), forget);
            }
            return known;
          },
          notify: (address, method, data) => {
            if (!process.alive) return false;
            world.onFrame(this, data);
            network.send(this.name, address, data, ({ served, process: receiver }, bytes) => {
              const connection = { peer: identity } as never;
              const signal = neverAborted;
              if (receiver.alive) served.handlers.notifications[method]?.(bytes, { connection, signal });
            });
            return true;
          },
        },
        clock,
        random: dice.random,
        log: world.logger(this.name),
        openRaft: this.#openRaft(process),
        heartbeatsPerSecond: world.draws.heartbeatsPerSecond,
        heartbeatSteps: heartbeatStepsOf(world.draws),
        tasksPerIteration: world.draws.tasksPerIteration,
        isListening: (address) =>
          world.skipsProbes === true
            ? Promise.resolve(false)
            : isListening(network, { host: this.name, process }, address),
        ...(world.repositories && { repositories: world.repositories(clock) }),
        ...(world.archive && { archive: world.archive(process) }),
        onFatal: (error) => this.#onFatal(process, error),
      },
    );
    if (!process.alive) return;
    this.manager = manager;
    const served: Served = {
      identity,
      handlers: manager.handlers(),
      admits: (peer) => manager.admit(peer).ok,
      onKeepalive: (token, watch) => manager.acceptKeepalive(token, watch),
    };
    network.listen(this.member.address, { host: this.name, process, served });
  }

  #start(as: StartOf): ManagerOptions['start'] {
    if (this.forcesNewCluster) return { kind: 'force-new-cluster' };
    if (as !== null) return { kind: 'init', actions: as.first };
    return { kind: this.disk.memory.memberId === null ? 'join' : 'resume' };
  }

  #openRaft(process: Process): OpenRaft {
    const world = this.#world;
    const { raft } = world.draws;
    return async (options, ports) => {
      const storage = this.disk.open(world.time, this.#dice, process, world.broken);
      const state = ports.stateMachine as StoreStateMachine;
      this.state = state;
      world.onState(this, state);
      const node = await RaftNode.open({ ...options, snapshotIntervalMs: 0, ...raft, storage }, ports);
      if (!process.alive) return node;
      this.forcesNewCluster = false;
      this.raft = node;
      world.onRaft(this, node);
      return node;
    };
  }

  #onFatal(process: Process, error: Error): void {
    if (!process.alive) return;
    if (error instanceof AssertionError || !isInjected(error))
      this.#world.violation(`${this.name} ended itself: ${error.stack ?? error.message}`);
    this.#world.note(`${this.name} ended itself: ${error.message}`);
    this.crash();
  }

  /** Kills the process at once. */
  crash(): void {
    const { process } = this;
    if (process === null) return;
    process.alive = false;
    this.process = null;
    this.manager = null;
    this.raft = null;
    this.state = null;
    this.seen = null;
    dropConnections(this.#world.network, process);
    this.#world.onPowerLoss(this);
  }
}

/** Whether an injected fault can cause this error. */
function isInjected(error: unknown): boolean {
  return error instanceof SwarmdError && ['UNAVAILABLE', 'RESOURCE_EXHAUSTED'].includes(error.code);
}

const neverAborted = new AbortController().signal;
const noHandlers = { calls: {}, streams: {}, notifications: {} };
