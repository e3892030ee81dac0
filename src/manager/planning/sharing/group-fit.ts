/**
 * Decides which nodes can take a whole group.
 *
 * - Members that are on a node already are not checked there again, as no running task is.
 * - The group's own tasks that are stopping, or about to be replaced, do not count as load.
 * - A live task with a local volume is never moved.
 */
import type { TaskId } from '../../../model/ids.ts';
import type { Task } from '../../../model/objects.ts';
import { localVolumes } from '../../../model/placement/local-volumes.ts';
import { claimFits, resourceClaim, takeClaim } from '../../../model/placement/resource-claims.ts';
import type { CodedError, FilterName } from '../../../model/status/codes.ts';
import { isGlobal } from '../../../model/workload/service-mode.ts';
import { providerNames } from '../../../model/placement/sharing.ts';
import { releasedTemplate } from '../../../model/status/dependency-status.ts';
import { filterPhrases } from '../../../model/status/texts.ts';
import { awaitsNode, holdsPlace, isLive, isPending } from '../../../model/task-state.ts';
import { isNodeGone } from '../replacement/successor.ts';
import { asOfSlot } from '../replacement/template.ts';
import { selects } from '../scheduler/affinity.ts';
import { nodesText } from '../scheduler/filters.ts';
import { type Pipeline, preparePipeline } from '../scheduler/pipeline.ts';
import type { NodeInfo } from '../scheduler/node-info.ts';
import { unschedulable } from '../scheduler/refusal.ts';
import { clusterUsage } from '../scheduler/usage.ts';
import { isWaitOver, type VolumeBinding, volumeBinding, waitClause } from '../volumes/binding.ts';
import { earlier, type PlanTime } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { type Groups, type Member, memberName, usableTask } from '../replacement/groups.ts';

/** The most members and reasons that a status names. */
const NAMED_MAX = 4;

/** A member, prepared for the checks of many nodes. */
export interface Candidate {
  readonly member: Member;
  /** The task that it would have on another node than `home`. */
  readonly task: Task;
  readonly pipeline: Pipeline;
  /** The node that its volumes bind it to, or why their data is out of reach. */
  readonly binding: VolumeBinding | null;
  /** The node on which its current task may stay. */
  readonly home: NodeInfo | undefined;
}

/** Why a node cannot take a group. */
export interface Obstacle {
  readonly member: Member;
  /** Equal for obstacles of one kind. */
  readonly kind: string;
  readonly filter?: FilterName;
  describe(count: number): string;
}

export interface GroupFit {
  /** In the order of the members. */
  readonly candidates: readonly Candidate[];
  /** When a member stops waiting for the node that has its data. */
  readonly untilMs: number | null;
  obstacleOn(info: NodeInfo): Obstacle | null;
}

/**
 * Runs `use` with the group's checks. `waiting` is the task that needs a node.
 * @param isWaitOnly see {@link volumeBinding}.
 */
export function withGroupFit<T>(
  { view, groups, time }: { readonly view: StateView; readonly groups: Groups; readonly time: PlanTime },
  members: readonly Member[],
  waiting: Task,
  use: (fit: GroupFit) => T,
  isWaitOnly = false,
): T {
  const usage = view.derived(clusterUsage);
  return usage.attempt(() => {
    for (const { tasks, current } of members) {
      for (const task of tasks) {
        const info = task !== current && holdsPlace(task) ? usage.get(task.nodeId) : undefined;
        if (info !== undefined) usage.displace(info, task);
      }
    }
    let untilMs: number | null = null;
    const candidates = members.map((member): Candidate => {
      const home = currentNodeOf(view, member);
      const task = withoutInnerAffinities(nextTask(view, member, waiting), members);
      const isPinned = home !== undefined && isLive(member.current as Task) && localVolumes(task).length > 0;
      const binding = isPinned ? pinnedTo(home, task) : volumeBinding(view, task, time, isWaitOnly);
      if (binding !== null && !isWaitOver(binding, time.nowMs)) untilMs = earlier(untilMs, binding.untilMs);
      return {
        member,
        task,
        home,
        binding,
        pipeline: preparePipeline(task, usage, undefined, binding?.nodes),
      };
    });
    return use({ candidates, untilMs, obstacleOn: (info) => obstacleOn(view, groups, candidates, info) });
  });
}

function pinnedTo(home: NodeInfo, task: Task): VolumeBinding {
  const names = localVolumes(task).map(({ name }) => name);
  return { names, holders: [home], nodes: new Set([home]), untilMs: null };
}

function currentNodeOf(view: StateView, { current }: Member): NodeInfo | undefined {
  const info = view.derived(clusterUsage).get(current?.nodeId ?? '');
  return current === undefined || (isNodeGone(view, current) && !awaitsNode(current)) ? undefined : info;
}

