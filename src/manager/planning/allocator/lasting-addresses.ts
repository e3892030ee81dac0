/**
 * Retains the addresses of a service's only container, and gives them to its later tasks (ADR 141).
 *
 * For example, the first task gets .2, and so does its successor in a stop-first update. In a start-first
 * update the next task gets .3. Once that task has taken over, .2 is spare, until the next overlap uses it.
 */
import { deepEqual } from '../../../base/deep-equal.ts';
import { attachmentOf, hasOneAddress, includesAddress } from '../../../model/network/lasting-addresses.ts';
import type { LastingAddress, NetworkAttachment, Service, Task } from '../../../model/objects.ts';
import { byCreation } from '../../../model/slots/slot.ts';
import { isLive, isServing, isStopped, isUnallocated } from '../../../model/task-state.ts';
import { hasStaticAddress } from '../../../model/workload/exclusivity.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import { servesAsLast } from '../../state/last-endpoints.ts';
import type { Plan, PlanContext } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { eachService, finishPlan, newPlanBuilder, updateService } from '../orchestrator/plan-builder.ts';
import { handsOverAddress } from '../replacement/shared-addresses.ts';
import { parseBlock } from './ipv4.ts';
import { leasesOf } from './leases.ts';
import { isOverlay } from './network-allocation.ts';

/** On one network: those of two overlapping tasks, and one that a lost node still holds. */
const ADDRESSES_MAX = 3;
/** A service retains one address for each this many of the range, so that a small range stays usable. */
const RANGE_PER_ADDRESS = 32;

export function planLastingAddresses(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  if (!clusterSupports(view, 'lastingAddresses')) return finishPlan(builder);
  for (const service of eachService(builder, view)) {
    const { lastingAddresses: before = [], spec, pendingDelete } = service;
    if (pendingDelete || (before.length === 0 && !hasOneAddress(spec))) continue;
    const lastingAddresses = nextAddresses(view, service);
    if (!deepEqual(lastingAddresses, before)) updateService(builder, { ...service, lastingAddresses });
  }
  return finishPlan(builder);
}

function nextAddresses(view: StateView, service: Service): LastingAddress[] {
  const kept = (service.lastingAddresses ?? []).filter((one) => mayRetain(view, service, one));
  const tasks = [...view.tasksOfService(service.id)].filter(({ networks }) => networks.length > 0);
  if (!hasOneAddress(service.spec)) return withOwners(kept, tasks.filter(isLive));
  tasks.sort(byCreation);
  const current = tasks.find(isServing) ?? tasks.find((one) => servesAsLast(view, one)) ?? tasks.find(isLive);
  if (current === undefined) return kept;
  const added = current.networks.filter(
    (one) =>
      !includesAddress(kept, one) &&
      isDynamicOn(current.spec, one) &&
      mayRetain(view, service, one) &&
      hasRoomFor(view, kept, one),
  );
  return withOwners([...kept, ...added], [current]);
}

/** Marks the addresses that none of the `owners` has as spare. */
function withOwners(addresses: readonly NetworkAttachment[], owners: readonly Task[]): LastingAddress[] {
  return addresses
    .map(attachmentOf)
    .map((one) =>
      owners.some(({ networks }) => includesAddress(networks, one)) ? one : { ...one, isSpare: true },
    );
}

export function isDynamicOn(spec: Task['spec'], { networkId }: NetworkAttachment): boolean {
  return spec.networks.some((one) => one.target === networkId && !hasStaticAddress(one) && !one.namesOnly);
}

/** A service frees an address when it leaves the network, or when any service asks for it as a fixed one. */
export function mayRetain(
  view: StateView,
  { spec }: Service,
  { networkId, address, address6 = '' }: NetworkAttachment,
): boolean {
  const { fixed } = view.derived(leasesOf).on(networkId);
  return (
    spec.task.networks.some(({ target }) => target === networkId) &&
    ![address, address6].some((one) => fixed.has(one.split('/')[0] ?? ''))
  );
}

export function hasRoomFor(
  view: StateView,
  kept: readonly LastingAddress[],
  one: NetworkAttachment,
): boolean {
  return kept.filter(({ networkId }) => networkId === one.networkId).length < limitOn(view, one);
}

function limitOn(view: StateView, { networkId }: NetworkAttachment): number {
  const network = view.get('network', networkId);
  if (network === undefined || !isOverlay(network) || network.spec.ingress) return 0;
  const range = parseBlock(network.spec.ipRange ?? network.subnet);
  const size = range.ok ? 2 ** (32 - range.value.prefixLength) : 0;
  return Math.min(ADDRESSES_MAX, Math.floor(size / RANGE_PER_ADDRESS));
}

/** The lasting addresses that a new task may get, the best first. */
export function availableAddresses(view: StateView, task: Task): NetworkAttachment[] {
  const service = view.get('service', task.serviceId);
  if (service?.lastingAddresses === undefined || !hasOneAddress(service.spec) || !isLive(task)) return [];
  const others = [...view.tasksOfService(service.id)].filter((one) => one.id !== task.id && !isStopped(one));
  // Only the oldest of several new tasks, since they are allocated in one plan.
  if (others.some((one) => isUnallocated(one) && byCreation(one, task) < 0)) return [];
  const taken = others
    .filter((one) => !handsOverAddress(view, one, task))
    .flatMap(({ networks }) => networks);
  return service.lastingAddresses
    .filter((one) => isDynamicOn(task.spec, one) && !includesAddress(taken, one))
    .sort((a, b) => Number(a.isSpare === true) - Number(b.isSpare === true))
    .map(attachmentOf);
}
