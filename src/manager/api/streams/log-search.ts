/**
 * Serves `kept` of `service.logs` on the leader: asks every node, and merges the answers in the order of time (ADR 186).
 *
 * - The managers do not know where removed tasks ran, so a node that cannot be asked is reported as a gap.
 * - A log belongs to its service while that exists, and afterwards to those who had its stack. A name alone gives nobody access.
 * - A node below feature level 10 is read task by task.
 */
import { compact } from '../../../base/compact.ts';
import { errorMessage, hasCode, SwarmdError } from '../../../base/errors.ts';
import { nodeSupports } from '../../../base/feature-level.ts';
import { inTimeOrder, type TimedSource } from '../../../base/time-order.ts';
import type { Caller } from '../../../model/access/caller.ts';
import type { ServiceLogBatch, ServiceLogsParams } from '../../../model/api.ts';
import { lineFilter } from '../../../model/log-filter.ts';
import { defaultLogRetention } from '../../../model/logs/retention.ts';
import {
  latestSources,
  type LogRun,
  type LogSearch,
  type LogSource,
  logSourceOf,
  mayHaveLogs,
  type OwnerChoice,
  SEARCH_LOGS_METHOD,
  type SearchMessage,
} from '../../../model/logs/search.ts';
import { selectsTask } from '../../../model/network/selection.ts';
import { type ClusterNode, type Service, STACK_LABEL, type Task } from '../../../model/objects.ts';
import { originOf } from '../../../model/stack/one-off.ts';
import { CallerScope } from '../../access/caller-scope.ts';
import { callerTenures } from '../../state/tenures.ts';
import { findLogSource, hasContainer, requireContainer } from '../../calls/task-lookup.ts';
import { type LogSources, serviceLogs } from './logs.ts';

/** The manager that masks a removed task's lines needs its secrets. It passes them on to no client. */
export type FoundBatch = ServiceLogBatch & Partial<Pick<LogSource, 'secretIds'>>;

const EXPIRY_SLACK_MS = 10_000;

type NodeRun = LogRun & { readonly node: ClusterNode };

interface Selection {
  readonly owners: readonly OwnerChoice[];
  readonly tasks: readonly Task[];
  /** Set if no ref names anything that exists: the error in case no node has a log either. */
  readonly absence: SwarmdError | null;
}

/** Throws PERMISSION_DENIED for what is a neighbour's. */
function select(scope: CallerScope, { ref, moreRefs = [], stack, container }: ServiceLogsParams): Selection {
  const { view } = scope;
  const owners: OwnerChoice[] = [];
  const found: (Service | Task)[] = [];
  let absence: SwarmdError | null = null;
  if (stack !== undefined) scope.requireStack(stack);
  for (const one of new Set([ref, ...moreRefs])) {
    if (stack !== undefined && (view.get('service', one) ?? view.get('task', one)) === undefined) {
      const isAll = one === '*';
      owners.push(isAll ? { stack } : { stack, name: one });
      const isMeant = ({ spec }: Service): boolean =>
        spec.labels[STACK_LABEL] === stack && (isAll || spec.name === one);
      found.push(...[...view.all('service')].filter(isMeant));
      absence ??= new SwarmdError('NOT_FOUND', isAll ? `no such stack: ${stack}` : `no such service: ${one}`);
      continue;
    }
    try {
      found.push(scope.find('service or task', one, findLogSource));
    } catch (error) {
      if (!(error instanceof SwarmdError) || !hasCode(error, 'NOT_FOUND')) throw error;
      owners.push({ name: one });
      absence ??= error;
    }
  }
  const services = found.filter((one): one is Service => !('serviceId' in one));
  for (const { id, spec } of services)
    owners.push({ serviceId: id, stack: spec.labels[STACK_LABEL] ?? '', name: spec.name });
  const ids = new Set<string>(found.map(({ id }) => id));
  const names = new Set(services.map(({ spec }) => `${spec.labels[STACK_LABEL]}/${spec.name}`));
  const selectors = services.filter(({ spec }) => spec.selector !== undefined);
  const tasks = [...view.all('task')].filter(
    (task) =>
      ids.has(task.id) ||
      ids.has(task.serviceId) ||
      names.has(
        `${task.serviceAnnotations.labels[STACK_LABEL]}/${originOf(task.serviceAnnotations) ?? ''}`,
      ) ||
      selectors.some(({ spec }) => selectsTask(spec, task)),
  );
  if (container !== undefined) requireContainer(tasks, ref, container);
  return {
    owners,
    tasks: tasks.filter(
      (task) => mayHaveLogs(task) && (container === undefined || hasContainer(task, container)),
    ),
    absence: found.length > 0 ? null : absence,
  };
}

