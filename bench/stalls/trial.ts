/** One trial on one cluster: what ran before a fault, and what the fault cost. */
import { setTimeout as sleep } from 'node:timers/promises';
import { waitFor } from '../../test/support/wait.ts';
import { alertsSince, type Cluster, isWhole, type Machine, machineWith, type Role, WAIT } from './cluster.ts';
import { REQUEST_KINDS, Traffic } from './traffic.ts';
import { type Container, containersOn, pidOf, placeTasksOn } from './workload.ts';

/** The least time for which a cluster is watched after a fault. */
const AFTERMATH_MS = 10_000;

export const COLUMNS: readonly string[] = [
  'restarted',
  'stand-ins',
  ...REQUEST_KINDS.map((kind) => `failed: ${kind}`),
  'alerts',
  'notes',
];

export interface Trial {
  readonly name: string;
  readonly role: Role;
  /** The machine does not come back. */
  readonly isFatal?: boolean;
  /** Disturbs the machine, and returns notes for the table. */
  disturb(cluster: Cluster, target: Machine): Promise<readonly string[]>;
}

export interface Outcome {
  /** One for each of {@link COLUMNS}. */
  readonly cells: readonly string[];
  readonly hasSettled: boolean;
}

/** Collects the containers that run on the machines until the signal. */
async function watch(machines: readonly Machine[], signal: AbortSignal): Promise<Set<string>> {
  const seen = new Set<string>();
  while (!signal.aborted) {
    for (const { id } of await containersOn(machines).catch(() => [])) seen.add(id);
    await sleep(500);
  }
  return seen;
}

function servicesOf(containers: readonly Container[]): string {
  return containers
    .map(({ service }) => service)
    .toSorted()
    .join(' ');
}

async function measure(cluster: Cluster, trial: Trial, target: Machine, traffic: Traffic): Promise<Outcome> {
  const { isFatal = false } = trial;
  const others = cluster.machines.filter((machine) => machine !== target);
  const survivors = isFatal ? others : cluster.machines;
  const originals = await containersOn(survivors);
  const pids = await Promise.all(originals.map(pidOf));
  const isSettled = async (): Promise<boolean> => {
    const failing = traffic.failing().filter((kind) => !isFatal || kind !== 'database');
    if (failing.length > 0) throw new Error(`requests fail: ${failing.join(', ')}`);
    if (isFatal) return true;
    const running = servicesOf(await containersOn(survivors));
    if (running !== servicesOf(originals)) throw new Error(`running: ${running}`);
    return await isWhole(cluster);
  };
  await waitFor('a calm cluster', async () => (await isSettled()) && traffic.failing().length === 0, WAIT);
  if (trial.role === 'leader' && (await machineWith(cluster, 'leader')) !== target)
    throw new Error('the leader changed before the trial');

  const since = new Date();
  const over = new AbortController();
  const seen = watch(others, over.signal);
  traffic.reset();
  try {
    const notes = await trial.disturb(cluster, target);
    await sleep(AFTERMATH_MS);
    const problems = await waitFor('the cluster to settle', isSettled, { ...WAIT, timeoutMs: 90_000 }).then(
      () => [],
      (error: unknown) => [String(error)],
    );
    over.abort();
    const failed = REQUEST_KINDS.map((kind) =>
      isFatal && kind === 'database' ? '-' : traffic.summary(kind),
    );
    const pidsAfter = await Promise.all((await containersOn(survivors)).map(pidOf));
    const stopped = originals.filter((_, index) => !pidsAfter.includes(pids[index] ?? 0));
    const standIns = (await seen).difference(new Set(originals.map(({ id }) => id)));
    const restarted = stopped.length === 0 ? '0' : `${stopped.length} (${servicesOf(stopped)})`;
    const alerts = isFatal ? '-' : await alertsSince(cluster, since);
    const cells = [restarted, String(standIns.size), ...failed, alerts, [...notes, ...problems].join('; ')];
    return { cells, hasSettled: problems.length === 0 };
  } finally {
    over.abort();
  }
}

export async function runTrial(cluster: Cluster, trial: Trial): Promise<Outcome> {
  const target = await machineWith(cluster, trial.role);
  await placeTasksOn(cluster, target);
  const traffic = await Traffic.start(cluster, target);
  try {
    return await measure(cluster, trial, target, traffic);
  } finally {
    await traffic.stop();
  }
}
