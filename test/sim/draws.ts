/**
 * The parameters that a seed determines before the first event: cluster size, timing and faults.
 *
 * Invariant: a run is a function of its seed, its number of events and its broken variant.
 */
import type { HeartbeatSteps } from '../../src/model/session/lease.ts';
import { type Random, randomBelow } from '../../src/base/random.ts';
import { seededRandom } from '../support/fakes/seeded-random.ts';
import type { Feature } from './mix/features.ts';

/** A seeded random source with convenience methods. */
export class Dice {
  readonly random: Random;

  constructor(seed: number) {
    this.random = seededRandom(seed);
  }

  /** 0 .. bound-1. */
  below(bound: number): number {
    return randomBelow(this.random, Math.max(1, bound));
  }

  between(low: number, high: number): number {
    return low + this.below(high - low + 1);
  }

  /** True `permille` times in 1,000. */
  chance(permille: number): boolean {
    return this.below(1_000) < permille;
  }

  pick<T>(items: readonly T[]): T | undefined {
    return items[this.below(items.length)];
  }

  oneOf<T>(first: T, ...rest: readonly T[]): T {
    return [first, ...rest][this.below(rest.length + 1)] as T;
  }

  /** Derives a source whose values do not depend on later draws from this one. */
  fork(): Dice {
    return new Dice(this.random.uint32());
  }
}

/** Network fault rates, per 1,000 messages. */
export interface NetworkFaults {
  loss: number;
  duplication: number;
  delayMaxMs: number;
  /** Chance that a message takes up to a hundred times as long, which reorders it. */
  straggle: number;
  /** Chance that a frame is truncated. */
  truncate: number;
  /** Chance that a frame is accompanied by random bytes. */
  garbage: number;
  /** Chance that a frame is accompanied by the replay of an older one. */
  replay: number;
  /** Chance that a connection breaks when something is sent over it. */
  reset: number;
}

export const healthyNetwork: NetworkFaults = {
  loss: 0,
  duplication: 0,
  delayMaxMs: 2,
  straggle: 0,
  truncate: 0,
  garbage: 0,
  replay: 0,
  reset: 0,
};

/** The raft options a seed may draw. */
export interface RaftDraws {
  readonly tickMs: number;
  readonly electionTicks: number;
  readonly snapshotEntries: number;
  readonly snapshotKeepEntries: number;
  readonly promotionLagEntries: number;
  /** Limits of the core. Small values force one entry per message and one message in flight. */
  readonly maxMessageBytes: number;
  readonly maxInflightMessages: number;
  readonly maxUncommittedBytes: number;
}

export interface Draws {
  readonly seed: number;
  readonly managers: number;
  readonly workers: number;
  /** Managers run tasks too. */
  readonly managersWork: boolean;
  readonly raft: RaftDraws;
  /** The other managers come up within this time. */
  readonly lateManagersMs: number;
  /** Bytes of configs in the state. A large value produces snapshots with several chunks. */
  readonly ballastBytes: number;
  readonly heartbeatMs: number;
  /** The leader's heartbeat budget. A low one spaces heartbeats as in a cluster of a thousand nodes. */
  readonly heartbeatsPerSecond: number;
  /** The default period changes with each node that joins or is removed, as in a large cluster. */
  readonly sizesHeartbeat?: boolean;
  /** A low value makes the leader plan in turns, as in a large cluster. */
  readonly tasksPerIteration?: number;
  readonly network: NetworkFaults;
  readonly diskDelayMaxMs: number;
  readonly runtimeDelayMaxMs: number;
  /** Chance of each kind of runtime failure in 1,000 operations. */
  readonly runtimeFailure: number;
  /** Clocks may drift and jump. */
  readonly badClocks: boolean;
  readonly workloadEveryMs: number;
  readonly registerEveryMs: number;
  readonly faultEveryMs: number;
  /** How long the survivor of a forced new cluster has been cut off, which makes its state as old as a backup. */
  readonly survivorLagMs?: number;
  /** The mix favours these features instead of a drawn theme, and uses few others. */
  readonly theme?: readonly Feature[];
  /** The mix plays an ordinary day instead of drawing its features. */
  readonly isOrdinary?: boolean;
  /** The mix backs up, copies and moves volumes. */
  readonly movesData?: boolean;
  /** Nodes of the mix run short of disk, inodes or memory. */
  readonly hasPressure?: boolean;
  /** The mix uses what Kubernetes' controllers need: removed tasks, held rollouts and the limits of jobs. */
  readonly hasControllers?: boolean;
  /** The operator also stores Kubernetes objects. */
  readonly hasObjects?: boolean;
  /** Whether the overlay of workers dies for a while. */
  readonly losesOverlay?: boolean;
  /** Kinds of fault this run injects. */
  readonly faults: ReadonlySet<FaultKind>;
}

