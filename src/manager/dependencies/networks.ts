/**
 * Deletes the networks of a removed stack once its services are gone. Stopping dependants first is of use only while they
 * can still reach their dependencies.
 */
import type { Network, Service } from '../../model/objects.ts';
import { taskSpecsInUse } from '../../model/status/dependency-status.ts';
import type { Action } from '../state/actions.ts';
import { emptyPlan, type Plan, type PlanContext } from '../state/planner.ts';
import type { StateView } from '../state/view.ts';

function networksOf(services: readonly Service[]): Set<string> {
  return new Set(
    services.flatMap(taskSpecsInUse).flatMap(({ networks }) => networks.map(({ target }) => target)),
  );
}

/** The ids of the networks that must outlast the ordered removal of `services`. */
export function networksOfDependants(services: readonly Service[]): ReadonlySet<string> {
  return networksOf(services.filter(({ spec }) => spec.dependsOn !== undefined));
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
  const actions = leaving.flatMap(({ pendingDelete: _mark, ...object }): Action[] => {
    const expect = object.meta.version;
    if (used.has(object.id)) return [{ kind: 'update', table: 'network', object, expect }];
    return stopping.has(object.id) ? [] : [{ kind: 'delete', table: 'network', id: object.id, expect }];
  });
  return { ...emptyPlan, actions };
}
