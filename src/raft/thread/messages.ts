/** The messages between the daemon and its consensus thread. */
import type { SteadyState } from '../../base/steady-time.ts';
import type { LogFields, LogLevel } from '../../base/log.ts';
import type { packError, PackedMessages } from '../transport/thread-port.ts';
import type { LogKeys } from '../storage/encryption.ts';
import type { RaftNodeOptions } from '../types.ts';
import type { ServerCredentials } from '../../rpc/types.ts';

/** The thread's startup settings. */
export interface ConsensusSettings {
  /** Directory of the Raft log. */
  readonly directory: string;
  readonly options: Omit<RaftNodeOptions, 'storage'>;
  /** The thread listens for peers on this host, on the first free port in `ports`; 0 means any port. */
  readonly host: string;
  readonly ports: readonly number[];
  readonly credentials: ServerCredentials;
  /** The member's steady time, from which the thread continues. */
  readonly steady?: SteadyState;
  /** Absent if the log was never encrypted. */
  readonly keys?: LogKeys;
}

export type ToConsensus =
  | { readonly kind: 'raft'; readonly packed: PackedMessages }
  | { readonly kind: 'credentials'; readonly credentials: ServerCredentials }
  /** Changes the log's encryption keys. */
  | { readonly kind: 'keys'; readonly keys: LogKeys }
  /** Nodes that were removed from the cluster. */
  | { readonly kind: 'blocked'; readonly nodeIds: readonly string[] };

export type FromConsensus =
  | { readonly kind: 'raft'; readonly packed: PackedMessages }
  | { readonly kind: 'opened'; readonly port: number }
  | { readonly kind: 'not-opened'; readonly error: ReturnType<typeof packError> }
  | {
      readonly kind: 'log';
      readonly level: LogLevel;
      readonly message: string;
      readonly fields: LogFields;
    };
