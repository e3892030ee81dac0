import assert from 'node:assert/strict';
import { test } from 'node:test';
import { taskConditions, waitingFor } from '../../../src/model/status/conditions.ts';
import { LISTEN_ROUNDS_MAX } from '../../../src/worker/core/task-step.ts';
import * as fc from 'fast-check';
import type { TaskId } from '../../../src/model/ids.ts';
import type { Task, TaskStatus } from '../../../src/model/objects.ts';
import {
  compareTaskStates,
  type DesiredState,
  hasRun,
  isTerminalState,
} from '../../../src/model/task-state.ts';
import {
  DRAIN_MS,
  type Observation,
  type Operation,
  type OperationFailure,
  type WorkerEffect,
  type WorkerEvent,
  type WorkerState,
  UNROUTED_WAIT_MS,
} from '../../../src/worker/core/local-task.ts';
import { initialWorkerState, reconcile } from '../../../src/worker/core/reconcile.ts';
import { makeTask } from '../../support/fixtures/worker.ts';
import { SAFE_UPDATE_LABEL } from '../../../src/model/workload/safe-update.ts';
import { PROJECT_LABEL } from '../../../src/model/stack/project.ts';

type Run = Extract<WorkerEffect, { kind: 'run' }>;

/** A fake runtime and disk around the reconciler; tests decide when and how operations end. */
class Bench {
  state: WorkerState = initialWorkerState();
  nowMs = 1_000;
  wakeAt: number | null = null;
  readonly pending = new Map<TaskId, Run>();
  readonly held = new Map<TaskId, Observation>();
  readonly disk = new Map<TaskId, { task: Task; status: TaskStatus }>();
  readonly statuses = new Map<TaskId, TaskStatus[]>();
  readonly starts = new Map<TaskId, number>();
  readonly assigned = new Map<TaskId, Task>();
  readonly aborted = new Set<TaskId>();
  completeThisLife = false;

  feed(event: WorkerEvent): void {
    const step = reconcile(this.state, event, this.nowMs);
    this.state = step.state;
    this.wakeAt = step.wakeAt;
    for (const effect of step.effects) this.#take(effect);
  }

  #take(effect: WorkerEffect): void {
    switch (effect.kind) {
      case 'run':
        assert.equal(this.pending.has(effect.taskId), false, 'two operations of one task');
        // The removal of a container that never ran cancels a start that may be in flight.
        if (effect.operation === 'remove' && !this.#cancelsStart(effect.taskId)) {
          assert.equal(this.assigned.has(effect.taskId), false, 'an assigned task is removed');
          assert.equal(this.completeThisLife, true, 'removed before a complete set');
        }
        this.pending.set(effect.taskId, effect);
        return;
      case 'abort':
        assert.equal(this.pending.has(effect.taskId), true, 'nothing to abort');
        this.aborted.add(effect.taskId);
        return;
      case 'persist':
        this.disk.set(effect.task.id, effect);
        return;
      case 'forget':
        assert.equal(this.held.has(effect.taskId), false, 'forgotten while something is held');
        this.disk.delete(effect.taskId);
        return;
      case 'report': {
        const known = this.statuses.get(effect.taskId) ?? [];
        const last = known.at(-1);
        if (last !== undefined) {
          assert.ok(
            compareTaskStates(effect.status.state, last.state) >= 0,
            `${last.state} -> ${effect.status.state}`,
          );
        }
        this.statuses.set(effect.taskId, [...known, effect.status]);
      }
    }
  }

  #cancelsStart(id: TaskId): boolean {
    const mustRun =
      this.assigned.get(id)?.desiredState === 'running' && this.state.tasks.get(id)?.verdict === null;
    return !mustRun && this.disk.get(id)?.status.state === 'starting' && !this.starts.has(id);
  }

  /** Runs an operation in the runtime. */
  perform(id: TaskId, operation: Operation): void {
    const held = this.held.get(id);
    const put = (phase: Observation['phase'], exitCode?: number): void => {
      const container = {
        containerId: id,
        pid: phase === 'created' ? 0 : 1,
        ...(exitCode === undefined ? {} : { exitCode }),
      };
      this.held.set(id, { taskId: id, phase, container, ports: [], error: '' });
    };
    if (operation === 'create' && held === undefined) put('created');
    if (operation === 'start' && held?.phase === 'created') {
      this.starts.set(id, (this.starts.get(id) ?? 0) + 1);
      put('running');
    }
    if (operation === 'stop' && held?.phase === 'running') put('exited', 143);
    if (operation === 'remove') this.held.delete(id);
  }

  succeed(id: TaskId): void {
    const run = this.pending.get(id);
    if (run === undefined) return;
    this.pending.delete(id);
    this.aborted.delete(id);
    this.perform(id, run.operation);
    const observed = run.operation === 'prepare' ? null : (this.held.get(id) ?? null);
    this.feed({ kind: 'done', taskId: id, operation: run.operation, observed });
  }

  failWith(id: TaskId, failure: OperationFailure, halfDone: boolean): void {
    const run = this.pending.get(id);
    if (run === undefined) return;
    this.pending.delete(id);
    this.aborted.delete(id);
    if (halfDone) this.perform(id, run.operation);
    this.feed({ kind: 'failed', taskId: id, operation: run.operation, failure });
  }

  assign(task: Task): void {
    this.assigned.set(task.id, task);
    this.feed({ kind: 'assignments', complete: false, put: [task], remove: [] });
  }

  complete(): void {
    this.completeThisLife = true;
    this.feed({ kind: 'assignments', complete: true, put: [...this.assigned.values()], remove: [] });
  }

  list(): void {
    const { sequence } = this.state;
    this.feed({ kind: 'listed', runtime: 'process', since: sequence, tasks: [...this.held.values()] });
  }

  restart(): void {
    this.pending.clear();
    this.state = initialWorkerState();
    this.completeThisLife = false;
    this.feed({ kind: 'restored', tasks: [...this.disk.values()] });
    this.list();
  }

  /** Everything succeeds from here on, and time passes, until nothing is left to do. */
  settle(): void {
    this.complete();
    this.list();
    for (let i = 0; i < 10_000; i++) {
      const [next] = this.pending.keys();
      if (next !== undefined) this.succeed(next);
      else if (this.wakeAt !== null) {
        this.nowMs = this.wakeAt;
        this.feed({ kind: 'wake' });
      } else return;
    }
    assert.fail('the worker does not come to rest');
  }

  last(id: TaskId): TaskStatus | undefined {
    return this.statuses.get(id)?.at(-1);
  }
}

