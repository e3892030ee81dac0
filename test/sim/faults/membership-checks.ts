/** Faults timed to hit a membership change or a snapshot transfer. */
import type { ManagerHost, World } from '../world/manager-host.ts';
import type { WorkerHost } from '../world/worker-host.ts';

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
  /** Forces a new cluster on this manager, after all others were lost. */
  forceNewCluster(survivor: ManagerHost): void;
}

export function transferLeadership(machines: Machines): void {
  void machines
    .leader()
    ?.raft?.transferLeadership(null, new AbortController().signal)
    .catch(() => {});
}

/** Injects one fault during a membership change. */
export function disturb(world: World, machines: Machines): void {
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

function isolate(world: World, machines: Machines, host: ManagerHost): void {
  for (const { name } of [...machines.managers, ...machines.workers]) {
    if (name === host.name) continue;
    world.network.cut(host.name, name);
    world.network.cut(name, host.name);
  }
}

/** Makes a follower fall so far behind that it needs a snapshot, and injects a fault during the transfer. */
export function lagFollower(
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
