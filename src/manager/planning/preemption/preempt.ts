/**
 * Preemption: makes room for tasks that fit nowhere, by stopping tasks of lower priority (ADR 84).
 * Invariants:
 * 1. Tasks are stopped only for a task that then passes every filter on their node.
 * 2. That task stays pending, nominated for the node, until the room is really free. A nomination that still holds
 *    causes no further victim.
 * 3. Nothing but the store is remembered between plans.
 */
import type { Task } from '../../../model/objects.ts';
import { priorityOf } from '../../../model/placement/priority.ts';
import { type BudgetLedger, newLedger, newPlanBuilder } from '../orchestrator/plan-builder.ts';
import { displaceTasks, type Replacement } from '../replacement/replace.ts';
import type { NodeInfo } from '../scheduler/node-info.ts';
import { type Pipeline, preparePipeline } from '../scheduler/pipeline.ts';
import { isBeingReplaced, replacedTasks } from '../scheduler/replaced.ts';
import type { Preempt, RoomRequest } from '../scheduler/nominations.ts';
import { clusterUsage } from '../scheduler/usage.ts';
import type { PlanContext } from '../../state/planner.ts';
import { priorityIndex } from '../scheduler/priority-index.ts';
import { sharerIndex } from '../../state/sharer-index.ts';
import type { StateView } from '../../state/view.ts';
import { Candidates } from './candidates.ts';
import { residentIndex, STOPPING } from './residents.ts';
import { type Eviction, VictimSearch } from './victims.ts';

function mayPreempt(view: StateView, task: Task): boolean {
  const service = view.get('service', task.serviceId);
  if (service === undefined || service.pendingDelete || service.spec.preemption === 'never') return false;
  return (
    view.derived(priorityIndex).hasBelow(priorityOf(service)) && !view.derived(sharerIndex).includesTask(task)
  );
}

/** Starts the preemptions of one plan. */
export function preemptor(view: StateView, context: PlanContext): Preempt {
  let ledger = newLedger();
  return (requests, isGang) => {
    const first = requests[0]?.tasks[0] as Task;
    if (!mayPreempt(view, first)) return null;
    const trial = isGang ? newLedger(ledger) : ledger;
    const evictions = new Map<Task, Eviction>();
    let isHeldByBudget = false;
    const isComplete = view.derived(clusterUsage).attempt(() =>
      requests.every((request) => {
        const search = new VictimSearch(view, request.tasks[0] as Task, trial);
        findRoom(view, search, request, evictions);
        isHeldByBudget ||= search.isHeldByBudget;
        return request.tasks.every((task) => evictions.has(task));
      }),
    );
    // Without a task that stops, waiting would not change the scheduler's refusal of a gang.
    if (isGang && !(isComplete && freesRoom(view, trial, [...evictions.values()])))
      return { nodes: new Map(), actions: [], isHeldByBudget };
    ledger = trial;
    const builder = { ...newPlanBuilder(context), budgets: ledger };
    const by = {
      service: first.serviceAnnotations.name,
      priority: priorityOf(view.get('service', first.serviceId)),
    };
    const victims = [...evictions.values()].flatMap((eviction) => eviction.victims);
    const request: Replacement = {
      cause: 'preemption',
      reason: { kind: 'preempted', by },
      marks: { preemptedBy: by },
    };
    displaceTasks(builder, view, new Map(victims.map((task) => [task, request])));
    return {
      nodes: new Map([...evictions].map(([task, { info }]) => [task, info])),
      actions: builder.actions,
      isHeldByBudget,
    };
  };
}

function freesRoom(view: StateView, { stopped }: BudgetLedger, evictions: readonly Eviction[]): boolean {
  return evictions.some(({ info }) =>
    view
      .derived(residentIndex)
      .on(info.node.id)
      .some(({ task, priority }) => priority === STOPPING || stopped.has(task.id)),
  );
}

/** Adds each task that can get room to `evictions`, and places it until the enclosing attempt ends. */
function findRoom(
  view: StateView,
  search: VictimSearch,
  { tasks, holders }: RoomRequest,
  evictions: Map<Task, Eviction>,
): void {
  const usage = view.derived(clusterUsage);
  const first = tasks[0] as Task;
  const pipeline = preparePipeline(first, usage, replacedTasks(view, first.serviceId), holders);
  const accept = (task: Task, eviction: Eviction): void => {
    search.commit(eviction);
    usage.place(eviction.info, task);
    pipeline.placed(eviction.info, isBeingReplaced(view, task));
    evictions.set(task, eviction);
  };
  for (const task of tasks) {
    const info = usage.get(task.status.nominatedNodeId ?? '');
    if (info === undefined || !pipeline.suits(info) || search.floorOn(info) !== STOPPING) continue;
    accept(task, search.evictionOn(info) as Eviction);
  }
  let candidates: Candidates | undefined;
  for (const task of tasks) {
    // A better balance is not worth another service's task.
    if (evictions.has(task) || task.movedFrom !== undefined) continue;
    const preset = usage.get(task.nodeId);
    if (preset === undefined)
      candidates ??= new Candidates(search, pipeline, task.serviceId, holders ? [...holders] : usage.nodes);
    const eviction = preset ? evictionOn(search, pipeline, preset) : (candidates as Candidates).take();
    if (eviction === null && preset === undefined) break;
    if (eviction === null) continue;
    accept(task, eviction);
    const vacated = eviction.victims.flatMap(({ nodeId }) => usage.get(nodeId) ?? []);
    candidates?.reconsider(new Set([...vacated, eviction.info]));
  }
}

function evictionOn(search: VictimSearch, pipeline: Pipeline, info: NodeInfo): Eviction | null {
  return pipeline.suits(info) ? search.evictionOn(info) : null;
}

/** For explanations: returns a function that gives the tasks that would yield on a node, or null if that cannot help. */
export function victimsFor(
  view: StateView,
  task: Task,
  pipeline: Pipeline,
): (info: NodeInfo) => readonly Task[] | null {
  if (!mayPreempt(view, task)) return () => null;
  const search = new VictimSearch(view, task, newLedger());
  return (info) => (pipeline.accepts(info) ? null : (evictionOn(search, pipeline, info)?.victims ?? null));
}
