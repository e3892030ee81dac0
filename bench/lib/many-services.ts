/** Creates services through Docker's API, one request each, on managers whose workers are ready but disconnected. */
import { setTimeout as sleep } from 'node:timers/promises';
import { STACK_LABEL } from '../../src/model/objects.ts';
import { LocalCluster } from '../../test/integration/lib/cluster.ts';
import { waitFor } from '../../test/support/wait.ts';
import { setHeartbeat, startManagersIn, startWorkers } from './fleet.ts';
import { EngineCalls, forEachAtOnce } from './raw-engine.ts';
import { cpuSeconds } from './results.ts';

/** Nodes stay ready for three such periods after their workers disconnect. */
export const HEARTBEAT_MS = 60_000;
/** Milliseconds for one step. */
export const STEP_MS_MAX = 150_000;
const STACK = 'bench';

/** Three managers with their nodes; the socket is the leader's. */
export interface Managers {
  readonly socketPath: string;
  readonly token?: string;
  /** The processes whose CPU time is counted, the leader first. */
  readonly pids: readonly number[];
  remove(): void;
}

export interface Load {
  readonly services: number;
  readonly replicas: number;
  /** Requests in flight. */
  readonly atOnce: number;
}

export interface Round {
  /** From the first request until all tasks are assigned. */
  readonly seconds: number;
  /** For each of {@link Managers.pids}, including the work that it puts off for up to 3 s. */
  readonly cpuSeconds: readonly number[];
}

/** `hasToken`: the requests are those of a deployer that is confined to one stack. */
export async function startSwarmd(
  command: readonly string[],
  nodes: number,
  hasToken = true,
): Promise<Managers> {
  const cluster = new LocalCluster();
  cluster.command = command;
  try {
    const { leader, followers } = await startManagersIn(cluster);
    const links = await startWorkers(leader, nodes);
    await setHeartbeat(leader, HEARTBEAT_MS).finally(() => Promise.all(links.map((link) => link.stop())));
    const pids = [leader, ...followers].map(({ pid }) => pid);
    const managers = { socketPath: leader.socketPath, pids, remove: () => cluster.remove() };
    if (!hasToken) return managers;
    const { token } = await leader.call('identity.create', { name: 'ci', role: 'deployer', stacks: [STACK] });
    return { ...managers, token };
  } catch (error) {
    cluster.remove();
    throw error;
  }
}

/** When each assigned task of a list was last written, wall-clock milliseconds. */
async function assignedAt(calls: EngineCalls, filters: object): Promise<number[]> {
  const text = await calls.call('GET', `/tasks?filters=${encodeURIComponent(JSON.stringify(filters))}`);
  const tasks = JSON.parse(text) as { UpdatedAt: string; Status: { State: string } }[];
  return tasks.flatMap(({ UpdatedAt, Status }) => (Status.State === 'assigned' ? Date.parse(UpdatedAt) : []));
}

/** `round` counts from 1 in each cluster. */
export async function createServices(
  managers: Managers,
  { services, replicas, atOnce }: Load,
  round: number,
): Promise<Round> {
  const calls = new EngineCalls(managers, atOnce, managers.token);
  const names = Array.from({ length: services }, (_, index) => `${STACK}_r${round}-${index}`);
  const template = { ContainerSpec: { Image: 'web:1' }, Placement: { Constraints: ['node.role==worker'] } };
  // The leader is still closing the workers' connections, or clearing up after the list of all tasks.
  await sleep(3_000);
  const cpuBefore = managers.pids.map((pid) => cpuSeconds(pid));
  const startedMs = Date.now();
  await forEachAtOnce(names, atOnce, async (name) => {
    await calls.call('POST', '/services/create', {
      Name: name,
      Labels: { [STACK_LABEL]: STACK },
      TaskTemplate: template,
      Mode: { Replicated: { Replicas: replicas } },
    });
  });
  let times: number[] = [];
  const until = (count: number, filters: object, everyMs: number): Promise<unknown> =>
    waitFor(
      `${count} assigned tasks`,
      async () => (times = await assignedAt(calls, filters)).length === count,
      { timeoutMs: STEP_MS_MAX, everyMs },
    );
  await until(replicas, { service: [names.at(-1)] }, 50);
  const lastServiceMs = Date.now();
  // Listing all tasks blocks a leader, so do it late: the tasks' own timestamps give the assignment times.
  await sleep(3_000);
  const used = managers.pids.map((pid, at) => cpuSeconds(pid) - (cpuBefore[at] ?? 0));
  await until(round * services * replicas, {}, 3_000);
  calls.close();
  return {
    seconds: (times.reduce((a, b) => Math.max(a, b), lastServiceMs) - startedMs) / 1_000,
    cpuSeconds: used,
  };
}
