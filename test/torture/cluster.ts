/**
 * The cluster under test: daemons with a separate file system per data directory where possible, and the procedure to
 * replace a manager that lost its log.
 */
import { mkdirSync, readdirSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { spawnSync } from 'node:child_process';
import { Daemon, type Place, plainPlace } from '../e2e/lib/daemon.ts';
import { makeTestBed, type TestBed } from '../e2e/lib/hosts.ts';
import { waitFor } from '../support/wait.ts';
import { delayEnvironment, type SlowDiskShim } from './slow-disk.ts';

const DISK_MB = 64;

/** Options of a torture cluster. */
export interface ClusterOptions {
  readonly daemons: number;
  /** Each daemon in a network namespace of its own. Needs root. */
  readonly hosts: boolean;
  /** Each data directory a small file system of its own. Needs root. */
  readonly disks: boolean;
  readonly shim: SlowDiskShim | null;
  readonly directory: string;
}

/** A running cluster. */
export interface Cluster {
  readonly daemons: readonly Daemon[];
  /** Null when all daemons share the machine's network. */
  readonly bed: TestBed | null;
  /** The path of a daemon's data. */
  disk(index: number): string;
  /** The file that holds the delay of a daemon's disk, in milliseconds. */
  delayFile(index: number): string;
  /** Waits until every manager is a voter. */
  settled(): Promise<void>;
  /** Replaces a stopped daemon as documented: removes its node through another, clears its data and rejoins it. */
  rejoin(index: number): Promise<void>;
  remove(): void;
}

/** Creates the daemons and waits until all are voters. */
export async function makeCluster(options: ClusterOptions): Promise<Cluster> {
  const disks = makeDisks(options);
  try {
    // The hosts see the disks because the disks were mounted first.
    const bed = options.hosts ? await makeTestBed({ hosts: options.daemons }) : null;
    const cluster = new TorturedCluster(options, disks, bed);
    try {
      await cluster.form();
      return cluster;
    } catch (error) {
      cluster.remove();
      throw error;
    }
  } catch (error) {
    removeDisks(disks, options);
    throw error;
  }
}

function makeDisks({ directory, daemons, disks }: ClusterOptions): string[] {
  return Array.from({ length: daemons }, (_, index) => {
    const disk = join(directory, `disk-${index}`);
    mkdirSync(disk);
    const argv = ['-t', 'tmpfs', '-o', `size=${DISK_MB}m,mode=700`, 'swarmd-torture', disk];
    if (disks && spawnSync('mount', argv).status !== 0) throw new Error(`cannot mount a disk at ${disk}`);
    return disk;
  });
}

function removeDisks(disks: readonly string[], options: ClusterOptions): void {
  if (options.disks) spawnSync('umount', ['-l', ...disks]);
}

class TorturedCluster implements Cluster {
  readonly daemons: readonly Daemon[];
  readonly bed: TestBed | null;
  readonly #options: ClusterOptions;
  readonly #disks: readonly string[];
  /** Node IDs by daemon index; a daemon that rejoins gets a new one. */
  readonly #nodeIds: string[] = [];
  #isRemoved = false;

  constructor(options: ClusterOptions, disks: readonly string[], bed: TestBed | null) {
    this.#options = options;
    this.#disks = disks;
    this.bed = bed;
    const places: readonly Place[] =
      bed?.hosts ?? Array.from({ length: options.daemons }, () => plainPlace(options.directory));
    this.daemons = places.map((place, index) => {
      const env = options.shim === null ? {} : delayEnvironment(options.shim, this.delayFile(index));
      const daemon = new Daemon(place, `d${index}`, { env });
      symlinkSync(this.disk(index), daemon.dataDir);
      return daemon;
    });
  }

  disk(index: number): string {
    return this.#disks[index] as string;
  }

  delayFile(index: number): string {
    return join(this.#options.directory, `delay-${index}`);
  }

  async form(): Promise<void> {
    const [first] = this.daemons as readonly [Daemon];
    await first.start('init', ...this.#flags(0));
    this.#nodeIds[0] = (await first.call('info', {})).nodeId;
    for (let index = 1; index < this.daemons.length; index++) await this.#join(index, first);
    await this.settled();
  }

  async settled(): Promise<void> {
    await waitFor(
      'every manager to have a vote',
      async () => {
        const infos = await Promise.all(this.daemons.map((daemon) => daemon.call('info', {})));
        return infos.every(
          ({ raft }) => raft?.members === this.daemons.length && raft.role !== 'learner' && raft.leaderNodeId,
        );
      },
      { timeoutMs: 60_000 },
    );
  }

  async rejoin(index: number): Promise<void> {
    const daemon = this.daemons[index] as Daemon;
    const other = this.daemons[(index + 1) % this.daemons.length] as Daemon;
    const oldId = this.#nodeIds[index] as string;
    await waitFor(
      'the others to remove the node',
      async () => (await other.cli(['node', 'rm', '--force', oldId])).code === 0,
      {
        timeoutMs: 60_000,
        everyMs: 500,
      },
    );
    for (const name of readdirSync(this.disk(index)))
      rmSync(join(this.disk(index), name), { recursive: true });
    await this.#join(index, other);
    await this.settled();
    if (this.#nodeIds[index] === oldId) throw new Error(`${daemon.name} joined anew and has its old id`);
  }

  remove(): void {
    if (this.#isRemoved) return;
    this.#isRemoved = true;
    for (const daemon of this.daemons) daemon.destroy();
    this.bed?.remove();
    removeDisks(this.#disks, this.#options);
  }

  async #join(index: number, through: Daemon): Promise<void> {
    const daemon = this.daemons[index] as Daemon;
    const { manager } = await through.call('cluster.tokens', { rotate: null });
    const { advertiseAddress } = await through.call('info', {});
    await daemon.start('join', ...this.#flags(index), '--token', manager, advertiseAddress);
    this.#nodeIds[index] = (await daemon.call('info', {})).nodeId;
  }

  #flags(index: number): string[] {
    const host = this.bed?.hosts[index]?.address ?? '127.0.0.1';
    return [
      ...['--engine-host', 'none', '--dns-addr', 'none'],
      ...['--listen-addr', `${host}:${this.bed === null ? 0 : 2377}`, '--advertise-addr', host],
    ];
  }
}

/** Whether this process may mount file systems. */
export function canMount(): boolean {
  return process.getuid?.() === 0 && spawnSync('unshare', ['--mount', 'true']).status === 0;
}

/** Partitions a host from the others while `during` runs. */
export async function cutOff(bed: TestBed, index: number, during: () => Promise<void>): Promise<void> {
  const host = bed.hosts[index];
  if (host === undefined) return;
  await host.run(['nft', '-f', '-'], { input: CUT });
  await during();
  await host.run(['nft', 'delete', 'table', 'inet', 'cut']);
}

const CUT = `table inet cut {
  chain in { type filter hook input priority -200; iifname != "lo" drop; }
  chain out { type filter hook output priority -200; oifname != "lo" drop; }
}
`;