const done = (bench: Bench, id: TaskId, ...operations: Operation[]): void => {
  for (const operation of operations) {
    assert.equal(bench.pending.get(id)?.operation, operation);
    bench.succeed(id);
  }
};

test('a task is accepted, prepared, created and started, one operation at a time', () => {
  const bench = new Bench();
  const task = makeTask();
  bench.complete();
  bench.assign(task);
  done(bench, task.id, 'prepare', 'create', 'start');
  assert.deepEqual(
    bench.statuses.get(task.id)?.map((status) => status.state),
    ['accepted', 'preparing', 'ready', 'starting', 'running'],
  );
  assert.equal(bench.pending.size, 0);
});

test('a fatal error rejects a task before STARTING, and fails it afterwards', () => {
  const failure: OperationFailure = { code: 'INVALID_ARGUMENT', message: 'no such thing', waits: false };
  for (const [steps, state] of [
    [0, 'rejected'],
    [1, 'rejected'],
    [2, 'failed'],
  ] as const) {
    const bench = new Bench();
    const task = makeTask();
    bench.assign(task);
    for (let i = 0; i < steps; i++) bench.succeed(task.id);
    bench.failWith(task.id, failure, false);
    assert.equal(bench.last(task.id)?.state, state);
    assert.equal(bench.last(task.id)?.error, 'no such thing');
  }
});

for (const operation of ['pull', 'create'])
  test(`a failing ${operation} is retried with backoff, then rejected`, () => {
    const bench = new Bench();
    const task = makeTask();
    bench.assign(task);
    const waits: number[] = [];
    for (let i = 0; i < 20 && bench.last(task.id)?.state !== 'rejected'; i++) {
      if (operation === 'create') done(bench, task.id, i === 0 ? 'prepare' : 'inspect');
      bench.failWith(task.id, { code: 'UNAVAILABLE', message: 'away', waits: false }, false);
      if (bench.wakeAt === null) break;
      waits.push(bench.wakeAt - bench.nowMs);
      bench.nowMs = bench.wakeAt;
      bench.feed({ kind: 'wake' });
    }
    assert.equal(bench.last(task.id)?.state, 'rejected');
    assert.deepEqual(waits, [500, 1_000, 2_000, 4_000, 8_000]);
  });

