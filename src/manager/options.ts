/** What a manager is opened with. */
import type { Clock } from '../base/clock.ts';
import type { Logger } from '../base/log.ts';
import type { Random } from '../base/random.ts';
import type { RaftNode } from '../raft/node.ts';
import type { RaftMember, RaftNodeDependencies, RaftNodeOptions } from '../raft/types.ts';
import type { ConnectionPool } from '../rpc/connection-pool.ts';
import type { HeartbeatSteps } from '../model/session/lease.ts';
import type { ListenProbe } from './cluster/dispatcher/manager-probes.ts';
import type { Repositories } from './calls/repositories.ts';
import type { SamplesAssembly } from './records/samples/samples.ts';
import type { Action } from './state/actions.ts';
import type { ClusterArchive } from './controllers/backup-targets/archive.ts';

export interface ManagerOptions {
  readonly dataDir: string;
  readonly self: RaftMember;
  /** `init` writes a new cluster's first objects. `join` starts an empty member that waits to be added. */
  readonly start:
    | { readonly kind: 'init'; readonly actions: readonly Action[] }
    | { readonly kind: 'join' }
    | { readonly kind: 'resume' }
    /** Continue as the only manager, after the others were lost. */
    | { readonly kind: 'force-new-cluster' };
}

/** Opens this manager's Raft node, which owns its storage. */
export type OpenRaft = (
  options: Omit<RaftNodeOptions, 'storage'>,
  dependencies: RaftNodeDependencies,
) => Promise<RaftNode>;

export interface ManagerDependencies extends Pick<SamplesAssembly, 'historyCipher' | 'sampleInterval'> {
  readonly pool: Pick<ConnectionPool, 'get' | 'notify'>;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  /** Called when the log can no longer be written. The daemon must exit. */
  onFatal(error: Error): void;
  /** Default: in this thread, on LevelDB in the data directory. */
  readonly openRaft?: OpenRaft;
  /** Receives the ids of the nodes removed from the cluster, at startup and on every change. */
  readonly onBlocked?: (nodeIds: readonly string[]) => void;
  /** Overrides the leader's default heartbeat budget. */
  readonly heartbeatsPerSecond?: number;
  /** Overrides the sizes at which the heartbeat period changes. */
  readonly heartbeatSteps?: HeartbeatSteps | undefined;
  /** Overrides how many tasks an iteration of the control loop examines. */
  readonly tasksPerIteration?: number | undefined;
  /** Default: a TCP probe. The simulator supplies its own. */
  readonly isListening?: ListenProbe;
  /** Whether this machine has just lost the address at which nodes reach it. As the leader, it then marks none down. */
  readonly isUnaddressed?: () => boolean;
  /** Reads the git repositories that stacks follow. */
  readonly repositories?: Repositories;
  /** Without it, the cluster is not saved to backup targets. */
  readonly archive?: ClusterArchive;
}
