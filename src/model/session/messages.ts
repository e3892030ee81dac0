/**
 * Messages between a worker and the managers' dispatcher, over one RPC connection.
 *
 * Methods: stream `dispatcher.session` (SessionRequest in, SessionMessage out), calls `dispatcher.heartbeat`,
 * `dispatcher.status`, `dispatcher.restart`, `dispatcher.alive`; towards the worker those of task-io.ts.
 * Invariants: assignment sequences count up by one within a session, the first is `complete`; a worker refuses
 * an incremental that does not follow the last one it took and opens a new session.
 */
import type { EndpointSpec, Labels, NetworkDriver, NodeSpec, PortConfig } from '../spec.ts';
import type { NetworkId, NodeId, ServiceId, TaskId, SecretId, ConfigId } from '../ids.ts';
import type {
  AttachedContainer,
  Credential,
  NetworkAttachment,
  NodeDescription,
  PortMapping,
  Task,
  TaskStatus,
} from '../objects.ts';
import { taskStateRank } from '../task-state.ts';

export interface SessionRequest {
  readonly description: NodeDescription;
  /** Address other nodes reach this one at (no port). Empty: the address the manager sees. */
  readonly address: string;
  /** host:port of the node's own RPC server; '' while it says none. */
  readonly rpcAddress: string;
  /** The session to replace, '' at first. */
  readonly previousSession: string;
  /** The worker knows items of the kind `peer`. Earlier versions do not, and get networks with their peers in them. */
  readonly takesPeers?: boolean;
}

export interface ManagerPeer {
  readonly nodeId: NodeId;
  /** host:port */
  readonly address: string;
}

/** A container that is not a task, on one network. */
export type ContainerRecord = Omit<AttachedContainer, 'networkId' | 'asked'>;

/** A network as one node sees it. */
export interface AssignedNetwork {
  readonly id: NetworkId;
  readonly name: string;
  /** Absent: swarmd's own overlay. Others are the engine's; subnet, VXLAN identifier and gateways may be empty there. */
  readonly driver?: Exclude<NetworkDriver, 'overlay'>;
  /** Options of the driver. */
  readonly options?: Labels;
  readonly subnet: string;
  readonly vni: number;
  readonly internal: boolean;
  readonly ingress: boolean;
  /** Traffic between nodes goes through WireGuard. */
  readonly encrypted?: true;
  /** This node's own address on the network, with prefix length: gateway, DNS and source address. */
  readonly gateway: string;
  /** The IPv6 side of a dual-stack network. */
  readonly subnet6?: string;
  readonly gateway6?: string;
  /** Containers of this node that are no tasks and are to be on the network, with their addresses. */
  readonly containers?: readonly ContainerRecord[];
  /** The other nodes on the network: node address and their gateways. */
  readonly peers: readonly {
    readonly nodeId: NodeId;
    readonly address: string;
    readonly gateway: string;
    readonly gateway6?: string;
    /** On encrypted networks: public key of its WireGuard. */
    readonly wireguardKey?: string;
    /** The managers hear nothing of the node: its tasks are replaced. */
    readonly down?: true;
    /** Its containers on the network that are not tasks. */
    readonly containers?: readonly ContainerRecord[];
  }[];
}

/** A network as it is sent: the node puts its peers together from {@link PeerRecord}s, unless they come with it. */
export type NetworkRecord = Omit<AssignedNetwork, 'peers'> & Partial<Pick<AssignedNetwork, 'peers'>>;

/** A node that is on networks, as all others see it. */
export interface PeerRecord
  extends Omit<AssignedNetwork['peers'][number], 'gateway' | 'gateway6' | 'containers'> {
  readonly attachments: readonly NetworkAttachment[];
  readonly containers?: readonly AttachedContainer[];
}

/** A service as routing and DNS see it. */
export interface ServiceRecord {
  readonly id: ServiceId;
  readonly name: string;
  /** Stack name, '' for none. */
  readonly stack: string;
  readonly mode: EndpointSpec['mode'];
  /** Ports that answer on every address. `allPorts` adds {@link boundPorts}. */
  readonly ports: readonly PortConfig[];
  /** Ports with `hostIps`. They are separate so that older workers, which would ignore that field, leave them closed. */
  readonly boundPorts?: readonly PortConfig[];
  readonly virtualIps: readonly NetworkAttachment[];
  /** Absent: none. */
  readonly sessionAffinity?: EndpointSpec['sessionAffinity'];
  /** Images of its tasks, and of those that a rollback would start. Nodes keep them. */
  readonly images?: readonly string[];
}

/** A running, healthy task that wants traffic. It exists exactly as long as the task may be reached. */
export interface EndpointRecord {
  readonly taskId: TaskId;
  readonly serviceId: ServiceId;
  readonly slot: number;
  readonly nodeId: NodeId;
  /** Address of the node the task runs on. */
  readonly nodeAddress: string;
  readonly networks: Task['networks'];
  /** Ports on the node's address; where present for a target port they are the way in. */
  readonly ports: readonly PortMapping[];
  /** DNS names of this task alone: its host name and short container id. */
  readonly names?: readonly string[];
}

