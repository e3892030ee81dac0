/** Which nodes accept connections from outside: for ports published in ingress mode, and for routes. */
import type { ClusterNode } from '../../model/objects.ts';
import { constraintsHold, parseConstraints } from '../../model/placement/constraint.ts';
import { ROUTES_LEVEL } from '../../model/routes/route.ts';
import type { RouterConfig } from '../../model/routes/settings.ts';
import { reportedLevel } from './feature-levels.ts';
import { routeIndex } from './route-index.ts';
import type { StateView } from './view.ts';

const parsed = new WeakMap<readonly string[], ReturnType<typeof parseConstraints>>();

function selects(texts: readonly string[] | undefined, node: ClusterNode): boolean {
  if (texts === undefined) return true;
  const constraints = parsed.getOrInsertComputed(texts, parseConstraints);
  return constraints.ok && constraintsHold(constraints.value, node);
}

export function routerConfigOf(view: StateView): RouterConfig {
  const [cluster] = view.all('cluster');
  return cluster?.spec.router ?? {};
}

/** Absent: every node serves published ports. */
function ingressConstraintsOf(view: StateView): readonly string[] | undefined {
  const [cluster] = view.all('cluster');
  return cluster?.spec.ingressConstraints;
}

export function servesPorts(view: StateView, node: ClusterNode): boolean {
  return selects(ingressConstraintsOf(view), node);
}

export function servesRoutes(view: StateView, node: ClusterNode): boolean {
  return reportedLevel(node) >= ROUTES_LEVEL && selects(routerConfigOf(view).constraints, node);
}

/** Whether the node passes connections to tasks on the ingress network, and so must be attached to it. */
export function isEntryNode(view: StateView, node: ClusterNode): boolean {
  return servesPorts(view, node) || (hasRoutes(view) && servesRoutes(view, node));
}

function hasRoutes(view: StateView): boolean {
  return view.derived(routeIndex).size > 0;
}

/** Changes whenever the functions above may give another answer for an unchanged node. */
export function ingressChoiceOf(view: StateView): string {
  const ports = ingressConstraintsOf(view);
  return JSON.stringify([ports, routerConfigOf(view).constraints, ports !== undefined && hasRoutes(view)]);
}
