/** In the healed cluster, every operation on a volume ends, and every drain moves what it can. */
import type { Store } from '../../../../src/manager/state/store.ts';
import type { ClusterNode, Service, Task } from '../../../../src/model/objects.ts';
import { volumeName } from '../../../../src/model/placement/local-volumes.ts';
import { hasEnded, type VolumeOperation } from '../../../../src/model/volumes/objects.ts';
import { mountKey, mountKeys } from '../../../../src/manager/state/volume-holds.ts';
import { isAwaitedOn } from '../../model/homes.ts';
import { selects } from '../../model/rules.ts';
import { type Healed, isWanted } from '../../model/state.ts';
import { companions } from '../../model/stops.ts';
import { failedMoves, movesWith, movingServices } from '../../model/volume-users.ts';
import { namedVolumes } from '../../world/runtime.ts';
import type { Ledger } from '../ledger.ts';
import { budgetBreach } from './stops.ts';

/** A scheduled backup or copy that is younger is not late. */
const ROUTINE_MS = 15_000;

/** The tasks that mount the operation's volumes on their node, and those that share with one of them. */
function usersOf(ledger: Ledger, state: Healed, { fromNode, volumes }: VolumeOperation): Task[] {
  const tasks = state.tasks.filter((task) => task.nodeId === fromNode && isWanted(task));
  const mounts = (task: Task): boolean => {
    const main = ledger.records.get(task.id)?.main;
    const mounted = main === undefined ? [] : namedVolumes(main).map(({ source }) => source);
    return volumes.some(({ name }) => mounted.includes(name) || mountKeys(task).includes(mountKey(name)));
  };
  return tasks.filter(mounts).flatMap((task) => companions(state, task));
}

/** Why the operation may leave its tasks running. Its time limit is longer than a run. */
function obstaclesOf(ledger: Ledger, store: Store, state: Healed, operation: VolumeOperation) {
  // The parts of a stack's backup stop their tasks together, or not at all.
  const stopsWith = (one: VolumeOperation): boolean =>
    operation.kind === 'backup' &&
    operation.heldSince === undefined &&
    one.partOf !== undefined &&
    one.partOf === operation.partOf &&
    one.capture.mode === 'stop';
  const together = [operation, ...store.all('volumeOperation').filter(stopsWith)];
  const users = operation.phase === 'holding' ? together.flatMap((one) => usersOf(ledger, state, one)) : [];
  const services = store.all('service').filter(({ id }) => users.some(({ serviceId }) => serviceId === id));
  const isAwaited = (name: string): boolean =>
    store
      .all('service')
      .flatMap(({ spec }) => spec.dependsOn ?? [])
      .some(({ service, condition }) => service === name && condition === 'completed');
  const stays = (task: Task): boolean =>
    isWanted(task) &&
    ledger.records.get(task.id)?.main?.isHealthy === true &&
    task.status.state === 'running' &&
    !users.includes(task);
  return {
    holdAwaitsJob: services.some(({ spec }) => spec.mode.kind.endsWith('job') || isAwaited(spec.name)),
    holdAwaitsBudget: services.some((service) => budgetBreach(store, service, stays) !== null),
  };
}

/** Whether the service's tasks fit on every open node, and need no other service. */
function runsAnywhere({ spec: { mode, task, endpoint, networkPolicy } }: Service): boolean {
  const { volumeAffinity: _affinity, strategy: _strategy, ...rules } = task.placement;
  const hasRule = Object.values(rules).some((one) => (Array.isArray(one) ? one.length > 0 : Boolean(one)));
  const needs = task.shares ?? task.resources.reservations ?? task.engineRuntime ?? networkPolicy;
  const isMovable = mode.kind === 'replicated' && task.runtime === 'docker' && endpoint.ports.length === 0;
  return isMovable && !hasRule && needs === undefined;
}

/** Whether another service's required anti-affinity may keep the service off a node. */
function isRepelled({ services }: Healed, { spec }: Service): boolean {
  return services
    .flatMap((other) => other.spec.task.placement.affinities ?? [])
    .some((term) => term.kind === 'anti-affinity' && term.required && selects(term, spec));
}

