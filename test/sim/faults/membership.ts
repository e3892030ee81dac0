/**
 * Membership faults: managers are added, removed, demoted, promoted, moved, lost and replaced, also during other
 * faults, and a new cluster is forced on a single survivor.
 */
import { errorMessage, SwarmdError } from '../../../src/base/errors.ts';
import type { NodeView } from '../../../src/model/api.ts';
import type { FaultKind } from '../draws.ts';
import type { ManagerHost, World } from '../world/manager-host.ts';
import type { WorkerHost } from '../world/worker-host.ts';
import type { Origin } from '../../../src/manager/controllers/backup-targets/recovery.ts';
import type { StoreContents } from '../../../src/manager/state/store.ts';

/** The machines of a cluster, and the operations that add and remove them. */
export interface Machines {
  readonly managers: readonly ManagerHost[];
  readonly workers: readonly WorkerHost[];
  /** The manager that leads in the newest term. */
  leader(): ManagerHost | null;
  /** A new manager at the address of one that was removed. */
  replaceManager(old: ManagerHost): Promise<void>;
  /** One more manager, at a new address. */
  addManager(): Promise<void>;
  /** Stops a manager for good. */
  retireManager(old: ManagerHost): void;
  replaceWorker(old: WorkerHost): Promise<void>;
  /** The machine ends its tasks, and joins as a new node with its engine and volumes. The leader's clock may be behind. */
  rejoinWorker(old: WorkerHost, behindMs: number): Promise<void>;
  /** Forces a new cluster on this manager, after all others were lost. */
  forceNewCluster(survivor: ManagerHost): void;
  /** All machines are lost, and a new manager starts from the saved state, as by `init --from-backup`. */
  recoverFromBackup(saved: StoreContents, origin: Origin): Promise<void>;
  /** All managers are lost, and a new one starts on the machine of `old`, as after `snapshot restore`. */
  restoreSnapshot(saved: StoreContents, old: ManagerHost): Promise<void>;
  /** One more worker, on a new machine. */
  addWorker(name: string): Promise<void>;
}

export type MembershipFault = Extract<
  FaultKind,
  | 'transfer'
  | 'remove-manager'
  | 'replace-manager'
  | 'demote-manager'
  | 'add-manager'
  | 'promote-worker'
  | 'leader-leaves'
  | 'shrink-group'
  | 'change-under-fire'
  | 'move-manager'
  | 'force-new-cluster'
  | 'lag-follower'
  | 'replace-worker'
>;

const CALL_MS = 20_000;
/** Limit on the number of managers. */
const MANAGERS_MAX = 6;
/** Limit on concurrent changes. */
const CHANGES_MAX = 2;
/** Limit on forced new clusters per run. */
const FORCED_MAX = 2;

export class MembershipFaults {
  readonly #world: World;
  readonly #machines: Machines;
  readonly #lost = new Set<ManagerHost>();
  readonly #inChange = new Set<string>();
  #changing = 0;
  #forced = 0;
  #healed = false;
  #ports = 2_378;

  constructor(world: World, machines: Machines) {
    this.#world = world;
    this.#machines = machines;
  }

