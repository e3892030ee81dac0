/** A leader's frameworks over a log in memory: the real control loop, API methods and driver, on a manual clock. */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { ManualClock } from './fakes/manual-clock.ts';
import type { SwarmdError } from '../../src/base/errors.ts';
import { SUPPORTED_FEATURE_LEVEL } from '../../src/base/feature-level.ts';
import { runMethod } from '../../src/manager/api/methods.ts';
import { ControlLoop } from '../../src/manager/planning/control-loop.ts';
import { planners } from '../../src/manager/planning/planners.ts';
import { FrameworkLeader, type Subscription } from '../../src/manager/controllers/frameworks/leader.ts';
import { subscribe } from '../../src/manager/controllers/frameworks/subscribe.ts';
import { type Caller, LOCAL_ADMIN } from '../../src/model/access/caller.ts';
import type { ApiResult, LeaderMethod } from '../../src/model/api.ts';
import { defaultClusterSpec } from '../../src/model/defaults.ts';
import type {
  FrameworkEvent,
  Launch,
  LaunchStatus,
  Offer,
  StreamRef,
} from '../../src/model/frameworks/api.ts';
import type { ClusterId, NodeId } from '../../src/model/ids.ts';
import { NEW_META } from '../../src/model/meta.ts';
import type { ClusterNode, Task, TaskStatus } from '../../src/model/objects.ts';
import { aNode } from './fixtures/builders.ts';
import { apiContext, type LogLine, MemoryLog, recordingLogger } from './fixtures/manager.ts';
import type { FrameworkContext } from '../../src/manager/controllers/frameworks/access.ts';

const STEP_MS = 30_000;

export function aLaunch(name: string, cpus = 1, task: Launch['task'] = {}): Launch {
  return {
    name,
    task: { container: { image: 'alpine' }, resources: { reservations: { nanoCpus: cpus * 1e9 } }, ...task },
  };
}

export class FrameworkBed {
  readonly log = new MemoryLog();
  readonly store = this.log.store;
  readonly clock = new ManualClock(this.log.nowMs);
  context!: FrameworkContext & { readonly frameworks: FrameworkLeader };
  #loop!: ControlLoop;
  readonly #lines: LogLine[] = [];

  /** The nodes are `n1` and so on, with 4 CPUs each. */
  constructor(nodes = 1, featureLevel = SUPPORTED_FEATURE_LEVEL) {
    const cluster = {
      id: 'cluster' as ClusterId,
      meta: NEW_META,
      spec: defaultClusterSpec,
      rootCertificatePem: '',
      rootKeyPem: '',
      joinSecrets: { manager: '', worker: '' },
      blockedNodes: [],
      featureLevel,
    };
    this.log.apply([{ kind: 'create', table: 'cluster', object: cluster }]);
    for (let n = 1; n <= nodes; n++)
      this.log.apply([{ kind: 'create', table: 'node', object: aNode(`n${n}`) }]);
    this.#lead();
  }

