/**
 * Orchestration invariants, checked once for each committed change:
 * - A task never changes its node, and its states never decrease.
 * - A task starts once, on its assigned node, and only if it was desired to run.
 * - A node without a leader starts it again only if a second copy would do no harm.
 * - No node is over-committed.
 * - A slot has one running task, unless a setting starts the next one first. With identity, none does.
 * - An update or a rollback has at most `parallelism` slots in progress.
 * - An endpoint is published only for a task that was up.
 */
import { containersOf } from '../../src/model/pod.ts';
import { isOfProject } from '../../src/model/stack/project.ts';
import { isDeepStrictEqual } from 'node:util';
import { UPDATE_START_DEADLINE_MS } from '../../src/model/defaults.ts';
import { mayStartSlowly } from '../../src/model/workload/slow-start.ts';
import type { TaskId } from '../../src/model/ids.ts';
import type { Service, Task, UpdateState } from '../../src/model/objects.ts';
import {
  claimFits,
  offeredResources,
  resourceClaim,
  takeClaim,
} from '../../src/model/placement/resource-claims.ts';
import { isUnready } from '../../src/model/network/selected-endpoints.ts';
import type { EndpointRecord } from '../../src/model/session/messages.ts';
import { isActive, isTerminalState, isUnreachable, isUp, taskStateRank } from '../../src/model/task-state.ts';
import type { Change } from '../../src/manager/state/actions.ts';
import type { Store } from '../../src/manager/state/store.ts';
import { isCanary } from '../../src/model/canary/status.ts';
import type { Conditions, Exemptions } from './exemptions.ts';

/** Two generations, each in a handover, need half as many. A plan that adds one in each iteration stops the clock. */
const SLOT_TASKS_MAX = 8;

/** The last known state of a task. */
interface TaskPast {
  /** The entry with which it was first seen. */
  readonly index: number;
  nodeId: string;
  rank: number;
  desired: number;
  /** It was seen running and healthy, so its endpoint may have been published. */
  wasUp: boolean;
  /** It was desired to run while assigned to its node. */
  wasDesired: boolean;
  /** The entries between which it was given up with its node. */
  absences?: { readonly from: number; to: number }[];
}

export class ClusterChecks {
  readonly #violation: (what: string) => void;
  readonly #tasks = new Map<TaskId, TaskPast>();
  readonly #started = new Map<TaskId, string>();
  readonly #exemptions: Exemptions;
  /** By service name and setting, the last entry under which that setting allowed two tasks in a slot. */
  readonly #overlaps = new Map<string, number>();
  /** The tasks that have run as canaries. */
  readonly #canaries = new Set<string>();
  /** The log index that wrote each register value and each idempotency key. */
  readonly #written = new Map<string, number>();
  /** The state was rewound, so the next one seen becomes the new baseline. */
  #isRewound = false;
  /** Tasks whose assignment was lost in a rewind, with the node that may still start them. */
  readonly #orphans = new Map<TaskId, string>();
  /** Tasks that were up in the lost part of the history. */
  readonly #wereUp = new Set<string>();
  /** The tasks of projects that were seen starting. */
  readonly #publishedEarly = new Set<string>();
  /** The index up to which changes were checked. */
  #index = 0;
  changesChecked = 0;
  /** Event counts, which show what a run exercised. */
  readonly seen = {
    started: 0,
    resumed: 0,
    up: 0,
    endpoints: 0,
    updates: 0,
    updatesCompleted: 0,
    updatesStopped: 0,
    rollbacks: 0,
    scheduledRuns: 0,
    scaledByUse: 0,
    preempted: 0,
  };

  constructor(violation: (what: string) => void, exemptions: Exemptions) {
    this.#violation = violation;
    this.#exemptions = exemptions;
  }

  #breach(what: string, exemptions: Conditions): void {
    if (!this.#exemptions.apply(exemptions)) this.#violation(what);
  }

