/** Failures of managers and the procedures of docs/reference/nodes.md and docs/reference/recovery.md, as scripts for a {@link FailoverCluster}. */
import type { NodeView } from '../../src/model/api.ts';
import { reconnectBoundMs } from '../../src/model/session/reconnect.ts';
import { FailoverCluster, type FailoverOptions } from './failover-cluster.ts';
import type { ManagerHost } from './world/manager-host.ts';

interface Script {
  readonly managers: number;
  /** Nodes of 0.1.0 are marked down in this script. */
  readonly needsRelay?: true;
  /** Resolves once the cluster can have a leader again. */
  run(cluster: FailoverCluster): Promise<void> | void;
}

/** No packet reaches or leaves the machine, so its peers get no reset. Half of the time it also loses power. */
function lose(cluster: FailoverCluster, host: ManagerHost): void {
  cluster.giveUp(host.name);
  cluster.network.unplugged.add(host.name);
  if (cluster.dice.chance(500)) kill(cluster, host);
}

function kill(cluster: FailoverCluster, host: ManagerHost): void {
  host.crash();
  cluster.workerOf(host.name).crash();
}

function start(cluster: FailoverCluster, host: ManagerHost): void {
  host.start();
  cluster.workerOf(host.name).start();
}

/** Simulates SIGSTOP for `durationMs`. */
function stall(cluster: FailoverCluster, host: ManagerHost, durationMs: number): void {
  for (const { process } of [host, cluster.workerOf(host.name)])
    if (process !== null) process.pausedUntilMs = cluster.time.nowMs + durationMs;
}

/** SIGUSR2, in the daemon's order. */
async function stopForRestart(cluster: FailoverCluster, host: ManagerHost): Promise<void> {
  const stop = async (): Promise<void> => {
    await cluster.workerOf(host.name).agent?.stop(true);
    await host.manager?.stop();
  };
  await cluster.finish(`${host.name} to stop`, stop());
  kill(cluster, host);
}

/** The stop is followed by up to 15 s without the daemon, as for an upgrade or an unlock. */
async function restart(cluster: FailoverCluster, host: ManagerHost, meanwhile?: () => void): Promise<void> {
  await stopForRestart(cluster, host);
  meanwhile?.();
  await cluster.pass(cluster.dice.below(15_000));
  start(cluster, host);
  await cluster.untilHealthy();
}

/** Waits until a manager other than `old` leads. */
function untilSuccessor(cluster: FailoverCluster, old: ManagerHost): Promise<void> {
  return cluster.until('a new leader', () => ![null, old].includes(cluster.machines.leader()));
}

async function setRole(
  cluster: FailoverCluster,
  via: ManagerHost,
  name: string,
  role: string,
): Promise<void> {
  const ref = cluster.workerOf(name).nodeId;
  const { spec, meta } = (await cluster.call(via, 'node.inspect', { ref })) as NodeView;
  await cluster.call(via, 'node.update', { ref, version: meta.version, spec: { ...spec, role } });
}

function anyFollower(cluster: FailoverCluster): ManagerHost {
  return cluster.dice.pick(cluster.followers) as ManagerHost;
}

/**
 * Loses the machines of the leader and of `followers` followers. A write through another follower must survive that.
 */
async function loseLeader(cluster: FailoverCluster, followers = 0): Promise<void> {
  const { leader } = cluster;
  for (let i = 0; i < followers; i++) lose(cluster, anyFollower(cluster));
  const via = anyFollower(cluster);
  lose(cluster, leader);
  const spec = { name: `after-${leader.name}`, labels: {}, data: 'eA==' };
  await cluster.call(via, 'config.create', { spec });
}

