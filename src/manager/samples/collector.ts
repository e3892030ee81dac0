/** Asks the nodes for their samples, with one call to each node in a round. It lives for one term of leadership. */
import { type Clock, sleep } from '../../base/clock.ts';
import { errorMessage, SwarmdError } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import type { NodeId, TaskId } from '../../model/ids.ts';
import type { ClusterNode } from '../../model/objects.ts';
import { TaskReadings } from '../../model/samples/readings.ts';
import {
  type NodeReport,
  parseReport,
  REPORT_ROWS_MAX,
  SAMPLE_METHOD,
  type SampleRequest,
} from '../../model/samples/report.ts';
import type { NodeApiContext } from '../api/context.ts';
import { requestStats } from '../api/stats.ts';
import { routerCheck } from '../dispatcher/core/routers.ts';
import type { StateView } from '../state/view.ts';
import type { Catalog } from './core/catalog.ts';
import { Round, type ServedRoutes } from './core/round.ts';

export interface CollectorDependencies {
  readonly view: StateView;
  readonly catalog: Catalog;
  readonly connectionOf: NodeApiContext['connectionOf'];
  readonly clock: Clock;
  readonly log: Logger;
}

const TIMEOUT_MS = 7_000;
/** Nodes are asked in bursts, so that their answers do not arrive all at once. */
const BURST_NODES = 100;
const BURST_PAUSE_MS = 100;
/** The most rows of routes in a round. The routers that had traffic in the previous one share them. */
export const ROUTE_ROWS_MAX = 50_000;
/** Tasks per request to a worker of 0.1.0, which reads them all at once. */
const STATS_BATCH_SIZE = 16;

export class Collector {
  readonly #dependencies: CollectorDependencies;
  #served: ServedRoutes = new Map();
  /** The readings of workers that only serve counters. An upgrade brings a new connection. */
  readonly #older = new WeakMap<object, TaskReadings>();

  constructor(dependencies: CollectorDependencies) {
    this.#dependencies = dependencies;
  }

  /** Rejects only if the signal aborts. */
  async collect(startMs: number, signal: AbortSignal): Promise<Round> {
    const { view, catalog, clock } = this.#dependencies;
    const round = new Round(view, catalog, startMs, this.#served);
    const hasRoutes = [...view.all('service')].some(({ spec }) => (spec.routes?.length ?? 0) > 0);
    const isRouter = routerCheck(view);
    const busyRouters = [...this.#served.values()].filter((keys) => keys.length > 0).length;
    const routers = this.#served.size === 0 ? view.count('node') : busyRouters;
    const routesMax = Math.min(REPORT_ROWS_MAX, Math.ceil(ROUTE_ROWS_MAX / routers));
    const nodes = [...view.all('node')].filter(({ status }) => status.state !== 'down');
    const asked: Promise<void>[] = [];
    for (const [index, node] of nodes.entries()) {
      if (index > 0 && index % BURST_NODES === 0) await sleep(clock, BURST_PAUSE_MS, signal);
      asked.push(this.#add(round, node, hasRoutes && isRouter(node) ? routesMax : 0, signal));
    }
    await Promise.all(asked);
    signal.throwIfAborted();
    this.#served = round.served;
    return round;
  }

  async #add(round: Round, node: ClusterNode, routesMax: number, signal: AbortSignal): Promise<void> {
    const { view, log } = this.#dependencies;
    const running = [...view.tasksOfNode(node.id)].filter(({ status }) => status.state === 'running');
    const tasks = running.slice(0, REPORT_ROWS_MAX);
    let report: NodeReport | null = null;
    try {
      report = await this.#ask(node.id, { taskIds: tasks.map(({ id }) => id), routesMax }, signal);
    } catch (error) {
      log.debug('failed to get samples from node', { node: node.id, error: errorMessage(error) });
    }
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
