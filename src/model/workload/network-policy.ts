/** Network policy: who may connect to a service's tasks, and where they may connect. */

/** The other end of a connection. Exactly one of `service` and `cidr` is set. */
export interface PolicyPeer {
  /** The full name of a service. */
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
}
