/** In the healed cluster, the services are what the stored Kubernetes objects say. */
import { loadBudgets, loadDerivation } from '../../../../src/manager/controllers/kubernetes/load.ts';
import type { Store } from '../../../../src/manager/state/store.ts';
import { isWanted } from '../../model/state.ts';
import { GUEST, NAMESPACE } from '../kubernetes-actions.ts';
import type { Ledger } from '../ledger.ts';
import { unrouted } from '../reach-actions.ts';

// An import takes real time, which a run must not wait for.
const { prepareObjects, laggingObjects } = await loadDerivation();
await loadBudgets();

function overstayed(store: Store): string[] {
  return store
    .all('task')
    .filter((task) => task.serviceAnnotations.name === `${NAMESPACE}_${GUEST}` && isWanted(task))
    .filter(({ nodeId }) => store.get('node', nodeId)?.taintedAt !== undefined)
    .map(({ id }) => `objects: task ${id.slice(0, 5)} outlasts its toleration`);
}

/**
 * Every stored workload shows its service, no service lacks its object, and deriving again would change
 * nothing.
 */
export function underived(ledger: Ledger, store: Store, nowMs: number): string[] {
  const owned = new Set(store.all('kubernetesObject').map(({ service }) => service));
  const strays = store
    .all('service')
    .filter(
      ({ spec, pendingDelete }) =>
        !pendingDelete && spec.name.startsWith(`${NAMESPACE}_`) && !owned.has(spec.name),
    )
    .map(({ spec }) => `objects: service ${spec.name} has no object`);
  if (owned.size === 0) return strays;
  ledger.count('check.derived');
  const context = { view: store, random: { uint32: () => 1 }, nowMs: () => nowMs };
  const request = { stack: NAMESPACE, definition: null, revision: null, prune: false };
  const { changes } = prepareObjects(context, request, { writes: [], removals: [] }).plan;
  return [
    ...strays,
    ...unrouted(store),
    ...overstayed(store),
    ...laggingObjects(store, NAMESPACE).flatMap(({ id, baseline }) =>
      baseline ? `objects: ${id} does not show its service` : [],
    ),
    ...[...owned].flatMap((name) =>
      name && !store.byName('service', name) ? `objects: ${name} is missing` : [],
    ),
    ...changes
      .filter(({ kind, action }) => kind === 'service' && action !== 'keep')
      .map(({ name }) => `objects: ${name} is outdated`),
  ];
}
