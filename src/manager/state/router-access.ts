/** What each node is told so that its tasks reach the router and, by marathon-lb's names, published ports (ADR 184). */
import { nodeSupports } from '../../base/feature-level.ts';
import type { ClusterNode } from '../../model/objects.ts';
import { deriveCallerKey } from '../../model/routes/caller-keys.ts';
import { OWN_NODE, type RouterAccess, type RouterContact } from '../../model/routes/inside.ts';
import { routerDefaults } from '../../model/routes/settings.ts';
import type { NetworkRecord } from '../../model/session/messages.ts';
import type { Change } from './actions.ts';
import { passesCalls, routerConfigOf, servesPorts, servesRoutes } from './ingress-nodes.ts';
import type { DerivedState, StateView } from './view.ts';

/** Every network of every other node has the list, so it is short. */
const NODES_MAX = 8;

/** The nodes as far as constraints set them apart. Without constraints, the lists are empty. */
interface Offer {
  readonly routers: readonly { readonly address: string; readonly key: string }[];
  readonly callerNodes: readonly string[];
  readonly portNodes: readonly string[];
}

function isCurrent(node: ClusterNode): boolean {
  return nodeSupports(node, 'routerInside');
}

function rootKeyOf(view: StateView): string {
  const [cluster] = view.all('cluster');
  return cluster?.rootKeyPem ?? '';
}

/** Some live ones of the nodes: those for which `isBetter` holds, if there are any. */
function chosen(nodes: readonly ClusterNode[], isBetter: (node: ClusterNode) => boolean): ClusterNode[] {
  const live = nodes.filter(({ status }) => status.state !== 'down' && status.address !== '');
  return (live.some(isBetter) ? live.filter(isBetter) : live).slice(0, NODES_MAX);
}

function offerOf(view: StateView): Offer {
  const [cluster] = view.all('cluster');
  const nodesIf = (constraints: unknown): ClusterNode[] =>
    constraints === undefined ? [] : [...view.all('node')].sort((a, b) => (a.id < b.id ? -1 : 1));
  const isRouter = (node: ClusterNode): boolean => servesRoutes(view, node);
  const current = nodesIf(cluster?.spec.router?.constraints).filter(isCurrent);
  const routers = chosen(
    current.filter(isRouter),
    ({ description }) => description.networkRung === 'overlay',
  );
  const withPorts = nodesIf(cluster?.spec.ingressConstraints).filter((node) => servesPorts(view, node));
  return {
    routers: routers.map(({ id, status }) => ({
      address: status.address,
      key: deriveCallerKey(rootKeyOf(view), id),
    })),
    callerNodes: current.filter((node) => !isRouter(node)).map(({ id }) => id),
    portNodes: chosen(withPorts, isRouter).map(({ status }) => status.address),
  };
}

class OfferCache implements DerivedState<'cluster' | 'node'> {
  readonly tables = ['cluster', 'node'] as const;
  offer: Offer | undefined;

  changed({ table, before, after }: Change<'cluster' | 'node'>): void {
    if (table === 'cluster') this.offer = undefined;
    if (table !== 'node' || this.offer === undefined) return;
    const [old, current] = [before, after].map((node) => [
      node?.spec,
      node?.description,
      node?.status.address,
      node?.status.state === 'down',
    ]);
    if (old?.some((value, index) => value !== current?.[index])) this.offer = undefined;
  }
}

const offerCache = (): OfferCache => new OfferCache();

function currentOffer(view: StateView): Offer {
  return (view.derived(offerCache).offer ??= offerOf(view));
}

function settingsOf(view: StateView): Omit<RouterAccess, 'routers'> {
  const { httpPort, httpsPort, proxyProtocolFrom } = routerConfigOf(view);
  return {
    httpPort: httpPort ?? routerDefaults.httpPort,
    httpsPort: httpsPort ?? routerDefaults.httpsPort,
    ...(proxyProtocolFrom && { proxyProtocolFrom }),
  };
}

function contactsOf(view: StateView, node: ClusterNode): RouterContact[] {
  const isRouter = servesRoutes(view, node);
  const own = () => [{ address: '127.0.0.1', key: deriveCallerKey(rootKeyOf(view), node.id) }];
  const as = isRouter ? OWN_NODE : node.id;
  return (isRouter ? own() : currentOffer(view).routers).map(({ address, key }) => ({
    address,
    as,
    key: deriveCallerKey(key, as),
  }));
}

/** The members that each of the node's overlay networks gets. */
export function accessOf(view: StateView, node: ClusterNode): Pick<NetworkRecord, 'router' | 'portNodes'> {
  if (!isCurrent(node)) return {};
  return {
    ...(passesCalls(view) && { router: { ...settingsOf(view), routers: contactsOf(view, node) } }),
    ...(!servesPorts(view, node) && { portNodes: currentOffer(view).portNodes }),
  };
}

/** Changes whenever {@link accessOf} may give another answer for an unchanged node. */
export function accessChoiceOf(view: StateView): readonly unknown[] {
  const [cluster] = view.all('cluster');
  const { routers, portNodes } = currentOffer(view);
  const { router, ingressConstraints } = cluster?.spec ?? {};
  const ofRoutes = passesCalls(view) && [settingsOf(view), routers, router?.constraints, rootKeyOf(view)];
  return [ofRoutes, portNodes, ingressConstraints];
}

export function callerNodesOf(view: StateView): readonly string[] {
  return currentOffer(view).callerNodes;
}
