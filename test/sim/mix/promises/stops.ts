/**
 * The stops that a healthy task is spared:
 * - by a drain, a rebalancing, a preemption or an operation on a volume that leaves less than its disruption budget;
 * - by an update to a spec that cannot start, or cannot be pulled;
 * - because its engine does not respond, although its volume binds it to that node.
 *
 * A stop is judged when the managers decide it, by what they could know. The verdict counts once the container gets its
 * stop signal.
 */
import type { Store } from '../../../../src/manager/state/store.ts';
import { type ClusterNode, type Service, STACK_LABEL, type Task } from '../../../../src/model/objects.ts';
import type { TaskSpec } from '../../../../src/model/spec.ts';
import type { Conditions } from '../../exemptions.ts';
import { budgetSize } from '../../model/stops.ts';
import { isUnpullable } from '../../world/runtime.ts';
import { isWanted } from '../../model/state.ts';
import { describeRun, type Ledger, type PromiseCheck } from '../ledger.ts';
import { FOREIGN_ARCHITECTURE } from '../service-settings.ts';
import { isAbandonedCanary, isVoluntary, type StopCause, stopCause } from '../stop-cause.ts';

interface Verdict {
  readonly breach: string;
  readonly exemptions: Conditions;
}

/** The services whose tasks count for this one's budget. */
function budgetMembers(store: Store, service: Service): Service[] {
  const groupOf = ({ id, spec, pendingDelete }: Service): string => {
    const group = spec.disruptionBudget?.group;
    return group === undefined || pendingDelete ? id : `${spec.labels[STACK_LABEL]}/${group}`;
  };
  return [...store.all('service')].filter((one) => groupOf(one) === groupOf(service));
}

/**
 * How the service's budget is exceeded if only the tasks that `serves` accepts are left; null if it is kept.
 */
export function budgetBreach(store: Store, service: Service, serves: (task: Task) => boolean): string | null {
  if (service.spec.disruptionBudget === undefined) return null;
  const members = budgetMembers(store, service);
  let ready = 0;
  for (const { id } of members)
    ready += new Set([...store.tasksOfService(id)].filter(serves).map(({ slot }) => slot)).size;
  const { total, required } = budgetSize(members);
  return ready < required ? `${ready} of ${total} tasks are left, ${required} required` : null;
}

function startProblem(store: Store, { container, placement }: TaskSpec): string | null {
  if (container.secrets.some(({ id }) => store.get('secret', id) === undefined)) return 'a removed secret';
  if (container.configs.some(({ id }) => store.get('config', id) === undefined)) return 'a removed config';
  return placement.platforms.some(({ architecture }) => architecture === FOREIGN_ARCHITECTURE)
    ? 'a platform of no node'
    : null;
}

/** A bind whose files the cluster copies is on every node. */
function isBoundToNode({ container, placement: { copies = [] } }: TaskSpec): boolean {
  return container.mounts.some(
    ({ volume, source }) => volume === undefined && !copies.some((one) => one.source === source),
  );
}

/** Counts the changes of a node that endanger a protected task. If the promise holds, no stop may follow. */
function countThreats(ledger: Ledger, store: Store, before: ClusterNode, after: ClusterNode): void {
  const losesEngine = after.description.runtimes.length < before.description.runtimes.length;
  const isDrained = after.spec.availability === 'drain' && before.spec.availability !== 'drain';
  for (const task of store.tasksOfNode(after.id)) {
    if (!isWanted(task) || task.status.state !== 'running') continue;
    const hasBudget = store.get('service', task.serviceId)?.spec.disruptionBudget !== undefined;
    if (losesEngine && isBoundToNode(task.spec)) ledger.count('check.engineLost');
    if (isDrained && hasBudget) ledger.count(task.providers ? 'check.sharerDrained' : 'check.budgetDrained');
  }
}

/** Why the tasks that an update has in store for the slot cannot start; null if one can. */
function successorProblem(store: Store, service: Service, task: Task, slot: readonly Task[]): string | null {
  const successors = slot.filter((one) => isWanted(one) && (task.slot > 0 || one.nodeId === task.nodeId));
  const isFutile = ({ spec, desiredState }: Task): boolean => desiredState === 'ready' && isUnpullable(spec);
  if (successors.length > 0 && successors.every(isFutile)) return 'cannot be pulled';
  // Of two outdated tasks, the update keeps the older one, which need not start again.
  if (successors.some(({ status }) => status.state === 'running')) return null;
  const next = slot.filter(isWanted).map(({ spec }) => startProblem(store, spec));
  const [problem = null] =
    next.length === 0 && task.slot === 0 ? [startProblem(store, service.spec.task)] : next;
  return problem === null || next.includes(null) ? null : `needs ${problem}`;
}