test('an outage is retried without limit, and work resumes as soon as it ends', () => {
  const bench = new Bench();
  const task = makeTask();
  bench.assign(task);
  for (let i = 0; i < 100; i++) {
    bench.failWith(task.id, { code: 'UNAVAILABLE', message: 'engine away', waits: true }, false);
    assert.equal(bench.last(task.id)?.state, 'preparing');
    if (i === 99) break;
    bench.nowMs = bench.wakeAt ?? assert.fail('no wake-up');
    bench.feed({ kind: 'wake' });
  }
  assert.equal((bench.wakeAt ?? 0) - bench.nowMs, 5_000);
  bench.list();
  done(bench, task.id, 'prepare', 'create', 'start');
  assert.equal(bench.last(task.id)?.state, 'running');
});

test('a routed task is stopped shortly after its routes are withdrawn, an unrouted one at once', () => {
  const port = { protocol: 'tcp', targetPort: 80, publishedPort: 8_080, publishMode: 'ingress' } as const;
  for (const [endpointPorts, told] of [
    [[port], 'in time'],
    [[port], 'never'],
    [[], 'never'],
  ] as const) {
    const bench = new Bench();
    const task = makeTask({ endpointPorts });
    bench.assign(task);
    done(
      bench,
      task.id,
      'prepare',
      'create',
      'start',
      ...(endpointPorts.length > 0 ? (['listen'] as const) : []),
    );
    // Events in between do not shorten the wait.
    bench.feed({ kind: 'changed', taskId: task.id });
    bench.assign({ ...task, desiredState: 'shutdown' });
    bench.succeed(task.id);
    if (endpointPorts.length > 0) {
      assert.equal(bench.pending.size, 0);
      assert.equal(bench.wakeAt, bench.nowMs + UNROUTED_WAIT_MS);
      if (told === 'in time') {
        bench.nowMs += 100;
        bench.feed({ kind: 'assignments', complete: false, put: [], remove: [], unrouted: [task.id] });
        assert.equal(bench.wakeAt, bench.nowMs + DRAIN_MS);
      }
      bench.nowMs = bench.wakeAt;
      bench.feed({ kind: 'wake' });
    }
    done(bench, task.id, 'stop');
    assert.equal(bench.last(task.id)?.state, 'shutdown');
  }
});

test('a clock that is set back ends a drain, and causes only one wake-up', () => {
  const port = { protocol: 'tcp', targetPort: 80, publishedPort: 8_080, publishMode: 'ingress' } as const;
  const bench = new Bench();
  bench.nowMs = 10_000_000;
  const task = makeTask({ endpointPorts: [port] });
  bench.assign(task);
  done(bench, task.id, 'prepare', 'create', 'start', 'listen');
  bench.assign({ ...task, desiredState: 'shutdown' });
  bench.nowMs -= 3_600_000;
  bench.feed({ kind: 'wake' });
  done(bench, task.id, 'stop');
  assert.equal(bench.last(task.id)?.state, 'shutdown');
  assert.equal(bench.wakeAt, null);
});

test('a task that exits while it drains, or whose node leaves, is not waited for', () => {
  const port = { protocol: 'tcp', targetPort: 80, publishedPort: 8_080, publishMode: 'ingress' } as const;
  for (const ends of ['itself', 'with its node']) {
    const bench = new Bench();
    const task = makeTask({ endpointPorts: [port] });
    bench.assign(task);
    done(bench, task.id, 'prepare', 'create', 'start', 'listen');
    bench.assign({ ...task, desiredState: 'shutdown' });
    if (ends === 'itself') {
      bench.perform(task.id, 'stop');
      bench.feed({ kind: 'changed', taskId: task.id });
      done(bench, task.id, 'inspect');
    } else {
      bench.assigned.delete(task.id);
      bench.completeThisLife = true;
      bench.feed({ kind: 'leave' });
      done(bench, task.id, 'stop');
    }
    assert.equal(bench.last(task.id)?.state, 'shutdown');
  }
});

test('a worker that restarts while a task drains still waits for the route withdrawal', () => {
  const port = { protocol: 'tcp', targetPort: 80, publishedPort: 8_080, publishMode: 'ingress' } as const;
  const bench = new Bench();
  const task = makeTask({ endpointPorts: [port] });
  bench.assign(task);
  done(bench, task.id, 'prepare', 'create', 'start', 'listen');
  bench.assign({ ...task, desiredState: 'shutdown' });
  bench.state = initialWorkerState();
  bench.feed({ kind: 'restored', tasks: [...bench.disk.values()] });
  done(bench, task.id, 'inspect');
  assert.equal(bench.pending.size, 0);
  assert.equal(bench.wakeAt, bench.nowMs + UNROUTED_WAIT_MS);
});

