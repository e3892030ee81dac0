/** A cluster of swarmd or of Swarm mode with default settings. Both are driven through Docker's API. */
import { callEngine, callEngineJson, type EngineRequest } from '../../examples/voting/lib/engine-api.ts';
import { Daemon } from '../../test/e2e/lib/daemon.ts';
import { startEngineCluster } from '../../test/e2e/lib/engine-cluster.ts';
import { Engine } from '../../test/e2e/lib/engine.ts';
import { type Host, makeTestBed, type TestBed } from '../../test/e2e/lib/hosts.ts';
import { waitFor, type WaitOptions } from '../../test/support/wait.ts';
import { initSwarm, joinSwarm, leaveSwarm } from '../lib/swarm-mode.ts';

export const SYSTEMS = ['swarmd', 'swarm'] as const;
export type System = (typeof SYSTEMS)[number];
export const ROLES = ['worker', 'follower', 'leader'] as const;
export type Role = (typeof ROLES)[number];
export const WAIT: WaitOptions = { timeoutMs: 180_000, everyMs: 500 };

const MEMBERS = ['manager', 'manager', 'manager', 'worker', 'worker'] as const;

export interface Machine {
  readonly host: Host;
  readonly engine: Engine;
  /** Absent in Swarm mode. */
  readonly daemon?: Daemon;
}

export interface Cluster {
  readonly bed: TestBed;
  readonly machines: readonly Machine[];
  readonly managers: readonly [Machine, ...Machine[]];
  readonly worker: Machine;
  /** The worker that sends the requests. It is never disturbed. */
  readonly observer: Machine;
  /** The engine of a host outside the cluster, not started. */
  readonly spare: Engine;
}

interface ListedNode {
  readonly ID: string;
  readonly Description: { readonly Hostname?: string };
  readonly Status: { readonly State: string };
  readonly ManagerStatus?: { readonly Leader?: boolean; readonly Reachability: string };
}

async function startSwarmMode(hosts: readonly Host[]): Promise<Machine[]> {
  const engines = hosts.map((host) => new Engine(host));
  await Promise.all(engines.map((engine) => engine.start()));
  const [first, ...others] = engines as [Engine, ...Engine[]];
  await initSwarm(first);
  for (const [index, engine] of others.entries())
    await joinSwarm(engine, first, MEMBERS[index + 1] ?? 'worker');
  return engines.map((engine) => ({ host: engine.host, engine }));
}

export async function startCluster(system: System, command: readonly string[]): Promise<Cluster> {
  const bed = await makeTestBed({ hosts: MEMBERS.length + 1 });
  const hosts = bed.hosts.slice(0, -1);
  const settings = MEMBERS.map((role) => ({ role, command }));
  const machines: Machine[] =
    system === 'swarm' ? await startSwarmMode(hosts) : await startEngineCluster(hosts, settings);
  const managers = machines.slice(0, -2) as [Machine, ...Machine[]];
  const [worker, observer] = machines.slice(-2) as [Machine, Machine];
  return { bed, machines, managers, worker, observer, spare: new Engine(bed.hosts.at(-1) as Host) };
}

function socketOf({ managers: [first] }: Cluster): string {
  return (first.daemon ?? first.engine).socketPath;
}

export async function change(cluster: Cluster, request: EngineRequest): Promise<void> {
  await callEngine(socketOf(cluster), request);
}

function nodesOf(cluster: Cluster): Promise<ListedNode[]> {
  return callEngineJson(socketOf(cluster), { method: 'GET', path: '/nodes' });
}

/** Whether every member is ready, and every manager reachable. */
export async function isWhole(cluster: Cluster): Promise<boolean> {
  const well = (await nodesOf(cluster)).filter(
    (node) => node.Status.State === 'ready' && node.ManagerStatus?.Reachability !== 'unreachable',
  );
  return cluster.machines.every(({ host }) => well.some((node) => node.Description.Hostname === host.name));
}

/** A machine that has the role at this moment. */
export async function machineWith(cluster: Cluster, role: Role): Promise<Machine> {
  if (role === 'worker') return cluster.worker;
  const find = async (): Promise<Machine | undefined> => {
    const leader = (await nodesOf(cluster)).find((node) => node.ManagerStatus?.Leader === true);
    const leads = ({ host }: Machine): boolean => host.name === leader?.Description.Hostname;
    return leader && cluster.managers.find((machine) => leads(machine) === (role === 'leader'));
  };
  return await waitFor(`a ${role}`, find, WAIT);
}

/** The spare host joins as a new worker, becomes ready, and leaves. */
export async function joinAndLeave(cluster: Cluster, name: string): Promise<void> {
  const { spare } = cluster;
  const [first] = cluster.managers;
  const known = new Set((await nodesOf(cluster)).map((node) => node.ID));
  const hasJoined = async (): Promise<boolean> =>
    (await nodesOf(cluster)).some((node) => !known.has(node.ID) && node.Status.State === 'ready');
  if (first.daemon === undefined) {
    try {
      await joinSwarm(spare, first.engine, 'worker');
      await waitFor('the new node', hasJoined, WAIT);
    } finally {
      await leaveSwarm(spare);
    }
    return;
  }
  const daemon = new Daemon(spare.host, name);
  daemon.command = first.daemon.command;
  daemon.readyTimeoutMs = 300_000;
  const { worker: token } = await first.daemon.call('cluster.tokens', { rotate: null });
  const flags = ['--advertise-addr', spare.host.address, '--engine-host', `unix://${spare.socketPath}`];
  try {
    await daemon.start('join', '--token', token, ...flags, `${first.host.address}:2377`);
    await waitFor('the new node', hasJoined, WAIT);
    await daemon.run('leave');
  } finally {
    await daemon.stop();
    daemon.destroy();
  }
}

/** The alerts since a time, as `2 node-lost`. Swarm mode has no alerts. */
export async function alertsSince({ managers: [{ daemon }] }: Cluster, since: Date): Promise<string> {
  if (daemon === undefined) return '-';
  const output = await daemon.run(
    'events',
    '--since',
    since.toISOString(),
    '--until',
    '0s',
    '--format',
    'json',
  );
  const lines = output.split('\n').filter((line) => line !== '');
  const alerts = lines.flatMap((line) => (JSON.parse(line) as { alert?: string }).alert ?? []);
  return [...Map.groupBy(alerts, String)].map(([kind, all]) => `${all.length} ${kind}`).join(', ') || '0';
}
