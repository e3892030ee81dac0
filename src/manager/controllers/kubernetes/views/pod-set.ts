/**
 * The tasks of one workload as pods, with counts that follow each change of a task.
 * Invariant: a tally is the sum over the pods in the set.
 */
import { deepEqual } from '../../../../base/deep-equal.ts';
import { tally } from '../../../../base/tally.ts';
import { membersAt } from '../../../../model/kubernetes/document.ts';
import type { KubernetesObject } from '../../../../model/kubernetes/objects.ts';
import type { ClusterNode, Service, Task } from '../../../../model/objects.ts';
import { type TaskPhase, taskPhase } from '../../../../model/slots/task-phase.ts';
import { isFailedAttempt } from '../../../../model/status/job-status.ts';
import { hasEnded, isActive, isDesired, isStopped, isUnreachable } from '../../../../model/task-state.ts';
import { taskOrdinal } from '../../../../model/workload/identity.ts';
import { isIndexed } from '../../../../model/workload/jobs.ts';
import { isJob } from '../../../../model/workload/service-mode.ts';
import { scaleDownBlocker, slotInTurn } from '../../../planning/orchestrator/identity.ts';
import { awaitsTurn } from '../../../planning/orchestrator/slots.ts';
import { isLost } from '../../../planning/orchestrator/node-fit.ts';
import { dirtyCheck } from '../../../planning/update/dirty.ts';
import type { StateView } from '../../../state/view.ts';
import { podNameStem } from '../../../../stacks/formats/kubernetes/names.ts';
import { type Template, templateAt, templatesOf } from './templates.ts';
import { servedDocument } from './view.ts';
import { isUpToDate } from '../../../../model/task-currency.ts';

export interface Pod {
  readonly name: string;
  readonly task: Task;
  readonly node: ClusterNode | undefined;
  readonly owner: KubernetesObject;
  /** Its owner has been deleted. */
  readonly isOrphan: boolean;
  readonly template: Template;
  /** Its template's revision, or its job's run. */
  readonly group: number;
  /** Set if its name ends with it. */
  readonly ordinal: number | undefined;
  readonly state: 'active' | 'terminating' | 'succeeded' | 'failed';
  readonly isReady: boolean;
  /** Its node is down, so its status may be outdated. */
  readonly isUnknown: boolean;
  /** It has the newest template, and no update will replace it. */
  readonly isUpdated: boolean;
  /** Only for a stored Pod: its task has got the Pod's last change. */
  readonly hasLatestSpec: boolean;
}

/** The last three count active pods. A DaemonSet's pod that waits for its node counts only as misscheduled. */
export type Tally = Record<Pod['state'] | 'misscheduled' | 'ready' | 'updated' | 'updatedReady', number>;

export const NO_PODS: Readonly<Tally> = {
  active: 0,
  terminating: 0,
  succeeded: 0,
  failed: 0,
  misscheduled: 0,
  ready: 0,
  updated: 0,
  updatedReady: 0,
};

const READINESS: Readonly<Record<TaskPhase, 'ready' | 'unready' | 'unknown'>> = {
  starting: 'unready',
  serving: 'ready',
  unready: 'unready',
  unreachable: 'unknown',
  lost: 'unknown',
  ended: 'unready',
};

function traitsOf({ spec, jobIteration, dependencyStatus }: Service, owner: KubernetesObject): unknown[] {
  const mode = spec.mode.kind === 'replicated' ? null : spec.mode;
  const given =
    owner.kind === 'Pod' ? owner : { ...membersAt(servedDocument(owner), 'spec'), replicas: null };
  const ofOwner = [owner.uid, owner.isPrivate, templatesOf(owner), given];
  return [{ ...spec, mode }, jobIteration, dependencyStatus?.restartVersion, ...ofOwner];
}

export class PodSet {
  readonly service: Service;
  readonly owner: KubernetesObject;
  readonly isOrphan: boolean;
  /** By task. */
  readonly pods = new Map<string, Pod>();
  readonly total: Tally = { ...NO_PODS };
  readonly #view: StateView;
  readonly #tallies = new Map<number, Tally>();
  readonly #sizes = new Map<number, number>();
  readonly #activeBySlot = new Map<number, number>();
  readonly #isDirty: (task: Task) => boolean;
  readonly #differs: (task: Task) => boolean;
  /** Kubernetes creates the pods of higher slots later, so the tasks that wait there are no pods yet. */
  #turn = Infinity;

  /** It starts empty. */
  constructor(view: StateView, service: Service, owner: KubernetesObject, isOrphan: boolean) {
    this.#view = view;
    this.service = service;
    this.owner = owner;
    this.isOrphan = isOrphan;
    this.#isDirty = dirtyCheck(view, service);
    // A partition, a pause and `OnDelete` spare tasks that differ.
    const { rollout: _rollout, identity, ...rest } = service.spec;
    const spec = { ...rest, ...(identity && { identity: { ...identity, partition: 0 } }) };
    this.#differs = dirtyCheck(view, { ...service, spec });
  }

  /** Whether these later versions make the same pods of the tasks, as after scaling. */
  holdsFor(service: Service, owner: KubernetesObject, isOrphan: boolean): boolean {
    return (
      isOrphan === this.isOrphan && deepEqual(traitsOf(service, owner), traitsOf(this.service, this.owner))
    );
  }

