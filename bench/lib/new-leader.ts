/**
 * Times a new leader's first work on three real managers with a large state.
 *
 * The state is restored from a snapshot, so no worker has to join for it. Its nodes stay silent under a long heartbeat
 * period: they keep their tasks and take no new one. One more node joins and disconnects, and stays ready.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { assertDefined } from '../../src/base/assert.ts';
import {
  encodeSnapshotFile,
  readSnapshotFile,
  writeSnapshotFile,
} from '../../src/membership/recovery/snapshot-file.ts';
import { decodeCheckpoint, encodeCheckpoint } from '../../src/manager/state/codec.ts';
import { Store } from '../../src/manager/state/store.ts';
import { defaultTaskSpec } from '../../src/model/defaults.ts';
import type { NetworkId } from '../../src/model/ids.ts';
import type { Daemon } from '../../test/e2e/lib/daemon.ts';
import { LocalCluster, NODE_FLAGS } from '../../test/integration/lib/cluster.ts';
import { aServiceSpec, aTaskSpec } from '../../test/support/fixtures/builders.ts';
import { waitFor } from '../../test/support/wait.ts';
import { joinTargetOf } from './fleet.ts';
import { addLargeState } from './large-state.ts';
import { cpuSeconds, memoryOf } from './results.ts';
import { type JoinTarget, startWorker } from './simulated-worker.ts';

/** The times count from the election, in milliseconds. */
export interface Takeover {
  readonly readMs: number;
  /** A service with one task is created. */
  readonly writeMs: number;
  /** That task has an address and a node. */
  readonly placedMs: number;
  /** A node has joined and has its session. */
  readonly sessionMs: number;
  /** The longest of the reads that follow one another until the leader is at rest. */
  readonly slowestReadMs: number;
  readonly leaderCpuSeconds: number;
  /** Resident memory of the new leader while it followed. */
  readonly followerBytes: number;
}

/** A manager before the election, with its CPU seconds and resident bytes. */
interface Follower {
  readonly daemon: Daemon;
  readonly target: JoinTarget;
  readonly cpu: number;
  readonly rss: number;
}

const HEARTBEAT_MS = 300_000;
const STEP_MS_MAX = 180_000;
const describe = () => ({ networkRung: 'overlay', engineLabels: { pool: 'spare' } }) as const;

/** Saves the state of a new cluster to `file`, with the tasks added. Returns the id of a network. */
async function saveLargeState(cluster: LocalCluster, file: string, tasks: number): Promise<NetworkId> {
  const first = await cluster.init('first');
  await first.run('swarm', 'update', '--dispatcher-heartbeat', `${HEARTBEAT_MS}ms`);
  await first.run('snapshot', 'save', file);
  await first.kill();
  const { header, state } = await readSnapshotFile(file);
  const contents = decodeCheckpoint(state);
  if (!contents.ok) throw new Error(contents.reason);
  const store = new Store();
  store.load(contents.value);
  addLargeState(store, tasks);
  await writeSnapshotFile(file, encodeSnapshotFile(header, encodeCheckpoint(store.contents())));
  return assertDefined(store.byName('network', 'n0'), 'the state has a network').id;
}

async function restore(cluster: LocalCluster, file: string): Promise<Daemon> {
  const daemon = Object.assign(cluster.daemon('m1'), { readyTimeoutMs: STEP_MS_MAX });
  const { code, stderr } = await daemon.attempt('snapshot', 'restore', file, ...NODE_FLAGS.slice(0, 4));
  if (code !== 0) throw new Error(`the snapshot was not restored: ${stderr}`);
  await daemon.start('daemon', ...NODE_FLAGS.slice(4));
  return daemon;
}

/** Resolves once the daemons together use less than a fifth of a core. */
async function untilRest(daemons: readonly Daemon[]): Promise<void> {
  const used = (): number => daemons.reduce((sum, { pid }) => sum + cpuSeconds(pid), 0);
  const isAtRest = async (): Promise<boolean> => {
    const before = used();
    await sleep(1_000);
    return used() - before < 0.2;
  };
  await waitFor('the managers to come to rest', isAtRest, { timeoutMs: STEP_MS_MAX });
}

/** When the daemon won an election, in wall-clock milliseconds. */
function electedAt(daemon: Daemon): number | undefined {
  const time = /^(\S+) INFO +raft leader elected: this node/m.exec(daemon.log())?.[1];
  return time === undefined ? undefined : Date.parse(time);
}

async function timeFirstWork(
  leader: Daemon,
  target: JoinTarget,
  network: NetworkId,
): Promise<Omit<Takeover, 'leaderCpuSeconds' | 'followerBytes'>> {
  const startMs = electedAt(leader) ?? Number.NaN;
  const timeOf = (work: Promise<unknown>): Promise<number> => work.then(() => Date.now() - startMs);
  const read = (): Promise<unknown> => leader.call('service.inspect', { ref: 's0' }, STEP_MS_MAX);
  const placement = { ...defaultTaskSpec.placement, constraints: ['engine.labels.pool==spare'] };
  const task = aTaskSpec({ networks: [{ target: network, aliases: [] }], placement });
  const written = leader.call('service.create', { spec: aServiceSpec('new', { task }) }, STEP_MS_MAX);
  const isPlaced = async (): Promise<boolean> =>
    (await leader.tasks('new')).some(({ nodeId }) => nodeId !== '');
  const placed = written.then(() =>
    waitFor('a placed task', isPlaced, { timeoutMs: STEP_MS_MAX, everyMs: 20 }),
  );
  const joined = startWorker(target, {});
  const times = Promise.all([timeOf(read()), timeOf(written), timeOf(placed), timeOf(joined)]);
  const atRest = times.then(async () => {
    await (await joined).stop();
    await untilRest([leader]);
    return true;
  });
  let slowestReadMs = 0;
  do {
    const askedMs = Date.now();
    await read();
    slowestReadMs = Math.max(slowestReadMs, Date.now() - askedMs);
  } while (!(await Promise.race([atRest, sleep(100, false)])));
  const [readMs, writeMs, placedMs, sessionMs] = await times;
  return { readMs, writeMs, placedMs, sessionMs, slowestReadMs };
}

/** Kills the leader of a new cluster with that many tasks. `command` is the program of its managers. */
export async function measureTakeover(command: readonly string[], tasks: number): Promise<Takeover> {
  const cluster = new LocalCluster();
  cluster.command = command;
  try {
    const file = join(cluster.place.directory, 'state.snap');
    const network = await saveLargeState(cluster, file, tasks);
    const old = await restore(cluster, file);
    await (await startWorker(await joinTargetOf(old), { describe })).stop();
    const followers = [await cluster.join('m2', old, 'manager'), await cluster.join('m3', old, 'manager')];
    await untilRest([old, ...followers]);
    const before: Follower[] = [];
    for (const daemon of followers) {
      const { pid } = daemon;
      before.push({
        daemon,
        target: await joinTargetOf(daemon),
        cpu: cpuSeconds(pid),
        rss: memoryOf(pid).rss,
      });
    }
    if (followers.some((one) => electedAt(one) !== undefined))
      throw new Error('the leader changed too early');
    old.signal('SIGKILL');
    const { daemon, target, cpu, rss } = await waitFor(
      'a new leader',
      () => before.find((one) => electedAt(one.daemon) !== undefined),
      { timeoutMs: STEP_MS_MAX, everyMs: 5 },
    );
    const times = await timeFirstWork(daemon, target, network);
    return { ...times, leaderCpuSeconds: cpuSeconds(daemon.pid) - cpu, followerBytes: rss };
  } finally {
    cluster.remove();
  }
}
