/**
 * Pairs the slots of sharers with those of their providers. A group is a set of slots that pairs connect (ADR 48).
 *
 * - A slot pairs with the provider's slot of the same number. If there is none, slots take the provider's in turn.
 * - A global service has no slots: its tasks pair by node, and it is a member of no group.
 */
import type { ServiceId } from '../../../model/ids.ts';
import type { Service, Task } from '../../../model/objects.ts';
import { isPaused } from '../../../model/status/service-status.ts';
import { isGlobal } from '../../../model/workload/service-mode.ts';
import { needsRunning, providerNames } from '../../../model/placement/sharing.ts';
import { isCompleted, isDesired, isHeldBack, isLive, keepsRunning } from '../../../model/task-state.ts';
import { byCreation, isOccupied } from '../../../model/slots/slot.ts';
import { slotsOf } from '../orchestrator/slots.ts';
import { groupSpec, type SharerIndex, sharerIndex } from '../../state/sharer-index.ts';
import type { StateView } from '../../state/view.ts';

/** One slot of a service. */
export interface Member {
  readonly service: Service;
  readonly slot: number;
  /** Its tasks, oldest first. */
  readonly tasks: readonly Task[];
  /** The newest live task, or else the one that completed for good and still has its volumes. */
  readonly current: Task | undefined;
}

/** A member as `service ps` names it. */
export function memberName({ service, slot }: Member): string {
  return isGlobal(service) ? service.spec.name : `${service.spec.name}.${slot}`;
}

/** The task of `provider` that `sharer` can use now, if any. */
export function usableTask(sharer: Task, provider: Member): Task | undefined {
  const { current, service } = provider;
  if (current?.spec.runtime !== 'docker') return undefined;
  // A paused update keeps the old task, and never starts the new one.
  if (isHeldBack(current) && isPaused(service.updateStatus))
    return provider.tasks.find(keepsRunning) ?? current;
  if (isLive(current)) return current;
  return needsRunning(sharer.spec, service.spec.name) ? undefined : current;
}

/** The slots of a job count from 0, those of a replicated service from 1. */
function firstSlot({ spec }: Service): number {
  return spec.mode.kind === 'replicated-job' ? 0 : 1;
}

function memberOf(service: Service, slot: number, tasks: readonly Task[]): Member {
  const last = tasks.at(-1);
  const isDone = last !== undefined && isCompleted(last) && (last.finished === true || isDesired(last));
  return { service, slot, tasks, current: tasks.findLast(isLive) ?? (isDone ? last : undefined) };
}

/** The groups of one view. It caches, so it must not outlive a change of the view. */
export class Groups {
  readonly #view: StateView;
  readonly #index: SharerIndex;
  readonly #members = new Map<ServiceId, ReadonlyMap<number, Member>>();
  readonly #sorted = new Map<ServiceId, readonly Member[]>();
  readonly #sharers = new Map<ServiceId, ReadonlyMap<Member | undefined, readonly Member[]>>();

  constructor(view: StateView) {
    this.#view = view;
    this.#index = view.derived(sharerIndex);
  }

  /** The member that the task belongs to; undefined if its service is global or gone. */
  memberOf({ serviceId, slot }: Task): Member | undefined {
    const service = this.#view.get('service', serviceId);
    return service === undefined || isGlobal(service) ? undefined : this.#membersOf(service).get(slot);
  }

  /** The member of the service `name` that the task pairs with when it is on the node `nodeId`. */
  providerOf(task: Task, name: string, nodeId: string): Member | undefined {
    const provider = this.#view.byName('service', name);
    const sharer = this.#view.get('service', task.serviceId);
    if (provider === undefined || sharer === undefined) return undefined;
    if (!isGlobal(provider) && !isGlobal(sharer)) return this.#pair(sharer, task.slot, provider);
    const tasks = [...this.#view.tasksOfNode(nodeId as Exclude<Task['nodeId'], ''>)].filter(
      ({ serviceId }) => serviceId === provider.id,
    );
    return memberOf(provider, tasks[0]?.slot ?? 0, tasks.sort(byCreation));
  }

  /** All members that `first` is connected to. Each comes after its providers, unless they form a cycle. */
  groupOf(first: Member): readonly Member[] {
    const found = new Set([first]);
    for (const member of found)
      for (const other of [...this.#providersOf(member), ...this.#sharersOf(member)]) found.add(other);
    const byName = [...found].sort(
      (a, b) =>
        Number(a.service.spec.name > b.service.spec.name) -
          Number(a.service.spec.name < b.service.spec.name) || a.slot - b.slot,
    );
    const visited = new Set<Member>();
    const ordered: Member[] = [];
    const visit = (member: Member): void => {
      if (visited.has(member)) return;
      visited.add(member);
      for (const provider of this.#providersOf(member)) visit(provider);
      ordered.push(member);
    };
    for (const member of byName) visit(member);
    return ordered;
  }

  #providersOf({ service, slot }: Member): Member[] {
    return providerNames(groupSpec(service)).flatMap((name) => {
      const provider = this.#view.byName('service', name);
      return provider === undefined || isGlobal(provider) ? [] : (this.#pair(service, slot, provider) ?? []);
    });
  }

  #sharersOf(member: Member): readonly Member[] {
    const { service } = member;
    let byProvider = this.#sharers.get(service.id);
    if (byProvider === undefined) {
      const all = this.#index
        .sharersOf(service.spec.name)
        .filter((one) => !isGlobal(one) && providerNames(groupSpec(one)).includes(service.spec.name))
        .flatMap((one) => [...this.#membersOf(one).values()]);
      byProvider = Map.groupBy(all, (one) => this.#pair(one.service, one.slot, service));
      this.#sharers.set(service.id, byProvider);
    }
    return byProvider.get(member) ?? [];
  }

  #pair(sharer: Service, slot: number, provider: Service): Member | undefined {
    const members = this.#membersOf(provider);
    const position = slot - firstSlot(sharer);
    const same = members.get(position + firstSlot(provider));
    if (same !== undefined) return same;
    const sorted = this.#sorted.get(provider.id) ?? [...members.values()].sort((a, b) => a.slot - b.slot);
    this.#sorted.set(provider.id, sorted);
    return sorted[position % sorted.length];
  }

  #membersOf(service: Service): ReadonlyMap<number, Member> {
    const members = this.#members.get(service.id) ?? this.#readMembers(service);
    this.#members.set(service.id, members);
    return members;
  }

  /** Includes the slots that have no task yet, so that a group's node suits them too. */
  #readMembers(service: Service): ReadonlyMap<number, Member> {
    const { mode, name } = service.spec;
    const members = new Map<number, Member>();
    const isProvider = this.#index.sharersOf(name).length > 0;
    for (const slot of slotsOf(this.#view, service)) {
      const member = memberOf(service, slot.number, slot.tasks);
      // A completed task that provides nothing ties the group to no node.
      const current = isProvider || slot.tasks.some(isLive) ? member.current : undefined;
      if (mode.kind === 'replicated' ? isOccupied(slot) : current !== undefined)
        members.set(slot.number, { ...member, current });
    }
    const count = mode.kind === 'replicated' ? mode.replicas : 1;
    for (let slot = firstSlot(service); members.size < count; slot++)
      if (!members.has(slot)) members.set(slot, memberOf(service, slot, []));
    return members;
  }
}
