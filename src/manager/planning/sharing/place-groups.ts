/**
 * Places the pending tasks of sharers and providers, a whole group at a time.
 *
 * - A sharer is assigned only to the node of its providers' tasks, and records them in `providers`.
 * - A group stays on a node that has some of it, if that node can take the rest.
 * - A running member is replaced only when another node can take the whole group. It is never replaced for a job, nor
 *   because its node is paused or restarting, nor while a budget holds it on a drained node.
 */
import type { Task } from '../../../model/objects.ts';
import { finalTask } from '../../../model/slots/slot.ts';
import type { CodedError, CodedMessage } from '../../../model/status/codes.ts';
import { codedMessage, plainError } from '../../../model/status/texts.ts';
import { isGlobal, isJob } from '../../../model/workload/service-mode.ts';
import { updatePolicy } from '../../../model/workload/update-policy.ts';
import { providerNames } from '../../../model/placement/sharing.ts';
import {
  foundNoNode,
  holdsPlace,
  isCompleted,
  isLive,
  isPastScheduling,
  isPending,
  pendingDelay,
} from '../../../model/task-state.ts';
import { newLedger, newPlanBuilder } from '../orchestrator/plan-builder.ts';
import { replaceTasks } from '../replacement/replace.ts';
import { preparePipeline } from '../scheduler/pipeline.ts';
import type { NodeInfo } from '../scheduler/node-info.ts';
import { unschedulable } from '../scheduler/refusal.ts';
import type { Placer } from '../scheduler/scheduler.ts';
import { clusterUsage } from '../scheduler/usage.ts';
import type { PlanContext } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { explainFit, type GroupFit, innerConflict, withGroupFit } from './group-fit.ts';
import { GroupRanking } from './group-ranking.ts';
import { Groups, type Member, memberName, usableTask } from '../replacement/groups.ts';
import { budgetWait, spend } from '../replacement/budgets.ts';
import { waitCondition } from '../replacement/wait-texts.ts';
import { isPulled } from '../../state/prepulls.ts';
import { groupSpec, sharerIndex } from '../../state/sharer-index.ts';
import { isGang } from '../../../model/workload/jobs.ts';
import { awaitedPuller, requestPrepull } from '../orchestrator/stop-first.ts';

interface Run {
  readonly view: StateView;
  readonly groups: Groups;
  readonly time: PlanContext;
  readonly placer: Placer;
  /** The tasks that this plan assigns, with their nodes. */
  readonly assigned: Map<Task, NodeInfo>;
  readonly ranking: GroupRanking;
}

/** Places `pending`, which holds only tasks of sharers and providers. */
export function placeGroups(
  view: StateView,
  time: PlanContext,
  pending: readonly Task[],
  placer: Placer,
): void {
  const groups = new Groups(view);
  const run: Run = {
    view,
    groups,
    time,
    placer,
    assigned: new Map(),
    ranking: new GroupRanking(view, time.nowMs),
  };
  const done = new Set<Member>();
  const oldestFirst = pending.toSorted(
    (a, b) =>
      a.meta.createdAt - b.meta.createdAt ||
      Number(a.serviceId > b.serviceId) - Number(a.serviceId < b.serviceId) ||
      a.slot - b.slot ||
      (a.id < b.id ? -1 : 1),
  );
  for (const task of oldestFirst) {
    const preset = view.derived(clusterUsage).get(task.nodeId);
    if (preset !== undefined) assignTo(run, task, task, preset);
    const member = groups.memberOf(task);
    if (member === undefined) continue;
    // Only a slot's newest task is placed. An update may keep the older one, whose refusal would get outdated.
    if (member.current !== task && foundNoNode(task)) placer.wait(task, codedMessage({ code: 'Superseded' }));
    if (member.current !== task || done.has(member)) continue;
    // A removed provider still finds its sharers, but they no longer find it: they would get two statuses in turn.
    if (member.service.pendingDelete) continue;
    const members = groups.groupOf(member);
    for (const one of members) done.add(one);
    placeGroup(run, members);
  }
}

