/**
 * A search reads the logs of present and removed tasks in the order of time (ADR 186).
 *
 * The leader opens the stream `worker.search-logs` on each node ({@link LogSearch}; {@link SearchMessage} out). The
 * node merges its containers' logs with those that it has kept, and the leader merges the nodes.
 */
import { isInScope } from '../access/caller.ts';
import { heldSince, type Tenure } from '../access/tenure.ts';
import { quotableSecretIdsOf, secretIdsOf } from '../file-references.ts';
import type { TaskId } from '../ids.ts';
import type { LogFilter } from '../log-filter.ts';
import { STACK_LABEL, type Task } from '../objects.ts';
import { volumeProviders } from '../placement/sharing.ts';
import { containerIdOf } from '../slots/kept-container.ts';
import { originOf } from '../stack/one-off.ts';
import type { LogRecord, LogSelection } from '../task-io.ts';
import { compareTaskStates } from '../task-state.ts';
import { hasName, type LogDeletion, type LogOwner } from './retention.ts';

export const SEARCH_LOGS_METHOD = 'worker.search-logs';

/** What a reader needs to know of a task, also after its removal. */
export interface LogSource extends LogOwner {
  readonly taskId: TaskId;
  /** Tasks that have had the same container have one log. */
  readonly containerId: string;
  readonly slot: number;
  readonly createdAt: number;
  readonly revision?: number;
  /** The secrets that its output may quote. Null if it also had files whose credentials only its spec can find. */
  readonly secretIds: readonly string[] | null;
}

/** It has the logs of `serviceId`, and those with its `stack` and `name`. A member that is absent matches all. */
export interface OwnerChoice {
  readonly serviceId?: string;
  readonly stack?: string;
  readonly name?: string;
}

export interface LogSearch extends Omit<LogSelection, 'follow' | 'previous'>, LogFilter {
  /** The selected tasks that the leader has on this node. */
  readonly tasks: readonly LogSource[];
  readonly owners: readonly OwnerChoice[];
  /** The caller's stack patterns. */
  readonly stacks: readonly string[] | null;
  /** Since when the caller has had them; null if it reads logs of any age. */
  readonly tenures: readonly Tenure[] | null;
  /** A node that has just returned may not have applied them yet. */
  readonly deletions: readonly LogDeletion[];
}

/** Consecutive lines of one task. A run without lines has the position at the end of a live log, or an error. */
export interface LogRun {
  readonly source: LogSource;
  readonly records: readonly LogRecord[];
  readonly position?: string;
  readonly error?: string;
}

export type SearchMessage =
  | { readonly kind: 'runs'; readonly runs: readonly LogRun[] }
  /** `completeFromMs` is 0 if the node has lost no line. */
  | { readonly kind: 'end'; readonly isFound: boolean; readonly completeFromMs: number };

export function isChosen(owner: LogOwner, { owners, stacks }: Pick<LogSearch, 'owners' | 'stacks'>): boolean {
  return owners.some(
    ({ serviceId, stack = owner.stack, name }) =>
      serviceId === owner.serviceId ||
      (stack === owner.stack && hasName(owner, name) && isInScope({ stacks }, stack)),
  );
}

/** Whether the log is of a removed service, and from before the caller had its stack. It may be another team's. */
export function predatesCaller(
  { serviceId, stack, createdAt }: LogSource,
  { owners, tenures }: Pick<LogSearch, 'owners' | 'tenures'>,
): boolean {
  if (tenures === null || owners.some((one) => one.serviceId === serviceId)) return false;
  return createdAt < heldSince(tenures, stack);
}

/** The revision of its stack, or else the version of its service. Unknown for a stack's task from before 0.5.0. */
export function revisionOf({ revision, specVersion, serviceAnnotations }: Task): {
  readonly revision?: number;
} {
  if (revision !== undefined) return { revision };
  return STACK_LABEL in serviceAnnotations.labels ? {} : { revision: specVersion };
}

export function logSourceOf(task: Task): LogSource {
  const { id, serviceId, serviceAnnotations, slot, spec, formerSecrets = [] } = task;
  const origin = originOf(serviceAnnotations);
  const quotable = quotableSecretIdsOf(spec);
  const hasFiles =
    volumeProviders(spec).length > 0 || secretIdsOf(spec).some((one) => !quotable.includes(one));
  return {
    taskId: id,
    containerId: containerIdOf(task) || id,
    serviceId,
    serviceName: serviceAnnotations.name,
    stack: serviceAnnotations.labels[STACK_LABEL] ?? '',
    ...(origin !== undefined && { origin }),
    slot,
    createdAt: task.meta.createdAt,
    ...revisionOf(task),
    secretIds: hasFiles ? null : [...quotable, ...formerSecrets],
  };
}

/** The latest source of each container. Of two entries for one task, the later one counts. */
export function latestSources(sources: readonly LogSource[]): LogSource[] {
  const tasks = [...new Map(sources.map((one) => [one.taskId, one])).values()];
  tasks.sort((a, b) => a.createdAt - b.createdAt);
  return [...new Map(tasks.map((one) => [one.containerId, one])).values()];
}

/** A task that is stopped or evicted while it pulls its image has never had a container. An evicted one ends as `rejected`. */
export function mayHaveLogs({
  status: { state, container },
  eviction,
}: Pick<Task, 'status' | 'eviction'>): boolean {
  if (state === 'shutdown' || (state === 'rejected' && eviction !== undefined))
    return container !== undefined;
  return compareTaskStates(state, 'starting') >= 0 && state !== 'rejected';
}
