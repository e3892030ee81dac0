/** The API method that lists routes. */
import type { NodeId, ServiceId } from '../ids.ts';
import type { RouteConfig } from './route.ts';

/** The certificate of an `https` route. Times are wall-clock milliseconds. */
export interface RouteCertificateView {
  /** Where it should come from. */
  readonly source: 'acme' | 'cluster' | 'secret';
  /** Where the one in use came from: `cluster` until ACME has delivered. */
  readonly issuedBy?: 'acme' | 'cluster' | 'secret';
  /** Absent while there is no certificate. */
  readonly expiresAt?: number;
  /** Why the last order failed, or why the certificate cannot be used. */
  readonly error?: string;
  /** When a failed order is tried again. */
  readonly retryAt?: number;
}

/** A node that is selected to serve routes, but cannot serve this one. */
export interface RouteNodeProblem {
  readonly nodeId: NodeId;
  readonly hostname: string;
  readonly message: string;
}

export interface RouteView extends RouteConfig {
  /** The host and the path: `shop.example.com/api`. */
  readonly key: string;
  /** Where clients reach it, with the router's port unless that is the scheme's default. */
  readonly url: string;
  readonly serviceId: ServiceId;
  readonly service: string;
  /** '' for none. */
  readonly stack: string;
  readonly tasks: { readonly ready: number; readonly desired: number };
  /** Absent for an `http` route. */
  readonly tls?: RouteCertificateView;
  /** The first ten, by host name. */
  readonly nodeProblems: readonly RouteNodeProblem[];
  /** Why no node serves it; absent if one does. */
  readonly problem?: string;
}