function awaitsProvider(detail: string): CodedMessage {
  return codedMessage({ code: 'AwaitsProvider' }, detail);
}

/** Places all members on one node, or else a part of them. The others say why they wait. */
function placeGroup(run: Run, members: readonly Member[]): void {
  // A gang is placed as a whole, never task by task with those that share with it.
  const gang = members.find(({ service, current }) => isGang(service.spec) && current?.nodeId === '');
  if (gang !== undefined) {
    for (const member of members.filter((one) => isPlaceable(one) && !isGang(one.service.spec)))
      run.placer.wait(member.current as Task, awaitsProvider(`${gang.service.spec.name} waits as a gang`));
    return;
  }
  const reason = placeTogether(run, members);
  if (reason === null) return;
  const placed = new Set(placePart(run, members));
  for (const member of members) {
    if (!isPlaceable(member) || placed.has(member)) continue;
    const task = member.current as Task;
    const ended = endedProvider(run, task);
    if (ended === undefined) run.placer.refuse(task, reason);
    else run.placer.wait(task, awaitsProvider(`${memberName(ended)} does not run`));
  }
}

/** Repairs the members that have run before, or else tries each job alone. Returns those placed. */
function placePart(run: Run, members: readonly Member[]): readonly Member[] {
  const place = (part: readonly Member[], refused = members): boolean =>
    part.length < refused.length && placeTogether(run, part) === null;
  const core = members.filter(isEstablished);
  if (!core.some(isPlaceable)) {
    const jobs = members.filter((member) => isJob(member.service.spec) && isPlaceable(member));
    return jobs.filter((job) => place([...core, job]));
  }
  if (place(core)) return core;
  const smaller = withoutNewcomers(core);
  return place(smaller, core) ? smaller : [];
}

/** A provider that has ended and is not restarted, so that no node would help the task. */
function endedProvider({ view, groups }: Run, task: Task): Member | undefined {
  return providerNames(task.spec)
    .flatMap((name) => view.byName('service', name) ?? [])
    .filter((service) => !isGlobal(service))
    .flatMap(({ spec }) => groups.providerOf(task, spec.name, '') ?? [])
    .find((one) => isOver(one) && usableTask(task, one) === undefined);
}

function isOver(member: Member): boolean {
  return finalTask(member) !== null || (member.current !== undefined && isCompleted(member.current));
}

/**
 * Leaves out the members whose tasks share with no other member yet. An update that adds sharing puts a slot
 * into the group while its old task runs elsewhere. A failed provider must not wait for that update.
 */
function withoutNewcomers(members: readonly Member[]): Member[] {
  const providersOf = ({ service, current }: Member): readonly string[] =>
    providerNames(current?.spec ?? groupSpec(service));
  const names = new Set(members.map(({ service }) => service.spec.name));
  const providers = new Set(members.flatMap(providersOf));
  return members.filter(
    (one) =>
      isPlaceable(one) ||
      providers.has(one.service.spec.name) ||
      providersOf(one).some((name) => names.has(name)),
  );
}

function isEstablished({ service, tasks, current }: Member): boolean {
  if (isJob(service.spec)) return current !== undefined && current.nodeId !== '';
  return tasks.some(({ nodeId, delayedStart }) => nodeId !== '' || delayedStart !== undefined);
}