  inject(kind: MembershipFault): void {
    const { dice, time } = this.#world;
    switch (kind) {
      case 'transfer':
        transferLeadership(this.#machines);
        return;
      case 'shrink-group':
        void this.#change('shrink', async () => {
          while (this.#others().length > 0 && !this.#healed) await this.#demote();
        });
        return;
      case 'change-under-fire':
        this.#start(
          dice.oneOf('remove-manager', 'replace-manager', 'demote-manager', 'promote-worker', 'add-manager'),
        );
        time.after(dice.below(300), null, 'under fire', () => {
          if (!this.#healed) disturb(this.#world, this.#machines);
        });
        if (dice.chance(500))
          time.after(dice.below(2_000), null, 'another change', () =>
            this.#start(dice.oneOf('demote-manager', 'promote-worker', 'replace-manager')),
          );
        return;
      case 'move-manager':
        this.#move();
        return;
      case 'force-new-cluster':
        this.#force();
        return;
      case 'lag-follower':
        lagFollower(this.#world, this.#machines, dice.pick(this.#others()), () => this.#healed);
        return;
      default:
        this.#start(kind);
    }
  }

  #start(
    kind:
      | 'remove-manager'
      | 'replace-manager'
      | 'demote-manager'
      | 'add-manager'
      | 'promote-worker'
      | 'leader-leaves'
      | 'replace-worker',
  ): void {
    const { dice } = this.#world;
    const { managers, workers } = this.#machines;
    if (this.#healed) return;
    const other = dice.pick(this.#others());
    switch (kind) {
      case 'remove-manager':
        void this.#change(other?.name, () => this.#removeManager(other, false));
        return;
      case 'replace-manager':
        void this.#change(other?.name, () => this.#removeManager(other, true));
        return;
      case 'demote-manager':
        void this.#change('demote', () => this.#demote());
        return;
      case 'add-manager':
        if (managers.length < MANAGERS_MAX) void this.#change('add', () => this.#machines.addManager());
        return;
      case 'promote-worker': {
        const worker = dice.pick(workers.filter((host) => !managers.some(({ name }) => name === host.name)));
        if (worker !== undefined && managers.length < MANAGERS_MAX)
          void this.#change(worker.name, () => this.#setRole(worker.nodeId, 'manager'));
        return;
      }
      case 'leader-leaves':
        void this.#change('leave', () => this.#leave());
        return;
      case 'replace-worker': {
        const worker = dice.pick(workers);
        void this.#change(worker?.name, () => this.#replaceWorker(worker));
        return;
      }
    }
  }

  /** From now on, only lost members are replaced. */
  heal(): void {
    this.#healed = true;
  }

  // Lost members.

  /** Whether a quorum survives the loss of this member's disk, in addition to those that are lost or about to be. */
  mayLose(host: ManagerHost): boolean {
    const leader = this.#machines.leader();
    const status = leader?.raft?.status();
    const store = leader?.state?.store;
    if (status === undefined || store === undefined || this.#changing > 0 || host.isRetired) return false;
    // A partitioned leader stays in office for a while, unaware of the members that its successor removed.
    if (this.#machines.managers.some(({ disk }) => disk.memory.hardState.term > status.term)) return false;
    // An unfinished demotion will remove one more voter.
    for (const node of store.all('node'))
      if (node.manager !== undefined && node.spec.role === 'worker') return false;
    const voters = status.members.filter(({ voter }) => voter);
    const members = new Set(status.members.map(({ id }) => id));
    if (!voters.some(({ id }) => id === host.member.id)) return false;
    const hurt = new Set([host, ...this.#lost]);
    for (const each of this.#machines.managers)
      if (members.has(each.member.id) && each.disk.isDoubtful) hurt.add(each);
    return hurt.size <= (voters.length - 1) >> 1;
  }

  /** Loses a member for good. An operator later removes it and joins its machine as a new member. */
  lose(host: ManagerHost, why: string): void {
    const { dice, note, time } = this.#world;
    note(`${host.name} is lost: ${why}`);
    host.isLost = true;
    host.crash();
    this.#ownWorker(host)?.crash();
    this.#lost.add(host);
    time.after(dice.between(500, 5_000), null, `operator ${host.name}`, () => this.tend());
  }

  /** Plays the operator: fixes one problem that the cluster cannot repair by itself. */
  tend(): void {
    const [host] = this.#lost;
    void this.#change('tend', async () => {
      if (host !== undefined) {
        await this.#removeIfThere(host.member.nodeId);
        await this.#machines.replaceManager(host);
        this.#lost.delete(host);
      } else if (this.#healed) await this.#tidy();
    });
  }

  /** Removes nodes that have no machine, and rejoins workers that know no current manager. */
  async #tidy(): Promise<void> {
    const { managers, workers } = this.#machines;
    const machines = new Set<string>([
      ...managers.map(({ member }) => member.nodeId),
      ...workers.map(({ nodeId }) => nodeId),
    ]);
    const nodes = this.#machines.leader()?.state?.store.all('node') ?? [];
    const ids = new Set(managers.map(({ member }) => member.id));
    for (const { id, manager } of nodes) {
      if (!machines.has(id)) return await this.#remove(id);
      if (manager !== undefined && !ids.has(manager.raftId)) return await this.#setRole(id, 'worker');
    }
    const members = new Set(
      this.#machines
        .leader()
        ?.raft?.status()
        .members.map(({ id }) => id),
    );
    const addresses = managers
      .filter(({ member }) => members.has(member.id))
      .map(({ member }) => member.address);
    const stray = workers.find(
      ({ agent, knownManagers }) =>
        agent?.connected === false && !addresses.some((address) => knownManagers.includes(address)),
    );
    if (stray === undefined) return;
    await this.#removeIfThere(stray.nodeId);
    for (const host of managers.filter(({ member }) => member.nodeId === stray.nodeId))
      this.#machines.retireManager(host);
    await this.#machines.replaceWorker(stray);
  }

  async #removeIfThere(nodeId: string): Promise<void> {
    await this.#remove(nodeId).catch((error: unknown) => {
      if (!(error instanceof SwarmdError) || error.code !== 'NOT_FOUND') throw error;
    });
  }

  // Changes.

  /** Runs a change, unless its subject is already being changed or too many changes are in progress. */
  async #change(subject: string | undefined, run: () => Promise<void>): Promise<void> {
    if (subject === undefined || this.#changing >= CHANGES_MAX || this.#inChange.has(subject)) return;
    this.#changing += 1;
    this.#inChange.add(subject);
    try {
      await run();
    } catch (error) {
      this.#world.note(`the nodes were not changed: ${errorMessage(error)}`);
    } finally {
      this.#changing -= 1;
      this.#inChange.delete(subject);
    }
  }

  #leading(): NonNullable<ManagerHost['live']>['manager'] {
    const manager = this.#machines.leader()?.live?.manager;
    if (manager === undefined) throw new SwarmdError('NO_LEADER', 'nobody leads');
    return manager;
  }

  /** The members other than the leader. None while a member is lost, since the quorum may need them all. */
  #others(): ManagerHost[] {
    const { managers } = this.#machines;
    const leader = this.#machines.leader();
    if (this.#lost.size > 0 || managers.some(({ disk }) => disk.isDoubtful)) return [];
    const members = leader?.raft?.status().members ?? [];
    return managers.filter((host) => host !== leader && members.some(({ id }) => id === host.member.id));
  }

  #ownWorker(host: ManagerHost): WorkerHost | undefined {
    return this.#machines.workers.find(({ nodeId }) => nodeId === host.member.nodeId);
  }

