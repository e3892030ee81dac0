/** Identity, update limits, budgets and restart delays hold on real managers and agents whose leader is killed half-way. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { WORKLOADS_LEVEL } from '../../src/base/feature-level.ts';
import type { NodeView, ServiceView } from '../../src/model/api.ts';
import {
  defaultRestartPolicy,
  defaultServiceSpec,
  defaultTaskSpec,
  defaultUpdateConfig,
} from '../../src/model/defaults.ts';
import type { Task } from '../../src/model/objects.ts';
import type { ServiceSpec } from '../../src/model/spec.ts';
import { FailoverCluster } from './failover-cluster.ts';

const SEEDS = [1, 2];
const container = { ...defaultTaskSpec.container, command: ['run'] };
const base: ServiceSpec = {
  ...defaultServiceSpec,
  name: 'db',
  mode: { kind: 'replicated', replicas: 3 },
  task: { ...defaultTaskSpec, runtime: 'process', container },
};

/** One service in a cluster, observed at the engines. */
class Scene {
  readonly cluster: FailoverCluster;
  /** Called with the running tasks after every event. */
  check: (running: readonly Task[]) => void = () => {};
  /** The tasks in the order in which they were first seen running, with that time. */
  readonly starts = new Map<string, { readonly task: Task; readonly atMs: number }>();
  readonly #known = new Map<string, Task>();

  constructor(seed: number) {
    this.cluster = new FailoverCluster({ seed, ranks: [0, 1, 2] });
  }

  running(): Task[] {
    const { machines, time } = this.cluster;
    for (const task of machines.leader()?.state?.store.all('task') ?? [])
      if (task.serviceAnnotations.name === base.name) this.#known.set(task.id, task);
    const ids = machines.workers.flatMap(({ engine }) => engine.fake.held('running'));
    const tasks = ids.flatMap((id) => this.#known.get(id) ?? []);
    for (const task of tasks)
      if (!this.starts.has(task.id)) this.starts.set(task.id, { task, atMs: time.nowMs });
    return tasks;
  }

  until(what: string, isDone: (running: readonly Task[]) => boolean): Promise<void> {
    return this.cluster.until(what, () => {
      const running = this.running();
      this.check(running);
      return isDone(running);
    });
  }

  /** Kills the leading manager, and starts it again once another leads. Its node's agent keeps running. */
  async failOver(): Promise<void> {
    const { leader, machines } = this.cluster;
    leader.crash();
    await this.until('a new leader', () => machines.leader() !== null);
    leader.start();
  }

  async update(change: (spec: ServiceSpec) => ServiceSpec): Promise<void> {
    const { cluster } = this;
    const { spec, meta } = (await cluster.call(cluster.leader, 'service.inspect', {
      ref: base.name,
    })) as ServiceView;
    await cluster.call(cluster.leader, 'service.update', {
      ref: base.name,
      version: meta.version,
      spec: change(spec),
    });
  }

  async drain(ref: string): Promise<void> {
    const { cluster } = this;
    const { spec, meta } = (await cluster.call(cluster.leader, 'node.inspect', { ref })) as NodeView;
    await cluster.call(cluster.leader, 'node.update', {
      ref,
      version: meta.version,
      spec: { ...spec, availability: 'drain' },
    });
  }
}

async function play(spec: Partial<ServiceSpec>, script: (scene: Scene) => Promise<void>): Promise<void> {
  for (const seed of SEEDS) {
    const scene = new Scene(seed);
    const { cluster } = scene;
    await cluster.time.rule(async () => {
      await cluster.start();
      const level = (): number =>
        [...(cluster.leader.state?.store.all('cluster') ?? [])][0]?.featureLevel ?? 0;
      await cluster.until('the feature level', () => level() >= WORKLOADS_LEVEL);
      await cluster.call(cluster.leader, 'service.create', { spec: { ...base, ...spec } });
      await script(scene);
    });
    assert.deepEqual([...cluster.problems], [], `seed ${seed}`);
  }
}

const forced = (spec: ServiceSpec): ServiceSpec => ({ ...spec, task: { ...spec.task, forceUpdate: 1 } });
const updated = (tasks: readonly Task[]): number => tasks.filter(({ spec }) => spec.forceUpdate === 1).length;

test('members start from the lowest and are updated from the highest, one in each slot', () =>
  play({ identity: { start: 'ordered' } }, async (scene) => {
    await scene.until('the first member', (tasks) => tasks.length > 0);
    await scene.failOver();
    await scene.until('all members', (tasks) => tasks.length === 3);
    scene.check = (tasks) =>
      assert.ok(tasks.length >= 2 && new Set(tasks.map(({ slot }) => slot)).size === tasks.length);
    await scene.cluster.pass(1_000);
    await scene.update(forced);
    await scene.until('a member to stop', (tasks) => tasks.length === 2);
    await scene.failOver();
    await scene.until('the update', (tasks) => updated(tasks) === 3);
    assert.deepEqual(
      Array.from(scene.starts.values(), ({ task }) => task.slot),
      [1, 2, 3, 3, 2, 1],
    );
  }));

test('an update keeps its surge and unavailability', () =>
  play(
    {
      mode: { kind: 'replicated', replicas: 8 },
      update: { ...defaultUpdateConfig, maxSurge: '25%', maxUnavailable: 1 },
    },
    async (scene) => {
      await scene.until('all tasks', (tasks) => tasks.length === 8);
      await scene.cluster.pass(1_000);
      scene.check = ({ length }) => assert.ok(length >= 7 && length <= 10, `${length} tasks run`);
      await scene.update(forced);
      await scene.until('a new task', (tasks) => updated(tasks) > 0);
      await scene.failOver();
      await scene.until('the update', (tasks) => tasks.length === 8 && updated(tasks) === 8);
    },
  ));

test('the drain of all members keeps their budget', () =>
  play({ identity: { start: 'parallel' }, disruptionBudget: { maxUnavailable: 1 } }, async (scene) => {
    const { cluster } = scene;
    await scene.until('all members', (tasks) => tasks.length === 3);
    const nodes = new Set(scene.running().map(({ nodeId }) => nodeId));
    scene.check = ({ length }) => assert.ok(length >= 2, `${length} members run`);
    await cluster.pass(1_000);
    for (const id of nodes) await scene.drain(id);
    await scene.failOver();
    await scene.until('the drains', (tasks) => tasks.filter(({ nodeId }) => !nodes.has(nodeId)).length === 3);
  }));

test('restart delays keep growing', () => {
  const restart = { ...defaultRestartPolicy, backoff: { factor: 2, maxDelayMs: 60_000 } };
  return play(
    { mode: { kind: 'replicated', replicas: 1 }, task: { ...base.task, restart } },
    async (scene) => {
      const { machines, time } = scene.cluster;
      await scene.until('the task', (tasks) => tasks.length === 1);
      for (const delayMs of [5_000, 10_000, 20_000]) {
        const [{ id, nodeId }] = scene.running() as [Task];
        machines.workers.find((host) => host.nodeId === nodeId)?.engine.fake.exit(id, 1);
        const endedMs = time.nowMs;
        if (delayMs === 10_000) await scene.failOver();
        await scene.until('its restart', (tasks) => tasks.length === 1);
        const waitedMs = time.nowMs - endedMs;
        assert.ok(
          waitedMs >= delayMs && waitedMs < 2 * delayMs,
          `${waitedMs} ms for a delay of ${delayMs} ms`,
        );
      }
    },
  );
});
