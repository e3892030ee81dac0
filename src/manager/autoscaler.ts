/**
 * The leader's looks at what tasks use, for services that find their number of tasks by it.
 *
 * Data owned: the last figures of such tasks, and the looks of this term. Nothing of it is state: a new leader looks for as
 * long as a service wants before it takes tasks away.
 * Invariants: without such services there is no timer, and no node is asked; a node is asked for a few tasks at a time; a change
 * is made of the service as it is then, by one entry of the log.
 */
import type { Clock, Timer } from '../base/clock.ts';
import { errorMessage } from '../base/errors.ts';
import type { LogFields, Logger } from '../base/log.ts';
import type { Random } from '../base/random.ts';
import type { AutoscaleView } from '../model/api.ts';
import type { NodeId, ServiceId } from '../model/ids.ts';
import type { Service, Task } from '../model/objects.ts';
import { commitLatest } from './api/commit.ts';
import type { NodeApiContext } from './api/nodes.ts';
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
import type { Action, Change, Proposer } from './state/actions.ts';
import type { StateView } from './state/view.ts';

export interface AutoscalerDependencies {
  readonly view: StateView;
  readonly proposer: Proposer;
  readonly connectionOf: NodeApiContext['connectionOf'];
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
}

/** Tasks that a node is asked about at once: its engine has other things to do. */
const ASKED_AT_ONCE = 16;

interface Known {
  readonly looks: SampleHistory;
  readonly view: AutoscaleView;
}

/** Scales services for one term of leadership. */
export class Autoscaler {
  readonly #dependencies: AutoscalerDependencies;
  /** What is known of each service that scales itself; null before the first look. */
  readonly #services = new Map<ServiceId, Known | null>();
  #samples: ReadonlyMap<string, Sample> = new Map();
  readonly #abort = new AbortController();
  #timer: Timer | null = null;
  #looking: Promise<void> | null = null;

  constructor(dependencies: AutoscalerDependencies) {
    this.#dependencies = dependencies;
    for (const service of dependencies.view.all('service')) this.#bind(service.id, service);
    this.#lookIn(0);
  }

  /** The change feed: call after each applied batch. */
  changed(changes: readonly Change[]): void {
    const before = this.#services.size;
    for (const { table, id, after } of changes)
      if (table === 'service') this.#bind(id as ServiceId, after as Service | null);
    if (this.#services.size === 0) this.#timer?.cancel();
    else if (before === 0) this.#lookIn(0);
  }

  /** How services stood at the last look; without those that there was none at. */
  views(): ReadonlyMap<ServiceId, AutoscaleView> {
    return new Map([...this.#services].flatMap(([id, known]) => (known === null ? [] : [[id, known.view]])));
  }

  async stop(): Promise<void> {
    this.#abort.abort(new Error('no longer the leader'));
    this.#timer?.cancel();
    await this.#looking;
  }

  #bind(id: ServiceId, service: Service | null): void {
    if (service?.spec.autoscale === undefined || service.pendingDelete) this.#services.delete(id);
    else if (!this.#services.has(id)) this.#services.set(id, null);
  }

  #lookIn(delayMs: number): void {
    if (this.#services.size === 0 || this.#looking !== null || this.#abort.signal.aborted) return;
    const { clock } = this.#dependencies;
    this.#timer?.cancel();
    this.#timer = clock.setTimer(delayMs, () => {
      const nextMs = clock.monotonicMs() + SAMPLE_INTERVAL_MS;
      this.#looking = this.#look().finally(() => {
        this.#looking = null;
        this.#lookIn(Math.max(0, nextMs - clock.monotonicMs()));
      });
    });
  }

  /** Never rejects. */
  async #look(): Promise<void> {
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

  /** Figures of the tasks that do their work; the last ones of those that say none now. */
  async #sample(tasks: readonly Task[]): Promise<ReadonlyMap<string, Sample>> {
    const samples = new Map<string, Sample>();
    const asked = tasks.filter((task) => isActive(task) && isUp(task));
    for (const { id } of asked) {
      const last = this.#samples.get(id);
      if (last !== undefined) samples.set(id, last);
    }
    const byNode = Map.groupBy(asked, ({ nodeId, spec }) => `${nodeId} ${spec.runtime}`);
    await Promise.all(Array.from(byNode.values(), (ofNode) => this.#ask(ofNode, samples)));
    return samples;
  }

  /** Adds what the node of the tasks says of them, until it says nothing. */
  async #ask(tasks: readonly Task[], samples: Map<string, Sample>): Promise<void> {
    const { clock, log } = this.#dependencies;
    const nodeId = tasks[0]?.nodeId as NodeId;
    try {
      for (let start = 0; start < tasks.length; start += ASKED_AT_ONCE) {
        const ids = tasks.slice(start, start + ASKED_AT_ONCE).map(({ id }) => id);
        const answer = await requestStats(this.#dependencies, nodeId, ids, this.#abort.signal);
        for (const stats of answer) samples.set(stats.taskId, { stats, heardMs: clock.monotonicMs() });
      }
    } catch (error) {
      log.debug('a node does not say what its tasks use', { node: nodeId, error: errorMessage(error) });
    }
  }

  /** Never rejects: what fails is tried again at the next look. */
  async #scale(id: ServiceId, uses: readonly TaskUsage[]): Promise<void> {
    const { view, proposer, random, clock, log } = this.#dependencies;
    const context = { view, proposer, random, nowMs: () => clock.nowMs() };
    const before = this.#services.get(id)?.looks ?? null;
    const found: { known: Known | null; change: LogFields | null } = { known: null, change: null };
    const build = (): readonly Action[] => {
      found.known = found.change = null;
      const service = view.get('service', id);
      const config = service?.spec.autoscale;
      if (service === undefined || config === undefined || service.pendingDelete) return [];
      const judgement = decideScale(service, config, uses, clock.monotonicMs(), before);
      found.known = judgement;
      const object = withDecision(service, judgement, clock.nowMs());
      if (object === service) return [];
      found.change = { service: service.spec.name, ...object.autoscaleStatus };
      return [{ kind: 'update', table: 'service', object, expect: service.meta.version }];
    };
    try {
      await commitLatest(context, build, this.#abort.signal);
      if (found.known !== null && this.#services.has(id)) this.#services.set(id, found.known);
      if (found.change !== null) log.info('a service was scaled by what its tasks use', found.change);
    } catch (error) {
      if (this.#abort.signal.aborted) return;
      log.warn('a service could not be scaled', { service: id, error: errorMessage(error) });
    }
  }
}