/** Takes the members, of which one or more are pending, towards one node. Returns why there is none, or null. */
function placeTogether(run: Run, members: readonly Member[]): CodedError | null {
  const { placer } = run;
  const { candidates, home } = findHome(run, members);
  if ('error' in home) return home;
  const pending = candidates.filter(({ member }) => isPlaceable(member));
  const builder = newPlanBuilder(run.time);
  const ledger = newLedger();
  let unpulled: Member | undefined;
  for (const { member } of candidates) {
    const { service, tasks, current } = member;
    if (current === undefined || current.nodeId === '' || current.nodeId === home.node.id) continue;
    const replaced = isLive(current) ? tasks.filter(isLive) : [current];
    for (const task of replaced) {
      const wait = budgetWait(ledger, run.view, task, 'followers');
      if (wait !== null) return plainError(waitCondition(run.view, task, wait).message);
      spend(ledger, run.view, [task]);
    }
    const next = replaceTasks(builder, run.view, service, replaced, {
      cause: 'sharing',
      reason: { kind: 'group' },
    });
    if (typeof next === 'string' || isPulled(run.view, next)) continue;
    // Only the member's own update pulls its new images, and an update on deletion never does.
    if (updatePolicy(service).updatesOnDelete) continue;
    if (replaced.some((old) => awaitedPuller(builder, run.view, old, next, home.node.id))) unpulled = member;
  }
  if (builder.actions.length > 0 && deferForImages(run, members.filter(isPlaceable), home)) return null;
  // This comes after the requests to pull, or two groups could wait for each other.
  if (unpulled !== undefined)
    return plainError(`${memberName(unpulled)} has to move too, and no node has prepared its update`);
  // The replacements are placed with the rest in the next iteration.
  if (builder.actions.length > 0) placer.add(builder.actions);
  else
    for (const { member, task, binding } of pending)
      assignTo(run, member.current as Task, task, home, binding?.nodes);
  return null;
}

/**
 * The group's node, or why it has none.
 *
 * A member stays bound to preferred data for as long as it fits on that node by itself, even if the rest of
 * the group does not. So once no member waits any more, a second search lifts those bindings. It still tries
 * the nodes with data first. If a database has its data on one node and its sharer on another, the group goes
 * to the database's node, and only the sharer starts on an empty volume.
 */
function findHome(
  run: Run,
  members: readonly Member[],
): Pick<GroupFit, 'candidates' | 'untilMs'> & { home: NodeInfo | CodedError } {
  const waiting = members.find(isPlaceable)?.current as Task;
  const search = (holders: readonly NodeInfo[]): ReturnType<typeof findHome> =>
    withGroupFit(
      run,
      members,
      waiting,
      (fit) => ({ ...fit, home: chooseNode(run, fit, holders) }),
      holders.length > 0,
    );
  const first = search([]);
  run.placer.wakeBy(first.untilMs);
  const holders = first.candidates.flatMap(({ binding }) => [...(binding?.nodes ?? [])]);
  if (!('error' in first.home) || first.untilMs !== null || holders.length === 0) return first;
  // Its refusal is the one to give too: the first would name a wait that is over.
  return search(holders);
}

/** Holds a move back while the pending members that update a ready task lack their images. */
function deferForImages({ view, time, placer }: Run, pending: readonly Member[], home: NodeInfo): boolean {
  const builder = newPlanBuilder(time);
  const pulling = pending.filter(({ service, current }) => {
    const task = current as Task;
    // Any slot counts: it may have to move too, and waits for this pull.
    return Iterator.from(view.tasksOfService(service.id)).some(
      (old) => old.specVersion !== task.specVersion && requestPrepull(builder, view, old, task, home.node.id),
    );
  });
  for (const { current } of pulling) placer.wait(current as Task, codedMessage({ code: 'AwaitsPrepull' }));
  placer.add(builder.actions);
  return pulling.length > 0;
}

/** A task that waits for an object is not placed with its group. */
function isPlaceable({ current }: Member): boolean {
  return current !== undefined && isPending(current) && current.spec.waitsFor === undefined;
}

/**
 * A node that has some of the group, or else one of `preferred`, or else the best node; or why there is none.
 */
