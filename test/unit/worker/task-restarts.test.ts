import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { TaskId } from '../../../src/model/ids.ts';
import type { Task, TaskStatus } from '../../../src/model/objects.ts';
import type { RestartPolicy } from '../../../src/model/spec.ts';
import { crashingMember, exitsOf, isStarting, restartsOf } from '../../../src/model/status/restarts.ts';
import { errorDetail } from '../../../src/model/status/task-codes.ts';
import type { InPlace, TaskInPlace } from '../../../src/model/workload/in-place.ts';
import { mayRestart } from '../../../src/manager/planning/replacement/restart-policy.ts';
import type { Observation, Operation, WorkerEvent } from '../../../src/worker/core/local-task.ts';
import { initialWorkerState, reconcile } from '../../../src/worker/core/reconcile.ts';
import { unstartedTasks } from '../../../src/worker/core/resume.ts';
import { FakeCluster } from '../../support/fakes/cluster.ts';
import { makeTaskSpec } from '../../support/fixtures/planner.ts';
import { makeTask } from '../../support/fixtures/worker.ts';
import { advance } from '../../../src/worker/core/task-step.ts';

/** The reconciler on an engine that answers at once. */
class Node {
  state = initialWorkerState();
  nowMs = 1_000_000;
  refusesStarts = false;
  readonly containers = new Map<TaskId, Observation>();
  readonly starts: TaskId[] = [];
  readonly #stored = new Map<TaskId, { task: Task; status: TaskStatus }>();
  #wakeAt: number | null = null;

  constructor(...tasks: Task[]) {
    this.assign(...tasks);
  }

  assign(...put: Task[]): void {
    this.send({ kind: 'assignments', complete: true, put, remove: [] });
  }

  status({ id }: Task): TaskStatus {
    return this.#stored.get(id)?.status ?? assert.fail('no status');
  }

