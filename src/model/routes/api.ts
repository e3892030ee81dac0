/** The API methods that list routes and their errors. */
import type { NodeId, ServiceId } from '../ids.ts';
import type { CauseText } from './causes.ts';
import type { RouteConfig } from './route.ts';

/** The certificate of an `https` route. Times are wall-clock milliseconds. */
export interface RouteCertificateView {
  /** Where it should come from. */
  readonly source: 'acme' | 'cluster' | 'secret';
  /** Where the one in use came from. It differs from `source` until that has a valid certificate. */
  readonly issuedBy?: 'acme' | 'cluster' | 'secret';
  /** Absent while there is no certificate. */
  readonly expiresAt?: number;
  /** Present while an earlier certificate of the host, or one of its stack, is in use in place of that from `source`. */
  readonly standIn?: { readonly sourceExpiresAt?: number };
  /** Why ACME orders nothing for a public host whose route names no source. */
  readonly notOrdered?: 'acme-off' | 'wildcard';
  /** With `notOrdered`: the host has had a certificate that was not from the cluster's CA. */
  readonly hadBetter?: true;
  /** The host has had a better certificate, but several stacks share it now, so that of one stack cannot stand in. */
  readonly lostOnSharedHost?: true;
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
  /** Why routers cannot reach one of its tasks, with the remedy. */
  readonly taskProblem?: string;
}

/** The requests of a route that have failed with one cause in the last ten minutes, on all nodes. */
export interface RouteError extends Pick<RouteView, 'key' | 'serviceId' | 'stack'>, CauseText {
  readonly cause: string;
  /** Of the last one; may be empty. */
  readonly detail: string;
  readonly count: number;
  /** Wall-clock milliseconds. */
  readonly lastAt: number;
  /** The host names of the three routers that had the most. */
  readonly nodes: readonly string[];
}

export interface RouteErrorsView {
  /** Faults first, then the most frequent. */
  readonly errors: readonly RouteError[];
  /** The first ten routers that did not answer. */
  readonly missing: readonly RouteNodeProblem[];
}

/** How routers serve the dashboard's host. */
export interface DashboardHostView {
  readonly url: string;
  readonly tls?: RouteCertificateView;
  readonly problems: readonly string[];
}