  /** Removes a node through the leader; rejects unless that was acknowledged. */
  async #remove(nodeId: string): Promise<void> {
    const manager = this.#leading();
    await this.#world.bounded(CALL_MS, (signal) =>
      manager.call('node.remove', { ref: nodeId, force: true }, signal),
    );
  }

  /** Removes a manager for good, and optionally replaces it. */
  async #removeManager(victim: ManagerHost | undefined, replace: boolean): Promise<void> {
    if (victim === undefined) return;
    await this.#remove(victim.member.nodeId);
    if (replace) await this.#machines.replaceManager(victim);
  }

  /** Demotes a manager. If it runs a worker, it learns of that through the worker's session. */
  async #demote(): Promise<void> {
    const victim = this.#world.dice.pick(this.#others());
    if (victim === undefined) throw new SwarmdError('NOT_FOUND', 'there is nobody to demote');
    await this.#setRole(victim.member.nodeId, 'worker');
    if (this.#ownWorker(victim) === undefined) this.#machines.retireManager(victim);
  }

  async #setRole(ref: string, role: 'manager' | 'worker'): Promise<void> {
    const manager = this.#leading();
    await this.#world.bounded(CALL_MS, async (signal) => {
      const { spec, meta } = (await manager.call('node.inspect', { ref }, signal)) as NodeView;
      await manager.call('node.update', { ref, version: meta.version, spec: { ...spec, role } }, signal);
    });
  }

  /** The leader removes itself from the Raft cluster. */
  async #leave(): Promise<void> {
    const leader = this.#machines.leader();
    const manager = leader?.live?.manager;
    if (leader === null || manager === undefined || this.#others().length === 0) return;
    await this.#world.bounded(CALL_MS, (signal) => manager.leaveRaft(signal));
    this.#machines.retireManager(leader);
  }

  async #replaceWorker(worker: WorkerHost | undefined): Promise<void> {
    if (worker === undefined || this.#machines.managers.some((host) => host.name === worker.name)) return;
    await this.#remove(worker.nodeId);
    await this.#machines.replaceWorker(worker);
  }

  /** Restarts a manager at another address. Only one moves at a time, so that the others can learn of it. */
  #move(): void {
    const { dice, note, time } = this.#world;
    const { managers, workers } = this.#machines;
    const store = this.#machines.leader()?.state?.store;
    // A manager that never received the state knows no peer to announce its address to, and would have to rejoin.
    const host = dice.pick(
      managers.filter(
        (each) => !each.isLost && each.state?.store.get('node', each.member.nodeId) !== undefined,
      ),
    );
    if (host === undefined || store === undefined) return;
    // A worker that can reach none of its known managers is lost for good, so one must stay at its address.
    const isKnown =
      managers.filter(({ isUp }) => isUp).length > 1 && workers.every(({ agent }) => agent?.connected);
    if (!isKnown) return;
    // Wait until pending member id and address changes have been applied.
    const settled = managers.every(({ member }) => {
      const listed = store.get('node', member.nodeId)?.manager;
      return listed?.address === member.address && listed.raftId === member.id;
    });
    if (!settled) return;
    host.crash();
    const address = `${host.name}:${this.#ports++}`;
    note(`${host.name} moves to ${address}`);
    host.member = { ...host.member, address };
    const own = this.#ownWorker(host);
    if (own !== undefined) {
      own.crash();
      own.rpcAddress = address;
    }
    time.after(dice.below(2_000), null, `${host.name} returns`, () => {
      host.start();
      own?.start();
    });
  }

  /** Loses all managers but one, and forces a new cluster. */
  #force(): void {
    const { dice } = this.#world;
    const { managers } = this.#machines;
    if (this.#forced >= FORCED_MAX || this.#changing > 0 || managers.length < 2) return;
    const leader = this.#machines.leader();
    const usable = managers.filter((host) => {
      const { disk } = host;
      const isMember = host.seen?.members.some(({ id, voter }) => voter && id === host.member.id) === true;
      return isMember && !host.isLost && !disk.isDoubtful;
    });
    const survivor = dice.chance(600)
      ? dice.pick(usable.filter((host) => host !== leader))
      : dice.pick(usable);
    if (survivor === undefined) return;
    this.#forced += 1;
    const force = (): void => {
      this.#lost.clear();
      this.#machines.forceNewCluster(survivor);
    };
    const { draws, network, time } = this.#world;
    if (draws.survivorLagMs === undefined) return force();
    this.#changing += 1;
    isolate(this.#world, this.#machines, survivor);
    time.after(draws.survivorLagMs, null, 'a new cluster is forced', () => {
      this.#changing -= 1;
      if (this.#healed || survivor.isRetired) return;
      network.repair();
      // It goes on with the tasks that the survivor never heard of.
      const absent = dice.pick(this.#machines.workers);
      if (absent !== undefined) isolate(this.#world, this.#machines, absent);
      force();
    });
  }
}

function transferLeadership(machines: Machines): void {
  void machines
    .leader()
    ?.raft?.transferLeadership(null, new AbortController().signal)
    .catch(() => {});
}

/** Injects one fault during a membership change. */
function disturb(world: World, machines: Machines): void {
  const { dice, network, time } = world;
  const leader = machines.leader();
  const anybody = dice.pick(machines.managers);
  switch (dice.oneOf('crash-leader', 'crash-somebody', 'isolate-leader', 'transfer')) {
    case 'crash-leader':
      leader?.crash();
      return;
    case 'crash-somebody':
      anybody?.crash();
      return;
    case 'transfer':
      transferLeadership(machines);
      return;
    case 'isolate-leader':
      if (leader === null) return;
      isolate(world, machines, leader);
      time.after(dice.below(5_000), null, 'links return', () => network.repair());
  }
}

function isolate(world: World, machines: Machines, host: ManagerHost | WorkerHost): void {
  for (const { name } of [...machines.managers, ...machines.workers]) {
    if (name === host.name) continue;
    world.network.cut(host.name, name);
    world.network.cut(name, host.name);
  }
}

/** Makes a follower fall so far behind that it needs a snapshot, and injects a fault during the transfer. */
function lagFollower(
  world: World,
  machines: Machines,
  follower: ManagerHost | undefined,
  isOver: () => boolean,
): void {
  const { dice, network, time } = world;
  if (follower === undefined) return;
  if (dice.chance(500)) isolate(world, machines, follower);
  else follower.crash();
  time.after(dice.between(1_000, 8_000), null, 'the follower returns', () => {
    network.repair();
    follower.start();
    time.after(dice.below(400), null, 'in the midst of a snapshot', () => {
      if (isOver()) return;
      if (dice.chance(400)) follower.crash();
      else if (dice.chance(300)) machines.leader()?.crash();
      else if (dice.chance(500)) isolate(world, machines, follower);
    });
  });
}
