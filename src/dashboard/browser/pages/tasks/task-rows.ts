/** Names, orders and selects the rows of a task table. */
import type { Task } from '../../../../model/objects.ts';
import type { NodeSummary, ServiceSummary, TaskSummary } from '../../../../model/summary/api.ts';
import { isDesired, isTerminalState } from '../../../../model/task-state.ts';
import { compareSeverities } from '../../../../model/summary/severity.ts';

export type Phase = 'running' | 'waiting' | 'stopping' | 'failed' | 'ended';

export interface TaskRow {
  readonly task: TaskSummary;
  readonly name: string;
  readonly service: string;
  /** Empty until it is assigned. */
  readonly node: string;
  readonly phase: Phase;
}

interface Names {
  readonly nodes: ReadonlyMap<string, Pick<NodeSummary, 'name'>>;
  readonly services: ReadonlyMap<string, Pick<ServiceSummary, 'name' | 'mode'>>;
}

export function phaseOf({
  state,
  desiredState,
  isUnreachable,
}: Pick<TaskSummary, 'state' | 'desiredState' | 'isUnreachable'>): Phase {
  if (state === 'failed' || state === 'rejected' || state === 'orphaned') return 'failed';
  if (isTerminalState(state)) return 'ended';
  if (!isDesired({ desiredState })) return 'stopping';
  return state === 'running' && !isUnreachable ? 'running' : 'waiting';
}

/** What follows the service in a task's name. The slots of a replicated job begin at 0; a global service has none. */
export function slotText(
  { id, slot }: Pick<TaskSummary, 'id' | 'slot'>,
  node: string,
  mode: ServiceSummary['mode'] | undefined,
): string {
  return slot > 0 || mode === 'replicated-job' ? String(slot) : node || id;
}

/** The name that {@link taskRows} gives the same task. */
export function taskName(task: Task, cluster: Names | undefined): string {
  const node = cluster?.nodes.get(task.nodeId)?.name ?? task.nodeId;
  return `${task.serviceAnnotations.name}.${slotText(task, node, cluster?.services.get(task.serviceId)?.mode)}`;
}

export function hasEnded(phase: Phase): boolean {
  return phase === 'failed' || phase === 'ended';
}

/** Tasks that have not ended, worst first and then by service and slot; then the others, newest first. */
export function taskRows(
  tasks: Iterable<TaskSummary>,
  nodes: Names['nodes'],
  services: Names['services'],
): TaskRow[] {
  const rows = Array.from(tasks, (task): TaskRow => {
    const service = services.get(task.serviceId)?.name ?? task.serviceId;
    const node = nodes.get(task.nodeId)?.name ?? task.nodeId;
    return {
      task,
      name: `${service}.${slotText(task, node, services.get(task.serviceId)?.mode)}`,
      service,
      node,
      phase: phaseOf(task),
    };
  });
  // This runs at every change of 10,000 rows, for which a collator is too slow.
  const compare = (a: string, b: string): number => (a < b ? -1 : Number(a > b));
  return rows.toSorted((a, b) => {
    if (hasEnded(a.phase) !== hasEnded(b.phase)) return hasEnded(a.phase) ? 1 : -1;
    if (hasEnded(a.phase)) return b.task.since - a.task.since;
    return (
      compareSeverities(a.task.severity, b.task.severity) ||
      compare(a.service, b.service) ||
      a.task.slot - b.task.slot ||
      compare(a.node, b.node)
    );
  });
}

export interface RolloutCounts {
  /** Running tasks of the new version, and of an old one. */
  readonly updated: number;
  readonly old: number;
  /** Tasks of the new version that do not run yet, or are unhealthy. */
  readonly starting: number;
}

export function rolloutCounts(tasks: Iterable<TaskSummary>): RolloutCounts {
  const counts = { updated: 0, old: 0, starting: 0 };
  for (const task of tasks) {
    const phase = phaseOf(task);
    if (phase !== 'running' && phase !== 'waiting') continue;
    if (!task.isCurrent) counts.old++;
    else if (phase === 'running' && task.severity === 'fine') counts.updated++;
    else counts.starting++;
  }
  return counts;
}
