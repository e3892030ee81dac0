/** What the worker half of a node needs from its member. */
import type { Clock } from '../base/clock.ts';
import type { Logger } from '../base/log.ts';
import type { Random } from '../base/random.ts';
import type { ManagerPeer } from '../model/session/messages.ts';
import type { NodeWarning } from '../model/status/codes.ts';
import type { Queueing, RpcConnection, RpcHandlers, KeepaliveConnection } from '../rpc/types.ts';
import type { NodeImages } from '../worker/images/node-images.ts';
import type { TaskApi } from '../worker/runtime/api-socket.ts';
import type { DirectoryReport } from '../membership/describe.ts';
import type { ReadSyncs } from '../worker/slowness-monitor.ts';
import type { Sightings } from '../worker/volumes/paths/sightings.ts';

export interface WorkerAssemblyDependencies {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  readonly taskApi?: TaskApi;
  readonly clusterImages?: NodeImages;
  readonly sessionStreams?: RpcHandlers['streams'];
  readonly readSyncs?: ReadSyncs;
  directories?(): Promise<DirectoryReport>;
  readonly sightings?: Sightings;
  /** Whether the node's manager has stopped on a full disk. */
  isWaitingForRoom?(): boolean;
  /** The problems of the node's other parts. */
  warnings?(): readonly NodeWarning[];
  connect(
    address: string,
    handlers: RpcHandlers,
    signal: AbortSignal,
    queueing?: Queueing,
  ): Promise<RpcConnection>;
  openKeepalive(address: string, token: string, signal: AbortSignal): Promise<KeepaliveConnection>;
  onManagers(peers: readonly ManagerPeer[]): void;
  onRole(role: 'manager' | 'worker', raftId: number): void;
  onTrust(rootsPem: string, signingRootPem: string): void;
  /** Digest of the root that signed the node's certificate. */
  certificateAuthority(): string | null;
}
