/**
 * The names and labels that Compose would give a project's containers (ADR 142).
 *
 * They are derived from tasks and never reach an engine, where Compose would take the containers for its own.
 * A task has the labels that its service had when the task was created, so pass the present spec if it is known.
 */
import { SwarmdError } from '../../base/errors.ts';
import type { Labels } from '../meta.ts';
import { type Service, STACK_LABEL, type Task } from '../objects.ts';
import { byCreation, replicaKey } from '../slots/slot.ts';
import type { Annotations, PortConfig } from '../spec.ts';
import { hasEnded, isLive, isServing, isStartingOrRunning } from '../task-state.ts';
import { traitsOf } from '../workload/traits.ts';
import { isOneOff, originOf } from './one-off.ts';
import { containerIdOf, isKept } from '../slots/kept-container.ts';

/** A service's `container_name`. It is a label of the service, so adding it replaces no task. */
export const CONTAINER_NAME_LABEL = 'swarmd.container-name';
/** `false` on a service: its containers are listed as Swarm's are. `v1`: as `shop_web_1`. */
export const COMPOSE_NAMES_LABEL = 'swarmd.compose-names';

/** On an engine's network or container that only keeps Compose from using its name (ADR 171). */
export const GUARD_LABEL = 'swarmd.compose-guard';
/** On a service with `network_mode: bridge`, which under Compose needs no network of the project. */
export const BRIDGE_LABEL = 'swarmd.compose-bridge';
/** How the keys of Compose's labels start. */
export const COMPOSE_LABEL_PREFIX = 'com.docker.compose.';
/** Listings shorten ids to this length. A shorter reference, such as `db`, is more likely a name. */
export const SHORT_ID_LENGTH = 12;

/** How the name of a one-off ends unless `--name` chose it. */
const NUMBERED_ONE_OFF = /-run-\d+$/;

type Replica = Pick<Task, 'serviceAnnotations' | 'slot'> & { readonly nodeId: string };

/** `web` for the service `shop_web`. */
export function keyOf(stack: string, name: string): string {
  return name.startsWith(`${stack}_`) ? name.slice(stack.length + 1) : name;
}

/** Also while it waits for its first health check. */
export function hasStarted(task: Task): boolean {
  return isLive(task) && isStartingOrRunning(task);
}

export function hasComposeNames(service: Annotations): boolean {
  return traitsOf(service).hasComposeNames && service.labels[COMPOSE_NAMES_LABEL] !== 'false';
}

/** The `container_name`, which only the first replica gets, or the `--name` of a one-off. */
export function chosenName(slot: number, service: Annotations): string | undefined {
  if (!isOneOff(service)) return slot <= 1 ? service.labels[CONTAINER_NAME_LABEL] : undefined;
  return NUMBERED_ONE_OFF.test(service.name) ? undefined : keyOf(projectOf(service), service.name);
}

function projectOf({ labels }: Annotations): string {
  return labels[STACK_LABEL] ?? '';
}

function separatorOf({ labels }: Annotations): string {
  return labels[COMPOSE_NAMES_LABEL] === 'v1' && !isOneOff({ labels }) ? '_' : '-';
}

/** `web-1`, `web-run-1` or the chosen name. A task without a number has the start of its node's id. */
export function logName(task: Replica, service: Annotations = task.serviceAnnotations): string {
  const key = keyOf(projectOf(service), service.name);
  if (isOneOff(service)) return key;
  return (
    chosenName(task.slot, service) ??
    `${key}${separatorOf(service)}${task.slot || task.nodeId.slice(0, SHORT_ID_LENGTH) || 0}`
  );
}

/** `shop-web-1`, `shop-web-run-1` or the chosen name. */
export function composeName(task: Replica, service: Annotations = task.serviceAnnotations): string {
  return (
    chosenName(task.slot, service) ?? `${projectOf(service)}${separatorOf(service)}${logName(task, service)}`
  );
}

