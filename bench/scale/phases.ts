/** The phases of one cluster size: join, deploy, a rolling update, lost nodes and a failover. */
import { SwarmdError } from '../../src/base/errors.ts';
import { defaultServiceSpec, defaultTaskSpec } from '../../src/model/defaults.ts';
import type { NetworkId } from '../../src/model/ids.ts';
import type { Daemon } from '../../test/e2e/lib/daemon.ts';
import { LocalCluster } from '../../test/integration/lib/cluster.ts';
import { aNetwork, aServiceSpec, aTaskSpec } from '../../test/support/fixtures/builders.ts';
import { startManagersIn } from '../lib/fleet.ts';
import { ProcessFleet } from '../lib/process-fleet.ts';
import { print } from '../lib/results.ts';
import { type Bed, type Cost, type Fleet, leaderOf, measure, type Phase } from './meter.ts';
import { printReads } from './reads.ts';

export interface Settings {
  readonly nodes: number;
  /** Nodes to which the services of one network are confined; 0 for the whole cluster. */
  readonly poolNodes: number;
  /** If omitted, the cluster keeps the default. */
  readonly heartbeatMs?: number | undefined;
  /** The managers' program; by default that of the tests. */
  readonly command?: readonly string[];
  /** Leaves out the update and the loss of nodes, and does not wait for nodes to be marked down after the failover. */
  readonly isShort?: boolean;
}

export type PhaseName = 'join' | 'deploy' | 'update' | 'loss' | 'failover';

export interface Outcome {
  readonly nodes: number;
  readonly tasks: number;
  /** The phases that ran. None runs after one that did not finish. */
  readonly costs: Partial<Record<PhaseName, Cost>>;
}

const REPLICAS = 100;
const SERVICES_PER_NETWORK = 10;
const NETWORKS_PER_NODE = 0.03;
const LOST_SHARE = 0.05;
/** The rolling update changes one service in this many, {@link UPDATE_PARALLELISM} tasks at a time. */
const UPDATE_ONE_IN = 100;
const UPDATE_PARALLELISM = 10;
/** A worker has up to four sockets while it searches for the leader. */
const WORKERS_PER_PROCESS = 2_500;
const CALL_TIMEOUT_MS = 120_000;
const observer = new URL('observer.ts', import.meta.url);

/** On a busy machine a daemon may need longer to start than a test allows it. */
class PatientCluster extends LocalCluster {
  override daemon(name: string): Daemon {
    return Object.assign(super.daemon(name), { readyTimeoutMs: CALL_TIMEOUT_MS });
  }
}

const times = (length: number): number[] => Array.from({ length }, (_, index) => index);

/**
 * A small cluster and an older release give a /24. The networks then ask for the size that `doctor` advises.
 */
async function subnetSettings(leader: Daemon): Promise<{ subnetSize?: number }> {
  const { id: ref } = await leader.call('network.create', { spec: aNetwork('trial').spec }, CALL_TIMEOUT_MS);
  let subnet = '';
  while (subnet === '') ({ subnet } = await leader.call('network.inspect', { ref }, CALL_TIMEOUT_MS));
  return subnet.endsWith('/24') ? { subnetSize: 20 } : {};
}

async function deploy(leader: Daemon, networks: number, pools: number): Promise<void> {
  const size = await subnetSettings(leader);
  for (const index of times(networks)) {
    const spec = { ...aNetwork(`n${index}`).spec, ...size };
    const { id } = await leader.call('network.create', { spec }, CALL_TIMEOUT_MS);
    const constraints = pools > 1 ? [`engine.labels.pool==${index % pools}`] : [];
    const names = times(SERVICES_PER_NETWORK).map((at) => `s${index * SERVICES_PER_NETWORK + at}`);
    await Promise.all(names.map((name) => createService(leader, name, id, constraints)));
  }
}

function createService(
  leader: Daemon,
  name: string,
  target: NetworkId,
  constraints: string[],
): Promise<unknown> {
  const spec = aServiceSpec(name, {
    mode: { kind: 'replicated', replicas: REPLICAS },
    task: aTaskSpec({
      networks: [{ target, aliases: [] }],
      placement: { ...defaultTaskSpec.placement, constraints },
    }),
    update: { ...defaultServiceSpec.update, parallelism: UPDATE_PARALLELISM, monitorMs: 0 },
  });
  return leader.call('service.create', { spec }, CALL_TIMEOUT_MS);
}