/** The member's pending task, or one like it that is never stored. */
function nextTask(view: StateView, { service, slot, current }: Member, waiting: Task): Task {
  if (current !== undefined && isPending(current)) return current;
  const { spec } = service;
  const template = releasedTemplate(current ? asOfSlot(view, service, current, 'sharing') : service);
  return {
    id: '' as TaskId,
    meta: waiting.meta,
    serviceId: service.id,
    serviceAnnotations: { name: spec.name, labels: spec.labels },
    slot,
    nodeId: '',
    spec: template.task,
    specVersion: template.specVersion,
    status: waiting.status,
    desiredState: 'running',
    networks: [],
    endpointPorts: template.endpoint.ports,
    endpointSpec: template.endpoint,
  };
}

/** An affinity to another member holds on any node that the group gets, although no task is there yet. */
export function withoutInnerAffinities(task: Task, members: readonly Pick<Member, 'service'>[]): Task {
  const { placement } = task.spec;
  if (placement.affinities === undefined) return task;
  const affinities = placement.affinities.filter(
    (term) =>
      term.kind !== 'affinity' ||
      !members.some(
        ({ service: { id, spec } }) => id !== task.serviceId && selects(term, spec.name, spec.labels),
      ),
  );
  return { ...task, spec: { ...task.spec, placement: { ...placement, affinities } } };
}

function obstacleOn(
  view: StateView,
  groups: Groups,
  candidates: readonly Candidate[],
  info: NodeInfo,
): Obstacle | null {
  const available = { ...info.available, generic: new Map(info.available.generic) };
  for (const { member, task, pipeline, home } of candidates) {
    if (home === info) continue;
    const [filter] = pipeline.accepts(info) ? [] : pipeline.failedFilters(info);
    if (filter !== undefined)
      return {
        member,
        kind: filter.name,
        filter: filter.name,
        describe: (count) => filter.explain(count, task),
      };
    const missing = missingGlobalProvider(view, groups, task, info);
    if (missing !== undefined)
      return { member, kind: missing, describe: (count) => `no task of ${missing} on ${nodesText(count)}` };
    const claim = resourceClaim(task);
    if (!claimFits(available, claim)) {
      const describe = (count: number): string =>
        `${filterPhrases.resources} beside the others on ${nodesText(count)}`;
      return { member, kind: 'sum', filter: 'resources', describe };
    }
    takeClaim(available, claim);
  }
  return null;
}

/**
 * Why the members rule each other out on the node, by an anti-affinity, a host port or a limit; null if they do not.
 * It places them one by one, which is too costly for every node.
 */
export function innerConflict(view: StateView, fit: GroupFit, info: NodeInfo): CodedError | null {
  const usage = view.derived(clusterUsage);
  const arriving = fit.candidates.filter(({ home }) => home !== info);
  return usage.attempt(() => {
    for (const {
      member: { current = null },
      home,
    } of arriving)
      if (home !== undefined && holdsPlace(current)) usage.displace(home, current);
    for (const { member, task } of arriving) {
      const [filter] = preparePipeline(task, usage).failedFilters(info);
      if (filter !== undefined) {
        const describe = (count: number): string => `${filter.explain(count, task)} beside the others`;
        return explainFit(
          { ...fit, obstacleOn: () => ({ member, kind: filter.name, filter: filter.name, describe }) },
          [info],
        );
      }
      usage.place(info, task);
    }
    return null;
  });
}

export function missingGlobalProvider(
  view: StateView,
  groups: Groups,
  task: Task,
  info: NodeInfo,
): string | undefined {
  return providerNames(task.spec).find((name) => {
    const service = view.byName('service', name);
    if (service === undefined || !isGlobal(service)) return false;
    const provider = groups.providerOf(task, name, info.node.id);
    return provider === undefined || usableTask(task, provider) === undefined;
  });
}

/** The status of the tasks of a group that none of `nodes` can take. */
export function explainFit(
  { candidates, obstacleOn: check }: GroupFit,
  nodes: readonly NodeInfo[],
): CodedError {
  const obstacles = nodes.flatMap((info) => check(info) ?? []);
  const reasons = [...Map.groupBy(obstacles, ({ member, kind }) => `${memberName(member)} ${kind}`).values()]
    .sort((a, b) => b.length - a.length)
    .slice(0, NAMED_MAX)
    .map((same) => {
      const first = same[0] as Obstacle;
      const text = `${memberName(first.member)}: ${first.describe(same.length)}`;
      return { text, filter: first.filter, count: same.length };
    });
  const names = candidates.slice(0, NAMED_MAX).map(({ member }) => memberName(member));
  const more = candidates.length > NAMED_MAX ? ` and ${candidates.length - NAMED_MAX} more` : '';
  const bindings = candidates.flatMap((one) => one.binding ?? []);
  const binding = bindings.find(({ reason }) => reason !== undefined) ?? bindings[0];
  const awaited = binding === undefined ? [] : [waitClause(binding)];
  const group = { text: `${filterPhrases.group} ${names.join(', ')}${more}`, filter: 'group' } as const;
  return unschedulable([...awaited, group, ...reasons]);
}
