/** Asks the nodes for their samples, with at most one call to each node in a round. It lives for one term of leadership. */
import { type Clock, sleep } from '../../../base/clock.ts';
import { errorMessage, SwarmdError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import type { NodeId, TaskId } from '../../../model/ids.ts';
import type { ClusterNode } from '../../../model/objects.ts';
import { TaskReadings } from '../../../model/samples/readings.ts';
import {
  type NodeReport,
  parseReport,
  REPORT_ROWS_MAX,
  SAMPLE_METHOD,
  type SampleRequest,
} from '../../../model/samples/report.ts';
import type { NodeApiContext } from '../../calls/context.ts';
import type { StateView } from '../../state/view.ts';
import type { Catalog } from './core/catalog.ts';
import { Round, type ServedRoutes } from './core/round.ts';
import { requestStats } from '../../calls/node-stats.ts';
import { routerCheck } from '../../state/ingress-nodes.ts';

export interface CollectorDependencies {
  readonly view: StateView;
  readonly catalog: Catalog;
  readonly connectionOf: NodeApiContext['connectionOf'];
  readonly clock: Clock;
  readonly log: Logger;
}

const TIMEOUT_MS = 7_000;
/** Nodes are asked in bursts, so that their answers do not arrive all at once. */
const BURST_NODES = 200;
const BURST_PAUSE_MS = 100;
/** The most rows of routes in a round. The routers that had traffic in the previous one share them. */
export const ROUTE_ROWS_MAX = 50_000;
/** A call costs the leader more than the rows of its answer. With more nodes than this, they take turns. */
export const CALLS_PER_ROUND = 250;
export const TURNS_MAX = 4;
/** A round reads every task. For each this many tasks, one more round only repeats the last, within {@link TURNS_MAX}. */
export const TASKS_PER_ROUND = 25_000;
/** Tasks per request to a worker of 0.1.0, which reads them all at once. */
const STATS_BATCH_SIZE = 16;

interface Answered {
  readonly request: SampleRequest;
  readonly report: NodeReport;
}

export class Collector {
  readonly #dependencies: CollectorDependencies;
  #served: ServedRoutes = new Map();
  #answers = new Map<NodeId, Answered>();
  #rounds = 0;
  #last: Round | null = null;
  #repeats = 0;
  /** The readings of workers that only serve counters. An upgrade brings a new connection. */
  readonly #older = new WeakMap<object, TaskReadings>();

  constructor(dependencies: CollectorDependencies) {
    this.#dependencies = dependencies;
  }

  /** Rejects only if the signal aborts. */
  async collect(startMs: number, signal: AbortSignal): Promise<Round> {
    const { view, catalog, clock } = this.#dependencies;
    const round = new Round(view, catalog, startMs, this.#served);
    const stride = Math.min(TURNS_MAX, Math.max(1, Math.ceil(view.count('task') / TASKS_PER_ROUND)));
    if (this.#last !== null && ++this.#repeats < stride) return round.repeating(this.#last);
    this.#repeats = 0;
    const hasRoutes = [...view.all('service')].some(({ spec }) => (spec.routes?.length ?? 0) > 0);
    const isRouter = routerCheck(view);
    const busyRouters = [...this.#served.values()].filter((keys) => keys.length > 0).length;
    const routers = this.#served.size === 0 ? view.count('node') : busyRouters;
    const routesMax = Math.min(REPORT_ROWS_MAX, Math.ceil(ROUTE_ROWS_MAX / routers));
    const nodes = [...view.all('node')].filter(({ status }) => status.state !== 'down');
    const turns = Math.min(Math.floor(TURNS_MAX / stride), Math.ceil(nodes.length / CALLS_PER_ROUND));
    const turn = this.#rounds++ % turns;
    const answers = this.#answers;
    this.#answers = new Map();
    const asked: Promise<void>[] = [];
    for (const [index, node] of nodes.entries()) {
      if (index > 0 && index % BURST_NODES === 0) await sleep(clock, BURST_PAUSE_MS, signal);
      const last = index % turns === turn ? undefined : answers.get(node.id);
      asked.push(this.#add(round, node, hasRoutes && isRouter(node) ? routesMax : 0, last, signal));
    }
    await Promise.all(asked);
    signal.throwIfAborted();
    this.#served = round.served;
    this.#last = stride > 1 ? round : null;
    return round;
  }

  /** `last` is repeated unless the node's tasks have changed. */
  async #add(
    round: Round,
    node: ClusterNode,
    routesMax: number,
    last: Answered | undefined,
    signal: AbortSignal,
  ): Promise<void> {
    const { view, log } = this.#dependencies;
    const running = [...view.tasksOfNode(node.id)].filter(({ status }) => status.state === 'running');
    const tasks = running.slice(0, REPORT_ROWS_MAX);
    const request = { taskIds: tasks.map(({ id }) => id), routesMax };
    const isSame =
      last?.request.taskIds.length === tasks.length &&
      last.request.taskIds.every((id, index) => id === request.taskIds[index]) &&
      this.#dependencies.connectionOf(node.id) !== null;
    let report = isSame ? last.report : null;
    try {
      report ??= await this.#ask(node.id, request, signal);
    } catch (error) {
      log.debug('failed to get samples from node', { node: node.id, error: errorMessage(error) });
    }
    if (report !== null) this.#answers.set(node.id, { request, report });
    round.addNode(node, tasks, report, routesMax > 0);
  }

  async #ask(nodeId: NodeId, request: SampleRequest, signal: AbortSignal): Promise<NodeReport | null> {
    const connection = this.#dependencies.connectionOf(nodeId);
    if (connection === null) return null;
    if (request.taskIds.length + request.routesMax === 0)
      return { usage: [], routes: null, hasMoreRoutes: false };
    if (!this.#older.has(connection)) {
      try {
        return parseReport(
          await connection.call(SAMPLE_METHOD, request, { signal, timeoutMs: TIMEOUT_MS }),
          request,
        );
      } catch (error) {
        // That is how a node answers a call that it does not know.
        if (!(error instanceof SwarmdError && error.code === 'INVALID_ARGUMENT')) throw error;
      }
    }
    const readings = this.#older.getOrInsertComputed(connection, () => new TaskReadings());
    await this.#readCounters(nodeId, readings, readings.due(request.taskIds), signal);
    return { usage: readings.usageOf(request.taskIds), routes: null, hasMoreRoutes: false };
  }

  async #readCounters(
    nodeId: NodeId,
    readings: TaskReadings,
    due: TaskId[],
    signal: AbortSignal,
  ): Promise<void> {
    const { clock } = this.#dependencies;
    const untilMs = clock.monotonicMs() + TIMEOUT_MS;
    while (due.length > 0 && clock.monotonicMs() < untilMs) {
      const ids = due.splice(0, STATS_BATCH_SIZE);
      const stats = await requestStats(this.#dependencies, nodeId, ids, signal);
      const atMs = clock.monotonicMs();
      for (const id of ids) {
        const counters = stats.find(({ taskId }) => taskId === id);
        readings.record(id, counters && { counters, atMs });
      }
    }
  }
}
