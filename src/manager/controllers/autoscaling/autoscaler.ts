/**
 * The autoscaler's driver: the leader polls the resource usage and the traffic of autoscaled services, and starts those
 * at zero when a router asks.
 *
 * Samples and their history are kept in memory for one term only, so a new leader observes a full window before it
 * scales down.
 * Invariants:
 * - Without autoscaled services there is no timer and no request.
 * - A node is queried for a few tasks at a time.
 * - Each scaling step is one log entry, computed from the latest version of the service.
 */
import type { Clock } from '../../../base/clock.ts';
import { errorMessage } from '../../../base/errors.ts';
import type { LogFields, Logger } from '../../../base/log.ts';
import type { Random } from '../../../base/random.ts';
import { clusterCaller } from '../../../model/access/caller.ts';
import type { AutoscaleView } from '../../../model/api.ts';
import { isAsleep, scaledResources, usesTraffic } from '../../../model/autoscale.ts';
import type { NodeId, ServiceId } from '../../../model/ids.ts';
import type { Service, Task } from '../../../model/objects.ts';
import { isActive, isServing, isUp } from '../../../model/task-state.ts';
import { withAdmission } from '../../admission/admission.ts';
import { commitLatest } from '../../calls/commit.ts';
import type { NodeApiContext } from '../../calls/context.ts';
import {
  decideAtZero,
  decideScale,
  SAMPLE_INTERVAL_MS,
  type SampleHistory,
  type Sample,
  type TaskUsage,
  TRAFFIC_INTERVAL_MS,
  type TrafficLoad,
  usageOf,
  withDecision,
} from '../../planning/orchestrator/autoscale.ts';
import { withinQuotas } from './within-quotas.ts';
import type { Action, Change, Proposer } from '../../state/actions.ts';
import type { StateView } from '../../state/view.ts';
import { Poll } from '../traffic/poll.ts';
import { TrafficSampler } from '../traffic/sampler.ts';
import { withAudit } from '../../records/audit/changes.ts';
import { requestStats } from '../../calls/node-stats.ts';

export interface AutoscalerDependencies {
  readonly view: StateView;
  readonly proposer: Proposer;
  readonly connectionOf: NodeApiContext['connectionOf'];
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
}

/** Tasks per stats request, to bound the load on the node's engine. */
const STATS_BATCH_SIZE = 16;

interface ServiceState {
  readonly history: SampleHistory;
  readonly view: AutoscaleView;
}

/** For this long after a request that could not start a service, polls try again, and its view shows the obstacle. */
const WANTED_MS = 60_000;

/** Scales services for one term of leadership. */
export class Autoscaler {
  readonly #dependencies: AutoscalerDependencies;
  /** The state of each autoscaled service; null before its first evaluation. */
  readonly #services = new Map<ServiceId, ServiceState | null>();
  /** Those of them that depend on traffic. */
  readonly #byTraffic = new Set<ServiceId>();
  /** When a request last waited for a service that is still at zero. */
  readonly #wantedMs = new Map<ServiceId, number>();
  readonly #waking = new Map<ServiceId, Promise<void>>();
  #samples: ReadonlyMap<string, Sample> = new Map();
  #usages: ReadonlyMap<ServiceId, readonly TaskUsage[]> = new Map();
  readonly #abort = new AbortController();
  readonly #sampler: TrafficSampler;
  readonly #usagePoll: Poll;
  readonly #trafficPoll: Poll;

  constructor(dependencies: AutoscalerDependencies) {
    this.#dependencies = dependencies;
    this.#sampler = new TrafficSampler(dependencies, 'worker.demand');
    this.#usagePoll = new Poll(dependencies.clock, SAMPLE_INTERVAL_MS, () => this.#pollUsage());
    this.#trafficPoll = new Poll(dependencies.clock, TRAFFIC_INTERVAL_MS, () => this.#pollTraffic());
    for (const service of dependencies.view.all('service')) this.#track(service.id, service);
    this.changed([]);
  }

