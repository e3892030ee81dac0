/**
 * Passes the addresses of a project's removed service to the next service of its name (ADR 141).
 *
 * The network remembers them in between. It does not hold them, but gives them to others only when it has no
 * other address. So a service that never returns costs nothing.
 */
import { attachmentOf, includesAddress } from '../../../model/network/lasting-addresses.ts';
import type { FormerAddress, Network, Service } from '../../../model/objects.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import type { Plan, PlanContext } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { eachService, finishPlan, newPlanBuilder, updateService } from '../orchestrator/plan-builder.ts';
import { hasRoomFor, isDynamicOn, mayRetain } from './lasting-addresses.ts';
import { buildPools, type NetworkPool } from './network-pools.ts';

/** A network that many short-lived projects join forgets the oldest addresses beyond this number. */
const REMEMBERED_MAX = 256;

export function planFormerAddresses(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  if (!clusterSupports(view, 'lastingAddresses')) return finishPlan(builder);
  const changed = new Map<string, Network>();
  const pools = new Map<string, NetworkPool | undefined>();
  for (const service of eachService(builder, view)) {
    if (!traitsOf(service.spec).keepsAddress) continue;
    let next = service;
    for (const { target } of service.spec.task.networks) {
      const network = changed.get(target) ?? view.get('network', target);
      if (network === undefined) continue;
      const { formerAddresses: known = [] } = network;
      if (service.pendingDelete) {
        const left = leftBy(service).filter((one) => one.networkId === target && !isKnown(known, one));
        if (left.length > 0)
          changed.set(target, { ...network, formerAddresses: remember(view, known, left) });
        continue;
      }
      const own = known.filter((one) => one.service === service.spec.name && isReleased(view, one));
      if (own.length === 0) continue;
      const pool = pools.getOrInsertComputed(target, () =>
        buildPools(view, new Map([[target, network]]), new Set([target])).get(target),
      );
      for (const one of own) {
        const heir = withAddress(view, next, one);
        if (heir !== null && pool?.reclaim(one) === true) next = heir;
      }
      changed.set(target, { ...network, formerAddresses: known.filter((one) => !own.includes(one)) });
    }
    if (next !== service) updateService(builder, next);
  }
  for (const object of changed.values())
    builder.actions.push({ kind: 'update', table: 'network', object, expect: object.meta.version });
  return finishPlan(builder);
}

function leftBy({ id, spec, endpoint, lastingAddresses = [] }: Service): FormerAddress[] {
  const virtual = endpoint.virtualIps.map((one) => ({ ...one, isVirtual: true as const }));
  return [...lastingAddresses, ...virtual].map((one) => ({ ...one, service: spec.name, serviceId: id }));
}

function isKnown(known: readonly FormerAddress[], { serviceId, address }: FormerAddress): boolean {
  return known.some((one) => one.serviceId === serviceId && one.address === address);
}

/** A removed service holds its addresses until its tasks have stopped. */
function isReleased(view: StateView, { serviceId }: FormerAddress): boolean {
  return view.get('service', serviceId)?.pendingDelete !== true;
}

function remember(
  view: StateView,
  known: readonly FormerAddress[],
  left: readonly FormerAddress[],
): FormerAddress[] {
  const excess = known.length + left.length - REMEMBERED_MAX;
  const kept = known.filter(
    (one, index) => !isReleased(view, one) || (index >= excess && !includesAddress(left, one)),
  );
  return [...kept, ...left];
}

/** Null if the service cannot use the address. If its task has another by now, this one becomes spare. */
function withAddress(view: StateView, service: Service, former: FormerAddress): Service | null {
  const { spec, endpoint, lastingAddresses = [] } = service;
  if (!isDynamicOn(spec.task, former) || !mayRetain(view, service, former)) return null;
  const address = attachmentOf(former);
  if (former.isVirtual) {
    if (endpoint.virtualIps.some(({ networkId }) => networkId === former.networkId)) return null;
    return { ...service, endpoint: { ...endpoint, virtualIps: [...endpoint.virtualIps, address] } };
  }
  if (!hasRoomFor(view, lastingAddresses, former)) return null;
  const lasting = { ...address, ...(former.isSpare && { isSpare: former.isSpare }) };
  return { ...service, lastingAddresses: [...lastingAddresses, lasting] };
}