function chooseNode(run: Run, fit: GroupFit, preferred: readonly NodeInfo[]): NodeInfo | CodedError {
  const usage = run.view.derived(clusterUsage);
  const accepts = (info: NodeInfo): boolean => fit.obstacleOn(info) === null;
  const byHome = Map.groupBy(fit.candidates, ({ home }) => home);
  const homes = [...byHome].sort(([, a], [, b]) => b.length - a.length).flatMap(([home]) => home ?? []);
  const mayMove =
    homes.every(({ takesTasks }) => takesTasks) &&
    !fit.candidates.some(({ member }) => isGang(member.service.spec)) &&
    fit.candidates.some(({ member }) => isPlaceable(member) && !isJob(member.service.spec));
  const mustStay = homes.length > 0 && !mayMove;
  if (mustStay && homes.length > 1) return explainFit(fit, []);
  const chosen =
    homes.find(accepts) ?? (mustStay ? undefined : (preferred.find(accepts) ?? run.ranking.best(fit)));
  if (!chosen) return explainFit(fit, mustStay ? homes : usage.nodes);
  // Members that rule each other out would be moved again and again.
  const moves = homes.some((home) => home !== chosen);
  return (moves ? innerConflict(run.view, fit, chosen) : null) ?? chosen;
}

/**
 * Assigns `task` if its providers are on the node and it has room now.
 * @param checked the task as the filters see it.
 * @param holders the nodes that its volumes bind it to.
 */
function assignTo(
  run: Run,
  task: Task,
  checked: Task,
  info: NodeInfo,
  holders?: ReadonlySet<NodeInfo>,
): void {
  const { view, groups, placer, assigned } = run;
  const providers: NonNullable<Task['providers']>[number][] = [];
  for (const service of providerNames(task.spec)) {
    const member = groups.providerOf(task, service, info.node.id);
    const provider = member && usableTask(task, member);
    const isPlaced = provider?.nodeId === info.node.id && isPastScheduling(provider);
    if (provider === undefined || !(isPlaced || assigned.get(provider) === info)) {
      placer.wait(task, awaitsProvider(describeProvider(view, service, member, provider)));
      return;
    }
    providers.push({ service, taskId: provider.id });
  }
  const pipeline = preparePipeline(checked, view.derived(clusterUsage), undefined, holders);
  if (pipeline.accepts(info)) {
    if (!placer.assign(task, info, pipeline, providers.length === 0 ? {} : { providers })) return;
    assigned.set(task, info);
    run.ranking.assigned(task, info);
  } else if (isBehindPredecessor(view, task)) placer.wait(task, codedMessage({ code: 'AwaitsPlace' }));
  else placer.refuse(task, unschedulable(pipeline.explain([info])));
}

function isBehindPredecessor(view: StateView, task: Task): boolean {
  return holdsPlace(view.get('task', pendingDelay(task)?.afterTask ?? '') ?? null);
}

function describeProvider(
  view: StateView,
  name: string,
  member: Member | undefined,
  task: Task | undefined,
): string {
  if (view.byName('service', name) === undefined) return `${name} does not exist`;
  if (member === undefined) return `${name} has no replicas`;
  if (member.current?.spec.runtime === 'process') return `${name} is a process, and only containers share`;
  return task === undefined ? `${memberName(member)} does not run` : `${memberName(member)} has no node yet`;
}

/** For explanations: why each node cannot take the group of `task`. Empty if the task belongs to none. */
export function groupRefusals(view: StateView, task: Task, nowMs: number): ReadonlyMap<NodeInfo, string> {
  const groups = new Groups(view);
  // A hypothetical task has no slot; the first one stands for it.
  const slotted = { ...task, nodeId: '' as const, slot: task.id === '' ? 1 : task.slot };
  const member = view.derived(sharerIndex).includesTask(slotted) ? groups.memberOf(slotted) : undefined;
  if (member === undefined) return new Map();
  return withGroupFit({ view, groups, time: { nowMs } }, groups.groupOf(member), task, (fit) => {
    const refusals = new Map<NodeInfo, string>();
    for (const info of view.derived(clusterUsage).nodes) {
      const obstacle = fit.obstacleOn(info);
      if (obstacle !== null) refusals.set(info, `${memberName(obstacle.member)}: ${obstacle.describe(1)}`);
    }
    return refusals;
  });
}