  /**
   * Rewinds to the state after entry `index`; later entries may be lost. Tasks may repeat the lost steps, even on other
   * nodes. Nothing else is forgotten.
   */
  rewind(index: number): void {
    this.#index = Math.min(this.#index, index);
    this.#isRewound = true;
    for (const [key, at] of this.#written) if (at > index) this.#written.delete(key);
  }

  /** Records changes that a force-removed manager still applied, since workers may receive them. */
  leftBehind(changes: readonly Change[] | null): void {
    for (const change of changes ?? []) {
      if (change.table !== 'task' || change.after === null) continue;
      if (change.after.nodeId !== '') this.#orphans.set(change.after.id, change.after.nodeId);
      if (runsHealthy(change.after) || isPublishedEarly(change.after)) this.#wereUp.add(change.id);
    }
  }

  #takeAsFound(store: Store): void {
    for (const task of store.all('task')) {
      const past = this.#tasks.get(task.id);
      const rank = taskStateRank[task.status.state];
      if (past !== undefined && past.nodeId !== task.nodeId) this.#orphans.set(task.id, past.nodeId);
      if (isPublishedEarly(task)) this.#publishedEarly.add(task.id);
      // Its node may have stopped and forgotten it since, and may be asked to start it again.
      if (past !== undefined && (past.nodeId !== task.nodeId || rank < past.rank))
        this.#started.delete(task.id);
      // All tasks that are found have index 0, so an earlier absence covers them and no later ones.
      const isAbsent = !isActive(task) && isUnreachable(task);
      const hasBeenAbsent = isAbsent || past?.absences !== undefined;
      this.#tasks.set(task.id, {
        index: 0,
        ...(hasBeenAbsent && { absences: [{ from: 0, to: isAbsent ? Infinity : 1 }] }),
        nodeId: task.nodeId,
        rank,
        desired: toldRank(task),
        wasUp: past?.wasUp === true || runsHealthy(task),
        wasDesired: past?.wasDesired === true || (task.nodeId !== '' && rank >= taskStateRank.assigned),
      });
    }
  }

  /** Checks an applied entry, or an installed snapshot if `changes` is null. Each index is checked once. */
  applied(store: Store, changes: readonly Change[] | null): void {
    if (store.index <= this.#index) return;
    const isNext = changes !== null;
    this.#index = store.index;
    if (this.#isRewound) {
      this.#isRewound = false;
      this.#takeAsFound(store);
      return;
    }
    if (!isNext) {
      for (const task of store.all('task')) this.#task(task);
      return;
    }
    this.changesChecked += 1;
    const nodes = new Set<string>();
    const services = new Set<string>();
    for (const change of changes) {
      if (change.table === 'service' && change.after !== null) {
        services.add(change.id);
        if (change.before !== null) this.#noteOverlaps(change.before);
        this.#countUpdate(change.before?.updateStatus?.state, change.after.updateStatus?.state);
        this.#run(change.before, change.after);
        this.#scaled(change.before, change.after);
        const { value, once } = change.after.spec.labels;
        if (value !== undefined && value !== change.before?.spec.labels['value'])
          this.#once(`value ${value} of ${change.id}`);
        // A create with an idempotency key takes effect once, even if the service is removed afterwards.
        if (once !== undefined && change.before === null) this.#once(`what key ${once} makes`);
      }
      if (change.table !== 'task' || change.after === null) continue;
      this.#task(change.after);
      const placed =
        change.before?.nodeId !== change.after.nodeId || change.before.status.state === 'pending';
      if (placed && change.after.nodeId !== '') nodes.add(change.after.nodeId);
      services.add(change.after.serviceId);
    }
    for (const id of nodes) this.#node(store, id);
    for (const id of services) {
      this.#update(store, id);
      this.#slots(store, id);
    }
  }

  /** A scheduled run starts only for a due time, and advances the next time. */
  #run(before: Service | null, after: Service): void {
    if (before === null || before.jobIteration === after.jobIteration) return;
    const { lastRun, nextAt = Infinity } = after.scheduleStatus ?? {};
    if (lastRun?.dueAt === undefined) return;
    const { dueAt, startedAt } = lastRun;
    this.seen.scheduledRuns += 1;
    const { nextAt: plannedAt = Infinity, leftOut } = before.scheduleStatus ?? {};
    const isPostponed =
      after.spec.job !== undefined && leftOut?.reason === 'running' && leftOut.dueAt === dueAt;
    const what = `service ${after.spec.name}: the run due at ${dueAt} starts at the wrong time`;
    if (dueAt > startedAt || nextAt <= dueAt || after.jobIteration !== (before.jobIteration ?? 0) + 1)
      this.#violation(what);
    else if (dueAt < plannedAt)
      this.#breach(what, { runPostponed: isPostponed && dueAt !== before.scheduleStatus?.lastRun?.dueAt });
  }

  /** Autoscaling changes only the replica count, within its limits, and not during an update. */
  #scaled(before: Service | null, after: Service): void {
    const { autoscaleStatus: status, spec, updateStatus } = after;
    if (before === null || status === undefined || status.at === before.autoscaleStatus?.at) return;
    this.seen.scaledByUse += 1;
    const { mode, autoscale } = spec;
    const expected = { ...before, meta: after.meta, spec: { ...before.spec, mode }, autoscaleStatus: status };
    const isWithin = autoscale !== undefined && status.to >= autoscale.min && status.to <= autoscale.max;
    const isRight = before.spec.mode.kind === 'replicated' && before.spec.mode.replicas === status.from;
    if (!isWithin || !isRight || !isDeepStrictEqual(after, expected))
      this.#violation(`service ${spec.name} was autoscaled incorrectly: ${JSON.stringify(status)}`);
    // Ready canaries may wait for days, and do not stop autoscaling.
    if (updateStatus?.state.endsWith('completed') === false)
      this.#breach(`service ${spec.name} was autoscaled during an update`, {
        canariesAwaitPromotion: after.canaryStatus?.state === 'ready',
      });
  }

  #countUpdate(before: UpdateState | undefined, after: UpdateState | undefined): void {
    if (after === before) return;
    if (after === 'updating') this.seen.updates += 1;
    if (after === 'completed' || after === 'rollback_completed') this.seen.updatesCompleted += 1;
    if (after === 'paused' || after === 'rollback_paused') this.seen.updatesStopped += 1;
    if (after === 'rollback_started') this.seen.rollbacks += 1;
  }

  #task(task: Task): void {
    const rank = taskStateRank[task.status.state];
    const desired = toldRank(task);
    const past = this.#tasks.get(task.id);
    const isToRun = task.desiredState === 'running' || task.desiredState === 'complete';
    const isDesired = task.nodeId !== '' && isToRun && rank >= taskStateRank.assigned;
    if (past === undefined) {
      this.#tasks.set(task.id, {
        index: this.#index,
        nodeId: task.nodeId,
        rank,
        desired,
        wasUp: runsHealthy(task),
        wasDesired: isDesired,
      });
      return;
    }
    if (past.nodeId !== '' && past.nodeId !== task.nodeId)
      this.#violation(`task ${task.id} moved from node ${past.nodeId} to ${task.nodeId}`);
    if (rank < past.rank) this.#violation(`task ${task.id}: its state went back to ${task.status.state}`);
    if (desired < past.desired)
      this.#violation(`task ${task.id}: its desired state went back to ${task.desiredState}`);
    if (desired > past.desired && task.preemptedBy !== undefined) this.seen.preempted += 1;
    Object.assign(past, { nodeId: task.nodeId, rank, desired });
    if (runsHealthy(task) && !past.wasUp) this.seen.up += 1;
    past.wasUp ||= runsHealthy(task);
    if (isPublishedEarly(task)) this.#publishedEarly.add(task.id);
    past.wasDesired ||= isDesired;
    const absence = past.absences?.find(({ to }) => to === Infinity);
    if (absence !== undefined && isActive(task)) absence.to = this.#index;
    if (absence === undefined && !isActive(task) && isUnreachable(task))
      (past.absences ??= []).push({ from: this.#index, to: Infinity });
  }

  #wasAbsentAtCreation(task: Task, created: Task): boolean {
    const index = this.#tasks.get(created.id)?.index ?? 0;
    return this.#tasks.get(task.id)?.absences?.some(({ from, to }) => from <= index && index < to) === true;
  }

  /** No node is over-committed. */
  #node(store: Store, id: string): void {
    const node = store.get('node', id);
    if (node === undefined) return;
    const left = offeredResources(node);
    for (const task of store.tasksOfNode(node.id)) {
      const rank = taskStateRank[task.status.state];
      if (rank < taskStateRank.assigned || rank > taskStateRank.running) continue;
      const claim = resourceClaim(task);
      if (!claimFits(left, claim)) this.#violation(`node ${id} is over-committed by task ${task.id}`);
      takeClaim(left, claim);
    }
  }

  #noteOverlaps({ spec }: Service): void {
    const { name, update, rollback, rebalance, disruptionBudget, identity } = spec;
    const note = (service: string, setting: string): void =>
      void this.#overlaps.set(`${service} ${setting}`, this.#index);
    // A budget holds all services that share.
    for (const share of spec.task.shares ?? []) for (const one of [name, share.service]) note(one, 'sharing');
    if (identity !== undefined) return;
    note(name, 'noIdentity');
    if ([update, rollback].some(({ order, maxSurge }) => order === 'start-first' || maxSurge !== undefined))
      note(name, 'startFirst');
    if (rebalance !== undefined) note(name, 'rebalance');
    if (disruptionBudget !== undefined) note(name, 'budget');
  }

  /**
   * A slot has at most one running task, unless a setting has allowed two since the older one was created.
   */
  #slots(store: Store, id: string): void {
    const service = store.get('service', id);
    if (service?.spec.mode.kind !== 'replicated') return;
    const { name } = service.spec;
    const released = [...store.tasksOfService(service.id)].filter((task) => task.desiredState === 'running');
    for (const task of released) if (isCanary(service, task)) this.#canaries.add(task.id);
    const slots = Map.groupBy(released, (task) => `${task.slot}${isCanary(service, task) ? ' canary' : ''}`);
    for (const [slot, tasks] of slots) {
      if (tasks.length < 2) continue;
      if (tasks.length > SLOT_TASKS_MAX)
        this.#breach(`service ${name}: slot ${slot} keeps getting tasks`, {});
      for (const one of store.all('service')) this.#noteOverlaps(one);
      const since = Math.min(...tasks.map((task) => this.#tasks.get(task.id)?.index ?? 0));
      const had = (setting: string): boolean => (this.#overlaps.get(`${name} ${setting}`) ?? -1) >= since;
      this.#breach(`service ${name}: two tasks are wanted running in slot ${slot}`, {
        'overlap.startFirst': had('startFirst'),
        'overlap.rebalance': had('rebalance'),
        'overlap.budget': had('budget'),
        // New canaries began before the promoted one had replaced its original.
        'overlap.promoted':
          service.canaryStatus?.state === 'starting' &&
          tasks.length === 2 &&
          tasks.some(
            (task) =>
              this.#canaries.has(task.id) &&
              !isCanary(service, task) &&
              tasks.some((old) => old.specVersion < task.specVersion),
          ),
        'overlap.sharing': had('sharing') && had('noIdentity'),
      });
    }
  }

  #update(store: Store, id: string): void {
    const service = store.get('service', id);
    const { state, startedAt } = service?.updateStatus ?? {};
    if (service === undefined || (state !== 'updating' && state !== 'rollback_started')) return;
    const { name, update, rollback, identity, rollout } = service.spec;
    const { parallelism, maxSurge, maxUnavailable } = state === 'updating' ? update : rollback;
    // These go by availability instead, which mix/promises/rollouts.ts checks.
    if (parallelism === 0 || (maxSurge ?? maxUnavailable ?? identity ?? rollout) !== undefined) return;
    // A resumed update counts as a new one; tasks that were in progress before the pause do not count.
    const starting = [...store.tasksOfService(service.id)].filter(
      (task) =>
        task.specVersion === service.specVersion && task.update?.startedAt === startedAt && isStarting(task),
    );
    if (starting.length <= parallelism) return;
    const fitsWithout = (isLeftOut: (task: Task) => boolean): boolean =>
      starting.filter((task) => !isLeftOut(task)).length <= parallelism;
    const kind = state === 'updating' ? 'update' : 'rollback';
    this.#breach(
      `service ${name}: its ${kind} has ${starting.length} slots in change, ${parallelism} allowed`,
      {
        // Canaries replace no task, and all start at once.
        canary: fitsWithout((task) => isCanary(service, task)),
        failureTolerated: fitsWithout((task) => isCanary(service, task) || isToleratedFailure(task)),
        // An update does not wait for a lost node, which may return with its task. That may be replaced in turn.
        returnedDuringUpdate: fitsWithout(
          (task) =>
            isCanary(service, task) ||
            isToleratedFailure(task) ||
            [task, store.get('task', task.origin?.taskId ?? '') ?? task].some((one) =>
              starting.some((other) => other !== task && this.#wasAbsentAtCreation(one, other)),
            ),
        ),
      },
    );
  }

  /** A proposal takes effect at most once. */
  #once(what: string): void {
    const index = this.#written.get(what);
    if (index !== undefined)
      this.#violation(`${what} was written at entry ${index} and again at ${this.#index}`);
    this.#written.set(what, this.#index);
  }

  /** An engine started a task. */
  started(nodeId: string, id: TaskId, resumed: Task | null): void {
    this.seen.started += 1;
    if (resumed !== null) {
      this.seen.resumed += 1;
      if (resumed.nodeId !== nodeId || !isHarmlessTwice(resumed))
        this.#violation(`task ${id} was started again on ${nodeId} without a leader`);
      return;
    }
    const [on, past] = [this.#started.get(id), this.#tasks.get(id)];
    const assignedInLostEntries = this.#orphans.get(id) === nodeId;
    const breach = (what: string): void =>
      this.#breach(`task ${id} was started ${what}`, { assignedInLostEntries });
    if (on !== undefined) breach(`on ${on} and again on ${nodeId}`);
    else if (past?.nodeId !== nodeId) breach(`on ${nodeId}, its place is ${past?.nodeId ?? 'nowhere'}`);
    else if (!past.wasDesired) breach('but never desired to run');
    if (!assignedInLostEntries) this.#started.set(id, nodeId);
  }

  /** A worker received these endpoints. */
  endpoints(host: string, records: Iterable<EndpointRecord>): void {
    for (const record of records) {
      if (isUnready(record)) continue;
      const id = record.taskId;
      this.seen.endpoints += 1;
      if (this.#tasks.get(id)?.wasUp !== true)
        this.#breach(`${host} received the endpoint of task ${id}, which never ran healthy`, {
          projectServesWhileStarting: this.#publishedEarly.has(id),
          upInLostEntries: this.#wereUp.has(id),
        });
    }
  }
}