/** A secret or config with its payload in base64. */
export interface AssignedFile {
  readonly name: string;
  readonly data: string;
  /** The payload is a template, to be filled in for each task. */
  readonly templating?: 'golang';
}

export type AssignmentItem =
  | { readonly kind: 'task'; readonly id: TaskId; readonly value: Task }
  | { readonly kind: 'network'; readonly id: NetworkId; readonly value: NetworkRecord }
  | { readonly kind: 'peer'; readonly id: NodeId; readonly value: PeerRecord }
  | { readonly kind: 'service'; readonly id: ServiceId; readonly value: ServiceRecord }
  | { readonly kind: 'endpoint'; readonly id: TaskId; readonly value: EndpointRecord }
  | {
      readonly kind: 'secret';
      readonly id: SecretId;
      readonly value: AssignedFile;
    }
  | {
      readonly kind: 'config';
      readonly id: ConfigId;
      readonly value: AssignedFile;
    }
  /** What the images of a service are pulled with. */
  | {
      readonly kind: 'credential';
      readonly id: ServiceId;
      readonly value: { readonly auths: Credential['auths'] };
    };

export type AssignmentKind = AssignmentItem['kind'];

export type SessionMessage =
  | {
      readonly kind: 'welcome';
      readonly sessionId: string;
      readonly heartbeatMs: number;
      readonly managers: readonly ManagerPeer[];
    }
  | { readonly kind: 'managers'; readonly managers: readonly ManagerPeer[] }
  /** What the node is to be, after `welcome` and whenever that changes. `raftId` 0: no manager. */
  | { readonly kind: 'role'; readonly role: 'manager' | 'worker'; readonly raftId: number }
  /** The roots to trust, and the one the node's certificate should come from; PEM. */
  | { readonly kind: 'trust'; readonly rootsPem: string; readonly signingRootPem: string }
  | {
      readonly kind: 'assignments';
      readonly type: 'complete' | 'incremental';
      readonly sequence: number;
      /** More messages of the same sequence follow; apply none before the last. */
      readonly more: boolean;
      readonly put: readonly AssignmentItem[];
      /** Only on the way: what the tasks in `put` name by number instead (shared-parts.ts). */
      readonly parts?: readonly object[];
      readonly remove: readonly { readonly kind: AssignmentKind; readonly id: string }[];
      /** Present: to be confirmed by a heartbeat as soon as this node's routes follow the set. */
      readonly withdrawal?: number;
      /** Tasks of this node that are to end and that no node sends new connections to any more. */
      readonly unrouted?: readonly TaskId[];
    };

export interface HeartbeatRequest {
  readonly sessionId: string;
  /** The newest `withdrawal` that this node's routes follow. */
  readonly withdrawal?: number;
}

export interface HeartbeatResponse {
  /** Time between heartbeats. */
  readonly heartbeatMs: number;
  /** When to send the next one; later than that only while the node has a watch. */
  readonly nextMs: number;
  /** So many of the next ones may be questions over the watch: they are answered within a period. */
  readonly shortBeats?: number;
  /** Present: the node is to open a watch (rpc/keepalive-connection.ts) to this manager, with this token. */
  readonly watch?: string;
}

/**
 * Whether new connections may be under way to a task that is to end: its worker waits for `unrouted` before it stops it.
 * The managers' view of `state` may be behind the worker's, so every state that can become RUNNING counts for them.
 */
export function awaitsUnrouting(task: Task): boolean {
  const ends = taskStateRank[task.desiredState] > taskStateRank.complete;
  return ends && task.nodeId !== '' && task.endpointPorts.length + task.networks.length > 0;
}

export interface StatusReport {
  readonly sessionId: string;
  readonly updates: readonly { readonly taskId: TaskId; readonly status: TaskStatus }[];
}

/** What a new node sends to join (call `node.join`, no client certificate, pinned root). */
export interface JoinRequest {
  readonly token: string;
  readonly csrPem: string;
  /** Address other nodes reach the new node at; '' : as seen by the manager. */
  readonly address: string;
  /** Port of the node's own RPC server. */
  readonly port: number;
  readonly hostname: string;
  /** Whether tasks may be given to it from the start; absent: they may. */
  readonly availability?: NodeSpec['availability'];
  /** The highest cluster feature level that its swarmd supports. Absent: the base level. */
  readonly featureLevel?: number;
}

export interface JoinResponse {
  readonly nodeId: NodeId;
  readonly role: 'manager' | 'worker';
  readonly clusterId: string;
  readonly certificatePem: string;
  readonly rootPem: string;
  /** Address of the new node as the manager saw it (no port). */
  readonly observedAddress: string;
  readonly managers: readonly ManagerPeer[];
  /** Managers only: the Raft member id to use. */
  readonly raftId: number;
  readonly labels: Labels;
}