/**
 * The volumes that a drain has left although another node could take them. It names only the cases that need
 * no scheduler to tell: their users run anywhere, and an open node has none of the drained node's names.
 */
function unmoved(ledger: Ledger, store: Store, state: Healed, node: ClusterNode): string[] {
  const namesOn = ({ id }: ClusterNode): Set<string> =>
    new Set([
      ...(ledger.machineOf(id)?.engine.volumes.keys() ?? []),
      ...store
        .all('volume')
        .filter(({ nodeId }) => ledger.machineOf(nodeId) === ledger.machineOf(id))
        .map(volumeName),
      ...store.all('managedVolume').flatMap(({ name, nodeId }) => (nodeId === id ? name : [])),
    ]);
  const awaitedOn = (other: ClusterNode): Set<string> =>
    new Set(state.records.filter((one) => isAwaitedOn(one, other)).map(volumeName));
  const isOpen = ({ spec, status }: ClusterNode): boolean =>
    status.state === 'ready' && spec.availability === 'active' && !spec.taints?.length;
  const hasDestination = store
    .all('node')
    .some((one) => isOpen(one) && namesOn(one).union(awaitedOn(one)).isDisjointFrom(namesOn(node)));
  const isExcused = (name: string): boolean => {
    const users = movingServices(state, name);
    // The volumes that a removed service has left go together too.
    const goesAlong = (other: { readonly name: string }): boolean =>
      users.length === 0
        ? movingServices(state, other.name).length === 0
        : users.some(({ id }) => movesWith(state, id, other));
    return ledger.exempt({
      'unmoved.noDestination': !hasDestination,
      'unmoved.moveFailed': failedMoves(state, node.id).some(goesAlong),
      'unmoved.usersMayNotFit': users.some((one) => !runsAnywhere(one) || isRepelled(state, one)),
    });
  };
  const volumes = ledger.machineOf(node.id)?.engine.volumes;
  return store
    .all('volume')
    .filter(({ isLeftover }) => !isLeftover)
    .filter(({ nodeId, unused, abandoned }) => nodeId === node.id && !unused && !abandoned)
    .map(volumeName)
    .filter((name) => volumes?.get(name)?.isLocal === true && !isExcused(name));
}

export function unfinishedOperations(ledger: Ledger, store: Store, state: Healed): string[] {
  const open = store.all('volumeOperation').filter((one) => !hasEnded(one));
  const held = open.filter((one) => ledger.exempt(obstaclesOf(ledger, store, state, one)));
  const isExcused = ({ cause, phase, meta, whole, partOf, heldSince }: VolumeOperation): boolean =>
    ledger.exempt({
      queuedBehindHold: phase === 'queued' && held.length > 0,
      // Each part is judged by itself.
      stackAwaitsPart: open.some(({ id }) => whole?.parts.includes(id)),
      partStopsNothingYet:
        partOf !== undefined && heldSince === undefined && held.some((one) => one.partOf === partOf),
      // Copies follow each other without end.
      routineOperation:
        cause === 'policy' && phase !== 'holding' && Math.abs(state.nowMs - meta.createdAt) <= ROUTINE_MS,
    });
  const isHeld = (name: string): boolean =>
    held.some(({ volumes }) => volumes.some((one) => one.name === name));
  const draining = store
    .all('node')
    .filter(({ spec, status }) => spec.moveVolumes && status.state === 'ready');
  return [
    ...open
      .filter((one) => !held.includes(one) && !isExcused(one))
      .map(({ kind, phase, volumes }) => `operations: the ${kind} of ${volumes[0]?.name} is still ${phase}`),
    ...store
      .all('managedVolume')
      .filter(({ formerNodes }) => formerNodes.some((id) => store.get('node', id)?.status.state === 'ready'))
      .filter(({ name }) => !ledger.exempt({ queuedBehindHold: isHeld(name) }))
      .map(({ name }) => `operations: an outdated ${name} is not set aside`),
    ...draining
      .flatMap((node) => unmoved(ledger, store, state, node))
      .filter(() => !ledger.exempt({ queuedBehindHold: held.length > 0 }))
      .map((name) => `operations: the drain does not move ${name}`),
  ];
}
