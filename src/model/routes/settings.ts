/** The cluster's settings for the HTTP router and for ACME. */

export interface RouterConfig {
  readonly httpPort?: number;
  readonly httpsPort?: number;
  /** Placement constraints that select the nodes which serve routes. Absent: all nodes. */
  readonly constraints?: readonly string[];
  /** The addresses and CIDR ranges of proxies whose forwarding headers and request ids are accepted. */
  readonly trustedProxies?: readonly string[];
}

export const routerDefaults = { httpPort: 80, httpsPort: 443 } as const;

/** Its presence means that the operator has accepted the CA's terms. */
export interface AcmeConfig {
  readonly email: string;
  /** The URL of the CA's directory. */
  readonly directory: string;
  /** Roots that are trusted for the directory's TLS, in place of the system's. */
  readonly directoryRootsPem?: string;
}