/** There is no `config-hash`, by which Compose, and `up` too, recognize a container that Compose created. */
export function composeLabels({ task, service }: ProjectContainer): Labels {
  const project = projectOf(service);
  return {
    [`${COMPOSE_LABEL_PREFIX}project`]: project,
    [`${COMPOSE_LABEL_PREFIX}service`]: keyOf(project, originOf(service) ?? service.name),
    [`${COMPOSE_LABEL_PREFIX}oneoff`]: isOneOff(service) ? 'True' : 'False',
    ...(!isOneOff(service) && { [`${COMPOSE_LABEL_PREFIX}container-number`]: String(task.slot || 1) }),
  };
}

/**
 * The task that stands for each replica. In a start-first update that is the old task, as long as it serves.
 * Otherwise it is the newest that has started, or that will start, or that is kept, or else the last.
 */
export function currentTasks<T extends Task>(tasks: readonly T[]): T[] {
  const slots = Map.groupBy(tasks, replicaKey);
  return [...slots.values()].flatMap((history) => {
    history.sort(byCreation);
    return (
      history.find(isServing) ??
      history.findLast(hasStarted) ??
      history.findLast(isLive) ??
      history.find(isKept) ??
      history.at(-1) ??
      []
    );
  });
}

export interface ProjectContainer {
  readonly task: Task;
  readonly service: Annotations;
  readonly name: string;
  /** '' until the node has reported the container. */
  readonly id: string;
  /** Whether the name leads to it. During an update, two containers have one name. */
  readonly isCurrent: boolean;
  /** The service's, whose numbers can change while the task stays. */
  readonly ports: readonly PortConfig[];
}

/** The containers that Compose would have. Those of replaced tasks, which stay for their logs, are omitted. */
export function projectContainers(
  tasks: Iterable<Task>,
  findService: (task: Task) => Pick<Service, 'spec' | 'endpoint'> | undefined,
): ProjectContainer[] {
  const serviceOf = (task: Task): Annotations => findService(task)?.spec ?? task.serviceAnnotations;
  const own = [...tasks].filter((task) => hasComposeNames(serviceOf(task)));
  const current = new Set(currentTasks(own.filter((task) => containerIdOf(task) !== '')));
  return own
    .filter((task) => current.has(task) || !hasEnded(task))
    .map((task) => {
      const service = serviceOf(task);
      return {
        task,
        service,
        name: composeName(task, service),
        id: containerIdOf(task),
        isCurrent: current.has(task),
        ports: findService(task)?.endpoint.ports ?? task.endpointPorts,
      };
    });
}

/**
 * The container that has this id or name. A one-off also has its job's name, which `run -d` prints.
 * Throws AMBIGUOUS, because nothing keeps two projects from choosing one name.
 */
export function findContainer(all: readonly ProjectContainer[], ref: string): ProjectContainer | undefined {
  const byId = ref.length < SHORT_ID_LENGTH ? [] : all.filter(({ id }) => id.startsWith(ref));
  if (byId.length > 0) return byId.find(({ isCurrent }) => isCurrent) ?? byId[0];
  const named = all.filter(
    ({ name, service, isCurrent }) =>
      isCurrent && (name === ref || (isOneOff(service) && service.name === ref)),
  );
  if (named.length <= 1) return named[0];
  const services = [...new Set(named.map(({ service }) => service.name))].sort().join(' and ');
  throw new SwarmdError(
    'AMBIGUOUS',
    `${named.length} containers of ${services} have the name ${ref}: use an id from "swarmd compose ps -q"`,
  );
}

/**
 * The name that Compose gives the project in a directory, so that its volumes are found: `My App.v2` is
 * `myappv2`.
 */
export function defaultProjectName(directoryName: string): string {
  return directoryName
    .toLowerCase()
    .replace(/[^a-z0-9_-]/g, '')
    .replace(/^[_-]+/, '');
}
