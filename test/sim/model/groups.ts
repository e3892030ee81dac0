/** Which tasks and services sharing connects (docs/guides/workloads/sharing.md). */
import type { Service, Task } from '../../../src/model/objects.ts';
import {
  hasEnded,
  isGlobal,
  isJob,
  isWanted,
  serviceNamed,
  serviceOf,
  type State,
  tasksOf,
} from './state.ts';

export function providerNames({ spec }: Pick<Task, 'spec'>): string[] {
  return spec.shares?.map(({ service }) => service) ?? [];
}

/** The newest wanted task of each slot of the service, or the one that has completed. By slot. */
function currentTasks(state: State, service: Service): Task[] {
  const isDone = ({ status, finished, desiredState }: Task): boolean =>
    status.state === 'complete' && (finished === true || desiredState === 'complete');
  const tasks = tasksOf(state, service.id)
    .filter((task) => task.desiredState !== 'remove' && (isWanted(task) || isDone(task)))
    .sort((a, b) => Number(isWanted(a)) - Number(isWanted(b)) || a.meta.createdAt - b.meta.createdAt);
  const newest = new Map(tasks.map((task) => [isGlobal(service) ? task.nodeId : task.slot, task]));
  return [...newest.values()].sort((a, b) => a.slot - b.slot);
}

/**
 * The task of the provider that the sharer pairs with: of the same slot, or else in turn. Global ones pair by
 * node.
 */
export function providerOf(state: State, sharer: Task, name: string): Task | undefined {
  const provider = serviceNamed(state, name);
  if (provider === undefined) return undefined;
  const current = currentTasks(state, provider);
  // A slot keeps its sharers between a task that its node has rejected and the next attempt.
  const rejected = tasksOf(state, provider.id).filter(
    (one) => hasEnded(one) && one.desiredState === 'ready' && !current.some(({ slot }) => slot === one.slot),
  );
  const tasks = [...current, ...rejected].sort((a, b) => a.slot - b.slot);
  if (isGlobal(provider) || isGlobal(serviceOf(state, sharer)))
    return tasks.find(({ nodeId }) => nodeId === sharer.nodeId);
  const position = (task: Task): number => task.slot - (isJob(serviceOf(state, task)) ? 0 : 1);
  return tasks.find((one) => position(one) === position(sharer)) ?? tasks[position(sharer) % tasks.length];
}

/** Only containers share, and one that has ended has only its volumes left. */
export function canProvide(provider: Task | undefined, sharer: Task): boolean {
  if (provider?.spec.runtime !== 'docker') return false;
  return !hasEnded(provider) || sharer.spec.shares?.some(({ kind }) => kind !== 'volumes') !== true;
}

/** The task, and the current tasks of the other slots that sharing connects it to. */
export function groupOf(state: State, task: Task): Task[] {
  if (state.tasks.every(({ spec }) => spec.shares === undefined)) return [task];
  const isSame = (a: Task, b: Task | undefined): boolean => a.serviceId === b?.serviceId && a.slot === b.slot;
  // A slot joins the group as soon as its service shares, even if the update has not reached its task.
  const namesOf = (one: Task): string[] => {
    const service = serviceOf(state, one);
    const spec = service?.dependencyStatus?.hold?.released?.task ?? service?.spec.task ?? one.spec;
    return [...providerNames(one), ...providerNames({ spec })];
  };
  // A task that has completed stays in its group if another service shares with it.
  const isProvider = ({ serviceAnnotations: { name } }: Task): boolean =>
    state.services.some(({ spec }) => providerNames({ spec: spec.task }).includes(name));
  const uses = (a: Task, b: Task): boolean =>
    (isWanted(a) || isProvider(a)) && namesOf(a).some((name) => isSame(b, providerOf(state, a, name)));
  const all = state.services.filter((one) => !isGlobal(one)).flatMap((one) => currentTasks(state, one));
  const group = [task];
  for (const member of group)
    for (const other of all)
      if (!group.some((one) => isSame(one, other)) && (uses(member, other) || uses(other, member)))
        group.push(other);
  return group;
}

/** The finished replicas that share with the group. They may start again, so its node must suit them. */
export function restingSharers(state: State, group: readonly Task[]): Task[] {
  const isMember = (task: Task | undefined): boolean =>
    group.some(({ serviceId, slot }) => serviceId === task?.serviceId && slot === task.slot);
  return state.services
    .filter(({ spec }) => spec.mode.kind === 'replicated')
    .flatMap((service) => {
      const current = currentTasks(state, service);
      const hasGivenUp = ({ finished, desiredState, slot }: Task): boolean =>
        finished === true && desiredState !== 'remove' && !current.some((one) => one.slot === slot);
      const failed = tasksOf(state, service.id).filter(hasGivenUp);
      return [...current, ...new Map(failed.map((one) => [one.slot, one])).values()];
    })
    .filter((one) => !isWanted(one) && !isMember(one))
    .filter((one) => providerNames(one).some((name) => isMember(providerOf(state, one, name))));
}

/**
 * The next task of each provider of the task's group that has no task to join: a job between its runs, or a
 * single replica that has finished, which `restartBlocker` has to explain. That replica is no excuse for its
 * own sharers: they must say that they wait for it.
 */
export function awaitedRuns(state: State, task: Task): Task[] {
  const names = groupOf(state, task).flatMap(providerNames);
  const mayRunAgain = ({ id, spec: { mode, name } }: Service): boolean =>
    mode.kind === 'replicated-job' ||
    (mode.kind === 'replicated' &&
      mode.replicas === 1 &&
      !providerNames(task).includes(name) &&
      tasksOf(state, id).some((one) => one.finished && hasEnded(one) && one.desiredState !== 'remove'));
  return state.services
    .filter((one) => mayRunAgain(one) && names.includes(one.spec.name))
    .filter((one) => currentTasks(state, one).length === 0)
    .map(({ id, spec, specVersion }) => ({
      id: `next-${id}` as Task['id'],
      meta: task.meta,
      serviceId: id,
      serviceAnnotations: spec,
      slot: spec.mode.kind === 'replicated' ? 1 : 0,
      nodeId: '',
      spec: spec.task,
      specVersion,
      status: task.status,
      desiredState: 'running',
      networks: [],
      endpointPorts: spec.endpoint.ports,
    }));
}

/** The next attempt of each provider of the task's group whose node has rejected it. */
export function awaitedAttempts(state: State, task: Task): Task[] {
  const providers = groupOf(state, task).flatMap((one) =>
    providerNames(one).flatMap((name) => providerOf(state, one, name) ?? []),
  );
  return [...new Set(providers)]
    .filter((one) => hasEnded(one) && one.desiredState === 'ready' && !isGlobal(serviceOf(state, one)))
    .map((one) => ({ ...one, id: `next-${one.id}` as Task['id'], nodeId: '', status: task.status }));
}

/** The other services that sharing connects the task's service to, whatever their slots. */
export function linkedServices(state: State, { serviceId }: Pick<Task, 'serviceId'>): Service[] {
  const uses = (a: Service, b: Service): boolean =>
    [
      a.spec.task,
      ...tasksOf(state, a.id)
        .filter(isWanted)
        .map(({ spec }) => spec),
    ].some((spec) => providerNames({ spec }).includes(b.spec.name));
  const linked = state.services.filter(({ id }) => id === serviceId);
  for (const one of linked)
    linked.push(
      ...state.services.filter((other) => !linked.includes(other) && (uses(one, other) || uses(other, one))),
    );
  return linked.slice(1);
}