test('a task without a health check is RUNNING once it listens on its published ports, and can be stopped earlier', () => {
  const port = { protocol: 'tcp', targetPort: 80, publishedPort: 8_080, publishMode: 'ingress' } as const;
  const bench = new Bench();
  const task = makeTask({ endpointPorts: [port] });
  bench.assign(task);
  done(bench, task.id, 'prepare', 'create', 'start');
  assert.equal(bench.last(task.id)?.state, 'starting');
  assert.equal(bench.pending.get(task.id)?.operation, 'listen');
  bench.assign({ ...task, desiredState: 'shutdown' });
  assert.equal(bench.aborted.has(task.id), true);
});

test('a task is STARTING while a routed port is closed, for a bounded time, and its status names the port', () => {
  const liveness = { action: { kind: 'tcp', port: 81 } } as const;
  for (const [closedRounds, probes] of [[3], [3, { liveness }], [Infinity]] as const) {
    const bench = new Bench();
    const task = makeTask({
      endpointPorts: [{ protocol: 'tcp', targetPort: 80, publishedPort: 0, publishMode: 'ingress' }],
      endpointSpec: { mode: 'vip', ports: [], routedPorts: [80] },
      container: { ...(probes && { probes }) },
    });
    bench.assign(task);
    done(bench, task.id, 'prepare', 'create');
    bench.perform(task.id, 'start');
    const seen: Observation = {
      ...(bench.held.get(task.id) as Observation),
      ...(probes && { health: 'healthy' }),
    };
    const end = (operation: 'start' | 'listen', closedPorts: number[]): void => {
      bench.pending.delete(task.id);
      bench.feed({ kind: 'done', taskId: task.id, operation, observed: { ...seen, closedPorts } });
    };
    end('start', []);
    let rounds = 0;
    for (; bench.pending.get(task.id)?.operation === 'listen'; rounds++) {
      const status = bench.last(task.id) ?? assert.fail();
      assert.equal(status.state, 'starting');
      const conditions = taskConditions({ ...task, status });
      assert.equal(
        waitingFor({ ...task, conditions }),
        rounds === 0 ? '' : 'waiting for it to listen on port 80',
      );
      end('listen', rounds < closedRounds ? [80] : []);
    }
    assert.deepEqual(
      [rounds, bench.last(task.id)?.state],
      [Math.min(closedRounds + 1, LISTEN_ROUNDS_MAX), 'running'],
    );
  }
});

test("a project's routed task must listen, however healthy, and its drain is left to the stop", () => {
  const bench = new Bench();
  const task = makeTask({
    serviceAnnotations: { name: 'web', labels: { [PROJECT_LABEL]: 'true', [SAFE_UPDATE_LABEL]: 'true' } },
    endpointPorts: [{ protocol: 'tcp', targetPort: 80, publishedPort: 0, publishMode: 'ingress' }],
    endpointSpec: { mode: 'vip', ports: [], routedPorts: [80] },
  });
  bench.assign(task);
  done(bench, task.id, 'prepare', 'create');
  bench.perform(task.id, 'start');
  const seen: Observation = { ...(bench.held.get(task.id) as Observation), health: 'healthy' };
  const end = (operation: Operation, closedPorts: number[]): void => {
    bench.pending.delete(task.id);
    bench.feed({ kind: 'done', taskId: task.id, operation, observed: { ...seen, closedPorts } });
  };
  end('start', []);
  for (let round = 0; round <= LISTEN_ROUNDS_MAX; round++) end('listen', [80]);
  assert.equal(bench.last(task.id)?.state, 'starting');
  end('listen', []);
  assert.equal(bench.last(task.id)?.state, 'running');
  bench.assign({ ...task, desiredState: 'shutdown' });
  assert.equal(bench.pending.size, 0);
  bench.feed({ kind: 'assignments', complete: false, put: [], remove: [], unrouted: [task.id] });
  assert.equal(bench.pending.get(task.id)?.operation, 'stop');
});

for (const isStopped of [false, true])
  test(`a task has run if its container is gone after the start${isStopped ? ', and it is told to stop' : ''}`, () => {
    const bench = new Bench();
    const task = makeTask();
    bench.assign(task);
    done(bench, task.id, 'prepare', 'create');
    if (isStopped) bench.assign({ ...task, desiredState: 'shutdown' });
    bench.pending.delete(task.id);
    bench.feed({ kind: 'done', taskId: task.id, operation: 'start', observed: null });
    const status = bench.last(task.id) ?? assert.fail();
    assert.deepEqual(
      [status.state, status.startedAt !== undefined],
      [isStopped ? 'shutdown' : 'failed', true],
    );
  });