  send(first: WorkerEvent): void {
    const events = [first];
    for (const event of events) {
      const { state, effects, wakeAt } = reconcile(this.state, event, this.nowMs);
      [this.state, this.#wakeAt] = [state, wakeAt];
      for (const effect of effects) {
        if (effect.kind === 'persist') this.#stored.set(effect.task.id, effect);
        if (effect.kind === 'run') events.push(this.#run(effect.taskId, effect.operation));
      }
    }
  }

  pass(ms: number): void {
    const endMs = this.nowMs + ms;
    while (this.#wakeAt !== null && this.#wakeAt <= endMs) {
      this.nowMs = this.#wakeAt;
      this.send({ kind: 'wake' });
    }
    this.nowMs = endMs;
  }

  exit({ id }: Task, code: number): void {
    this.#end(id, code);
    this.send({ kind: 'changed', taskId: id });
  }

  reboot(): void {
    for (const id of this.containers.keys()) this.#end(id, 255);
    this.state = initialWorkerState();
    this.send({ kind: 'restored', tasks: [...this.#stored.values()] });
    this.pass(60_000);
  }

  #end(id: TaskId, exitCode: number): void {
    const seen = this.containers.get(id) as Observation;
    const container = { ...seen.container, exitCode };
    this.containers.set(id, { ...seen, phase: 'exited', container, finishedAtMs: ++this.nowMs });
  }

  #run(taskId: TaskId, operation: Operation): WorkerEvent {
    const base = { taskId, container: { containerId: taskId, pid: 0 }, ports: [], error: '' };
    if (operation === 'start' && this.refusesStarts)
      return { kind: 'failed', taskId, operation, failure: { code: 'RUNTIME', message: 'no', waits: false } };
    if (operation === 'create') this.containers.set(taskId, { ...base, phase: 'created' });
    if (operation === 'stop') this.#end(taskId, 0);
    if (operation === 'remove') assert.fail('a container was removed');
    if (operation === 'start') {
      this.starts.push(taskId);
      this.containers.set(taskId, { ...base, phase: 'running', startedAtMs: this.nowMs });
    }
    return { kind: 'done', taskId, operation, observed: this.containers.get(taskId) ?? null };
  }
}

function kept(restart: Partial<RestartPolicy> = {}, inPlace: InPlace = {}, task = makeTask()): TaskInPlace {
  return { ...task, spec: { ...task.spec, restart: { ...task.spec.restart, ...restart } }, inPlace };
}

function sharerOf({ id }: Task): Task {
  const spec = { shares: [{ kind: 'network' as const, service: 'vpn' }] };
  return makeTask({ spec, providers: [{ service: 'vpn', taskId: id }] });
}

test('the back-off doubles up to the default delay, and quick retries are no crash loop', () => {
  const task = kept();
  const node = new Node(task);
  for (const [index, delayMs] of [100, 200, 400, 800, 1_600, 3_200, 5_000, 5_000].entries()) {
    node.exit(task, 1);
    node.pass(delayMs - 1);
    assert.deepEqual([node.starts.length, node.status(task).healthy], [index + 1, false]);
    assert.equal(crashingMember(node.status(task)) !== undefined, delayMs === 5_000);
    node.pass(1);
    assert.deepEqual([restartsOf(node.status(task)), node.status(task).healthy], [index + 1, undefined]);
  }
  node.pass(60_000);
  assert.deepEqual([node.status(task).error, crashingMember(node.status(task))], ['', undefined]);
  node.exit(task, 3);
  assert.equal(node.status(task).error, 'restart 9 in 0.1 s after the container exited with code 3');
  assert.equal(errorDetail(node.status(task), 'Restart'), 'the container exited with code 3');
});

test('a container that a signal has ended waits until "kill" has stopped its service', () => {
  const task = kept();
  const node = new Node(task);
  node.containers.set(task.id, { ...(node.containers.get(task.id) as Observation), wasSignalled: true });
  node.exit(task, 137);
  node.pass(9_999);
  assert.equal(node.starts.length, 1);
  node.pass(1);
  assert.equal(node.starts.length, 2);
});

test('a delay in the policy applies as it is', () => {
  const task = kept({ delayMs: 90_000 });
  const node = new Node(task);
  node.exit(task, 1);
  node.pass(89_999);
  assert.equal(node.starts.length, 1);
  node.pass(1);
  assert.equal(node.starts.length, 2);
});

test('an exit that may be final ends the task', () => {
  for (const [task, code, state] of [
    [makeTask(), 1, 'failed'],
    [kept({ condition: 'none' }), 1, 'failed'],
    [kept({ condition: 'on-failure' }), 0, 'complete'],
    [kept({}, { isAwaited: true }), 0, 'complete'],
    [kept({}, { oneShot: 'certain' }), 137, 'failed'],
    [kept({}, { oneShot: 'likely' }), 1, 'failed'],
    [kept({}, { oneShot: 'likely' }), 137, 'running'],
    [kept(), 0, 'running'],
  ] as const) {
    const node = new Node(task);
    node.exit(task, code);
    assert.equal(node.status(task).state, state);
  }
});

test('the node and the managers count the same attempts', () => {
  for (const windowMs of [0, 120_000]) {
    const task = kept({ maxAttempts: 2, windowMs });
    const node = new Node(task);
    for (let run = 0; run < 3; run++) {
      node.exit(task, 1);
      node.pass(1_000);
    }
    assert.deepEqual([node.starts.length, node.status(task).state], [3, 'failed']);
    assert.equal(mayRestart({ ...task, status: node.status(task) }, 'ended'), false);
  }
});

/** The task as the managers store it, whose clock is a day ahead of the node's. */
function asStored(node: Node, task: Task): Task {
  const { members = [], ...status } = node.status(task);
  return {
    ...task,
    meta: { ...task.meta, updatedAt: node.nowMs + 86_400_000 },
    status: { ...status, members: members.map(({ attemptTimes: _times, ...member }) => member) },
  };
}

test('a window slides, for restarts in place as for replacements', () => {
  for (const [everyMs, starts] of [
    [20_000, 11],
    [15_000, 3],
  ] as const) {
    const task = kept({ maxAttempts: 2, windowMs: 35_000, delayMs: 1_000 });
    const node = new Node(task);
    const cluster = new FakeCluster({ nodes: 1 });
    cluster.create({ task: makeTaskSpec({ restart: task.spec.restart }) });
    cluster.settle();
    let tasks = 1;
    for (let crash = 0; crash < 10; crash++) {
      if (node.status(task).state === 'running') node.exit(task, 1);
      if (node.status(task).state === 'failed')
        assert.equal(mayRestart(asStored(node, task), 'ended'), false);
      node.pass(everyMs);
      for (const one of cluster.up()) cluster.report(one, 'failed');
      cluster.advance(everyMs);
      tasks += cluster.up().length;
    }
    assert.deepEqual([node.starts.length, tasks], [starts, starts]);
  }
});

test('restarts in place leave the window of the managers too', () => {
  for (const [ranMs, isReplaced] of [
    [30_000, false],
    [40_000, true],
  ] as const) {
    const task = kept({ maxAttempts: 1, windowMs: 35_000 });
    const node = new Node(task);
    node.exit(task, 1);
    node.pass(ranMs);
    node.containers.clear();
    node.send({ kind: 'changed', taskId: task.id });
    assert.equal(node.status(task).state, 'failed');
    assert.equal(mayRestart(asStored(node, task), 'ended'), isReplaced);
  }
});

test('attempts that a node stored without their times count until a run outlasts the window', () => {
  for (const [ranMs, state] of [
    [30_000, 'failed'],
    [40_000, 'running'],
  ] as const) {
    const task = kept({ maxAttempts: 1, windowMs: 35_000 });
    const node = new Node(task);
    node.exit(task, 1);
    node.pass(ranMs);
    const { status } = asStored(node, task);
    node.state = initialWorkerState();
    node.send({ kind: 'restored', tasks: [{ task, status }] });
    node.assign(task);
    node.exit(task, 1);
    assert.equal(node.status(task).state, state);
  }
});

test('a reboot uses no attempt, and needs none', () => {
  const task = kept({ maxAttempts: 1 });
  const node = new Node(task);
  for (const isReboot of [true, false, true, false]) {
    assert.equal(node.status(task).state, 'running');
    if (isReboot)
      node.containers.set(task.id, {
        ...(node.containers.get(task.id) as Observation),
        wasInterrupted: true,
      });
    node.exit(task, 255);
    node.pass(5_000);
  }
  assert.deepEqual([node.starts.length, node.status(task).state], [4, 'failed']);
});

test('an interrupted run is no crash, and so fails no update', () => {
  const task = kept({});
  const node = new Node(task);
  for (const isReboot of [true, false, true]) {
    const seen = node.containers.get(task.id) as Observation;
    if (isReboot) node.containers.set(task.id, { ...seen, wasInterrupted: true });
    node.exit(task, 255);
    for (const ms of [0, 5_000]) {
      node.pass(ms);
      assert.equal(crashingMember(node.status(task), 1) === undefined, isReboot);
    }
  }
});

test('a kept container that might still start is removed only if its task is fenced', () => {
  for (const [spec, step] of [
    [{}, 'status'],
    [{ whenCutOff: 'stop' }, 'remove'],
  ] as const) {
    const task = makeTask({ spec });
    const { tasks } = new Node(task).state;
    const local = tasks.get(task.id) ?? assert.fail();
    const observed = { ...(local.observed as Observation), phase: 'created', isInherited: true } as const;
    const next = advance(
      { ...local, observed, assigned: false, status: { ...local.status, state: 'starting' } },
      { nowMs: 0, complete: true, leaving: false, tasks },
    );
    assert.equal(next?.kind === 'run' ? next.operation : next?.kind, step);
  }
});

test('a restart on request needs no policy, is no exit, and waits for the ports again', () => {
  const port = { protocol: 'tcp', targetPort: 80, publishedPort: 80, publishMode: 'ingress' } as const;
  const task = kept({ condition: 'none' }, {}, makeTask({ endpointPorts: [port] }));
  const node = new Node(task);
  node.send({ kind: 'restart', taskId: task.id });
  assert.deepEqual([node.status(task).healthy, node.containers.get(task.id)?.phase], [false, 'running']);
  node.pass(1_001);
  assert.deepEqual([node.starts.length, node.status(task).members?.map(exitsOf)], [2, [0]]);
  assert.equal(isStarting(task.spec, node.status(task)), false);
  assert.equal(node.state.tasks.get(task.id)?.listenRounds, 1);
});

test('after a reboot, a task with data waits for a leader and for its recall', () => {
  const mounts = [{ type: 'volume', source: 'data', target: '/data', readOnly: false } as const];
  const [web, db] = [kept(), kept({}, {}, makeTask({ container: { mounts } }))];
  const node = new Node(web, db);
  node.reboot();
  assert.equal(node.starts.length, 2);
  node.send({ kind: 'leaderless', isLeaderless: true });
  assert.match(unstartedTasks(node.state)[0]?.reason ?? '', /its volume data/);
  node.assign(web, { ...db, outage: 'recallable' });
  assert.deepEqual(node.starts.slice(2), [web.id]);
  node.assign(web, { ...db, outage: 'over' });
  assert.deepEqual(node.starts.slice(2), [web.id, db.id]);
});

test('sharers start again after their provider, whatever their policy', () => {
  const vpn = kept();
  const app = kept({ condition: 'none' }, {}, sharerOf(vpn));
  const last = kept({}, {}, sharerOf(app));
  const node = new Node(last, app, vpn);
  node.exit(vpn, 1);
  node.pass(100);
  assert.deepEqual(node.starts.slice(3), [vpn.id, app.id, last.id]);
  assert.equal(restartsOf(node.status(app)), 0);
});

test('a provider ends if a sharer cannot follow it', () => {
  const vpn = kept();
  const node = new Node(vpn, sharerOf(vpn));
  node.exit(vpn, 1);
  assert.equal(node.status(vpn).state, 'failed');
});

test('a task ends during its back-off if it is stopped, pruned or cannot start', () => {
  const task = kept();
  for (const [act, state] of [
    [(node: Node) => node.assign({ ...task, desiredState: 'shutdown' }), 'shutdown'],
    [(node: Node) => node.containers.clear(), 'failed'],
    [(node: Node) => (node.refusesStarts = true), 'failed'],
  ] as const) {
    const node = new Node(task);
    node.exit(task, 1);
    act(node);
    node.send({ kind: 'changed', taskId: task.id });
    node.pass(60_000);
    assert.deepEqual([node.starts.length, node.status(task).state], [1, state]);
  }
});
