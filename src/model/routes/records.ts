/** What the managers send to the nodes that serve routes, and to no others. Nodes keep these records in memory only. */
import type { ServiceId } from '../ids.ts';
import type { AuthTarget } from './forward-auth.ts';
import type { RouteConfig } from './route.ts';

/** The id of a node's only {@link RouterRecord}. */
export const ROUTER_ID = 'router';

/** A node has this record while it is selected to serve routes and a route exists. */
export interface RouterRecord {
  readonly httpPort: number;
  readonly httpsPort: number;
  readonly trustedProxies: readonly string[];
  readonly proxyProtocolFrom?: readonly string[];
  readonly healthPath?: string;
  /** This node is drained or about to stop, so its health path fails. Only with `healthPath`. */
  readonly isDraining?: true;
  readonly threadsMax?: number;
  /** The thumbprint of the ACME account's key, with which any node can answer an HTTP-01 challenge. */
  readonly acmeThumbprint?: string;
  /** This router's own, from which those of its contacts derive. Absent from older leaders. */
  readonly callerKey?: string;
  /** The ids of the other nodes that may introduce their tasks: those that serve no routes. */
  readonly callerNodes?: readonly string[];
}

/** The record of a node that load balancers should stop using. */
export function drainingRouter(record: RouterRecord): RouterRecord {
  return record.healthPath === undefined || record.isDraining ? record : { ...record, isDraining: true };
}

/** A route with the contents of the files that it refers to. */
export interface RouteRecord extends Omit<RouteConfig, 'certificate' | 'basicAuth' | 'maintenance'> {
  /** The {@link CertificateRecord} of an `https` route; it may not exist yet. */
  readonly certificateId?: string;
  /** Whether the host's certificate is ordered through ACME, so that the router answers its challenges. */
  readonly usesAcme?: true;
  /** The text of the `htpasswd` file. */
  readonly basicAuth?: string;
  /** Present with `forwardAuth`. */
  readonly authTarget?: AuthTarget;
  /** `page` is HTML in base64. */
  readonly maintenance?: { readonly page?: string };
}

/** A service that has routes. */
export interface RoutedService {
  readonly id: ServiceId;
  readonly name: string;
  readonly stack: string;
  readonly routes: readonly RouteRecord[];
  /** For network policies. Absent if it has no networks. */
  readonly networkIds?: readonly string[];
  /** The percentage of requests for endpoints that are canaries. Absent: they count like the others. */
  readonly canaryWeight?: number;
  /** The service may be scaled to zero, and a request that finds no task starts it. */
  readonly wakes?: true;
  /** The tasks that are stopping while no other serves. Routers close their streams to these. */
  readonly stopping?: readonly string[];
  /** Only with `stopping`: a task will start after those, and can take their long polls. */
  readonly hasSuccessor?: true;
  /** Only for the dashboard: the managers' cluster ports, and this node's own key for them in hex. */
  readonly managers?: { readonly addresses: readonly string[]; readonly key: string };
}

export interface CertificateRecord {
  readonly chainPem: string;
  readonly keyPem: string;
}