export const faultKinds = [
  'crash-manager',
  'crash-in-write',
  'crash-at-commit',
  'crash-loop',
  'crash-all',
  'crash-worker',
  'restart-worker',
  'pause',
  'partition',
  'asymmetric',
  'bridge',
  'isolate',
  'clog',
  'break-connections',
  'fsync-error',
  'disk-full',
  'disk-hang',
  'slow-leader-disk',
  'slow-majority-disk',
  'fsync-lie',
  'set-back-disk',
  'damage-disk',
  'wipe-disk',
  'clock-jump',
  'starve-ticks',
  'transfer',
  'remove-manager',
  'replace-manager',
  'demote-manager',
  'add-manager',
  'promote-worker',
  'leader-leaves',
  'shrink-group',
  'change-under-fire',
  'move-manager',
  'force-new-cluster',
  'lag-follower',
  'replay-snapshots',
  'replace-worker',
  'task-dies',
  'task-vanishes',
  'task-unhealthy',
  'runtime-hangs',
  'runtime-outage',
  'reboot-worker',
  'freeze',
] as const;
export type FaultKind = (typeof faultKinds)[number];

/** Groups of faults that find more bugs together than mixed with all the others. */
const themes: readonly (readonly FaultKind[])[] = [
  ['partition', 'asymmetric', 'bridge', 'isolate', 'clog', 'break-connections'],
  ['pause', 'freeze', 'isolate', 'starve-ticks', 'clock-jump'],
  ['crash-manager', 'crash-in-write', 'crash-at-commit', 'crash-loop', 'crash-all'],
  ['fsync-error', 'disk-full', 'disk-hang', 'slow-leader-disk', 'slow-majority-disk', 'crash-in-write'],
  ['fsync-lie', 'set-back-disk', 'damage-disk', 'wipe-disk', 'crash-manager', 'isolate'],
  ['remove-manager', 'replace-manager', 'demote-manager', 'transfer', 'crash-manager', 'isolate'],
  ['change-under-fire', 'add-manager', 'promote-worker', 'shrink-group', 'leader-leaves', 'move-manager'],
  ['force-new-cluster', 'add-manager', 'promote-worker', 'isolate', 'crash-manager', 'wipe-disk'],
  ['lag-follower', 'replay-snapshots', 'crash-in-write', 'promote-worker', 'demote-manager'],
  ['crash-worker', 'reboot-worker', 'replace-worker', 'task-dies', 'task-vanishes', 'task-unhealthy'],
  ['runtime-hangs', 'runtime-outage', 'crash-worker', 'restart-worker', 'break-connections', 'transfer'],
];

/** Picks one theme, or a random subset of up to about half of all faults. */
function someFaults(dice: Dice): readonly FaultKind[] {
  const theme = dice.pick(themes) ?? [];
  if (dice.chance(500)) return theme;
  const chance = dice.oneOf(60, 150, 300, 500);
  return faultKinds.filter(() => dice.chance(chance));
}

/** Faults that remove managers. A removal needs the other managers' nodes to be ready, so those must run workers. */
const needWorkers: ReadonlySet<FaultKind> = new Set([
  'remove-manager',
  'replace-manager',
  'demote-manager',
  'leader-leaves',
  'shrink-group',
  'change-under-fire',
  'fsync-lie',
  'set-back-disk',
  'damage-disk',
  'wipe-disk',
]);

/** The parameters for a seed, with overrides. */
export function drawWith(seed: number, chosen: Partial<Draws> = {}): Draws {
  const draws = { ...draw(seed), ...chosen };
  const managersWork = draws.managersWork || [...draws.faults].some((kind) => needWorkers.has(kind));
  return { ...draws, managersWork };
}

