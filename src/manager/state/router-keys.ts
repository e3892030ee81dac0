/** The keys by which a router and a manager authenticate each other for the dashboard's host (ADR 162). */
import { createHmac } from 'node:crypto';
import { servesRoutes } from './ingress-nodes.ts';
import type { StateView } from './view.ts';

/** In hex. Only managers can derive it, and it changes with the cluster's root. */
export function routerKey(rootKeyPem: string, nodeId: string): string {
  return createHmac('sha256', rootKeyPem).update(`dashboard router ${nodeId}`).digest('hex');
}

/** Null unless the node serves the dashboard's host now. */
export function currentRouterKey(view: StateView, nodeId: string): string | null {
  const [cluster] = view.all('cluster');
  const node = view.get('node', nodeId);
  if (cluster?.spec.router?.dashboard === undefined || node === undefined) return null;
  return servesRoutes(view, node) ? routerKey(cluster.rootKeyPem, nodeId) : null;
}