test('a task that is stopped for failing a safe update keeps the reason', () => {
  const bench = new Bench();
  const task = makeTask({
    serviceAnnotations: { name: 'web', labels: { [SAFE_UPDATE_LABEL]: 'true' } },
    endpointPorts: [{ protocol: 'tcp', targetPort: 80, publishedPort: 0, publishMode: 'ingress' }],
    endpointSpec: { mode: 'vip', ports: [], routedPorts: [80] },
  });
  bench.assign(task);
  done(bench, task.id, 'prepare', 'create', 'start');
  const portFaults = [{ port: 80, cause: 'wrong-port', listensOn: ['[::]:81'] }] as const;
  const observed = { ...(bench.held.get(task.id) as Observation), closedPorts: [80], portFaults };
  bench.pending.delete(task.id);
  bench.feed({ kind: 'done', taskId: task.id, operation: 'listen', observed });
  bench.assign({ ...task, desiredState: 'shutdown', update: { startedAt: 1, failedAt: 2 } });
  done(bench, task.id, 'listen', 'stop');
  assert.equal(bench.last(task.id)?.error, 'waiting for it to listen on port 80; it is bound to [::]:81');
});

test('a task with a health check is RUNNING only when healthy, and is stopped when unhealthy', () => {
  const bench = new Bench();
  const task = makeTask({ container: { healthCheck: { test: ['CMD', 'true'] } } });
  const health = (value: 'starting' | 'healthy' | 'unhealthy'): void => {
    bench.held.set(task.id, { ...(bench.held.get(task.id) as Observation), health: value });
    bench.feed({ kind: 'changed', taskId: task.id });
    bench.succeed(task.id);
  };
  bench.assign(task);
  done(bench, task.id, 'prepare', 'create');
  assert.equal(bench.pending.get(task.id)?.operation, 'start');
  bench.pending.delete(task.id);
  bench.perform(task.id, 'start');
  const started: Observation = { ...(bench.held.get(task.id) as Observation), health: 'starting' };
  bench.held.set(task.id, started);
  bench.feed({ kind: 'done', taskId: task.id, operation: 'start', observed: started });
  assert.deepEqual([bench.last(task.id)?.state, bench.last(task.id)?.healthy], ['starting', false]);
  health('healthy');
  assert.deepEqual([bench.last(task.id)?.state, bench.last(task.id)?.healthy], ['running', true]);
  health('starting');
  assert.deepEqual([bench.last(task.id)?.state, bench.last(task.id)?.healthy], ['running', true]);
  health('unhealthy');
  done(bench, task.id, 'stop');
  assert.equal(bench.last(task.id)?.state, 'failed');
  assert.equal(bench.last(task.id)?.error, 'task: non-zero exit (143): unhealthy container');
  assert.equal(bench.last(task.id)?.healthy, undefined);
});

test('an unhealthy task that exits cleanly has failed, even if the worker restarts while it stops', () => {
  const bench = new Bench();
  const task = makeTask({ container: { healthCheck: { test: ['CMD', 'true'] } } });
  bench.assign(task);
  done(bench, task.id, 'prepare', 'create', 'start');
  const held = bench.held.get(task.id) as Observation;
  bench.held.set(task.id, { ...held, health: 'unhealthy' });
  bench.feed({ kind: 'changed', taskId: task.id });
  bench.succeed(task.id);
  assert.equal(bench.pending.get(task.id)?.operation, 'stop');
  bench.held.set(task.id, { ...held, phase: 'exited', container: { ...held.container, exitCode: 0 } });
  bench.restart();
  bench.assign(task);
  if (bench.pending.has(task.id)) bench.succeed(task.id);
  assert.equal(bench.last(task.id)?.state, 'failed');
  assert.match(bench.last(task.id)?.error ?? '', /unhealthy container/);
});

test('a task that its fence stops has failed, even if the worker restarts meanwhile', () => {
  const bench = new Bench();
  const plain = makeTask();
  const task = { ...plain, spec: { ...plain.spec, whenCutOff: 'stop' } } as const;
  bench.assign(task);
  done(bench, task.id, 'prepare', 'create', 'start');
  const held = bench.held.get(task.id) as Observation;
  bench.feed({ kind: 'cut-off' });
  bench.held.set(task.id, { ...held, phase: 'exited', container: { ...held.container, exitCode: 0 } });
  bench.restart();
  bench.assign(task);
  if (bench.pending.has(task.id)) bench.succeed(task.id);
  assert.equal(bench.last(task.id)?.state, 'failed');
});

