/**
 * The machines of a simulated cluster, as nodes join, leave and change roles. The steps of a join before the node is in
 * the state (token, certificate) are not simulated.
 */
import { LEVEL_0_3 } from '../../src/base/feature-level.ts';
import { clusterLevel } from '../../src/manager/state/feature-levels.ts';
import type { ClusterNode, Task } from '../../src/model/objects.ts';
import { newId, type NodeId, type TaskId } from '../../src/model/ids.ts';
import { parseAnonymous } from '../../src/model/stack/project.ts';
import { encodeBatch } from '../../src/manager/state/codec.ts';
import type { Action } from '../../src/manager/state/actions.ts';
import { FORCED_TERM_LEAP, forcedStart } from '../../src/raft/force-new-cluster.ts';
import { lastIndexOf } from './world/disk.ts';
import { ballast, clusterActions, createNode, newNode } from './first-objects.ts';
import type { Machines } from './faults/membership.ts';
import { ManagerHost, type World } from './world/manager-host.ts';
import { EPOCH_MS } from './world/virtual-time.ts';
import { WorkerHost } from './world/worker-host.ts';
import type { Identity } from '../../src/model/access/identity.ts';
import type { BackupTarget } from '../../src/model/volumes/objects.ts';
import { restoredState, writeLog } from '../../src/membership/recovery/restore.ts';
import { type Origin, withoutFormerMachines } from '../../src/manager/controllers/backup-targets/recovery.ts';
import type { StoreContents } from '../../src/manager/state/store.ts';
import { MemoryStorage } from '../support/fakes/memory-storage.ts';

/** Callbacks for machine lifecycle events. */
export interface MachineEvents {
  joined(host: ManagerHost): void;
  retired(host: ManagerHost): void;
  started(nodeId: NodeId, taskId: TaskId, resumed: Task | null): void;
  /** The cluster continues from the survivor's log, which now counts as committed up to `committed`. */
  rewound(survivor: ManagerHost, committed: number): void;
  /** The cluster continues on new machines from `saved`, with a log that begins after `index`. */
  recovered?(saved: StoreContents, index: number): void;
  /** Likewise, but only the manager is new. */
  restored?(saved: StoreContents, index: number): void;
}

/** The proposal that adds a node was definitely not applied. */
class Refused extends Error {}

export class ClusterMachines implements Machines {
  readonly managers: ManagerHost[] = [];
  readonly workers: WorkerHost[] = [];
  /** Force-removed managers that are still running, unaware of their removal. */
  readonly #leftBehind: ManagerHost[] = [];
  /** Ids of former members, which no machine may use again. */
  readonly #past = new Set<number>();
  readonly #world: World;
  readonly #events: MachineEvents;
  #names = 0;

  constructor(world: World, events: MachineEvents) {
    this.#world = world;
    this.#events = events;
  }

  /**
   * Creates the machines, and returns the first log entry. Managers without an entry in `managerIds` get random ids.
   */
  build(firstServices: readonly Action[], managerIds: readonly NodeId[] = []): Action[] {
    const { dice, draws } = this.#world;
    for (let i = 1; i <= draws.managers; i++) this.#addManager(`m${++this.#names}`, managerIds[i - 1]);
    for (let i = 1; i <= draws.workers; i++) this.#addWorker(`w${i}`, newId<NodeId>(dice.random));
    if (draws.managersWork)
      for (const { name, member } of [...this.managers]) this.#addWorker(name, member.nodeId as NodeId);
    const [first, ...others] = this.managers as [ManagerHost, ...ManagerHost[]];
    const workers = this.workers.filter(({ name }) => name.startsWith('w'));
    return [
      ...clusterActions(first, draws, dice.random),
      ...others.map((host) => createNode(host.member.nodeId, host.name, host.member)),
      ...workers.map((host) => createNode(host.nodeId, host.name, null)),
      ...firstServices,
      ...ballast(draws.ballastBytes, dice.random),
    ];
  }

  leader(): ManagerHost | null {
    let best: ManagerHost | null = null;
    let term = -1;
    for (const host of this.managers) {
      const status = host.raft?.status();
      if (status?.role !== 'leader' || status.term <= term) continue;
      best = host;
      term = status.term;
    }
    return best;
  }

