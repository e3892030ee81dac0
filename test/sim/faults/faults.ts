/** Injects random faults while the cluster runs. `heal` ends every fault that does not end by itself. */
import { DiskFaults } from './disk.ts';
import type { FaultKind } from '../draws.ts';
import { healthyNetwork } from '../draws.ts';
import { injectEngineFault } from './engine.ts';
import { type Machines, MembershipFaults } from './membership.ts';
import type { ManagerHost, World } from '../world/manager-host.ts';
import type { WorkerHost } from '../world/worker-host.ts';

export class Faults {
  readonly counts = new Map<FaultKind, number>();
  readonly #world: World;
  readonly #machines: Machines;
  readonly #kinds: readonly FaultKind[];
  readonly #membership: MembershipFaults;
  readonly #disks: DiskFaults;
  #healed = false;
  /** The number of commits to let pass before the committing leader crashes; null if unarmed. */
  #commitTrap: number | null = null;
  /** No faults until this time, because recovery between faults needs testing too. */
  #lullUntilMs = 0;

  constructor(world: World, machines: Machines) {
    this.#world = world;
    this.#machines = machines;
    this.#kinds = [...world.draws.faults];
    this.#membership = new MembershipFaults(world, machines);
    this.#disks = new DiskFaults(world, this.#membership, () => machines.managers);
  }