test("a pod's failed start is reported, even if the worker restarts before the pod has stopped", () => {
  const bench = new Bench();
  const plain = makeTask();
  const task = { ...plain, spec: { ...plain.spec, pod: { restart: 'never' } } } as const;
  bench.assign(task);
  done(bench, task.id, 'prepare', 'create');
  const held = bench.held.get(task.id) as Observation;
  bench.pending.delete(task.id);
  const failure = { code: 'FAILED_PRECONDITION', message: 'no such executable', waits: false } as const;
  bench.feed({ kind: 'failed', taskId: task.id, operation: 'start', failure });
  bench.held.set(task.id, { ...held, phase: 'exited', container: { ...held.container, exitCode: 0 } });
  bench.restart();
  bench.assign(task);
  if (bench.pending.has(task.id)) bench.succeed(task.id);
  assert.deepEqual(
    [bench.last(task.id)?.state, bench.last(task.id)?.error],
    ['failed', 'no such executable'],
  );
});

test('a slow starter may be unhealthy until its check first passes, and reports what that printed', () => {
  const bench = new Bench();
  const task = {
    ...makeTask({}),
    serviceAnnotations: { name: 'web', labels: { 'swarmd.slow-start': 'true' } },
  };
  const seen = (health: 'healthy' | 'unhealthy'): Observation => {
    const observed = { ...(bench.held.get(task.id) as Observation), health, checkOutput: 'no database' };
    bench.held.set(task.id, observed);
    return observed;
  };
  const status = () => [bench.last(task.id)?.state, bench.last(task.id)?.error];
  bench.assign(task);
  done(bench, task.id, 'prepare', 'create');
  bench.pending.delete(task.id);
  bench.perform(task.id, 'start');
  bench.feed({ kind: 'done', taskId: task.id, operation: 'start', observed: seen('unhealthy') });
  assert.deepEqual(status(), ['starting', 'unhealthy container: no database']);
  assert.equal(bench.pending.has(task.id), false);
  for (const health of ['healthy', 'unhealthy'] as const) {
    seen(health);
    bench.feed({ kind: 'changed', taskId: task.id });
    bench.succeed(task.id);
    assert.deepEqual(status(), ['running', '']);
  }
  done(bench, task.id, 'stop');
  assert.deepEqual(status(), ['failed', 'task: non-zero exit (143): unhealthy container: no database']);
});

test('a task that fails its readiness probe starts, keeps running, and reports the reason', () => {
  const bench = new Bench();
  const task = makeTask();
  const probes = (health: 'starting' | 'healthy' | 'unready' | 'unhealthy', reason?: string): unknown[] => {
    const { reason: _, ...held } = bench.held.get(task.id) as Observation;
    bench.held.set(task.id, { ...held, health, ...(reason === undefined ? {} : { reason }) });
    bench.feed({ kind: 'changed', taskId: task.id });
    bench.succeed(task.id);
    const { state, healthy, error } = bench.last(task.id) ?? {};
    return [state, healthy, error];
  };
  bench.assign(task);
  done(bench, task.id, 'prepare', 'create');
  bench.pending.delete(task.id);
  bench.perform(task.id, 'start');
  const started: Observation = { ...(bench.held.get(task.id) as Observation), health: 'starting' };
  bench.held.set(task.id, started);
  bench.feed({ kind: 'done', taskId: task.id, operation: 'start', observed: started });
  assert.deepEqual(probes('unready', 'not ready: 503'), ['starting', false, 'not ready: 503']);
  assert.deepEqual(probes('healthy'), ['running', true, '']);
  assert.deepEqual(probes('unready', 'not ready: 500'), ['running', false, 'not ready: 500']);
  // Managers count from this time, so words that change with each check must not move it.
  const { at } = bench.last(task.id);
  bench.nowMs += 20_000;
  assert.deepEqual(probes('unready', 'not ready: 502'), ['running', false, 'not ready: 502']);
  assert.equal(bench.last(task.id).at, at);
  assert.deepEqual(probes('healthy'), ['running', true, '']);
  probes('unhealthy', 'liveness probe failed: no answer');
  done(bench, task.id, 'stop');
  assert.equal(bench.last(task.id)?.error, 'task: non-zero exit (143): liveness probe failed: no answer');
});

test('the pull for a task that is shut down is aborted', () => {
  const bench = new Bench();
  const task = makeTask();
  bench.assign(task);
  bench.assign({ ...task, desiredState: 'shutdown' });
  assert.deepEqual([...bench.aborted], [task.id]);
  bench.failWith(task.id, { code: 'CANCELLED', message: '', waits: false }, false);
  assert.equal(bench.last(task.id)?.state, 'shutdown');
  assert.equal(bench.pending.size, 0);
});

