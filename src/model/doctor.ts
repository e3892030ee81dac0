/**
 * Messages of `swarmd doctor`: between the CLI and daemons, and between the leader and nodes.
 *
 * A node evaluates its own host and returns checks. Probes between nodes are returned raw, because only the results of
 * all nodes together show which end is at fault.
 */

/** Device and UDP port of the WireGuard tunnel under encrypted networks. */
export const WIREGUARD_DEVICE = 'swwg';
export const WIREGUARD_PORT = 51_820;
/**
 * The Raft port when the cluster uses its default port; Docker Swarm hosts usually have it open already. If it is
 * taken, any free port is used.
 */
export const CONSENSUS_PORT = 7946;
/** The most nodes that one run of `swarmd doctor` examines; every pair of them is probed. */
export const DOCTOR_NODES_MAX = 50;

/** `fault`: something does not work. `warning`: degraded, or about to fail. `skipped`: could not be checked. */
export type CheckStatus = 'ok' | 'skipped' | 'warning' | 'fault';

export interface Check {
  /** Stable; listed in docs/operating/doctor.md. */
  readonly id: string;
  readonly status: CheckStatus;
  readonly message: string;
  /** How to fix it; empty if nothing needs fixing. */
  readonly remedy: string;
}

/** The tool that manages a rule set. `chain` is the family, table and name of an nftables base chain. */
export interface Firewall {
  readonly tool: 'ufw' | 'firewalld' | 'iptables' | 'iptables-legacy' | 'nftables';
  readonly chain: readonly string[];
  /** The node's peers connect over IPv6, so these are the rules for that family. */
  readonly isIpv6?: true;
}

/** An attempt to connect to a port of a manager. */
export interface ConnectionProbe {
  readonly nodeId: string;
  readonly purpose: 'cluster' | 'consensus';
  readonly host: string;
  readonly port: number;
  /** `rejected`: the port is open, but one side does not accept the other's certificate. */
  readonly outcome: 'connected' | 'unreachable' | 'rejected';
  readonly error: string;
  /** With `unreachable`: the TCP connection was accepted, and the handshake timed out. */
  readonly isPortOpen?: true;
}

/** A round trip to a peer over the overlay networks shared with it. */
export interface OverlayProbe {
  readonly nodeId: string;
  readonly address: string;
  readonly encrypted: boolean;
  readonly replied: boolean;
  /** One of the nodes dials out, so an unencrypted network goes through WireGuard too. */
  readonly isTunnelled?: boolean | undefined;
  /** If there was no reply: what is in the way and what to do, unless it can only be a blocked port. */
  readonly obstacle?: string | undefined;
}

/** One daemon's host checks and connectivity probes. */
export interface NodeExamination {
  readonly hostname: string;
  readonly checks: readonly Check[];
  /** By port (`4790/udp`): the firewall that drops it for some or all sources. Null: the rules could not be read. */
  readonly firewalls: Readonly<Record<string, Firewall>> | null;
  /** The device that has the data path address; empty if unknown. */
  readonly device: string;
  readonly connections: readonly ConnectionProbe[];
  readonly overlay: readonly OverlayProbe[];
}

/** Parameters of the call `doctor.examine`. */
export interface ExamineRequest {
  readonly managers: readonly { readonly nodeId: string; readonly address: string }[];
  /** Ids of the nodes to probe over the overlay. */
  readonly peers: readonly string[];
}

/** Parameters of `doctor.vxlan.open`; `doctor.vxlan.send` and `doctor.vxlan.close` take only the run. */
export interface VxlanRun {
  readonly run: string;
  /** Every participant, in the same order for all of them. */
  readonly nodes: readonly { readonly nodeId: string; readonly address: string }[];
}

/** Sizes are those of the outer IP packet, in bytes. */
export interface VxlanMeasurement {
  /** The largest packet that the node sent: the MTU of its data path. */
  readonly mtu: number;
  /** The largest packet that arrived, by the id of its sender. A sender from which nothing arrived is absent. */
  readonly received: Readonly<Record<string, number>>;
}

/** The leader's results for one node. */
export type NodeResult =
  | { readonly kind: 'disconnected' | 'unsupported'; readonly nodeId: string }
  | { readonly kind: 'failed'; readonly nodeId: string; readonly error: string }
  | {
      readonly kind: 'examined';
      readonly nodeId: string;
      readonly examination: NodeExamination;
      /** The node's clock minus the leader's, and the bound of its error; milliseconds. */
      readonly clock: { readonly offsetMs: number; readonly errorMs: number };
      /** Null: the node builds no overlay networks, or no other node does. */
      readonly vxlan: VxlanMeasurement | { readonly error: string } | null;
      /** The largest MTU of the node's overlay networks if all of them set one; otherwise null. */
      readonly networkMtu: number | null;
    };

export interface ClusterExamination {
  readonly nodes: readonly NodeResult[];
  /** Nodes that were not examined because of {@link DOCTOR_NODES_MAX}. */
  readonly omitted: number;
  /** What the leader finds in the state. */
  readonly checks?: readonly Check[];
}