/** Yields the lines, and then the notices about nodes and about the time from which the log is complete. */
export async function* searchLogs(
  sources: LogSources,
  params: ServiceLogsParams,
  caller: Caller,
  signal: AbortSignal,
): AsyncGenerator<FoundBatch> {
  const { view, clock } = sources;
  const scope = new CallerScope(caller, view);
  const { owners, tasks, absence } = select(scope, params);
  const [cluster] = view.all('cluster');
  const { ref: _ref, moreRefs: _more, stack: _stack, kept: _kept, follow: _follow, ...selection } = params;
  const access = { stacks: caller.stacks, tenures: callerTenures(view, caller) };
  const request = { ...selection, ...access, owners, deletions: cluster?.logDeletions ?? [] };
  const stop = new AbortController();
  const search = new ClusterSearch(sources, AbortSignal.any([signal, stop.signal]));
  const byNode = Map.groupBy(tasks, ({ nodeId }) => nodeId);
  const logs = [...view.all('node')]
    .filter(({ id }) => owners.length > 0 || byNode.has(id))
    .flatMap((node) =>
      search.sourcesOf(node, {
        ...request,
        tasks: latestSources((byNode.get(node.id) ?? []).map(logSourceOf)),
      }),
    );
  const listed = new Set(tasks.map(({ id }) => id));
  const isVisible = ({ source: { taskId, serviceId } }: NodeRun): boolean => {
    const service = view.get('service', serviceId);
    return listed.has(taskId) || service === undefined || scope.owns(service);
  };
  try {
    for await (const runs of inTimeOrder(logs))
      for (const run of runs.filter(isVisible))
        yield batchOf(run, view.get('task', run.source.taskId) === undefined);
  } finally {
    stop.abort();
  }
  if (signal.aborted) return;
  if (absence !== null && !search.isFound)
    throw new SwarmdError(
      'NOT_FOUND',
      [absence.message, ...search.notices.map(({ message }) => message)].join('; '),
    );
  yield* search.notices;
  const { maxAgeMs } = cluster?.spec.logRetention ?? defaultLogRetention;
  const oldestMs = clock.nowMs() - maxAgeMs;
  const mayHaveExpired = maxAgeMs > 0 && owners.length > 0 && oldestMs > (cluster?.meta.createdAt ?? 0);
  const expiredMs = mayHaveExpired ? oldestMs : 0;
  const completeFromMs = Math.ceil(Math.max(search.completeFromMs, expiredMs) / 1_000) * 1_000;
  // Without the slack, `--since` with the retention's own length would get this notice.
  if (Math.max(search.completeFromMs, expiredMs - EXPIRY_SLACK_MS) <= (params.sinceMs ?? 0)) return;
  const time = new Date(completeFromMs).toISOString().replace('.000', '');
  const message = `the log is complete from ${time} on; earlier lines may be missing`;
  yield { kind: 'notice', taskId: '', nodeId: '', hostname: '', message, gap: { completeFromMs } };
}

function batchOf({ node, source, records, position = '', error }: NodeRun, isRemoved: boolean): FoundBatch {
  const { taskId, serviceId, serviceName, slot, revision, origin, secretIds } = source;
  const where = { taskId, nodeId: node.id, hostname: node.description.hostname };
  if (error !== undefined) return { kind: 'notice', ...where, message: error };
  const extra = { ...compact({ revision, oneOffOf: origin }), ...(isRemoved && { isRemoved, secretIds }) };
  return { kind: 'lines', ...where, serviceId, serviceName, slot, ...extra, records, position };
}

/** Reads the nodes, and collects what they say about their logs. A node's failure becomes a notice. */
class ClusterSearch {
  readonly notices: Extract<ServiceLogBatch, { kind: 'notice' }>[] = [];
  completeFromMs = 0;
  isFound = false;
  readonly #sources: LogSources;
  readonly #signal: AbortSignal;

  constructor(sources: LogSources, signal: AbortSignal) {
    this.#sources = sources;
    this.#signal = signal;
  }

  sourcesOf(node: ClusterNode, search: LogSearch): TimedSource<NodeRun>[] {
    const isOlder = !nodeSupports(node, 'keptLogs') && this.#sources.connectionOf(node.id) !== null;
    if (!isOlder) return [{ fromMs: 0, open: () => this.#readNode(node, search) }];
    if (search.owners.length > 0)
      this.#note(node, 'has an older swarmd, which keeps no logs of removed tasks', true);
    return search.tasks.map((source) => ({ fromMs: 0, open: () => this.#readTask(node, source, search) }));
  }

  #note({ id: nodeId, description: { hostname } }: ClusterNode, text: string, isGap: boolean): void {
    const message = `node ${hostname} ${text}`;
    this.notices.push({ kind: 'notice', taskId: '', nodeId, hostname, message, ...(isGap && { gap: {} }) });
  }

  async *#readNode(node: ClusterNode, search: LogSearch): AsyncGenerator<NodeRun[]> {
    try {
      const connection = this.#sources.connectionOf(node.id);
      if (connection === null) throw new SwarmdError('UNAVAILABLE', 'it is not connected');
      const stream = connection.openStream(SEARCH_LOGS_METHOD, search, { signal: this.#signal });
      stream.end();
      for await (const message of stream as AsyncIterable<SearchMessage>) {
        if (message.kind === 'runs') {
          yield message.runs.map((run) => ({ ...run, node }));
          continue;
        }
        this.isFound ||= message.isFound;
        if (message.completeFromMs > this.completeFromMs)
          this.completeFromMs = Math.min(message.completeFromMs, this.#sources.clock.nowMs());
      }
    } catch (error) {
      // Only a node that has some of the tasks is known to have lines.
      this.#note(node, `cannot be read: ${errorMessage(error)}`, search.tasks.length === 0);
    }
  }

  async *#readTask(node: ClusterNode, source: LogSource, search: LogSearch): AsyncGenerator<NodeRun[]> {
    const {
      tasks: _t,
      owners: _o,
      stacks: _s,
      tenures: _n,
      deletions: _d,
      contains: _c,
      untilMs: _u,
      ...selection
    } = search;
    const filter = lineFilter(search);
    const run = { node, source, records: [] };
    let position = '';
    try {
      const params = { ...selection, ref: source.taskId, follow: false };
      for await (const batch of serviceLogs(this.#sources, params, this.#signal)) {
        if (batch.kind === 'notice') yield [{ ...run, error: batch.message }];
        else {
          const records = filter(batch.records);
          if (records.length > 0) yield [{ ...run, records }];
          position = batch.position;
        }
      }
    } catch (error) {
      yield [{ ...run, error: errorMessage(error) }];
    }
    if (position !== '') yield [{ ...run, position }];
  }
}
