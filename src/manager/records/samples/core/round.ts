/** Builds the step of one round from the reports of the nodes. */
import type { ClusterNode, Task } from '../../../../model/objects.ts';
import { routeKey } from '../../../../model/routes/route.ts';
import { type NodeReport, UNKNOWN_USAGE, USAGE_WIDTH } from '../../../../model/samples/report.ts';
import type { StateView } from '../../../state/view.ts';
import type { Catalog } from './catalog.ts';
import { type Occurrences, stackOf } from './occurrences.ts';
import {
  byTable,
  DESCRIBED_MAX,
  MARKS_MAX,
  ROWS_MAX,
  routeId,
  type Series,
  seriesKey,
  type Step,
  TABLE_WIDTHS,
  type TableName,
} from './step.ts';
import { TableBuilder } from './table.ts';

/** A sum is unknown if a larger part of its tasks was not measured. */
const UNMEASURED_PART_MAX = 0.1;
export const CLUSTER_KEY = seriesKey('cluster', '');

/** The routes in the last report of each router. */
export type ServedRoutes = ReadonlyMap<string, readonly number[]>;

interface Group {
  readonly key: number;
  readonly sums: number[];
  tasks: number;
  unmeasured: number;
}

interface ServiceGroups {
  readonly name: string;
  readonly stack: string;
  readonly groups: readonly Group[];
}

export class Round {
  readonly served = new Map<string, readonly number[]>();
  readonly #view: StateView;
  readonly #catalog: Catalog;
  readonly #startMs: number;
  readonly #servedBefore: ServedRoutes;
  readonly #tables = byTable((name) => new TableBuilder(TABLE_WIDTHS[name]));
  readonly #groups = new Map<number, Group>();
  readonly #services = new Map<string, ServiceGroups>();
  /** By the name of a service, the keys of its routes; null until a route is reported. */
  readonly #routes = new Map<string, Map<string, number | null>>();
  readonly #unknownRoutes = new Set<number>();
  readonly #series: Series[] = [];
  readonly #cut = new Set<TableName>();
  #hasTraffic = false;
  /** The step with this round's measurements: its own once it is finished, or the one that it repeats. */
  #measured: Step | null = null;

  constructor(view: StateView, catalog: Catalog, startMs: number, servedBefore: ServedRoutes = new Map()) {
    this.#view = view;
    this.#catalog = catalog;
    this.#startMs = startMs;
    this.#servedBefore = servedBefore;
  }

  /** Takes the measurements of a finished round instead of reports. Restarts and deployments are still its own. */
  repeating(last: Round): this {
    this.#measured = last.#measured;
    return this;
  }

