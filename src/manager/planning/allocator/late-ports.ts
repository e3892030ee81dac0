/**
 * Gives existing pods the ports that their service has since routed or exposed to the ingress network (ADR 111).
 * Invariants:
 * - A pod gets its ports and its address together, and only if its node is on the ingress network by then.
 * - A pod loses neither, so a route that goes and returns finds it as it was.
 */
import { deepEqual } from '../../../base/deep-equal.ts';
import { isNamesOnly } from '../../../model/network/names-only.ts';
import { gainsPortsInPlace } from '../../../model/network/pod-link.ts';
import type { ClusterNode, Network, Service, Task } from '../../../model/objects.ts';
import {
  reachesRoutedPorts,
  type TaskEndpointSpec,
  taskEndpointSpec,
  unpublishedPorts,
  withRoutedPorts,
} from '../../../model/routes/task-ports.ts';
import { hasEnded, isDesired, isUnallocated } from '../../../model/task-state.ts';
import type { Action } from '../../state/actions.ts';
import type { Arrivals } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import type { NetworkPool } from './network-pools.ts';

/** A pod, and the endpoint that its service gives new ones. */
export interface LatePod {
  readonly task: Task;
  readonly desired: TaskEndpointSpec;
}

export function findLatePods(view: StateView, services: Iterable<Service>): LatePod[] {
  return [...services].flatMap(({ id, spec }) => {
    const desired = taskEndpointSpec(spec);
    if (spec.task.pod === undefined || unpublishedPorts(desired).length === 0) return [];
    return [...view.tasksOfService(id)]
      .filter(
        (task) =>
          isDesired(task) &&
          !hasEnded(task) &&
          gainsPortsInPlace(task.spec, view.get('node', task.nodeId)?.description),
      )
      .filter(({ endpointSpec = desired }) => !reachesRoutedPorts(endpointSpec, desired))
      .map((task) => ({ task, desired }));
  });
}

function lacksAddress({ spec, networks }: Task, ingress: Network): boolean {
  return !spec.networks.some(isNamesOnly) && networks.every(({ networkId }) => networkId !== ingress.id);
}

/** The nodes that must join the ingress network for these pods. */
export function lateArrivals(pods: readonly LatePod[], ingress: Network): Arrivals {
  const placed = pods.filter(({ task }) => task.nodeId !== '' && lacksAddress(task, ingress));
  return new Map(placed.map(({ task }) => [task.nodeId, new Set([ingress.id])]));
}

function withPortsOf(desired: TaskEndpointSpec, own: TaskEndpointSpec = desired): TaskEndpointSpec {
  const { exposed = [], routedPorts = [] } = own;
  const added = desired.exposed?.filter((one) => !exposed.some((other) => deepEqual(one, other)));
  return {
    ...own,
    ...(added && { exposed: [...exposed, ...added] }),
    ...(desired.routedPorts && { routedPorts: [...new Set([...routedPorts, ...desired.routedPorts])] }),
  };
}

/** `earlier` are the actions that attach nodes. A pod that is left out is tried again in the next plan. */
export function latePortActions(
  view: StateView,
  pods: readonly LatePod[],
  ingress: Network,
  pool: NetworkPool | undefined,
  earlier: readonly Action[],
): Action[] {
  const attached = new Map<string, ClusterNode>(
    earlier.flatMap((one) =>
      one.kind === 'update' && one.table === 'node' ? [[one.object.id, one.object]] : [],
    ),
  );
  return pods.flatMap(({ task, desired }): Action[] => {
    // It gets its first addresses in this plan.
    if (isUnallocated(task)) return [];
    let { networks } = task;
    if (lacksAddress(task, ingress)) {
      const node = attached.get(task.nodeId) ?? view.get('node', task.nodeId);
      if (node?.attachments.every(({ networkId }) => networkId !== ingress.id) === true) return [];
      const attachment = pool?.allocateForTask({});
      if (attachment?.ok !== true) return [];
      networks = [...networks, { ...attachment.value, aliases: [] }];
    }
    const endpointSpec = withPortsOf(desired, task.endpointSpec);
    const patch = {
      networks,
      endpointSpec,
      endpointPorts: withRoutedPorts(task.endpointPorts, endpointSpec),
    };
    return [{ kind: 'patch-task', id: task.id, patch, expect: null }];
  });
}
