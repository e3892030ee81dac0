/** Passes on the host names of tasks from before feature level 9 to their slots (ADR 141). */
import { nodeSupports } from '../../base/feature-level.ts';
import { deepEqual } from '../../base/deep-equal.ts';
import { earlyHostname, HOSTNAME_LENGTH } from '../../model/network/endpoint-names.ts';
import { usesNodeKernel } from '../../model/network/engine-runtimes.ts';
import { isNodeUp, type Service, type Task } from '../../model/objects.ts';
import { earlySidecars, sharedMount } from '../../model/pod.ts';
import { containerIdOf } from '../../model/slots/kept-container.ts';
import { byCreation, placeOf } from '../../model/slots/slot.ts';
import {
  hasEnded,
  hasRun,
  isHeldBack,
  isLive,
  isOrphaned,
  isPastScheduling,
  keepsRunning,
} from '../../model/task-state.ts';
import { hasPlaceholder } from '../../model/variables/node-ports.ts';
import { memberId, PAUSE } from '../../model/workload/member-id.ts';
import type { Plan, PlanContext } from '../../manager/state/planner.ts';
import type { StateView } from '../../manager/state/view.ts';
import {
  eachService,
  finishPlan,
  newPlanBuilder,
  patchTask,
  type PlanBuilder,
  updateService,
} from '../../manager/planning/orchestrator/plan-builder.ts';
import { stopTask } from '../../manager/planning/replacement/replace.ts';
import { keepsHostnames, needsHostname, slotHostname } from '../../manager/planning/replacement/hostnames.ts';

/** The start of a container's or a task's id. */
const DEFAULT_HOSTNAME = new RegExp(`^[0-9a-z]{${HOSTNAME_LENGTH}}$`);

/** The name under which the task ran; undefined if it tells nothing new. */
function nameOf(view: StateView, service: Service, task: Task): string | undefined {
  const { id, hostname, status, nodeId } = task;
  const { hostname: reported = task.foundHostname, containerId = '' } = status.container ?? {};
  const recorded = service.formerHostnames?.[placeOf(task)];
  // Others resolve the name, so a node must not choose it freely.
  if (reported !== undefined && reported !== hostname) {
    const mayDiffer = hostname === undefined || reported === recorded || hasInherited(view, task);
    return mayDiffer && DEFAULT_HOSTNAME.test(reported) ? reported : hostname;
  }
  if (hostname !== undefined) return hostname;
  if (recorded === undefined) return likelyName(view, task);
  const node = view.get('node', nodeId);
  const isOfTask = id.startsWith(recorded) || containerId.startsWith(recorded);
  return isOfTask || node === undefined || nodeSupports(node, 'hostnames')
    ? undefined
    : likelyName(view, task);
}

/** Whether the task has the container of one that got no name from the managers. */
function hasInherited(view: StateView, task: Task): boolean {
  return [...view.tasksOfService(task.serviceId)].some(
    (one) => one.hostname === undefined && containerIdOf(one) === containerIdOf(task),
  );
}

/**
 * Stands in while a container of 0.3.0 cannot be read, as when its node is lost. It assumes nft's socket
 * match, and knows only the main container's id. A miss costs one new name, which 0.3.0 gave every task.
 */
function likelyName(view: StateView, task: Task): string | undefined {
  const { id, spec, networks, nodeId, status } = task;
  if (hasPlaceholder(task, /\.Hostname\b/)) return id.slice(0, HOSTNAME_LENGTH);
  const node = view.get('node', nodeId)?.description;
  const isPaired =
    usesNodeKernel(spec.engineRuntime) &&
    networks.slice(1).some(({ address }) => address !== '') &&
    node?.networkRung !== 'host-ports' &&
    node?.serviceRung?.virtualIps !== 'none';
  const early = isPaired ? earlyHostname(networkHolder(task)) : undefined;
  return early ?? status.container?.containerId.slice(0, HOSTNAME_LENGTH);
}

/** The task with the id and the mounts of the container whose host name its main container shares. */
function networkHolder(task: Task): Task {
  const { id: taskId, spec } = task;
  const holder = spec.pod ? { name: PAUSE, container: { mounts: [] } } : earlySidecars(spec)[0];
  if (holder === undefined) return task;
  const mounts = holder.container.mounts.map((one) => sharedMount(one, spec.container) ?? one);
  const container = { ...spec.container, mounts };
  return { ...task, id: memberId({ taskId }, holder.name), spec: { ...spec, container } };
}

