/**
 * Serves a search on one node: merges the logs of its containers with those that it has kept (ADR 186).
 *
 * Invariant: a container's lines come from the runtime or from its file, never from both. The node lists its own tasks,
 * because the managers forget a task before its log is saved.
 */
import { errorMessage, hasCode, systemErrorCode } from '../../base/errors.ts';
import { inTimeOrder, type TimedSource } from '../../base/time-order.ts';
import { lineFilter } from '../../model/log-filter.ts';
import { isDeleted } from '../../model/logs/retention.ts';
import {
  isChosen,
  latestSources,
  type LogRun,
  type LogSearch,
  type LogSource,
  logSourceOf,
  mayHaveLogs,
  predatesCaller,
  type SearchMessage,
} from '../../model/logs/search.ts';
import { podContainers } from '../../model/pod.ts';
import type { LogRecord } from '../../model/task-io.ts';
import { readLog } from './file.ts';
import { type LogKeeperDependencies, type LogRuntime, wholeLog } from './keeper.ts';
import type { KeptLog } from './store.ts';

export interface SearchDependencies extends Pick<LogKeeperDependencies, 'store' | 'tasks'> {
  /** Throws NOT_FOUND if no runtime has the task. */
  runtimeOf(taskId: LogSource['taskId'], signal: AbortSignal): Promise<LogRuntime>;
}

export async function* searchLogs(
  dependencies: SearchDependencies,
  search: LogSearch,
  signal: AbortSignal,
): AsyncGenerator<SearchMessage> {
  const { store, tasks } = dependencies;
  const { container = '', sinceMs, untilMs = Infinity } = search;
  await store.settled;
  const listed = new Set(search.tasks.map(({ taskId }) => taskId));
  const isWanted = (source: LogSource): boolean =>
    isChosen(source, search) && !isDeleted(source, source.createdAt, search.deletions);
  const own = tasks()
    .filter((task) => container === '' || podContainers(task.spec).some(({ name }) => name === container))
    .filter(mayHaveLogs)
    .map(logSourceOf)
    .filter((source) => listed.has(source.taskId) || (isWanted(source) && !predatesCaller(source, search)));
  const live = latestSources([...search.tasks, ...own]);
  const containers = new Set(live.map(({ containerId }) => containerId));
  const chosen = store.logs.filter(
    (log) => log.container === container && !containers.has(log.source.containerId) && isWanted(log.source),
  );
  const { kept = [], withheld = [] } = Object.groupBy(chosen, ({ source }) =>
    predatesCaller(source, search) ? 'withheld' : 'kept',
  );
  const reader = new NodeSearch(dependencies, search, signal);
  const sources: TimedSource<LogRun>[] = [
    ...live.map((source) => ({ fromMs: 0, open: () => reader.live(source, listed.has(source.taskId)) })),
    ...kept
      .filter(({ firstMs, lastMs }) => lastMs >= (sinceMs ?? 0) && firstMs <= untilMs)
      .map((log) => ({ fromMs: log.firstMs, open: () => reader.kept(log) })),
  ];
  for await (const runs of inTimeOrder(sources)) yield { kind: 'runs', runs };
  const lostMs = search.owners.length === 0 ? 0 : store.completeFromMs((owner) => isChosen(owner, search));
  yield {
    kind: 'end',
    isFound: live.length + chosen.length > 0 || store.hasLost((owner) => isChosen(owner, search)),
    completeFromMs: Math.max(lostMs, reader.completeFromMs, ...withheld.map(({ lastMs }) => lastMs)),
  };
}

/** Reads single logs. A log that cannot be read ends with a run that has the error. */
class NodeSearch {
  /** By the logs that were read. */
  completeFromMs = 0;
  readonly #dependencies: SearchDependencies;
  readonly #search: LogSearch;
  readonly #signal: AbortSignal;

  constructor(dependencies: SearchDependencies, search: LogSearch, signal: AbortSignal) {
    this.#dependencies = dependencies;
    this.#search = search;
    this.#signal = signal;
  }

  async *kept({ source, path, lastMs }: KeptLog): AsyncGenerator<LogRun[]> {
    const { sinceMs, streams, details } = this.#search;
    const isSelected = (record: LogRecord): boolean =>
      record.atMs >= (sinceMs ?? 0) && streams?.includes(record.stream) !== false;
    const filter = lineFilter(this.#search);
    try {
      for await (const all of readLog(path, this.#search, this.#signal)) {
        const records = filter(all.filter(isSelected)).map((one) => (details ? one : withoutAttributes(one)));
        if (records.length > 0) yield [{ source, records }];
      }
    } catch (error) {
      this.#signal.throwIfAborted();
      this.completeFromMs = Math.max(this.completeFromMs, lastMs);
      // The budget may have pushed it out since the search began.
      if (systemErrorCode(error) !== 'ENOENT') yield [{ source, records: [], error: errorMessage(error) }];
    }
  }

  /** @param isListed whether the managers still have the task, so that a missing container is worth a notice. */
  async *live(source: LogSource, isListed: boolean): AsyncGenerator<LogRun[]> {
    const { container = '', tail, sinceMs, streams, details } = this.#search;
    const { store, runtimeOf } = this.#dependencies;
    const selection = { tail, sinceMs, ...(streams && { streams }), ...(details && { details }) };
    const filter = lineFilter(this.#search);
    let position: string | undefined;
    try {
      const runtime = await runtimeOf(source.taskId, this.#signal);
      await this.#noteTrimming(runtime, source, container);
      for await (const batch of runtime.logs(
        { ...wholeLog(source, container), ...selection },
        this.#signal,
      )) {
        const records = filter(batch.records);
        if (records.length > 0) yield [{ source, records }];
        position = batch.position;
      }
    } catch (error) {
      this.#signal.throwIfAborted();
      const isGone = position === undefined && hasCode(error, 'NOT_FOUND');
      // The task may have been removed since the search began.
      const log = isGone ? store.find(source.containerId, container) : undefined;
      if (log !== undefined) yield* this.kept(log);
      else if (isListed || !isGone) yield [{ source, records: [], error: errorMessage(error) }];
    }
    if (position !== undefined) yield [{ source, records: [], position }];
  }

  /** A log that has lost its start is complete from its first line on. */
  async #noteTrimming(runtime: LogRuntime, source: LogSource, container: string): Promise<void> {
    const request = wholeLog(source, container);
    if ((await runtime.isLogTrimmed?.(request, this.#signal)) !== true) return;
    for await (const { records } of runtime.logs(request, this.#signal)) {
      this.completeFromMs = Math.max(this.completeFromMs, records[0]?.atMs ?? 0);
      return;
    }
  }
}

function withoutAttributes(record: LogRecord): LogRecord {
  if (record.attributes === undefined) return record;
  const { attributes: _attributes, ...rest } = record;
  return rest;
}