  /** The change feed: call after each applied batch. */
  changed(changes: readonly Change[]): void {
    if (this.#abort.signal.aborted) return;
    for (const { table, id, after } of changes)
      if (table === 'service') this.#track(id as ServiceId, after as Service | null);
    this.#usagePoll.setActive(this.#services.size > 0);
    this.#trafficPoll.setActive(this.#byTraffic.size > 0);
  }

  /** The result of each service's last evaluation. Services that have not been evaluated are omitted. */
  views(): ReadonlyMap<ServiceId, AutoscaleView> {
    return new Map([...this.#services].flatMap(([id, known]) => (known === null ? [] : [[id, known.view]])));
  }

  /** Starts those of the services that are scaled to zero until a request. Never rejects: routers ask again. */
  async wake(ids: readonly ServiceId[]): Promise<void> {
    const { view, clock } = this.#dependencies;
    const started: Promise<void>[] = [];
    for (const id of ids) {
      const service = this.#byTraffic.has(id) ? view.get('service', id) : undefined;
      if (service === undefined || !isAsleep(service.spec) || this.#abort.signal.aborted) continue;
      this.#wantedMs.set(id, clock.monotonicMs());
      const waking = this.#waking.get(id) ?? this.#scale(id, null).finally(() => this.#waking.delete(id));
      this.#waking.set(id, waking);
      started.push(waking);
    }
    await Promise.all(started);
  }

  async stop(): Promise<void> {
    this.#abort.abort(new Error('no longer the leader'));
    await Promise.all([this.#usagePoll.stop(), this.#trafficPoll.stop(), ...this.#waking.values()]);
  }

  #track(id: ServiceId, service: Service | null): void {
    const config = service?.pendingDelete ? undefined : service?.spec.autoscale;
    if (config === undefined) this.#services.delete(id);
    else if (!this.#services.has(id)) this.#services.set(id, null);
    if (usesTraffic(config)) this.#byTraffic.add(id);
    else this.#byTraffic.delete(id);
    if (service === null || !isAsleep(service.spec)) this.#wantedMs.delete(id);
  }

  /** Never rejects. Services that depend on traffic are evaluated by the other poll, with the usage from this one. */
  async #pollUsage(): Promise<void> {
    const { view } = this.#dependencies;
    const before = this.#samples;
    const ids = [...this.#services.keys()].filter((id) => {
      const config = view.get('service', id)?.spec.autoscale;
      return scaledResources.some((resource) => config?.[resource] !== undefined);
    });
    const tasks = ids.map((id) => [...view.tasksOfService(id)]);
    this.#samples = await this.#sample(tasks.flat());
    this.#usages = new Map(ids.map((id, index) => [id, usageOf(tasks[index] ?? [], before, this.#samples)]));
    for (const id of ids) {
      if (this.#abort.signal.aborted) return;
      if (!this.#byTraffic.has(id)) await this.#scale(id, null);
    }
    if (this.#services.size === 0) this.#samples = new Map();
  }

  /** Never rejects. */
  async #pollTraffic(): Promise<void> {
    const { view } = this.#dependencies;
    const ids = [...this.#byTraffic];
    const awake = ids.filter((id) => {
      const service = view.get('service', id);
      return service !== undefined && !isAsleep(service.spec);
    });
    const samples = await this.#sampler.sample(awake, this.#abort.signal);
    for (const id of ids) {
      if (this.#abort.signal.aborted) return;
      const sample = samples.get(id);
      const hasServer = [...view.tasksOfService(id)].some(isServing);
      await this.#scale(
        id,
        sample === undefined ? null : { ...sample, rps: sample.requestsPerSecond, isServing: hasServer },
      );
    }
  }

  /** Samples the running tasks. A task for which no stats arrive keeps its previous sample. */
  async #sample(tasks: readonly Task[]): Promise<ReadonlyMap<string, Sample>> {
    const samples = new Map<string, Sample>();
    const running = tasks.filter((task) => isActive(task) && isUp(task));
    for (const { id } of running) {
      const last = this.#samples.get(id);
      if (last !== undefined) samples.set(id, last);
    }
    const byNode = Map.groupBy(running, ({ nodeId, spec }) => `${nodeId} ${spec.runtime}`);
    await Promise.all(Array.from(byNode.values(), (ofNode) => this.#sampleNode(ofNode, samples)));
    return samples;
  }

  /** Adds the stats of one node's tasks to `samples`, stopping at the first failed request. */
  async #sampleNode(tasks: readonly Task[], samples: Map<string, Sample>): Promise<void> {
    const { clock, log } = this.#dependencies;
    const nodeId = tasks[0]?.nodeId as NodeId;
    try {
      for (let start = 0; start < tasks.length; start += STATS_BATCH_SIZE) {
        const ids = tasks.slice(start, start + STATS_BATCH_SIZE).map(({ id }) => id);
        const response = await requestStats(this.#dependencies, nodeId, ids, this.#abort.signal);
        for (const stats of response) samples.set(stats.taskId, { stats, receivedMs: clock.monotonicMs() });
      }
    } catch (error) {
      log.debug('failed to get task stats from node', { node: nodeId, error: errorMessage(error) });
    }
  }

  /** Never rejects: a failure is retried at the next poll. */
  async #scale(id: ServiceId, traffic: TrafficLoad | null): Promise<void> {
    const { view, proposer, random, clock, log } = this.#dependencies;
    const context = withAdmission({
      caller: clusterCaller('autoscaler'),
      view,
      proposer,
      random,
      nowMs: () => clock.nowMs(),
    });
    const before = this.#services.get(id)?.history ?? null;
    const found: { known: ServiceState | null; change: LogFields | null } = { known: null, change: null };
    const build = (): readonly Action[] => {
      found.known = found.change = null;
      const service = view.get('service', id);
      const config = service?.spec.autoscale;
      if (service === undefined || config === undefined || service.pendingDelete) return [];
      const nowMs = clock.monotonicMs();
      const desired = isAsleep(service.spec)
        ? decideAtZero(nowMs - (this.#wantedMs.get(id) ?? -Infinity) < WANTED_MS, nowMs)
        : decideScale(service, config, this.#usages.get(id) ?? [], nowMs, before, traffic);
      const decision = withinQuotas(view, service, desired);
      found.known = decision;
      const object = withDecision(service, decision, clock.nowMs());
      if (object === service) return [];
      found.change = { service: service.spec.name, ...object.autoscaleStatus };
      return [{ kind: 'update', table: 'service', object, expect: service.meta.version }];
    };
    try {
      await commitLatest(withAudit(context, 'service.update'), build, this.#abort.signal);
      if (found.known !== null && this.#services.has(id)) this.#services.set(id, found.known);
      if (found.change !== null) log.info('service autoscaled', found.change);
    } catch (error) {
      if (this.#abort.signal.aborted) return;
      log.warn('failed to autoscale service', { service: id, error: errorMessage(error) });
    }
  }
}
