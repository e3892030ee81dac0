/** Replaces an ingress network that nothing uses, if its subnet is misplaced or too small. */
import type { Random } from '../../../base/random.ts';
import { defaultClusterSpec } from '../../../model/defaults.ts';
import { type NetworkId, newId } from '../../../model/ids.ts';
import { NEW_META } from '../../../model/meta.ts';
import type { Network } from '../../../model/objects.ts';
import type { ClusterSpec } from '../../../model/spec.ts';
import { hasEnded } from '../../../model/task-state.ts';
import type { Action } from '../../state/actions.ts';
import { emptyPlan, type Plan, type PlanContext } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { connectedServices } from './connected-services.ts';
import { grownSize, INGRESS_SUBNET_SIZE, planNetworks } from './network-allocation.ts';
import { networkOverlaps, outsidePools } from './pool-checks.ts';

/** This many nodes take three quarters of a /24. A smaller cluster keeps the subnet that scripts expect. */
const OUTGROWN_NODES_MIN = 191;

/** Moves the network into the pools of `spec`. The allocator gives the new network its subnet. */
export function renewIngress(view: StateView, spec: ClusterSpec, random: Random): Action[] {
  const misplaced = [...outsidePools(view, spec), ...networkOverlaps(view).map(({ network }) => network)];
  const old = misplaced.find((one) => one.spec.ingress && one.spec.subnet === undefined);
  return old === undefined || isUsed(view, old) ? [] : replacement(old, successorOf(old, random));
}

/** Gives a grown cluster a large network, if the pool has room for it. */
export function planIngressGrowth(view: StateView, { random }: PlanContext): Plan {
  if (view.count('node') < OUTGROWN_NODES_MIN) return emptyPlan;
  const old = [...view.all('network')].find(({ spec }) => spec.ingress);
  if (!old?.subnet.endsWith(`/${defaultClusterSpec.subnetSize}`)) return emptyPlan;
  if (grownSize(view, old) === null || view.derived(connectedServices).usesIngress) return emptyPlan;
  const successor = successorOf(old, random);
  const next = planNetworks(view, [successor]).networks.get(successor.id);
  if (!next?.subnet.endsWith(`/${INGRESS_SUBNET_SIZE}`) || isUsed(view, old)) return emptyPlan;
  const notes = [{ message: 'replacing the ingress network', fields: { subnet: next.subnet } }];
  return { ...emptyPlan, actions: replacement(old, next), notes };
}

function isUsed(view: StateView, ingress: Network): boolean {
  const isOn = ({ networkId }: { readonly networkId: string }): boolean => networkId === ingress.id;
  return (
    view.derived(connectedServices).usesIngress ||
    [...view.all('service')].some(({ endpoint }) => endpoint.virtualIps.some(isOn)) ||
    [...view.all('task')].some((task) => !hasEnded(task) && task.networks.some(isOn))
  );
}

function successorOf({ spec }: Network, random: Random): Network {
  return { id: newId<NetworkId>(random), meta: NEW_META, spec, subnet: '', vni: 0 };
}

function replacement(old: Network, object: Network): Action[] {
  return [
    { kind: 'delete', table: 'network', id: old.id, expect: old.meta.version },
    { kind: 'create', table: 'network', object },
  ];
}