/** Records the names of the tasks that began without a lasting one, so that their successors get them. */
export function planFormerHostnames(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  const removed: Service[] = [];
  for (const service of eachService(builder, view)) {
    if (!keepsHostnames(view, service)) continue;
    if (service.pendingDelete) {
      removed.push(service);
      continue;
    }
    const found = inheritedNames(view, service);
    for (const [key, tasks] of tasksByPlace(view, service)) {
      const task = namingTask(service, tasks);
      if (task === undefined || !needsHostname(view, task.spec)) continue;
      const known = slotHostname(service, task);
      const hostname = nameOf(view, service, task) || known;
      if (hostname !== known) found[key] = hostname;
      for (const next of tasks) {
        if (next.hostname === hostname || !needsHostname(view, next.spec)) continue;
        if (!isAssigned(next)) patchTask(builder, next, { hostname });
        else if (next.hostname !== undefined && isOnlyPrepared(next))
          stopTask(builder, view, next, 'eviction');
      }
    }
    if (Object.keys(found).length > 0)
      updateService(builder, { ...service, formerHostnames: { ...service.formerHostnames, ...found } });
  }
  leaveNames(builder, view, removed);
  return finishPlan(builder);
}

/** The tasks whose names their slots are to keep, on nodes that are too old to report them. */
export function tasksWithUnknownName(view: StateView): Task[] {
  const old = [...view.all('node')].filter((node) => isNodeUp(node) && !nodeSupports(node, 'hostnames'));
  const unknown = new Set(
    old
      .flatMap(({ id }) => [...view.tasksOfNode(id)])
      .filter(
        (task) => (task.hostname ?? task.foundHostname ?? task.status.container?.hostname) === undefined,
      ),
  );
  return [...new Set(unknown.values().map(({ serviceId }) => serviceId))]
    .flatMap((id) => view.get('service', id) ?? [])
    .filter((service) => keepsHostnames(view, service))
    .flatMap((service) =>
      [...tasksByPlace(view, service).values()].flatMap((tasks) => namingTask(service, tasks) ?? []),
    )
    .filter((task) => unknown.has(task) && needsHostname(view, task.spec));
}

/** The name in a container's `/etc/hostname`; undefined if a program or a mount has put other text there. */
export function parseHostnameFile(text: string): string | undefined {
  return DEFAULT_HOSTNAME.exec(text.trim())?.[0];
}

/** Oldest first. */
function tasksByPlace(view: StateView, { id }: Service): Map<ReturnType<typeof placeOf>, Task[]> {
  return Map.groupBy([...view.tasksOfService(id)].sort(byCreation), placeOf);
}

/** It may not start yet, and has taken over no container that has run. */
function isOnlyPrepared(task: Task): boolean {
  return isHeldBack(task) && task.status.container?.hostname === undefined;
}

function isAssigned(task: Task): boolean {
  return task.nodeId !== '' && isPastScheduling(task);
}

/**
 * The task whose name the slot keeps. A successor that was released before its predecessor's name was
 * known may have written data under its own. It does not count if it ended without a run, or if its
 * predecessor served on, as after a failed update. Among tasks without a lasting name, the one that serves
 * counts.
 */
function namingTask(service: Service, oldestFirst: readonly Task[]): Task | undefined {
  const isServed = oldestFirst.some(keepsRunning);
  const tasks = oldestFirst.filter((task) => {
    if (task.hostname === undefined) return true;
    if (isLive(task)) return !isOnlyPrepared(task);
    const mayHaveRun = hasRun(task) || !hasEnded(task) || isOrphaned(task);
    return mayHaveRun && !isServed && task.hostname === slotHostname(service, task);
  });
  const newest = tasks.findLast(isAssigned);
  if (newest?.hostname !== undefined) return newest;
  const started = tasks.filter(hasRun);
  return started.find(keepsRunning) ?? started.at(-1);
}

/** Data in volumes and binds outlasts `down`, and so must the name under which it was written. */
function leaveNames({ actions }: PlanBuilder, view: StateView, removed: readonly Service[]): void {
  const [cluster] = view.all('cluster');
  const added = removed.flatMap(({ spec: { name }, formerHostnames: names }) =>
    names === undefined || deepEqual(names, leftBy(view, name)) ? [] : { service: name, names },
  );
  if (cluster === undefined || added.length === 0) return;
  const others = cluster.leftHostnames?.filter(
    (one) => !added.some(({ service }) => service === one.service),
  );
  const object = { ...cluster, leftHostnames: [...(others ?? []), ...added] };
  actions.push({ kind: 'update', table: 'cluster', object, expect: cluster.meta.version });
}

function leftBy(view: StateView, name: string): Service['formerHostnames'] {
  const [cluster] = view.all('cluster');
  return cluster?.leftHostnames?.find(({ service }) => service === name)?.names;
}

/** The names that a removed service has left for a new one. */
function inheritedNames(view: StateView, { id, spec, formerHostnames }: Service): Record<string, string> {
  const [task] = view.tasksOfService(id);
  return task === undefined && formerHostnames === undefined ? { ...leftBy(view, spec.name) } : {};
}
