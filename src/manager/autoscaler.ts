/**
 * The autoscaler's driver: the leader polls the resource usage of the tasks of autoscaled services.
 *
 * Samples and their history are kept in memory for one term only, so a new leader observes a full window before it
 * scales down.
 * Invariants:
 * - Without autoscaled services there is no timer and no request.
 * - A node is queried for a few tasks at a time.
 * - Each scaling step is one log entry, computed from the latest version of the service.
 */
import type { Clock, Timer } from '../base/clock.ts';
import { errorMessage } from '../base/errors.ts';
import type { LogFields, Logger } from '../base/log.ts';
import type { Random } from '../base/random.ts';
import { clusterCaller } from '../model/access/caller.ts';
import type { AutoscaleView } from '../model/api.ts';
import type { NodeId, ServiceId } from '../model/ids.ts';
import type { Service, Task } from '../model/objects.ts';
import { withAdmission } from './admission/admission.ts';
import { commitLatest } from './api/commit.ts';
import type { NodeApiContext } from './api/context.ts';
import { requestStats } from './api/stats.ts';
import {
  decideScale,
  SAMPLE_INTERVAL_MS,
  type SampleHistory,
  type Sample,
  type TaskUsage,
  usageOf,
  withDecision,
} from './orchestrator/autoscale.ts';
import { isActive, isUp } from './orchestrator/slots.ts';
import { withinQuotas } from './quotas/scaling.ts';
import type { Action, Change, Proposer } from './state/actions.ts';
import type { StateView } from './state/view.ts';
import { withAudit } from './audit/changes.ts';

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

/** Scales services for one term of leadership. */
export class Autoscaler {
  readonly #dependencies: AutoscalerDependencies;
  /** The state of each autoscaled service; null before its first evaluation. */
  readonly #services = new Map<ServiceId, ServiceState | null>();
  #samples: ReadonlyMap<string, Sample> = new Map();
  readonly #abort = new AbortController();
  #timer: Timer | null = null;
  #polling: Promise<void> | null = null;

  constructor(dependencies: AutoscalerDependencies) {
    this.#dependencies = dependencies;
    for (const service of dependencies.view.all('service')) this.#track(service.id, service);
    this.#schedulePoll(0);
  }

  /** The change feed: call after each applied batch. */
  changed(changes: readonly Change[]): void {
    const before = this.#services.size;
    for (const { table, id, after } of changes)
      if (table === 'service') this.#track(id as ServiceId, after as Service | null);
    if (this.#services.size === 0) this.#timer?.cancel();
    else if (before === 0) this.#schedulePoll(0);
  }

  /** The result of each service's last evaluation. Services that have not been evaluated are omitted. */
  views(): ReadonlyMap<ServiceId, AutoscaleView> {
    return new Map([...this.#services].flatMap(([id, known]) => (known === null ? [] : [[id, known.view]])));
  }

  async stop(): Promise<void> {
    this.#abort.abort(new Error('no longer the leader'));
    this.#timer?.cancel();
    await this.#polling;
  }

  #track(id: ServiceId, service: Service | null): void {
    if (service?.spec.autoscale === undefined || service.pendingDelete) this.#services.delete(id);
    else if (!this.#services.has(id)) this.#services.set(id, null);
  }

  #schedulePoll(delayMs: number): void {
    if (this.#services.size === 0 || this.#polling !== null || this.#abort.signal.aborted) return;
    const { clock } = this.#dependencies;
    this.#timer?.cancel();
    this.#timer = clock.setTimer(delayMs, () => {
      const nextMs = clock.monotonicMs() + SAMPLE_INTERVAL_MS;
      this.#polling = this.#poll().finally(() => {
        this.#polling = null;
        this.#schedulePoll(Math.max(0, nextMs - clock.monotonicMs()));
      });
    });
  }

  /** Never rejects. */
  async #poll(): Promise<void> {
    const { view } = this.#dependencies;
    const before = this.#samples;
    const tasks = new Map([...this.#services.keys()].map((id) => [id, [...view.tasksOfService(id)]]));
    this.#samples = await this.#sample([...tasks.values()].flat());
    for (const [id, itsTasks] of tasks) {
      if (this.#abort.signal.aborted) return;
      await this.#scale(id, usageOf(itsTasks, before, this.#samples));
    }
    if (this.#services.size === 0) this.#samples = new Map();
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
  async #scale(id: ServiceId, usages: readonly TaskUsage[]): Promise<void> {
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
      const desired = decideScale(service, config, usages, clock.monotonicMs(), before);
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
