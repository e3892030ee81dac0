/**
 * The host name that a slot keeps through all its tasks (ADR 141). Programs such as RabbitMQ store their data
 * under that name.
 */
import { hash } from 'node:crypto';
import { HOSTNAME_LENGTH } from '../../../model/network/endpoint-names.ts';
import type { Service, Task } from '../../../model/objects.ts';
import { networkProvider } from '../../../model/placement/sharing.ts';
import { placeOf } from '../../../model/slots/slot.ts';
import type { TaskSpec } from '../../../model/spec.ts';
import { isJob } from '../../../model/workload/service-mode.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import type { StateView } from '../../state/view.ts';

type Place = Pick<Task, 'slot' | 'nodeId'>;

/** Narrower than in `earlyHostname`, which 0.3.0 has fixed: a database's socket must not cost the name. */
const ENGINE_SOCKET = /(?:docker|podman)[^/]*\.sock$/;

export function keepsHostnames(view: StateView, { spec }: Service): boolean {
  return traitsOf(spec).keepsHostname && !isJob(spec) && clusterSupports(view, 'hostnames');
}

/** A program with the engine's socket may take its host name for the start of its container's id. */
export function needsHostname(view: StateView, spec: TaskSpec): boolean {
  const { runtime, container, networks } = spec;
  if (runtime !== 'docker' || container.hostname !== undefined || networkProvider(spec) !== undefined)
    return false;
  return (
    !networks.some(({ target }) => view.get('network', target)?.spec.driver === 'host') &&
    !container.mounts.some(
      ({ source = '', target }) => ENGINE_SOCKET.test(source) || ENGINE_SOCKET.test(target),
    )
  );
}

/** Looks like a container's id. It starts with a letter, so that no program takes it for a number. */
export function slotHostname({ spec, formerHostnames }: Service, place: Place): string {
  const key = placeOf(place);
  return formerHostnames?.[key] ?? `c${hash('sha256', `${spec.name}/${key}`)}`.slice(0, HOSTNAME_LENGTH);
}

/** The host name of a new task, unless it gets one in another way. */
export function lastingHostname(
  view: StateView,
  service: Service,
  spec: TaskSpec,
  place: Place,
): Pick<Task, 'hostname'> {
  return keepsHostnames(view, service) && needsHostname(view, spec)
    ? { hostname: slotHostname(service, place) }
    : {};
}
