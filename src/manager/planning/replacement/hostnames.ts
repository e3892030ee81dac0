/**
 * The host name that a slot keeps through all its tasks (ADR 141). Programs such as RabbitMQ store their data
 * under that name.
 */
import { hash } from 'node:crypto';
import { LEVEL_0_4, reportedLevel } from '../../../base/feature-level.ts';
import { earlyHostname, HOSTNAME_LENGTH } from '../../../model/network/endpoint-names.ts';
import { usesNodeKernel } from '../../../model/network/engine-runtimes.ts';
import type { Service, Task, VolumeLocation } from '../../../model/objects.ts';
import { networkProvider } from '../../../model/placement/sharing.ts';
import { byCreation, placeOf } from '../../../model/slots/slot.ts';
import type { TaskSpec } from '../../../model/spec.ts';
import { compareTaskStates, hasRun, keepsRunning } from '../../../model/task-state.ts';
import { hasPlaceholder } from '../../../model/variables/node-ports.ts';
import { isJob } from '../../../model/workload/service-mode.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { clusterLevel } from '../../state/feature-levels.ts';
import type { Plan, PlanContext } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import {
  eachService,
  finishPlan,
  newPlanBuilder,
  patchTask,
  type PlanBuilder,
  updateService,
} from '../orchestrator/plan-builder.ts';
import { reverseIndex } from '../../state/reverse-index.ts';

type Place = Pick<Task, 'slot' | 'nodeId'>;

/** Narrower than in `earlyHostname`, which 0.3.0 has fixed: a database's socket must not cost the name. */
const ENGINE_SOCKET = /(?:docker|podman)[^/]*\.sock$/;

/** The start of a container's or a task's id. */
const DEFAULT_HOSTNAME = new RegExp(`^[0-9a-z]{${HOSTNAME_LENGTH}}$`);

function keepsHostnames(view: StateView, { spec }: Service): boolean {
  return traitsOf(spec).keepsHostname && !isJob(spec) && clusterLevel(view) >= LEVEL_0_4;
}

/** A program with the engine's socket may take its host name for the start of its container's id. */
function needsHostname(view: StateView, spec: TaskSpec): boolean {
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

/** The name under which the task ran; undefined if it tells nothing new. */
function nameOf(view: StateView, service: Service, task: Task): string | undefined {
  const { id, hostname, status, nodeId } = task;
  const { hostname: reported, containerId = '' } = status.container ?? {};
  // Others resolve the name, so a node must not choose it freely.
  if (reported !== undefined) return DEFAULT_HOSTNAME.test(reported) ? reported : hostname;
  if (hostname !== undefined) return hostname;
  const recorded = service.formerHostnames?.[placeOf(task)];
  if (recorded === undefined) return likelyName(view, task);
  const node = view.get('node', nodeId);
  const isOfTask = id.startsWith(recorded) || containerId.startsWith(recorded);
  return isOfTask || node === undefined || reportedLevel(node) >= LEVEL_0_4
    ? undefined
    : likelyName(view, task);
}

/**
 * Stands in for the report of a node that still runs 0.3.0, in case the task is replaced meanwhile. It is
 * wrong for a container in another's network namespace, and on a kernel without nft's socket match.
 */
function likelyName(view: StateView, task: Task): string | undefined {
  const { id, spec, networks, nodeId, status } = task;
  const isPaired =
    usesNodeKernel(spec.engineRuntime) &&
    networks.slice(1).some(({ address }) => address !== '') &&
    view.get('node', nodeId)?.description.serviceRung?.virtualIps !== 'none';
  const isNamedEarly =
    (isPaired && earlyHostname(task) !== undefined) || hasPlaceholder(task, /\.Hostname\b/);
  return (isNamedEarly ? id : status.container?.containerId)?.slice(0, HOSTNAME_LENGTH);
}

/** Records the names of the tasks that began without a lasting one, so that their successors get them. */
export function planFormerHostnames(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  for (const service of eachService(builder, view)) {
    if (!keepsHostnames(view, service)) continue;
    if (service.pendingDelete) {
      leaveWithVolumes(builder, view, service);
      continue;
    }
    const found = namesFromVolumes(view, service);
    const all = [...view.tasksOfService(service.id)].sort(byCreation);
    for (const [key, tasks] of Map.groupBy(all, placeOf)) {
      const task = namingTask(tasks);
      if (task === undefined || !needsHostname(view, task.spec)) continue;
      const known = slotHostname(service, task);
      const hostname = nameOf(view, service, task) || known;
      if (hostname !== known) found[key] = hostname;
      for (const next of tasks)
        if (!isAssigned(next) && next.hostname !== hostname && needsHostname(view, next.spec))
          patchTask(builder, next, { hostname });
    }
    if (Object.keys(found).length > 0)
      updateService(builder, { ...service, formerHostnames: { ...service.formerHostnames, ...found } });
  }
  return finishPlan(builder);
}

function isAssigned({ nodeId, status }: Task): boolean {
  return nodeId !== '' && compareTaskStates(status.state, 'assigned') >= 0;
}

/**
 * The task whose name the slot keeps. A successor that reached its node before its predecessor's name was
 * known may have written data under its own. Among tasks without a lasting name, the one that serves counts.
 */
function namingTask(oldestFirst: readonly Task[]): Task | undefined {
  const newest = oldestFirst.findLast(isAssigned);
  if (newest?.hostname !== undefined) return newest;
  const started = oldestFirst.filter(hasRun);
  return started.find(keepsRunning) ?? started.at(-1);
}

const recordsByUser = reverseIndex('volume', ({ user }) => (user === undefined ? [] : [user.service]));

/** The records of the volumes that services of this name have used, each with the key of its slot. */
function recordsOf(view: StateView, { spec }: Service): (readonly [string, VolumeLocation])[] {
  return [...view.derived(recordsByUser).ids.get(spec.name)]
    .sort()
    .flatMap((id) => view.get('volume', id) ?? [])
    .map((record) => [placeOf({ slot: record.user?.slot ?? 0, nodeId: record.nodeId }), record]);
}

/** The data outlasts `down`, and so must the name under which it was written. */
function leaveWithVolumes({ actions }: PlanBuilder, view: StateView, service: Service): void {
  for (const [key, record] of recordsOf(view, service)) {
    const formerHostname = service.formerHostnames?.[key];
    if (formerHostname === undefined || record.formerHostname !== undefined) continue;
    actions.push({
      kind: 'update',
      table: 'volume',
      object: { ...record, formerHostname },
      expect: record.meta.version,
    });
  }
}

/** The names that a removed service has left for a new one. */
function namesFromVolumes(view: StateView, service: Service): Record<string, string> {
  const names: Record<string, string> = {};
  const [task] = view.tasksOfService(service.id);
  if (task !== undefined || service.formerHostnames !== undefined) return names;
  for (const [key, { formerHostname }] of recordsOf(view, service))
    if (formerHostname !== undefined) names[key] = formerHostname;
  return names;
}
