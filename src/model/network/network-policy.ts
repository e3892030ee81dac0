/** Network policy: who may connect to a service's tasks, and where they may connect. */

export const DIRECTIONS = ['ingress', 'egress'] as const;
export type Direction = (typeof DIRECTIONS)[number];

/** As a peer: every task on the networks of the policy's service, except the ingress network. */
export const ANY_SERVICE = '*';

/** As a peer: the same, and the pods of all Kubernetes stacks. To an older node it is a service without tasks. */
export const ANY_POD = '**';

/** The other end of a connection. Exactly one of `service` and `cidr` is set. */
export interface PolicyPeer {
  /** The full name or the id of a service, {@link ANY_SERVICE} or {@link ANY_POD}. */
  readonly service?: string;
  readonly cidr?: string;
  /** Ranges inside `cidr` that are left out. */
  readonly except?: readonly string[];
}

export interface PolicyPort {
  readonly protocol: 'tcp' | 'udp' | 'sctp';
  /** The port at which the called task listens. Absent: all. */
  readonly port?: number;
  /** The last port of a range. */
  readonly endPort?: number;
}

/** Allows the connections that match one of the peers and one of the ports. An absent list matches all. */
export interface PolicyRule {
  readonly peers?: readonly PolicyPeer[];
  readonly ports?: readonly PolicyPort[];
}

/** An absent direction is not restricted. A present one allows only what a rule allows, and so nothing if it is empty. */
export interface NetworkPolicy {
  readonly ingress?: readonly PolicyRule[];
  readonly egress?: readonly PolicyRule[];
  /** The tasks may also run, unfiltered, on nodes that cannot enforce it. */
  readonly optional?: boolean;
}

/** Of the rules, peers, excepted ranges and ports of one policy together. */
export const POLICY_ENTRIES_MAX = 5_000;

/** The services that the policy has as peers, by name or id. */
export function peerServices(policy: NetworkPolicy | undefined): Set<string> {
  const peers = DIRECTIONS.flatMap((direction) => policy?.[direction] ?? []).flatMap(
    (rule) => rule.peers ?? [],
  );
  return new Set(
    peers.flatMap(({ service = ANY_SERVICE }) =>
      service === ANY_SERVICE || service === ANY_POD ? [] : service,
    ),
  );
}

/** Whether tasks must not run without it. */
export function isRequired(policy: NetworkPolicy | undefined): boolean {
  return policy !== undefined && policy.optional !== true;
}