  /** How many slots have an active pod. */
  get activeSlots(): number {
    return this.#activeBySlot.size;
  }

  /** Call before noting the tasks of a log entry. Returns the others that become pods, or cease to. */
  noteTurn(): Task[] {
    const [before, now] = [this.#turn, slotInTurn(this.#view, this.service)];
    if (now === before) return [];
    this.#turn = now;
    const [low, high] = [Math.min(before, now), Math.max(before, now)];
    return [...this.#view.tasksOfService(this.service.id)].filter(
      (task) => awaitsTurn(task) && task.slot > low && task.slot <= high,
    );
  }

  /** The name of the unready pod for which this version of the service waits to scale down. */
  awaitedPod(service: Service): string | undefined {
    const slot = scaleDownBlocker(this.#view, service);
    const first = service.spec.identity?.firstOrdinal ?? 0;
    return slot === undefined ? undefined : podNameStem(this.owner.name, true) + (first + slot - 1);
  }

  tallyOf(group: number): Readonly<Tally> {
    return this.#tallies.get(group) ?? NO_PODS;
  }

  /** Takes note of the task as the state has it. Returns its pod, if it is one. */
  note(id: string, task: Task | undefined): Pod | undefined {
    const before = this.pods.get(id);
    if (before !== undefined) this.#count(before, -1);
    const pod = task && this.#podOf(task);
    if (pod === undefined) this.pods.delete(id);
    else {
      this.pods.set(id, pod);
      this.#count(pod, 1);
    }
    return pod;
  }

  #count({ group, state: own, task, isReady, isUnknown, isUpdated }: Pod, step: 1 | -1): void {
    const isLeftOut = own === 'active' && this.owner.kind === 'DaemonSet' && isUnknown;
    const state = isLeftOut ? 'misscheduled' : own;
    for (const one of [this.total, this.#tallies.getOrInsertComputed(group, () => ({ ...NO_PODS }))]) {
      one[state] += step;
      if (isReady) one.ready += step;
      if (isUpdated && state === 'active') one.updated += step;
      if (isUpdated && isReady) one.updatedReady += step;
    }
    if (state === 'active') tally(this.#activeBySlot, task.slot, step);
    tally(this.#sizes, group, step);
    if (!this.#sizes.has(group)) this.#tallies.delete(group);
  }

  #podOf(task: Task): Pod | undefined {
    const { service, owner, isOrphan } = this;
    const node = task.nodeId === '' ? undefined : this.#view.get('node', task.nodeId);
    const isCutOff = task.nodeId !== '' && isLost(node);
    const state = this.#stateOf(task, isCutOff);
    if (state === undefined) return undefined;
    const templates = templatesOf(owner);
    const newest = templates.at(-1) as Template;
    const isCurrent = !this.#differs(task);
    const template = isCurrent ? newest : templateAt(templates, task.specVersion);
    const ordinal = owner.kind === 'StatefulSet' || isIndexed(service.spec) ? taskOrdinal(task) : undefined;
    const readiness = READINESS[taskPhase(task)];
    return {
      name:
        owner.kind === 'Pod'
          ? owner.name
          : podNameStem(owner.name, ordinal !== undefined) + (ordinal ?? task.id),
      task,
      node,
      owner,
      isOrphan,
      template,
      group: isJob(service.spec) ? (task.jobIteration ?? 0) : template.revision,
      ordinal,
      state,
      isReady: state === 'active' && readiness === 'ready' && !isCutOff,
      isUnknown: readiness === 'unknown',
      hasLatestSpec: owner.kind === 'Pod' && isUpToDate(service, task),
      isUpdated: template === newest && !this.#isDirty(task),
    };
  }

  /** Undefined for a task that is history. */
  #stateOf(task: Task, isCutOff: boolean): Pod['state'] | undefined {
    const { service, owner } = this;
    if (awaitsTurn(task) && task.slot > this.#turn) return undefined;
    const isRemoved = this.isOrphan || task.desiredState === 'remove' || task.removedAt !== undefined;
    // A stored Pod ends with a task that gets no successor, whatever stops it. What its node reports later changes nothing.
    if (owner.kind === 'Pod' && task.finished === true && !isRemoved && !this.#isDirty(task))
      return task.status.state === 'complete' && !isUnreachable(task) ? 'succeeded' : 'failed';
    if (!isStopped(task))
      return isRemoved || !isDesired(task) ? (isCutOff ? undefined : 'terminating') : 'active';
    if (isRemoved) return undefined;
    // It has its slot until the restart delay is over, however long ago it ended.
    const { condition } = task.spec.restart;
    const isRestarted =
      condition === 'any' || (condition === 'on-failure' && task.status.state !== 'complete');
    if (isActive(task) && isRestarted && !isJob(service.spec)) return 'active';
    const isKept = isJob(service.spec)
      ? owner.kind === 'CronJob' || task.jobIteration === service.jobIteration
      : (task.finished === true || isActive(task)) && !this.#isDirty(task);
    if (!isKept || !hasEnded(task)) return undefined;
    return task.status.state === 'complete' ? 'succeeded' : isFailedAttempt(task) ? 'failed' : undefined;
  }
}