export function stops(ledger: Ledger): PromiseCheck {
  const causes = new Map<string, StopCause>();
  /** The index of the entry that reported each task as running. */
  const runningAt = new Map<string, number>();
  const verdicts = new Map<string, Verdict>();

  function judge(
    store: Store,
    task: Task,
    cause: StopCause,
    serves: (task: Task) => boolean,
  ): Verdict | null {
    const service = store.get('service', task.serviceId);
    if (service === undefined || service.spec.mode.kind.endsWith('job')) return null;
    const slot = [...store.tasksOfService(service.id)].filter(
      (one) => one.slot === task.slot && one.id !== task.id,
    );
    const plannedBeforeStart = ledger.mayBeNewerThanPlan(runningAt.get(task.id) ?? -1);
    // A sharer stops with a removed provider, on any node.
    const providerRemoved = task.providers?.some((one) => !store.byName('service', one.service)) === true;
    if (cause === 'engine' && isBoundToNode(task.spec))
      return {
        breach: 'cannot start: its volume is on the failed engine',
        exemptions: { plannedBeforeStart, providerRemoved },
      };
    if (cause === 'update') {
      ledger.count('check.updateStop');
      const problem = successorProblem(store, service, task, slot);
      if (problem !== null)
        return { breach: `cannot start: the next task ${problem}`, exemptions: { plannedBeforeStart } };
    }
    if (service.spec.disruptionBudget !== undefined && isVoluntary(cause))
      ledger.count(`check.budget.${task.providers === undefined ? cause : 'sharer'}`);
    const breach = budgetBreach(store, service, (one) => one.id !== task.id && serves(one));
    if (breach === null || slot.some(serves)) return null;
    return {
      breach: `budget, ${cause}${task.providers === undefined ? '' : ' of a sharer'}: ${breach}`,
      exemptions: {
        [`unbudgeted.${cause}`]: !isVoluntary(cause),
        plannedBeforeStart,
        providerRemoved,
      },
    };
  }

  return {
    committed(store, changes) {
      for (const { table, before, after } of changes)
        if (table === 'task' && after?.status.state === 'running' && before?.status.state !== 'running')
          runningAt.set(after.id, after.meta.version);
      const givenUp = new Map<Task, StopCause>();
      for (const { table, before, after } of changes)
        if (table === 'task' && before && after && isWanted(before) && !isWanted(after))
          givenUp.set(after, before.status.state === 'running' ? stopCause(store, after, causes) : 'failure');
      for (const { table, before, after } of changes)
        if (table === 'node' && before && after) countThreats(ledger, store, before, after);
      // The same entry may take another task for a cause that no budget limits.
      const serves = (task: Task): boolean =>
        ledger.records.get(task.id)?.main?.isHealthy === true &&
        (isWanted(task) || !isVoluntary(givenUp.get(task) ?? 'drain'));
      for (const [task, cause] of givenUp) {
        causes.set(task.id, cause);
        const verdict = judge(store, task, cause, serves);
        if (verdict === null) continue;
        const exemptions = {
          ...verdict.exemptions,
          plannedInOutage: ledger.wasPlannedInOutage(task),
          canaryAbandoned: isAbandonedCanary(changes, task),
        };
        verdicts.set(task.id, { ...verdict, exemptions });
      }
      for (const { table, after } of changes) {
        if (table !== 'task' || after === null || !isUnpullable(after.spec)) continue;
        if (after.status.state === 'rejected' && after.prepull) ledger.count('check.prepullFailed');
        if (after.status.state === 'rejected' && after.update && after.delayedStart)
          ledger.count('check.updateUnpullable');
      }
    },
    stopping(run) {
      const verdict = verdicts.get(run.container.member.id);
      if (verdict !== undefined && run.container.isHealthy)
        ledger.breach(`${verdict.breach}, yet ${describeRun(run)} is stopped`, {
          ...verdict.exemptions,
          lostEntries: ledger.hasLostEntries,
        });
    },
  };
}
