/** Which nodes accept connections from outside: for ports published in ingress mode, and for routes. */
import { nodeSupports } from '../../base/feature-level.ts';
import type { ClusterNode, Service } from '../../model/objects.ts';
import { constraintsHold, parseConstraints } from '../../model/placement/constraint.ts';
import { insidePortsOf } from '../../model/routes/inside.ts';
import type { RouterConfig } from '../../model/routes/settings.ts';
import { hasRoutes } from '../../model/routes/task-ports.ts';
import type { Change } from './actions.ts';
import type { DerivedState, StateView } from './view.ts';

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
  return nodeSupports(node, 'routes') && selects(routerConfigOf(view).constraints, node);
}

/** Counts the services with routes, and with ports in ingress mode. One that is being removed still drains. */
class Fronts implements DerivedState<'service'> {
  readonly tables = ['service'] as const;
  routed = 0;
  published = 0;
  /** Those that have a port at which nodes take their tasks' calls to the router. */
  atInsidePorts = 0;

  constructor(view: StateView) {
    for (const service of view.all('service')) this.#count(service, 1);
  }

  get hasOnlyRoutes(): boolean {
    return this.routed > 0 && this.published === 0;
  }

  changed({ before, after }: Change<'service'>): void {
    if (before !== null) this.#count(before, -1);
    if (after !== null) this.#count(after, 1);
  }

  #count({ spec, endpoint }: Service, step: 1 | -1): void {
    const ports = [...spec.endpoint.ports, ...endpoint.ports];
    if (ports.some(({ publishMode }) => publishMode === 'ingress')) this.published += step;
    if (hasRoutes(spec)) this.routed += step;
    if (insidePortsOf(spec).length > 0) this.atInsidePorts += step;
  }
}

const fronts = (view: StateView): Fronts => new Fronts(view);

/** Whether nodes pass their tasks' calls to the router. A service that already has the ports for this keeps them. */
export function passesCalls(view: StateView): boolean {
  const { routed, atInsidePorts } = view.derived(fronts);
  return atInsidePorts === 0 && (routed > 0 || routerConfigOf(view).dashboard !== undefined);
}

/**
 * Whether the node may pass connections to tasks on the ingress network. After the last port or route is gone, the
 * nodes that serve ports still count, so that connections in flight keep their path.
 */
export function isEntryNode(view: StateView, node: ClusterNode): boolean {
  const { routed, hasOnlyRoutes } = view.derived(fronts);
  return (!hasOnlyRoutes && servesPorts(view, node)) || (routed > 0 && servesRoutes(view, node));
}

/** Changes whenever the functions above may give another answer for an unchanged node. */
export function ingressChoiceOf(view: StateView): string {
  const { routed, hasOnlyRoutes } = view.derived(fronts);
  return JSON.stringify([
    ingressConstraintsOf(view),
    routerConfigOf(view).constraints,
    routed > 0,
    hasOnlyRoutes,
  ]);
}

/** The predicate for the nodes that serve routes. */
export function routerCheck(view: StateView): (node: ClusterNode) => boolean {
  return (node) => servesRoutes(view, node);
}

/** The nodes that serve routes and are not down. */
export function liveRouters(view: StateView): ClusterNode['id'][] {
  const isRouter = routerCheck(view);
  return [...view.all('node')]
    .filter((node) => node.status.state !== 'down' && isRouter(node))
    .map(({ id }) => id);
}
