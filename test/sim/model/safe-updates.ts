/** A bad version never takes the site down (docs/reference/projects/lifecycle.md#updates-without-downtime). */
import type { Service, Task } from '../../../src/model/objects.ts';
import { linkedServices } from './groups.ts';
import { eligibleNodes } from './rules.ts';
import { isGlobal, isPlaced, isReady, isWanted, nodeOf, slotMates, type State, tasksOf } from './state.ts';

/** Whether the promise covers the service: it has the label, and no other strategy. */
export function isGuarded({ spec: { labels, update, rollout, identity, canary, task } }: Service): boolean {
  const strategy = rollout ?? identity ?? canary ?? update.maxSurge ?? update.maxUnavailable;
  const hasAddress = task.networks.some((one) => (one.ipv4Address ?? one.ipv6Address) !== undefined);
  const startsFirst = update.order === 'start-first' && !hasAddress && task.whenCutOff !== 'stop';
  return labels['swarmd.safe-update'] === 'true' && startsFirst && strategy === undefined;
}

/** The tasks of the service's version that an update has started beside `old`, or that replace those. */
export function triedBeside(state: State, service: Service, old: Task): Task[] {
  if (old.spec.container.env[0] === service.spec.task.container.env[0]) return [];
  return slotMates(state, old).filter(
    (task) =>
      isWanted(task) &&
      task.specVersion === service.specVersion &&
      (task.update !== undefined || task.origin?.kind === 'ended'),
  );
}

/** Whether `old` was stopped while its successor had a place beside it, but had yet to prove itself. */
export function isStoppedEarly(state: State, service: Service, old: Task): boolean {
  if (linkedServices(state, old).length > 0 || old.providers !== undefined) return false;
  if (isGlobal(service) && !eligibleNodes(state, service.spec.task).some(({ id }) => id === old.nodeId))
    return false;
  const tried = triedBeside(state, service, old);
  if (slotMates(state, old).some((task) => isReady(state, task) && !tried.includes(task))) return false;
  // The scheduler may give a task the place that the same entry has freed.
  const hasBegun = (task: Task): boolean => isPlaced(task) && task.status.state !== 'assigned';
  return tried.some((task) => {
    const ageMs = old.meta.updatedAt - task.meta.createdAt;
    return (
      hasBegun(task) && task.desiredState === 'running' && ageMs >= 0 && ageMs < service.spec.update.monitorMs
    );
  });
}

/** The old tasks that serve and could go on, but have the service's failed version beside them. */
export function sharingTraffic(state: State, service: Service): Task[] {
  return tasksOf(state, service.id).filter(
    (old) =>
      isReady(state, old) &&
      nodeOf(state, old)?.spec.availability !== 'drain' &&
      triedBeside(state, service, old).length > 0,
  );
}