/** The rules that count other tasks, and so need several services or replicas to be at stake. */
const placementTheme: readonly Feature[] = [
  'affinity',
  'perNode',
  'replicaLimit',
  'spreadLimit',
  'startFirst',
  'scale',
  'label',
  'drain',
];
/** Slots stop and change nodes sooner than the nodes report their anonymous volumes. */
const anonymousTheme: readonly Feature[] = [
  'anonymousVolume',
  'constraint',
  'reconfigure',
  'rollback',
  'label',
  'bounce',
  'stopEngine',
];
/** Services that write volumes and stop slowly get other names. */
export const renameTheme: readonly Feature[] = ['volume', 'slotVolume', 'grace', 'rename', 'stackRollback'];
/** Containers pass from task to task. */
const keptTheme: readonly Feature[] = [
  'soleReplica',
  'anonymousVolume',
  'stopAndStart',
  'up',
  'rollback',
  'drain',
  'stopDaemon',
];

export const portsTheme: readonly Feature[] = [
  'servers',
  'safeUpdate',
  'dependency',
  'up',
  'scale',
  'rollback',
  'drain',
];
/** Containers are updated, rolled back and drained while they are paused, signalled or unhealthy. */
const controlTheme: readonly Feature[] = [
  'checkedData',
  'signalTask',
  'pauseTask',
  'sicken',
  'rollback',
  'drain',
];
/** Nodes go down under tasks that wait for them. */
const stackTheme: readonly Feature[] = ['backup', 'stackRestore', 'stackRollback', 'dependency', 'drain'];
export const graceTheme: readonly Feature[] = ['unreachableGrace', 'stopDaemon', 'rejoin'];
/** Nodes go silent and return, under any features. */
export const outageDraws: Partial<Draws> = {
  managers: 1,
  heartbeatMs: 1_000,
  faults: new Set(['isolate', 'crash-worker']),
  faultEveryMs: 4_000,
};

/** Leaders are lost while they build, back up and deploy the commits of a project. */
function commitDraws(more: readonly Feature[]): Partial<Draws> {
  return {
    theme: ['pushProject', 'stackRollback', 'drain', ...more],
    faults: new Set(['crash-manager', 'crash-at-commit', 'transfer']),
    faultEveryMs: 6_000,
    workloadEveryMs: 4_000,
    network: healthyNetwork,
    heartbeatMs: 2_000,
  };
}

/**
 * The overrides for a run of the mix with random settings. Its promises take tens of seconds to break, so
 * faults last longer, and fewer events go to consensus.
 */
export function variedDraws(seed: number): Partial<Draws> & Pick<Draws, 'raft'> {
  const dice = new Dice(seed ^ 0x2545f491);
  const { raft, network } = draw(seed);
  return {
    managers: dice.oneOf(1, 1, 1, 3, 3),
    workers: dice.between(2, 3),
    raft: {
      ...raft,
      tickMs: 200,
      electionTicks: 8,
      snapshotEntries: dice.oneOf(100, 1_000),
      maxMessageBytes: 1024 * 1024,
      maxInflightMessages: 256,
      maxUncommittedBytes: 64 * 1024 * 1024,
    },
    network: { ...network, loss: Math.min(network.loss, 100), reset: Math.min(network.reset, 3) },
    ballastBytes: 0,
    movesData: seed % 4 === 2,
    // Not drawn, so that every range of seeds has its share of each.
    hasPressure: seed % 17 === 4,
    hasControllers: [13, 19].includes(seed % 23),
    hasObjects: seed % 21 === 19,
    losesOverlay: seed % 16 === 12,
    ...(seed % 40 === 35 && { theme: placementTheme }),
    ...(seed % 80 === 31 && { theme: graceTheme }),
    ...(seed % 13 === 8 && { sizesHeartbeat: true, heartbeatMs: 1_000 }),
    ...(seed % 27 === 6 && { tasksPerIteration: 2 }),
    workloadEveryMs: dice.oneOf(1_000, 2_500, 5_000),
    ...(seed % 40 === 18 && { theme: keptTheme }),
    ...(seed % 80 === 70 && {
      theme: [
        'replaceIngress',
        'engineNetwork',
        'repeatUpdate',
        'backup',
        'backUp',
        'restore',
        'port',
        'reconfigure',
        'rollback',
        'drain',
      ],
    }),
    ...([5, 10, 25].includes(seed % 40) && { theme: [...renameTheme, 'fence', 'drain', 'stopDaemon'] }),
    ...(seed % 40 === 23 && { theme: portsTheme }),
    ...(seed % 40 === 26 && { theme: [...controlTheme, 'backup', 'backUp', 'restore'] }),
    ...(seed % 40 === 6 && { theme: stackTheme, workloadEveryMs: 2_500 }),
    ...(seed % 40 === 38 && {
      theme: [
        'setDefault',
        'adjustedBackup',
        'volume',
        'global',
        'restore',
        'move',
        'rollback',
        'drain',
        'loseCluster',
      ],
    }),
    ...(seed % 40 === 34 && {
      theme: ['moveTarget', 'addTargetAgain', 'volume', 'backUp', 'verify', 'restore', 'rollback', 'drain'],
    }),
    ...(seed % 40 === 27 && { theme: [...controlTheme, 'dependency', 'upOne'] }),
    ...(seed % 40 === 37 && { theme: anonymousTheme, workloadEveryMs: 1_000 }),
    faultEveryMs: dice.oneOf(2_000, 6_000, 15_000),
    ...(seed % 20 === 9 && outageDraws),
    ...(seed % 40 === 11 && commitDraws(['dependency', 'oneShot', 'up', 'stopAndStart', 'stackRemove'])),
    ...(seed % 80 === 62 && commitDraws(['backup', 'stackRestore', 'loseCluster'])),
    ...(dice.chance(120) && {
      managers: 3,
      managersWork: true,
      lateManagersMs: 0,
      faults: new Set<FaultKind>(['force-new-cluster']),
      faultEveryMs: 6_000,
      survivorLagMs: dice.oneOf(5_000, 15_000),
    }),
  };
}