/** Whether an update's task has yet to come up for the first time. */
function isStarting(task: Task): boolean {
  return (
    task.update?.runningAt === undefined &&
    isActive(task) &&
    !isUp(task) &&
    !isTerminalState(task.status.state)
  );
}

/**
 * An unhealthy slow starter, a task that restarts in place, or one past its deadline, is a failure that the update may
 * tolerate, and yet stays.
 */
function isToleratedFailure(task: Task): boolean {
  const failedAt = task.update?.failedAt;
  if (failedAt === undefined) return false;
  if (task.status.members?.some(({ exitsInRow }) => exitsInRow !== undefined) === true) return true;
  return mayStartSlowly(task, task.status) || failedAt - task.meta.createdAt >= UPDATE_START_DEADLINE_MS;
}

function isHarmlessTwice({ spec, desiredState, jobIteration, firstOrdinal }: Task): boolean {
  const hasData = containersOf(spec).some(({ mounts }) =>
    mounts.some(({ type, volume }) => type === 'volume' && volume?.scope !== 'task'),
  );
  const isUnique =
    spec.whenCutOff === 'stop' ||
    (jobIteration ?? firstOrdinal) !== undefined ||
    spec.networks.some(({ ipv4Address }) => ipv4Address !== undefined);
  return desiredState === 'running' && spec.restart.condition !== 'none' && !hasData && !isUnique;
}

/** As under Compose, a project's task can be reached before it is healthy. */
function isPublishedEarly({ serviceAnnotations, status }: Task): boolean {
  // The first report that gets through may already be of a restart in place.
  const startsAgain = status.members?.some(({ name, isReady }) => name === '' && isReady === false) === true;
  return (
    isOfProject(serviceAnnotations) &&
    (status.state === 'starting' || (status.state === 'running' && startsAgain))
  );
}

/** The rank of the desired state that the task's node is told, which must never go back. */
function toldRank({ desiredState, outage }: Task): number {
  const isToRun =
    desiredState === 'complete' ||
    ((outage === 'recallable' || outage === 'dormant') && desiredState === 'shutdown');
  return taskStateRank[isToRun ? 'running' : desiredState];
}

/** A returning node may report this before its task is recalled, while the task still counts as unreachable. */
function runsHealthy({ status }: Task): boolean {
  return status.state === 'running' && status.healthy !== false;
}