  #addManager(name: string, nodeId?: NodeId): ManagerHost {
    const { dice } = this.#world;
    return this.#newManager(
      name,
      1 + dice.below(2 ** 31),
      nodeId ?? newId<NodeId>(dice.random),
      `${name}:2377`,
    );
  }

  #newManager(name: string, id: number, nodeId: string, address: string): ManagerHost {
    const host = new ManagerHost(this.#world, name, { id, nodeId, address, voter: true });
    host.disk.state.delayMaxMs = this.#world.draws.diskDelayMaxMs;
    this.managers.push(host);
    this.#events.joined(host);
    return host;
  }

  #addWorker(name: string, nodeId: NodeId): WorkerHost {
    const addresses = this.managers.map((host) => host.member.address);
    const host = new WorkerHost(this.#world, name, nodeId, addresses, (taskId, resumed) =>
      this.#events.started(nodeId, taskId, resumed),
    );
    host.onRole = (role, raftId) => this.#becomes(host, role, raftId);
    this.workers.push(host);
    return host;
  }

  /** Starts or stops a node's manager when its session announces a new role. */
  #becomes(worker: WorkerHost, role: 'manager' | 'worker', raftId: number): void {
    const present = this.managers.find(({ member }) => member.nodeId === worker.nodeId);
    if (role === 'manager' && (present?.member.id === raftId || this.#past.has(raftId))) return;
    if (role === 'worker' && present === undefined) return;
    this.#world.note(`${worker.name} becomes a ${role}`);
    if (present !== undefined) this.retireManager(present);
    if (role === 'manager') this.#newManager(worker.name, raftId, worker.nodeId, worker.rpcAddress).start();
  }

  retireManager(old: ManagerHost): void {
    old.isRetired = true;
    old.crash();
    this.#past.add(old.member.id);
    this.#events.retired(old);
    const at = this.managers.indexOf(old);
    if (at >= 0) this.managers.splice(at, 1);
  }

  async replaceManager(old: ManagerHost): Promise<void> {
    this.retireManager(old);
    const own = this.workers.findIndex((host) => host.nodeId === old.member.nodeId);
    if (own >= 0)
      for (const host of this.workers.splice(own, 1)) {
        host.crash();
        host.isRetired = true;
      }
    await this.#join(old.name);
  }

  async addManager(): Promise<void> {
    await this.#join(`m${++this.#names}`);
  }

  /** Starts a new manager, even if the outcome of adding it is unknown. */
  async #join(name: string): Promise<void> {
    const host = this.#addManager(name);
    try {
      await this.#addNode(newNode(host.member.nodeId, host.name, host.member));
    } catch (error) {
      if (error instanceof Refused) {
        this.retireManager(host);
        throw error;
      }
    }
    this.#startJoined(host);
  }

  #startJoined(host: ManagerHost): void {
    host.start();
    if (this.#world.draws.managersWork) this.#addWorker(host.name, host.member.nodeId as NodeId).start();
  }

  #succeed(old: WorkerHost, nodeId?: NodeId): WorkerHost {
    old.crash();
    old.isRetired = true;
    this.workers.splice(this.workers.indexOf(old), 1);
    return this.#addWorker(old.name, nodeId ?? newId<NodeId>(this.#world.dice.random));
  }

  /** The same machine as another node. */
  #renew(old: WorkerHost, nodeId?: NodeId): WorkerHost {
    old.reboot();
    const host = this.#succeed(old, nodeId);
    this.#world.note(`${old.name} rejoins as ${host.nodeId.slice(0, 5)}`);
    host.engineId = old.engineId;
    host.engine.volumes = old.engine.volumes;
    host.engine.pruned = old.engine.pruned;
    host.engine.kept = old.engine.kept;
    return host;
  }

  async rejoinWorker(old: WorkerHost, behindMs: number): Promise<void> {
    const host = this.#renew(old);
    await this.#addNode(newNode(host.nodeId, host.name, null), behindMs);
    host.start();
  }

  /** Without the API, which would run restic. */
  async addTarget(object: BackupTarget): Promise<void> {
    await this.#propose([{ kind: 'create', table: 'backupTarget', object }]);
  }

  /** Without the API, whose tokens no seed determines. */
  async addIdentity(object: Identity): Promise<void> {
    await this.#propose([{ kind: 'create', table: 'identity', object }]);
  }

  async replaceWorker(old: WorkerHost): Promise<void> {
    const host = this.#succeed(old);
    // The reinstallation has deleted the machine's named volumes.
    for (const name of [...old.engine.pruned, ...old.engine.volumes.keys()])
      if (parseAnonymous(name) === null) host.engine.pruned.add(name);
    await this.#addNode(newNode(host.nodeId, host.name, null));
    host.start();
  }

  forceNewCluster(survivor: ManagerHost): void {
    const { dice, note } = this.#world;
    const members = new Set(survivor.seen?.members.map(({ id }) => id));
    survivor.crash();
    const { memory } = survivor.disk;
    const forced = forcedStart(memory, survivor.member.id);
    note(`${survivor.name} goes on alone after entry ${lastIndexOf(memory)}`);
    for (const host of this.managers.filter((each) => each !== survivor)) {
      // One may keep running with the old membership; the new cluster must ignore it.
      const stays =
        members.has(host.member.id) &&
        this.#leftBehind.length === 0 &&
        this.managers.length > 2 &&
        dice.chance(400);
      if (stays) this.#leaveBehind(host);
      else this.retireManager(host);
    }
    if (forced !== null) this.#events.rewound(survivor, forced.hardState.commit);
    survivor.forcesNewCluster = true;
    survivor.start();
  }

  async recoverFromBackup(saved: StoreContents, origin: Origin): Promise<void> {
    const { dice, note } = this.#world;
    note(`all machines are lost; the cluster comes back from entry ${saved.index}`);
    for (const old of this.workers.splice(0)) {
      old.isRetired = true;
      old.reboot();
    }
    const host = this.#addManager(`m${++this.#names}`);
    await this.#restore(host, saved, (restored, own) => {
      const state = withoutFormerMachines(restored, own, origin, dice.random);
      this.#events.recovered?.(saved, state.index);
      return state;
    });
    this.#startJoined(host);
  }

  async restoreSnapshot(saved: StoreContents, old: ManagerHost): Promise<void> {
    this.#world.note(`all managers are lost; ${old.name} restores entry ${saved.index}`);
    const host = this.#addManager(old.name);
    host.member = { ...host.member, address: old.member.address };
    await this.#restore(host, saved, (state) => {
      this.#events.restored?.(saved, state.index);
      return state;
    });
    host.start();
    const own = this.workers.find(({ nodeId }) => nodeId === old.member.nodeId);
    if (own !== undefined) this.#renew(own, host.member.nodeId as NodeId).start();
  }

  /** Makes `host` the only manager, and writes its log. */
  async #restore(
    host: ManagerHost,
    saved: StoreContents,
    adapt: (state: StoreContents, own: ClusterNode) => StoreContents,
  ): Promise<void> {
    // The checks take a term to have one leader, in whichever cluster.
    const term = Math.max(...this.managers.map(({ disk }) => disk.memory.hardState.term)) + FORCED_TERM_LEAP;
    this.tidy();
    for (const old of this.managers.filter((one) => one !== host)) this.retireManager(old);
    const { id: raftId, nodeId, address } = host.member;
    const at = Math.floor(EPOCH_MS + this.#world.time.nowMs);
    const meta = { version: saved.index + 1, createdAt: at, updatedAt: at };
    const own = { ...newNode(nodeId, host.name, host.member), meta };
    const state = adapt(restoredState(saved, own, saved.index), own);
    await writeLog(
      new MemoryStorage(host.disk.memory),
      { raftId, nodeId, address, index: state.index, term },
      state,
    );
  }

  async addWorker(name: string): Promise<void> {
    const nodeId = newId<NodeId>(this.#world.dice.random);
    await this.#addNode(newNode(nodeId, name, null));
    this.#addWorker(name, nodeId).start();
  }

  #leaveBehind(host: ManagerHost): void {
    host.isRetired = true;
    this.#past.add(host.member.id);
    this.#events.retired(host);
    this.#leftBehind.push(host);
    this.managers.splice(this.managers.indexOf(host), 1);
  }

  /** Shuts down the force-removed managers that are still running. */
  tidy(): void {
    for (const host of this.#leftBehind.splice(0)) host.crash();
  }

  /** Writes what a join does. */
  #addNode(node: ClusterNode, behindMs = 0): Promise<void> {
    const store = this.leader()?.state?.store;
    const isOrdered =
      store && clusterLevel(store) >= LEVEL_0_3 && this.#world.broken !== 'order-joins-by-time';
    const object = isOrdered ? { ...node, joinIndex: store.index + 1 } : node;
    return this.#propose([{ kind: 'create', table: 'node', object }], behindMs);
  }

  async #propose(actions: readonly Action[], behindMs = 0): Promise<void> {
    const { time, bounded } = this.#world;
    const raft = this.leader()?.raft;
    if (raft === undefined || raft === null) throw new Refused('nobody leads');
    const at = Math.floor(this.leader()?.clock?.nowMs() ?? EPOCH_MS + time.nowMs);
    const data = encodeBatch({ at: at - behindMs, actions });
    const outcome = await bounded(20_000, (signal) => raft.propose(data, signal));
    if (outcome.kind === 'refused') throw new Refused(outcome.reason);
  }
}