/** Swarm testing: each run enables only a few kinds of fault, which finds bugs that all of them at once would mask. */
function draw(seed: number): Draws {
  const dice = new Dice(seed);
  const calm = dice.chance(80);
  const tiny = dice.chance(250);
  const tickMs = dice.oneOf(20, 50, 100);
  return {
    seed,
    managers: dice.oneOf(1, 2, 3, 3, 3, 3, 4, 5),
    workers: dice.between(0, 6),
    managersWork: dice.chance(750),
    raft: {
      tickMs,
      electionTicks: dice.between(8, 20),
      snapshotEntries: tiny ? 5 : dice.oneOf(20, 100, 1_000),
      snapshotKeepEntries: tiny ? dice.between(0, 5) : dice.between(1, 50),
      promotionLagEntries: dice.oneOf(5, 50, 1_000),
      maxMessageBytes: tiny ? 1 : dice.oneOf(4_096, 1024 * 1024),
      maxInflightMessages: tiny ? 1 : dice.oneOf(4, 256),
      maxUncommittedBytes: dice.oneOf(20_000, 64 * 1024 * 1024),
    },
    lateManagersMs: dice.oneOf(0, 0, 5_000, 30_000),
    ballastBytes: dice.chance(60) ? 1_200_000 : 0,
    heartbeatMs: dice.oneOf(500, 1_000, 2_000),
    heartbeatsPerSecond: dice.oneOf(0.5, 2, 100),
    network: {
      loss: calm ? 0 : dice.oneOf(0, 10, 100, 250),
      duplication: calm ? 0 : dice.oneOf(0, 10, 150),
      delayMaxMs: dice.oneOf(1, 5, 20, 80),
      straggle: calm ? 0 : dice.oneOf(0, 5, 30),
      truncate: calm ? 0 : dice.oneOf(0, 0, 5),
      garbage: calm ? 0 : dice.oneOf(0, 0, 5),
      replay: calm ? 0 : dice.oneOf(0, 0, 10),
      reset: calm ? 0 : dice.oneOf(0, 0, 3, 20),
    },
    diskDelayMaxMs: dice.oneOf(0, 1, 5, 40),
    runtimeDelayMaxMs: dice.oneOf(1, 50, 500),
    runtimeFailure: calm ? 0 : dice.oneOf(0, 10, 60),
    badClocks: dice.chance(350),
    workloadEveryMs: dice.oneOf(100, 300, 1_000),
    registerEveryMs: dice.oneOf(50, 200, 500),
    faultEveryMs: dice.oneOf(200, 800, 3_000),
    faults: new Set(calm ? [] : someFaults(dice)),
  };
}

export function heartbeatStepsOf({ sizesHeartbeat, managers, workers }: Draws): HeartbeatSteps | undefined {
  if (sizesHeartbeat !== true) return undefined;
  return [
    { nodes: managers + workers - 1, heartbeatMs: 1_500 },
    // Six of these periods would be a longer lease than a recovery waits for.
    { nodes: managers + workers, heartbeatMs: 6_000 },
  ];
}