test('a listing that began before an operation does not override its result', () => {
  const bench = new Bench();
  const task = makeTask();
  bench.assign(task);
  const since = bench.state.sequence;
  done(bench, task.id, 'prepare', 'create', 'start');
  bench.feed({ kind: 'listed', runtime: 'process', since, tasks: [] });
  assert.equal(bench.last(task.id)?.state, 'running');
});

test('a task that vanished before the first look at it counts as having run', () => {
  const bench = new Bench();
  const task = makeTask();
  const { id: taskId } = task;
  bench.assign(task);
  done(bench, taskId, 'prepare');
  const container = { containerId: taskId, pid: 0 };
  bench.held.set(taskId, { taskId, phase: 'created', container, ports: [], error: '' });
  done(bench, taskId, 'create');
  bench.held.delete(taskId);
  done(bench, taskId, 'start');
  bench.settle();
  const status = bench.last(taskId) ?? assert.fail();
  assert.deepEqual([status.state, hasRun({ status })], ['failed', true]);
});

test('a task that vanished from the runtime fails, and is never created and started twice', () => {
  const bench = new Bench();
  const task = makeTask();
  bench.assign(task);
  done(bench, task.id, 'prepare', 'create', 'start');
  bench.held.delete(task.id);
  bench.restart();
  bench.settle();
  assert.equal(bench.last(task.id)?.state, 'failed');
  assert.equal(bench.starts.get(task.id), 1);
});

const command = fc.oneof(
  { weight: 6, arbitrary: fc.record({ kind: fc.constant('succeed' as const), task: fc.nat(4) }) },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant('fail' as const),
      task: fc.nat(4),
      code: fc.constantFrom('UNAVAILABLE' as const, 'RUNTIME' as const, 'TIMEOUT' as const),
      waits: fc.boolean(),
      halfDone: fc.boolean(),
    }),
  },
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constant('desire' as const),
      task: fc.nat(4),
      desired: fc.constantFrom<DesiredState[]>('ready', 'running', 'shutdown', 'remove'),
    }),
  },
  fc.record({ kind: fc.constant('unassign' as const), task: fc.nat(4) }),
  fc.record({ kind: fc.constant('exit' as const), task: fc.nat(4), code: fc.nat(2) }),
  fc.record({ kind: fc.constant('vanish' as const), task: fc.nat(4) }),
  fc.record({ kind: fc.constant('changed' as const), task: fc.nat(4) }),
  fc.record({ kind: fc.constant('stray' as const), task: fc.nat(4) }),
  fc.constant({ kind: 'restart' as const }),
  fc.constant({ kind: 'complete' as const }),
  fc.constant({ kind: 'list' as const }),
  fc.constant({ kind: 'wake' as const }),
);

test('for any events: states only advance, nothing starts twice, and tasks converge to their assignments', async () => {
  await fc.assert(
    fc.property(fc.array(command, { maxLength: 60 }), (commands) => {
      const bench = new Bench();
      // An id is used once: a task taken out of the assignments never comes back.
      const tasks = Array.from({ length: 5 }, (_, i) => makeTask({ slot: i + 1 }));
      const over = new Set<TaskId>();
      for (const step of commands) {
        const task = 'task' in step ? (tasks[step.task] as Task) : undefined;
        obey(bench, step, task, over);
      }
      bench.settle();
      for (const { id } of tasks) {
        assert.ok((bench.starts.get(id) ?? 0) <= 1, 'started twice');
        const wanted = bench.assigned.get(id);
        const phase = bench.held.get(id)?.phase;
        if (wanted === undefined) {
          assert.equal(phase, undefined);
          assert.equal(bench.state.tasks.has(id), false);
          continue;
        }
        const status = bench.state.tasks.get(id)?.status.state ?? 'new';
        if (phase === 'running') assert.equal(status, 'running');
        else if (wanted.desiredState === 'ready')
          assert.ok(status === 'ready' || isTerminalState(status), status);
        else assert.ok(isTerminalState(status), status);
        if (wanted.desiredState === 'shutdown' || wanted.desiredState === 'remove') {
          assert.notEqual(phase, 'running');
        }
      }
    }),
    { numRuns: 400 },
  );
});

type Command = typeof command extends fc.Arbitrary<infer T> ? T : never;

