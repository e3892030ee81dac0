/**
 * What the naive model knows: plain lists of the stored objects. The model states the manual's promises a
 * second time, by brute force. It imports only types from `src/`, so that it cannot share a mistake with the
 * planners.
 */
import type { Cluster, ClusterNode, Network, Service, Task } from '../../../src/model/objects.ts';
import type { ServiceSpec } from '../../../src/model/spec.ts';
import type { ManagedVolume, VolumeOperation } from '../../../src/model/volumes/objects.ts';
import type { TableName, Tables, VolumeLocation } from '../../../src/model/objects.ts';

export interface State {
  /** By the leader's clock. */
  readonly nowMs: number;
  /** When that clock was last set. A wait that must not end early begins again then. */
  readonly steadySinceMs?: number;
  readonly cluster: Cluster | undefined;
  readonly nodes: readonly ClusterNode[];
  readonly services: readonly Service[];
  readonly tasks: readonly Task[];
  readonly networks: readonly Network[];
  readonly records: readonly VolumeLocation[];
  readonly volumes: readonly ManagedVolume[];
  readonly operations: readonly VolumeOperation[];
}

/** A healed cluster, with what only the simulated world can tell. */
export interface Healed extends State {
  /** Whether the task's main container runs on its engine, and is healthy. */
  serves(task: Task): boolean;
  /** Whether the node's engine lacks the volume because somebody deleted it. */
  wasDeleted(node: ClusterNode, volume: string, task: Task): boolean;
  /** Whether a move of the volume was seen to fail, or to be refused while its data was in doubt. */
  couldNotMove(volume: string): boolean;
  /** Whether the task was stopped after a deadline that its service had at some time. */
  missedDeadline(task: Task): boolean;
  /** Whether its container has exited and started again, or has become unhealthy while it ran. */
  failedInPlace(task: Task): boolean;
  /** The specs that the task's service has had since the task was created. */
  specsOf(task: Task): readonly ServiceSpec[];
  /** The last state of every task that has existed. */
  readonly history: readonly Task[];
}

export function readState(
  store: { all<T extends TableName>(table: T): Iterable<Tables[T]> },
  nowMs: number,
): State {
  return {
    nowMs,
    cluster: [...store.all('cluster')][0],
    nodes: [...store.all('node')],
    services: [...store.all('service')],
    tasks: [...store.all('task')],
    networks: [...store.all('network')],
    records: [...store.all('volume')],
    volumes: [...store.all('managedVolume')],
    operations: [...store.all('volumeOperation')],
  };
}

/** The state in which these tasks replace those with their ids. */
export function withTasks<S extends State>(state: S, changed: readonly Task[]): S {
  return { ...state, tasks: [...without(state, changed).tasks, ...changed] };
}

export function without<S extends State>(state: S, gone: readonly Task[]): S {
  return { ...state, tasks: state.tasks.filter((task) => !gone.some(({ id }) => id === task.id)) };
}

export function placedOn(task: Task, node: ClusterNode): Task {
  return { ...task, nodeId: node.id, status: { ...task.status, state: 'assigned' } };
}

export function nodeOf({ nodes }: State, { nodeId }: { readonly nodeId: string }): ClusterNode | undefined {
  return nodes.find(({ id }) => id === nodeId);
}

export function serviceOf({ services }: State, { serviceId }: Task): Service | undefined {
  return services.find(({ id }) => id === serviceId);
}

export function serviceNamed({ services }: State, name: string): Service | undefined {
  return services.find(({ spec }) => spec.name === name);
}

export function tasksOf({ tasks }: State, serviceId: string): Task[] {
  return tasks.filter((task) => task.serviceId === serviceId);
}

export function isGlobal(service: Service | undefined): boolean {
  return service?.spec.mode.kind.startsWith('global') === true;
}

export function isJob(service: Service | undefined): boolean {
  return service?.spec.mode.kind.endsWith('job') === true;
}

export function isGang(service: Service | undefined): boolean {
  return service?.spec.mode.kind === 'replicated-job' && service.spec.mode.gang === true;
}

/** Whether the run is recorded as complete, and a rule of its job allows that. The mix lists only one index. */
export function hasMetSuccessRule(
  { id, jobRuns = [] }: Service,
  iteration: number,
  tasks: readonly Task[],
  specsOf: (task: Task) => readonly ServiceSpec[],
): boolean {
  const run = jobRuns.find((one) => one.iteration === iteration);
  if (run?.outcome !== 'complete') return false;
  const done = tasks.filter(
    (task) =>
      task.serviceId === id && (task.jobIteration ?? 0) === iteration && task.status.state === 'complete',
  );
  const slots = new Set(done.map(({ slot }) => String(slot)));
  return (run.settings ? [run.settings] : done.flatMap(specsOf)).some(
    ({ job }) => slots.has(job?.successIndexes ?? '') || slots.size >= (job?.successCount ?? Infinity),
  );
}

export function hasSucceededEarly(state: Healed, service: Service): boolean {
  return hasMetSuccessRule(service, service.jobIteration ?? 0, state.history, (task) => state.specsOf(task));
}

export function isPaused(service: Service | undefined): boolean {
  return service?.updateStatus?.state.endsWith('paused') === true;
}

/** The other tasks of the task's slot, which for a global service is its node. */
export function slotMates(state: State, task: Task): Task[] {
  const byNode = isGlobal(serviceOf(state, task));
  return tasksOf(state, task.serviceId).filter(
    (other) => other.id !== task.id && (byNode ? other.nodeId === task.nodeId : other.slot === task.slot),
  );
}

export function hasEnded({ status }: Task): boolean {
  return ['complete', 'shutdown', 'failed', 'rejected', 'orphaned'].includes(status.state);
}

/** Whether the managers want the task, and know of no end. */
export function isWanted(task: Task): boolean {
  return task.desiredState !== 'shutdown' && task.desiredState !== 'remove' && !hasEnded(task);
}

/** Whether the task has been assigned to its node, and has not ended. */
export function isPlaced(task: Task): boolean {
  return task.status.state !== 'new' && task.status.state !== 'pending' && !hasEnded(task);
}

export function isLost(node: ClusterNode | undefined): boolean {
  return node === undefined || node.status.state === 'down';
}

/** Whether the managers know the task to be running and healthy. */
export function isReady(state: State, task: Task): boolean {
  const { state: observed, healthy } = task.status;
  return isWanted(task) && observed === 'running' && healthy !== false && !isLost(nodeOf(state, task));
}

export function nameOf({ serviceAnnotations, slot, id }: Task): string {
  return `${serviceAnnotations.name}.${slot} (${id.slice(0, 5)})`;
}

export const STACK_LABEL = 'com.docker.stack.namespace';

/** Whether the task must never run twice. */
export function isExclusive(state: State, task: Task): boolean {
  return (
    task.spec.whenCutOff === 'stop' || (task.firstOrdinal !== undefined && !isJob(serviceOf(state, task)))
  );
}