async function update(leader: Daemon, ref: string): Promise<void> {
  const { meta, spec } = await leader.call('service.inspect', { ref }, CALL_TIMEOUT_MS);
  const task = { ...spec.task, container: { ...spec.task.container, image: 'web:2' } };
  await leader.call(
    'service.update',
    { ref, version: meta.version, spec: { ...spec, task } },
    CALL_TIMEOUT_MS,
  );
}

/** The managers have only just joined, so the cluster's feature level may rise under the request. */
async function setPeriod(leader: Daemon, heartbeatMs: number): Promise<void> {
  const { meta, spec } = await leader.call('cluster.inspect', {});
  try {
    await leader.call('cluster.update', { version: meta.version, spec: { ...spec, heartbeatMs } });
  } catch (error) {
    if (!(error instanceof SwarmdError) || error.code !== 'CONFLICT') throw error;
    await setPeriod(leader, heartbeatMs);
  }
}

export async function runSize(settings: Settings): Promise<Outcome> {
  const { nodes, poolNodes, command, isShort = false } = settings;
  let heartbeatMs = 0;
  const networks = Math.max(1, Math.round(nodes * NETWORKS_PER_NODE));
  const services = networks * SERVICES_PER_NETWORK;
  const tasks = services * REPLICAS;
  const pools = poolNodes === 0 ? 1 : Math.ceil(nodes / poolNodes);
  const lost = isShort ? 0 : Math.ceil(nodes * LOST_SHARE);
  const updated = times(Math.ceil(services / UPDATE_ONE_IN)).map((index) => `s${index * UPDATE_ONE_IN}`);

  const cluster = Object.assign(new PatientCluster(), command && { command });
  const { leader, followers } = await startManagersIn(cluster);
  if (settings.heartbeatMs !== undefined) await setPeriod(leader, settings.heartbeatMs);
  const kept: Fleet = new ProcessFleet(observer, Math.max(2, Math.ceil(nodes / WORKERS_PER_PROCESS)));
  const doomed: Fleet = new ProcessFleet(observer, 1);
  const bed: Bed = { managers: [leader, ...followers], fleets: [kept, doomed] };
  for (const fleet of bed.fleets) await fleet.ask({ kind: 'pools', pools });
  print(`-- ${nodes} nodes in ${pools} pools, ${tasks} tasks, ${services} services, ${networks} networks`);

  const phases: Record<PhaseName, Phase> = {
    join: {
      name: 'join',
      until: ['synced', nodes],
      start: () => kept.join(leader, nodes - lost).then(() => doomed.join(leader, lost)),
    },
    deploy: { name: 'deploy', until: ['tasks', tasks], start: () => deploy(leader, networks, pools) },
    update: {
      name: `rolling update of ${updated.length} services`,
      until: ['started', updated.length * REPLICAS],
      start: () => Promise.all(updated.map((ref) => update(leader, ref))),
    },
    loss: {
      name: `${lost} nodes lost`,
      until: ['tasks', tasks],
      start() {
        bed.fleets = [kept];
        return Promise.resolve(doomed.kill());
      },
    },
    failover: {
      name: 'leader killed',
      until: ['synced', nodes - lost],
      start() {
        const old = leaderOf(bed);
        bed.managers = bed.managers.filter((one) => one !== old);
        return old.kill();
      },
    },
  };
  const costs: Outcome['costs'] = {};
  try {
    for (const [name, phase] of Object.entries(phases)) {
      if (isShort && (name === 'update' || name === 'loss')) continue;
      // Long enough for a node that lost its new session to be marked down.
      const quiet = name === 'failover' && !isShort && { quietMs: 4 * heartbeatMs };
      const cost = await measure(bed, { ...phase, ...quiet });
      costs[name as PhaseName] = cost;
      if (!cost.isFinished) break;
      if (name !== 'join') continue;
      const { spec, sizedHeartbeatMs } = await leader.call('cluster.inspect', {}, CALL_TIMEOUT_MS);
      heartbeatMs = sizedHeartbeatMs ?? spec.heartbeatMs;
      print(`heartbeat period: ${heartbeatMs / 1_000} s`);
    }
    const down = [leader, ...followers].map((one) => one.log().match(/node is down/g)?.length ?? 0);
    print(`nodes marked down by m1, m2, m3: ${down.join(', ')}; ${lost} workers and one manager were killed`);
    if (!isShort) await printReads(leaderOf(bed));
  } finally {
    kept.kill();
    doomed.kill();
    cluster.remove();
  }
  print();
  return { nodes, tasks, costs };
}