function obey(bench: Bench, step: Command, task: Task | undefined, over: Set<TaskId>): void {
  const id = task?.id as TaskId;
  switch (step.kind) {
    case 'succeed':
      return bench.succeed(id);
    case 'fail':
      return bench.failWith(id, { code: step.code, message: 'broken', waits: step.waits }, step.halfDone);
    case 'desire': {
      if (over.has(id)) return;
      const before = bench.assigned.get(id)?.desiredState ?? 'ready';
      const order = ['ready', 'running', 'shutdown', 'remove'];
      if (order.indexOf(step.desired) < order.indexOf(before)) return;
      return bench.assign({ ...(task as Task), desiredState: step.desired });
    }
    case 'unassign':
      if (!bench.assigned.delete(id)) return;
      over.add(id);
      // A removal comes within a session, which began with a complete set.
      if (!bench.completeThisLife) return bench.complete();
      return bench.feed({ kind: 'assignments', complete: false, put: [], remove: [id] });
    case 'exit': {
      const held = bench.held.get(id);
      if (held?.phase !== 'running') return;
      bench.held.set(id, { ...held, phase: 'exited', container: { ...held.container, exitCode: step.code } });
      return bench.feed({ kind: 'changed', taskId: id });
    }
    case 'vanish':
      bench.held.delete(id);
      return bench.feed({ kind: 'changed', taskId: id });
    case 'changed':
      return bench.feed({ kind: 'changed', taskId: id });
    case 'stray':
      if (bench.assigned.has(id) || over.has(id) || bench.state.tasks.has(id)) return;
      over.add(id);
      bench.perform(id, 'create');
      return bench.list();
    case 'restart':
      return bench.restart();
    case 'complete':
      return bench.complete();
    case 'list':
      return bench.list();
    case 'wake':
      bench.nowMs += 1_000;
      return bench.feed({ kind: 'wake' });
  }
}

test('a partitioned node stops the tasks that are configured for that, and only those', () => {
  const bench = new Bench();
  const fenced = makeTask({ spec: { whenCutOff: 'stop' } });
  const kept = makeTask();
  const waiting = makeTask({ spec: { whenCutOff: 'stop' }, desiredState: 'ready' });
  for (const task of [fenced, kept, waiting]) bench.assign(task);
  bench.settle();
  assert.equal(bench.statuses.get(fenced.id)?.at(-1)?.state, 'running');
  bench.feed({ kind: 'cut-off' });
  bench.settle();
  const last = (task: Task): string[] => {
    const status = bench.statuses.get(task.id)?.at(-1);
    return [status?.state ?? '', status?.error ?? ''];
  };
  assert.equal(last(kept)[0], 'running');
  for (const task of [fenced, waiting]) {
    assert.equal(last(task)[0], 'failed');
    assert.match(last(task)[1] ?? '', /the node lost all managers/);
  }
  assert.equal(bench.starts.get(waiting.id) ?? 0, 0);
});

test('a pod whose start fails halfway is reported as failed only when it has stopped', () => {
  const bench = new Bench();
  const task = makeTask({ spec: { sidecars: [{ name: 's', container: makeTask().spec.container }] } });
  bench.assign(task);
  done(bench, task.id, 'prepare', 'create');
  bench.failWith(task.id, { code: 'RUNTIME', message: 'sidecar s: no such file', waits: false }, true);
  done(bench, task.id, 'inspect');
  assert.equal(bench.last(task.id)?.state, 'starting');
  done(bench, task.id, 'stop');
  assert.partialDeepStrictEqual(bench.last(task.id), { state: 'failed', error: 'sidecar s: no such file' });
});

test('a task whose start got no response is reported as ended only when it can no longer start', () => {
  const bench = new Bench();
  const task = makeTask();
  bench.assign(task);
  done(bench, task.id, 'prepare', 'create');
  bench.failWith(task.id, { code: 'TIMEOUT', message: 'hangs', waits: true }, false);
  bench.assign({ ...task, desiredState: 'shutdown' });
  done(bench, task.id, 'inspect');
  assert.equal(bench.last(task.id)?.state, 'starting');
  done(bench, task.id, 'remove');
  assert.equal(bench.last(task.id)?.state, 'shutdown');
});

test('a fenced job that exited while its daemon was away is complete only if that was within the lease', () => {
  for (const [finishedAtMs, state] of [
    [400, 'complete'],
    [600, 'failed'],
  ] as const) {
    const bench = new Bench();
    const task = makeTask({ spec: { whenCutOff: 'stop' }, desiredState: 'complete' });
    bench.assign(task);
    bench.settle();
    const container = { containerId: task.id, pid: 0, exitCode: 0 };
    bench.held.set(task.id, {
      taskId: task.id,
      phase: 'exited',
      container,
      ports: [],
      error: '',
      finishedAtMs,
    });
    bench.feed({ kind: 'cut-off', lateMs: bench.nowMs - 500 });
    bench.settle();
    assert.equal(bench.last(task.id)?.state, state);
  }
});
