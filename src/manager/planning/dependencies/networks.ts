/**
 * Deletes the networks of a removed stack once its services are gone. Stopping dependants first is of use only while they
 * can still reach their dependencies.
 */
import type { Network, Service } from '../../../model/objects.ts';
import { providerNames } from '../../../model/placement/sharing.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { prerequisitesOf } from '../../../model/stack/dependencies.ts';
import { taskSpecsInUse } from '../../../model/status/dependency-status.ts';
import type { Action } from '../../state/actions.ts';
import { emptyPlan, type Plan, type PlanContext } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';

function networksOf(services: readonly Service[]): Set<string> {
  return new Set(
    services.flatMap(taskSpecsInUse).flatMap(({ networks }) => networks.map(({ target }) => target)),
  );
}

/** The ids of the networks that must outlast the ordered removal of `services`. */
export function networksOfDependants(services: readonly Service[]): ReadonlySet<string> {
  // A sharer reaches others through the networks of its provider.
  const providers = new Set(services.flatMap(({ spec }) => providerNames(spec.task)));
  return networksOf(
    services.filter(({ spec }) => prerequisitesOf(spec).length > 0 || providers.has(spec.name)),
  );
}

/** The action that leaves the deletion of a network to {@link planNetworkRemoval}. */
export function deferRemoval(network: Network): Action {
  return {
    kind: 'update',
    table: 'network',
    object: { ...network, pendingDelete: true },
    expect: network.meta.version,
  };
}

/** The actions that keep the networks of `specs` whose deletion is deferred. They conflict with a deletion in flight. */
export function cancelRemovals(view: StateView, specs: readonly ServiceSpec[]): Action[] {
  const ids = new Set(specs.flatMap(({ task }) => task.networks.map(({ target }) => target)));
  return [...ids].flatMap((id) => {
    const network = view.get('network', id);
    return network?.pendingDelete === true ? [cancelRemoval(network)] : [];
  });
}

function cancelRemoval({ pendingDelete: _mark, ...object }: Network): Action {
  return { kind: 'update', table: 'network', object, expect: object.meta.version };
}

/** A network that has got a new user meanwhile, as when its stack is deployed again, stays for good. */
export function planNetworkRemoval(view: StateView, { scope }: PlanContext): Plan {
  if (scope?.allocation === false) return emptyPlan;
  const leaving = [...view.all('network')].filter(({ pendingDelete }) => pendingDelete === true);
  if (leaving.length === 0) return emptyPlan;
  const services = [...view.all('service')];
  const stopping = networksOf(services.filter(({ pendingDelete }) => pendingDelete));
  const used = networksOf(services.filter(({ pendingDelete }) => !pendingDelete));
  for (const { containers = [] } of view.all('node'))
    for (const { networkId } of containers) used.add(networkId);
  const actions = leaving.flatMap((network): Action[] => {
    const { id, meta } = network;
    if (used.has(id)) return [cancelRemoval(network)];
    return stopping.has(id) ? [] : [{ kind: 'delete', table: 'network', id, expect: meta.version }];
  });
  return { ...emptyPlan, actions };
}