  /** Applies the faults that last for the whole run. */
  begin(): void {
    const { draws, network, dice } = this.#world;
    network.faults = draws.network;
    for (const host of this.#machines.managers) host.disk.state.delayMaxMs = draws.diskDelayMaxMs;
    for (const { engine } of this.#machines.workers) {
      Object.assign(engine.state, { delayMaxMs: draws.runtimeDelayMaxMs, failure: draws.runtimeFailure });
    }
    if (!draws.badClocks) return;
    for (const { drift } of [...this.#machines.managers, ...this.#machines.workers]) {
      drift.rate = 1 + (dice.below(101) - 50) / 1_000;
      drift.offsetMs = dice.below(20_000) - 10_000;
    }
  }

  /** Injects one fault, and may first repair some earlier ones. */
  strike(): void {
    const { dice, time } = this.#world;
    if (time.nowMs < this.#lullUntilMs) return;
    if (dice.chance(60)) {
      this.#lullUntilMs = time.nowMs + dice.between(2_000, 12_000);
      this.#world.note('lull');
      this.#repair();
      return;
    }
    if (dice.chance(450)) this.#restore();
    const kind = dice.pick(this.#kinds);
    if (kind === undefined) return;
    this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1);
    this.#world.note(`fault: ${kind}`);
    this.#inject(kind);
  }

  /** Ends all faults for good. */
  heal(): void {
    this.#world.network.faults = healthyNetwork;
    this.#commitTrap = null;
    this.#healed = true;
    for (const host of this.#machines.workers) host.aloneUntilMs = 0;
    this.#membership.heal();
    this.#disks.heal();
    this.#repair();
    for (const host of this.#machines.managers) host.disk.state.delayMaxMs = 0;
    for (const { engine } of this.#machines.workers)
      Object.assign(engine.state, { delayMaxMs: 5, failure: 0 });
  }

  /** Repairs the injected faults; those that last for the whole run remain. */
  #repair(): void {
    const { network, draws } = this.#world;
    network.repair();
    for (const { disk } of this.#machines.managers) {
      Object.assign(disk.state, {
        delayMaxMs: draws.diskDelayMaxMs,
        hangs: false,
        fails: null,
        onStep: () => {},
      });
    }
    for (const { engine } of this.#machines.workers) engine.heal();
    for (const { drift, process } of [...this.#machines.managers, ...this.#machines.workers]) {
      drift.lateMaxMs = 0;
      if (process !== null) process.pausedUntilMs = 0;
    }
    this.revive();
  }

  /** Starts every stopped host. Lost members are replaced instead. */
  revive(): void {
    this.#membership.tend();
    for (const host of [...this.#machines.managers, ...this.#machines.workers]) host.start();
  }

  /** Repairs a random subset of the faults. */
  #restore(): void {
    const { dice, network } = this.#world;
    if (dice.chance(500)) network.repair();
    for (const host of [...this.#machines.managers, ...this.#machines.workers])
      if (dice.chance(700)) host.start();
    for (const { disk, drift } of this.#machines.managers) {
      if (dice.chance(500))
        Object.assign(disk.state, { hangs: false, delayMaxMs: this.#world.draws.diskDelayMaxMs });
      if (dice.chance(500)) drift.lateMaxMs = 0;
    }
    for (const { engine } of this.#machines.workers) {
      if (!dice.chance(500)) continue;
      engine.fake.unhang();
      engine.fake.outage = false;
    }
  }

  #inject(kind: FaultKind): void {
    const { dice, network, time } = this.#world;
    const { managers, workers } = this.#machines;
    const manager = dice.pick(managers.filter((host) => host.isUp));
    const worker = dice.pick(workers);
    switch (kind) {
      case 'crash-manager':
        manager?.crash();
        return;
      case 'crash-in-write':
        if (manager !== undefined) this.#crashInWrite(manager);
        return;
      case 'crash-at-commit':
        this.#commitTrap = dice.below(3);
        return;
      case 'crash-loop':
        if (manager !== undefined) this.#crashLoop(manager, dice.between(2, 6));
        return;
      case 'crash-all':
        for (const host of managers) host.crash();
        time.after(dice.below(2_000), null, 'power returns', () => this.revive());
        return;
      case 'crash-worker':
        worker?.crash();
        return;
      case 'restart-worker':
        worker?.stop(true);
        return;
      case 'reboot-worker':
        worker?.reboot();
        worker?.maybeStartAlone();
        return;
      case 'pause': {
        const process = (dice.chance(400) ? this.#machines.leader() : dice.pick([...managers, ...workers]))
          ?.process;
        if (process !== null && process !== undefined) process.pausedUntilMs = time.nowMs + dice.below(5_000);
        return;
      }
      case 'freeze':
        return this.#freeze();
      case 'partition':
      case 'asymmetric':
      case 'bridge':
      case 'isolate':
        this.#partition(kind);
        return;
      case 'clog': {
        const [from, to] = [this.#anyHost(), this.#anyHost()];
        network.clog(from, to, time.nowMs + dice.below(4_000));
        return;
      }
      case 'break-connections':
        for (let i = 0; i < 3; i++) network.cut(this.#anyHost(), this.#anyHost());
        time.after(dice.below(8_000), null, 'links return', () => network.repair());
        return;
      case 'fsync-error':
      case 'disk-full':
      case 'disk-hang':
      case 'fsync-lie':
      case 'set-back-disk':
      case 'damage-disk':
      case 'wipe-disk':
        if (manager !== undefined) this.#disks.inject(kind, manager);
        return;
      case 'slow-leader-disk': {
        const leader = this.#machines.leader();
        if (leader !== null) leader.disk.state.delayMaxMs = dice.oneOf(100, 1_000, 4_000);
        return;
      }
      case 'slow-majority-disk':
        managers
          .slice(0, (managers.length >> 1) + 1)
          .forEach((host) => (host.disk.state.delayMaxMs = dice.oneOf(50, 500, 3_000)));
        return;
      case 'clock-jump': {
        const drift = dice.pick([...managers, ...workers])?.drift;
        if (drift === undefined) return;
        const jumpMs = dice.below(240_000) - 120_000;
        // Some jumps exceed a day, like on a machine that booted with a wrong clock.
        drift.offsetMs += Math.abs(jumpMs) < 90_000 ? jumpMs : 1_000 * jumpMs;
        return;
      }
      case 'starve-ticks':
        if (manager !== undefined) manager.drift.lateMaxMs = dice.oneOf(100, 1_000);
        return;
      case 'replay-snapshots':
        network.replaySnapshots();
        return;
      case 'task-dies':
      case 'task-vanishes':
      case 'task-unhealthy':
      case 'runtime-hangs':
      case 'runtime-outage':
        if (worker !== undefined) injectEngineFault(kind, worker, dice);
        return;
      default:
        this.#membership.inject(kind);
    }
  }

  /** The machine of a manager lost its power. */
  powerLost(host: ManagerHost): void {
    this.#disks.powerLost(host);
  }

  /** A member's log cannot be trusted. */
  logLost(host: ManagerHost, why: string): void {
    this.#membership.lose(host, why);
  }

  /** A leader's commit index rose. */
  committed(host: ManagerHost): void {
    if (this.#commitTrap === null || this.#commitTrap-- > 0) return;
    this.#commitTrap = null;
    this.#world.note(`${host.name} crashes as it commits`);
    host.crash();
  }

  #anyHost(): string {
    const { managers, workers } = this.#machines;
    return (this.#world.dice.pick([...managers, ...workers]) as ManagerHost | WorkerHost).name;
  }

  /** Containers and watchdogs go on: a fence promises nothing for a machine that is frozen past its lease. */
  #freeze(): void {
    const { dice, network } = this.#world;
    const { managers, workers } = this.#machines;
    const name = (dice.chance(400) ? this.#machines.leader()?.name : undefined) ?? this.#anyHost();
    const processes = [...managers, ...workers].flatMap((host) => (host.name === name ? host.process : []));
    network.freeze(name, processes, dice.oneOf(2_000, 5_000, 10_000, 20_000));
  }

  #crashInWrite(host: ManagerHost): void {
    const { dice } = this.#world;
    const when = dice.oneOf('before', 'after');
    let skip = dice.below(4);
    host.disk.state.onStep = (step, at) => {
      if (at !== when || skip-- > 0) return;
      host.disk.state.onStep = () => {};
      this.#world.note(`${host.name} crashes ${when} ${step}`);
      host.crash();
    };
  }

  #crashLoop(host: ManagerHost, times: number): void {
    const { dice, time } = this.#world;
    if (this.#healed) return;
    host.crash();
    if (times === 0) return;
    time.after(dice.below(300), null, `crash loop ${host.name}`, () => {
      host.start();
      time.after(dice.below(600), null, `crash loop ${host.name}`, () => this.#crashLoop(host, times - 1));
    });
  }

  #partition(kind: 'partition' | 'asymmetric' | 'bridge' | 'isolate'): void {
    const { dice, network } = this.#world;
    const names = [...this.#machines.managers, ...this.#machines.workers].map((host) => host.name);
    const bridge = kind === 'bridge' ? dice.pick(names) : undefined;
    const alone =
      kind === 'isolate' ? (dice.chance(500) ? this.#machines.leader()?.name : dice.pick(names)) : undefined;
    const side = new Set(alone === undefined ? names.filter(() => dice.chance(500)) : [alone]);
    for (const from of names) {
      for (const to of names) {
        if (side.has(from) === side.has(to) || from === bridge || to === bridge) continue;
        if (kind === 'asymmetric' && side.has(from)) continue;
        network.cut(from, to);
      }
    }
  }
}