  /** `report` answers the request for `tasks`; null if the node did not answer. */
  addNode(node: ClusterNode, tasks: readonly Task[], report: NodeReport | null, isRouter = true): void {
    const own = this.#group(this.#key('node', node.id, '', () => ({ name: node.description.hostname })));
    // A node that answers and runs nothing uses nothing.
    if (report !== null && tasks.length === 0) own.sums.fill(0);
    for (const [index, task] of tasks.entries()) {
      const [usage, from] = report === null ? [UNKNOWN_USAGE, 0] : [report.usage, index * USAGE_WIDTH];
      const { name, stack, groups } = this.#serviceOf(task);
      const isMeasured = usage[from + 1] !== null;
      // A task that ended before it was read is missing from no sum.
      if (!isMeasured && this.#view.get('task', task.id)?.status.state !== 'running') continue;
      for (const group of [own, ...groups]) {
        group.tasks++;
        if (!isMeasured) group.unmeasured++;
        for (let column = 0; column < USAGE_WIDTH; column++) {
          const value = usage[from + column] ?? null;
          if (value !== null) group.sums[column] = (group.sums[column] || 0) + value;
        }
      }
      if (!this.#hasRoom('tasks')) continue;
      const key = this.#key('task', task.id, stack, () => ({
        name: `${name}.${task.slot === 0 ? node.description.hostname : task.slot}`,
        serviceId: task.serviceId,
        nodeId: node.id,
      }));
      this.#tables.tasks.add(key, usage, from);
    }
    if (isRouter) this.#addRoutes(node.id, report);
  }

  finish(occurrences: readonly Occurrences[]): Step {
    const { groups, restarts, routes } = this.#tables;
    for (const { key, sums, tasks, unmeasured } of this.#groups.values())
      if (this.#hasRoom('groups'))
        groups.add(key, unmeasured > tasks * UNMEASURED_PART_MAX ? UNKNOWN_USAGE : sums);
    for (const key of this.#unknownRoutes) routes.setUnknown(key);
    for (const { taskId, serviceId, nodeId, stack } of occurrences.flatMap((one) => one.restarts)) {
      const name = this.#view.get('service', serviceId)?.spec.name ?? serviceId;
      const keys = [
        CLUSTER_KEY,
        this.#key('service', serviceId, stack, () => ({ name, serviceId })),
        ...(stack === '' ? [] : [seriesKey('stack', stack)]),
        ...(nodeId === '' ? [] : [seriesKey('node', nodeId)]),
      ];
      const slot = this.#view.get('task', taskId)?.slot || taskId.slice(0, 12);
      if (this.#hasRoom('restarts'))
        keys.push(this.#key('task', taskId, stack, () => ({ name: `${name}.${slot}`, serviceId, nodeId })));
      for (const key of keys) restarts.add(key, [1]);
    }
    const step: Step = {
      tier: 0,
      startMs: this.#startMs,
      logIndex: this.#view.index,
      ...(occurrences[0] && { firstLogIndex: occurrences[0].logIndex }),
      tables: byTable((name) => this.#tables[name].build()),
      weights: byTable((name) => (name !== 'routes' || this.#hasTraffic ? 1 : 0)),
      cut: [...this.#cut],
      series: this.#series,
      marks: occurrences.flatMap(({ marks }) => marks).slice(-MARKS_MAX),
    };
    const { tables, weights, cut } = (this.#measured ??= step);
    return {
      ...step,
      tables: { ...tables, restarts: step.tables.restarts },
      weights,
      cut: [...new Set([...cut, ...step.cut])],
    };
  }

  #addRoutes(nodeId: string, report: NodeReport | null): void {
    const keys: number[] = [];
    for (const [service, route, rates] of report?.routes ?? []) {
      const key = this.#routeKey(service, route);
      if (key === null || !(this.#tables.routes.has(key) || this.#hasRoom('routes'))) continue;
      this.#tables.routes.add(key, rates);
      keys.push(key);
    }
    if (report !== null && report.routes !== null) {
      this.served.set(nodeId, keys);
      this.#hasTraffic = true;
    }
    if (report?.hasMoreRoutes === true) this.#cut.add('routes');
    // Without this router, the routes that it served last time would seem to have lost their traffic.
    const before = this.served.has(nodeId) ? undefined : this.#servedBefore.get(nodeId);
    if (before === undefined) return;
    for (const key of before) this.#unknownRoutes.add(key);
    this.served.set(nodeId, before);
  }

  /** Null unless the service has that route, so a node cannot invent series. */
  #routeKey(name: string, route: string): number | null {
    const known = this.#routes.get(name)?.get(route);
    if (known !== undefined && known !== null) return known;
    const service = this.#view.byName('service', name);
    if (service === undefined) return null;
    const routes = this.#routes.getOrInsertComputed(
      name,
      () => new Map(service.spec.routes?.map((one) => [routeKey(one), null])),
    );
    if (!routes.has(route)) return null;
    const { id: serviceId, spec } = service;
    const key = this.#key('route', routeId(serviceId, route), stackOf(spec), () => ({ name: '', serviceId }));
    routes.set(route, key);
    return key;
  }

  #serviceOf({ serviceId, serviceAnnotations }: Task): ServiceGroups {
    return this.#services.getOrInsertComputed(serviceId, () => {
      const spec = this.#view.get('service', serviceId)?.spec ?? serviceAnnotations;
      const [name, stack] = [spec.name, stackOf(spec)];
      const keys = [CLUSTER_KEY, this.#key('service', serviceId, stack, () => ({ name, serviceId }))];
      if (stack !== '') keys.push(seriesKey('stack', stack));
      return { name, stack, groups: keys.map((key) => this.#group(key)) };
    });
  }

  #group(key: number): Group {
    return this.#groups.getOrInsertComputed(key, () => ({
      key,
      sums: [NaN, NaN, NaN, NaN],
      tasks: 0,
      unmeasured: 0,
    }));
  }

  #hasRoom(name: TableName): boolean {
    if (this.#tables[name].size < ROWS_MAX) return true;
    this.#cut.add(name);
    return false;
  }

  /** The key of a series, which this step describes if necessary. Past the limit, a later step does. */
  #key(
    kind: Series['kind'],
    id: string,
    stack: string,
    describe: () => Pick<Series, 'name'> & Partial<Series>,
  ): number {
    const entry = this.#catalog.get(kind, id);
    if (this.#catalog.lacks(entry, stack, this.#startMs) && this.#series.length < DESCRIBED_MAX)
      this.#series.push({ kind, id, stack, serviceId: '', nodeId: '', ...describe() });
    return entry?.key ?? seriesKey(kind, id);
  }
}