export const scripts = {
  "the leader's machine is lost": { managers: 3, run: (cluster) => loseLeader(cluster) },
  'the leader and another of five managers are lost': {
    managers: 5,
    run: (cluster) => loseLeader(cluster, 1),
  },
  'the leader of five is lost, and then its successor': {
    managers: 5,
    async run(cluster) {
      const { leader } = cluster;
      lose(cluster, leader);
      await untilSuccessor(cluster, leader);
      await cluster.pass(cluster.dice.below(2_000));
      lose(cluster, cluster.leader);
    },
  },
  'the leader is killed': {
    managers: 3,
    run(cluster) {
      cluster.giveUp(cluster.leader.name);
      kill(cluster, cluster.leader);
    },
  },
  'the leader hangs': {
    managers: 3,
    run(cluster) {
      cluster.giveUp(cluster.leader.name);
      stall(cluster, cluster.leader, 1_000_000);
    },
  },
  'the leader stalls for up to 10 s': {
    managers: 3,
    run: (cluster) => stall(cluster, cluster.leader, cluster.dice.between(1_000, 10_000)),
  },
  'the only manager stalls, twice': {
    managers: 1,
    async run(cluster) {
      for (const durationMs of [cluster.dice.between(8_500, 11_000), cluster.dice.between(1_000, 40_000)]) {
        stall(cluster, cluster.leader, durationMs);
        await cluster.pass(durationMs + cluster.dice.below(500));
      }
    },
  },
  'leadership is transferred': {
    managers: 3,
    async run(cluster) {
      const transfer = cluster.leader.raft?.transferLeadership(null, new AbortController().signal);
      await cluster.finish('the transfer', Promise.resolve(transfer));
    },
  },
  'all managers are restarted, the leader last': {
    managers: 3,
    async run(cluster) {
      for (const host of [...cluster.followers, cluster.leader]) await restart(cluster, host);
    },
  },
  'the only manager is restarted and stays locked for a minute': {
    managers: 1,
    async run(cluster) {
      const { leader } = cluster;
      await stopForRestart(cluster, leader);
      await cluster.pass(60_000 + cluster.dice.below(3_000));
      start(cluster, leader);
    },
  },
  'the leader is demoted': {
    managers: 3,
    run: (cluster) => setRole(cluster, anyFollower(cluster), cluster.leader.name, 'worker'),
  },
  'the leader moves to another address': {
    managers: 3,
    async run(cluster) {
      const { leader } = cluster;
      await restart(cluster, leader, () => {
        const address = `${leader.name}:2378`;
        leader.member = { ...leader.member, address };
        cluster.workerOf(leader.name).rpcAddress = address;
      });
    },
  },
  'every manager is lost and replaced in turn': {
    managers: 3,
    async run(cluster) {
      for (const host of [...cluster.machines.managers]) {
        const other = cluster.machines.managers.find((each) => each !== host) as ManagerHost;
        lose(cluster, host);
        await cluster.until('it to be down', () => cluster.downAtMs.has(host.name));
        await cluster.call(other, 'node.remove', { ref: host.member.nodeId, force: true });
        cluster.machines.retireManager(host);
        await cluster.finish('the join', cluster.machines.addManager());
        await cluster.untilHealthy();
        // Until the followers know of the new voter, too.
        await cluster.pass(1_000);
      }
      // Workers still dial the first three addresses, which are all silent.
      await loseLeader(cluster);
    },
  },
  'the quorum is lost and returns': {
    managers: 3,
    async run(cluster) {
      const stays = cluster.dice.pick(cluster.machines.managers);
      for (const host of cluster.machines.managers)
        if (host !== stays) cluster.network.unplugged.add(host.name);
      await cluster.pass(cluster.dice.between(5_000, 20_000));
      cluster.network.repair();
    },
  },
  'a new cluster is forced on the last manager': {
    managers: 5,
    async run(cluster) {
      const survivor = cluster.dice.pick(cluster.machines.managers) as ManagerHost;
      for (const host of cluster.machines.managers) if (host !== survivor) lose(cluster, host);
      await cluster.pass(cluster.dice.between(5_000, 20_000));
      cluster.workerOf(survivor.name).crash();
      survivor.seen = survivor.raft?.status() ?? null;
      cluster.machines.forceNewCluster(survivor);
      cluster.workerOf(survivor.name).start();
    },
  },
  'a worker and a follower lose their path to the leader only': {
    managers: 3,
    needsRelay: true,
    async run(cluster) {
      const { leader, network } = cluster;
      for (const name of ['w1', anyFollower(cluster).name]) {
        network.cut(name, leader.name);
        network.cut(leader.name, name);
      }
      await cluster.pass(15_000);
      await cluster.untilHealthy();
      network.repair();
    },
  },
  'a worker loses its path to the leader, and then to all but one of the followers in turn': {
    managers: 5,
    needsRelay: true,
    async run(cluster) {
      // Some of these cuts hit the follower that relays.
      for (const { name } of [cluster.leader, ...cluster.followers.slice(1)]) {
        cluster.network.cut('w1', name);
        cluster.network.cut(name, 'w1');
        await cluster.pass(cluster.dice.between(12_000, 13_000));
      }
      await cluster.untilHealthy();
      cluster.network.repair();
    },
  },
} as const satisfies Record<string, Script>;

export type ScriptName = keyof typeof scripts;

export interface FailoverResult {
  readonly problems: readonly string[];
  /** Time from the start of the script until its first leader was marked down; null if it never was. */
  readonly leaderDownMs: number | null;
}

/** Runs one script, and then the cluster until every grace period is over. */
export async function runScript(name: ScriptName, options: FailoverOptions): Promise<FailoverResult> {
  const cluster = new FailoverCluster(options);
  const graceMs = reconnectBoundMs({
    heartbeatMs: 1_000,
    periodsApart: options.isLarge === true ? 8 : 1,
    dialsConcurrently: options.Link === undefined,
    managers: options.ranks.length,
  });
  return await cluster.time.rule(async () => {
    await cluster.start();
    const [startedMs, leader] = [cluster.time.nowMs, cluster.leader.name];
    await scripts[name].run(cluster);
    // An election, and a margin for the last write.
    await cluster.pass(graceMs + 6_000);
    await cluster.untilHealthy();
    cluster.checkTasks();
    const downAtMs = cluster.downAtMs.get(leader);
    return {
      problems: [...cluster.problems],
      leaderDownMs: downAtMs === undefined ? null : downAtMs - startedMs,
    };
  });
}

/** All permutations of the managers' id ranks. */
export function idOrders(managers: number): number[][] {
  if (managers === 0) return [[]];
  return idOrders(managers - 1).flatMap((rest) =>
    Array.from({ length: managers }, (_, at) => rest.toSpliced(at, 0, managers - 1)),
  );
}