  #lead(): void {
    const { clock, store } = this;
    const log = recordingLogger(this.#lines);
    const base = apiContext(this.log);
    const frameworks = new FrameworkLeader(base, { clock, log });
    this.context = { ...base, frameworks };
    const onPlanned = (index: number): void => frameworks.planned(index);
    this.#loop = new ControlLoop({
      ...base,
      store,
      planners,
      clock,
      log,
      logClock: null,
      onPlanned,
    });
    this.log.onApplied = (changes) => {
      frameworks.changed(changes);
      this.#loop.wake();
    };
    this.#loop.start();
  }

  async stop(): Promise<void> {
    await this.context.frameworks.stop();
    await this.#loop.stop();
    this.store.forgetDerived();
    assert.deepEqual(
      this.#lines.filter(({ level }) => level === 'error' || level === 'warn'),
      [],
    );
  }

  async failOver(): Promise<void> {
    await this.stop();
    this.#lead();
    await this.settle();
  }

  /** Runs until nothing more is written. No time passes. */
  async settle(): Promise<void> {
    for (let quiet = 0; quiet < 4;) {
      const { index } = this.store;
      this.clock.advance(0);
      await setImmediate();
      quiet = index === this.store.index ? quiet + 1 : 0;
    }
  }

  async pass(ms: number): Promise<void> {
    // In steps, between which the streams are read.
    for (let left = ms; left > 0; left -= STEP_MS) {
      this.log.nowMs += Math.min(left, STEP_MS);
      this.clock.advance(Math.min(left, STEP_MS));
      await setImmediate();
    }
    await this.settle();
  }

  async call<M extends LeaderMethod>(method: M, params: object, caller = LOCAL_ADMIN): Promise<ApiResult<M>> {
    const result = await runMethod({ ...this.context, caller }, method, params, new AbortController().signal);
    await this.settle();
    return result as ApiResult<M>;
  }

  /** Opens a stream, and reads it. */
  async subscribe(params: object = { name: 'f' }, caller = LOCAL_ADMIN): Promise<TestFramework> {
    const framework = new TestFramework(this, await subscribe({ ...this.context, caller }, params), caller);
    await this.settle();
    return framework;
  }

  tasksOf(service: string): Task[] {
    return [...this.store.all('task')].filter(
      ({ serviceAnnotations }) => serviceAnnotations.name === service,
    );
  }

  /** Reports a status of the service's only task, as its worker would. */
  async report(service: string, state: TaskStatus['state'], more: Partial<TaskStatus> = {}): Promise<void> {
    const [task, ...others] = this.tasksOf(service);
    assert.ok(task !== undefined && others.length === 0, `${service} has one task`);
    const status = { state, at: this.log.nowMs, message: '', error: '', ...more };
    this.log.apply([{ kind: 'report-task', id: task.id, nodeId: task.nodeId as NodeId, status }]);
    await this.settle();
  }

  async changeNode(id: string, change: (node: ClusterNode) => Partial<ClusterNode>): Promise<void> {
    const node = this.store.get('node', id) ?? assert.fail(id);
    this.log.apply([
      { kind: 'update', table: 'node', object: { ...node, ...change(node) }, expect: node.meta.version },
    ]);
    await this.settle();
  }
}

export class TestFramework {
  readonly events: FrameworkEvent[] = [];
  /** The offers that it has neither answered nor lost. */
  readonly offers = new Map<string, Offer>();
  readonly subscription: Subscription;
  ref: StreamRef = { frameworkId: '', streamId: '' };
  ended: SwarmdError | null = null;
  readonly #bed: FrameworkBed;
  readonly #caller: Caller;
  readonly #statuses: LaunchStatus[] = [];

  constructor(bed: FrameworkBed, subscription: Subscription, caller: Caller) {
    this.#bed = bed;
    this.#caller = caller;
    this.subscription = subscription;
    this.#read().catch((error: SwarmdError) => {
      this.ended = error;
    });
  }

  async #read(): Promise<never> {
    for (;;) {
      const event = await this.subscription.next();
      this.events.push(event);
      if (event.kind === 'subscribed')
        this.ref = { frameworkId: event.frameworkId, streamId: event.streamId };
      else if (event.kind === 'status') this.#statuses.push(event.status);
      else if (event.kind === 'rescind') this.offers.delete(event.offerId);
      else if (event.kind === 'offers') for (const offer of event.offers) this.offers.set(offer.id, offer);
    }
  }

  get offeredCpus(): number {
    return this.offers.values().reduce((sum, { resources }) => sum + resources.nanoCpus / 1e9, 0);
  }

  async call(verb: string, params: object = {}): Promise<void> {
    await this.#bed.call(`framework.${verb}` as LeaderMethod, { ...this.ref, ...params }, this.#caller);
  }

  /** Accepts its offers of a node; the rest is offered again at once. Returns their ids. */
  async accept(launches: readonly unknown[], node = 'n1'): Promise<string[]> {
    const offerIds = [...this.offers.values()].filter(({ nodeId }) => nodeId === node).map(({ id }) => id);
    for (const id of offerIds) this.offers.delete(id);
    await this.call('accept', { offerIds, launches, refuseMs: 0 });
    return offerIds;
  }

  /** The statuses since the last call. */
  take(): LaunchStatus[] {
    return this.#statuses.splice(0);
  }

  /** Acknowledges statuses until none comes, and returns each as `NAME STATE [REASON]`. */
  async drain(): Promise<string[]> {
    const statuses = this.take();
    if (statuses.length === 0) return [];
    await this.call('acknowledge', { uuids: statuses.flatMap(({ uuid }) => uuid ?? []) });
    return [...statuses.map(statusText), ...(await this.drain())];
  }
}

export function statusText({ name, state, reason = '' }: LaunchStatus): string {
  return `${name} ${state} ${reason}`.trim();
}

/** A bed that stops with the test. */
export function bedOf(t: TestContext, nodes = 1, featureLevel = SUPPORTED_FEATURE_LEVEL): FrameworkBed {
  const bed = new FrameworkBed(nodes, featureLevel);
  t.after(() => bed.stop());
  return bed;
}
