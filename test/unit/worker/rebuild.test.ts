/** Tasks that lose their container, image or network to a prune. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ErrorCode } from '../../../src/base/errors.ts';
import type { Task, TaskStatus } from '../../../src/model/objects.ts';
import type { Observation, Operation, WorkerEvent } from '../../../src/worker/core/local-task.ts';
import { failureCode, REBUILDS_MAX } from '../../../src/worker/core/rebuild.ts';
import { initialWorkerState, reconcile } from '../../../src/worker/core/reconcile.ts';
import { unstartedTasks } from '../../../src/worker/core/resume.ts';
import { makeTask } from '../../support/fixtures/worker.ts';
import type { SecretId } from '../../../src/model/ids.ts';
import { partTarget } from '../../../src/model/stack/bundle.ts';
import { PROJECT_LABEL } from '../../../src/model/stack/project.ts';
import { BLANK_LABEL } from '../../../src/model/stack/sent-files.ts';

/** One task in the reconciler; delays elapse at once. */
class Worker {
  task = makeTask();
  #state = initialWorkerState();
  #nowMs = 0;

  get pending(): Operation | null {
    return this.#state.tasks.get(this.task.id)?.busy ?? null;
  }

  get status(): TaskStatus | undefined {
    return this.#state.tasks.get(this.task.id)?.status;
  }

  get obstacles(): string[] {
    return unstartedTasks(this.#state).map(({ reason }) => reason);
  }

  feed(event: WorkerEvent): void {
    const { state, wakeAt } = reconcile(this.#state, event, this.#nowMs);
    this.#state = state;
    if (wakeAt === null) return;
    this.#nowMs = wakeAt;
    this.feed({ kind: 'wake' });
  }

  want(desiredState: Task['desiredState']): void {
    this.feed({ kind: 'assignments', complete: true, put: [{ ...this.task, desiredState }], remove: [] });
  }

  done(operation: Operation, seen: Partial<Observation> | null = null): void {
    assert.equal(this.pending, operation);
    const base = { taskId: this.task.id, container: { containerId: 'c', pid: 0 }, ports: [], error: '' };
    const observed = seen && { ...base, phase: 'created' as const, ...seen };
    this.feed({ kind: 'done', taskId: this.task.id, operation, observed });
  }

  fails(operation: Operation, code: ErrorCode): void {
    assert.equal(this.pending, operation);
    this.feed({
      kind: 'failed',
      taskId: this.task.id,
      operation,
      failure: { code, message: code, waits: false },
    });
  }

  sees(seen: Partial<Observation> | null): void {
    this.feed({ kind: 'changed', taskId: this.task.id });
    this.done('inspect', seen);
  }

  builds(): void {
    this.done('prepare');
    this.done('create', {});
  }

  rebuildsAndRuns(): void {
    this.done('remove');
    this.builds();
    this.done('start', { phase: 'running' });
    assert.equal(this.status?.state, 'running');
  }
}

function built(desiredState: Task['desiredState']): Worker {
  const worker = new Worker();
  worker.want(desiredState);
  worker.builds();
  return worker;
}

test('a waiting task that was pruned is created again when it is due, image and networks included', () => {
  const worker = built('ready');
  worker.sees(null);
  assert.deepEqual([worker.status?.state, worker.pending], ['ready', null]);
  worker.want('running');
  worker.rebuildsAndRuns();
});

test("a waiting task does not attach a plugin's volume, which its predecessor may have on another node", () => {
  const prepared = (volume: { driver: string; noCopy?: boolean }): Worker => {
    const worker = new Worker();
    const { spec } = worker.task;
    const mounts = [{ type: 'volume', source: 'data', target: '/d', readOnly: false, volume } as const];
    worker.task = { ...worker.task, spec: { ...spec, container: { ...spec.container, mounts } } };
    worker.want('ready');
    worker.done('prepare');
    return worker;
  };
  assert.equal(prepared({ driver: 'local' }).pending, 'create');
  assert.equal(prepared({ driver: 'san', noCopy: true }).pending, 'create');
  const worker = prepared({ driver: 'san' });
  assert.deepEqual([worker.status?.state, worker.pending], ['ready', null]);
  worker.want('running');
  worker.rebuildsAndRuns();
});

test('a waiting task does not unpack files into a volume that its predecessor still writes', () => {
  const prepared = (volume: { scope?: 'task' }): Worker => {
    const worker = new Worker();
    const { spec } = worker.task;
    const mounts = [{ type: 'volume', source: 'v', target: '/d', readOnly: false, volume } as const];
    const file = { name: partTarget('v', 0), uid: '0', gid: '0', mode: 0o400 };
    const secrets = [{ id: 's' as SecretId, name: 's', file }];
    worker.task = { ...worker.task, spec: { ...spec, container: { ...spec.container, mounts, secrets } } };
    worker.want('ready');
    worker.done('prepare');
    return worker;
  };
  assert.equal(prepared({ scope: 'task' }).pending, 'create');
  const worker = prepared({});
  assert.deepEqual([worker.status?.state, worker.pending], ['ready', null]);
  worker.want('running');
  worker.rebuildsAndRuns();
});

test('a waiting task of a rollback does not remove the files that its predecessor still uses', () => {
  const pendingBeside = (source: string): Operation | null => {
    const worker = new Worker();
    const { spec } = worker.task;
    const mounts = [{ type: 'volume', source, target: '/d', readOnly: false } as const];
    const file = { name: partTarget(source, 0), uid: '0', gid: '0', mode: 0o400 };
    const container = { ...spec.container, mounts, secrets: [{ id: 's' as SecretId, name: 's', file }] };
    const old = { ...worker.task, id: 'old' as Task['id'], spec: { ...spec, container } };
    const serviceAnnotations = { name: 'web', labels: { [BLANK_LABEL]: 'v' } };
    worker.task = { ...worker.task, serviceAnnotations, desiredState: 'ready' };
    worker.feed({ kind: 'assignments', complete: true, put: [old, worker.task], remove: [] });
    worker.done('prepare');
    return worker.pending;
  };
  assert.deepEqual(['v', 'other'].map(pendingBeside), [null, 'create']);
});

test("a project's task keeps its warning when it fails", () => {
  const worker = new Worker();
  worker.task = makeTask({ serviceAnnotations: { name: 'web', labels: { [PROJECT_LABEL]: 'true' } } });
  worker.want('running');
  worker.builds();
  worker.done('start', { phase: 'exited', error: 'killed', note: 'warning: old files' });
  assert.equal(worker.status?.message, 'failed (warning: old files)');
});

test('a start that finds its container or network gone is retried on a new container', () => {
  for (const seen of [null, {}]) {
    const worker = built('running');
    worker.fails('start', 'NOT_FOUND');
    worker.done('inspect', seen);
    worker.rebuildsAndRuns();
  }
});

test('an image that is pruned after its pull is pulled again', () => {
  const worker = new Worker();
  worker.want('running');
  worker.done('prepare');
  worker.fails('create', 'NOT_FOUND');
  worker.done('inspect');
  worker.rebuildsAndRuns();
});

test('a container from before a reboot that does not start is created again, once', () => {
  const worker = new Worker();
  const status = { ...worker.task.status, state: 'ready' } as const;
  worker.feed({ kind: 'restored', tasks: [{ task: worker.task, status }] });
  worker.done('inspect', {});
  worker.fails('start', 'FAILED_PRECONDITION');
  worker.done('inspect', {});
  worker.done('remove');
  worker.builds();
  worker.fails('start', 'FAILED_PRECONDITION');
  assert.equal(worker.status?.state, 'failed');
});

test('a task that may have run is never created again', () => {
  const worker = built('running');
  worker.done('start', null);
  assert.deepEqual([worker.status?.state, worker.pending], ['failed', null]);
});

test('a pod whose main container has started is not rebuilt for a missing sidecar', () => {
  const worker = built('running');
  worker.fails('start', 'NOT_FOUND');
  worker.done('inspect', { phase: 'running', health: 'unhealthy', reason: 'sidecar s was removed' });
  worker.done('stop', { phase: 'exited' });
  assert.deepEqual([worker.status?.state, worker.pending], ['failed', null]);
});

test('a pod that is pruned while an init container runs lets it finish, then begins again', () => {
  const worker = built('running');
  worker.done('start', { phase: 'running', main: 'created', waitsFor: 'init container migrate' });
  worker.sees({ phase: 'running', main: 'missing', waitsFor: 'init container migrate' });
  assert.equal(worker.pending, null);
  worker.sees({ phase: 'exited', main: 'missing' });
  worker.rebuildsAndRuns();
});

test('a resource that stays missing eventually fails the task', () => {
  const worker = built('running');
  for (let i = 0; i < REBUILDS_MAX; i++) {
    worker.fails('start', 'NOT_FOUND');
    worker.done('inspect', {});
    worker.done('remove');
    worker.builds();
  }
  worker.fails('start', 'NOT_FOUND');
  assert.partialDeepStrictEqual(worker.status, { state: 'failed', error: 'NOT_FOUND' });
});

test('races with a prune that the engine reports as internal errors are not final', () => {
  const marked =
    'Container a9f5 is marked for removal and cannot be connected or disconnected to the network';
  assert.equal(failureCode('create', 'RUNTIME', marked), 'NOT_FOUND');
  assert.equal(
    failureCode('prepare', 'RUNTIME', 'argument "sw4096" is wrong: Device does not exist'),
    'CONFLICT',
  );
  assert.equal(
    failureCode('start', 'RUNTIME', 'exec: "nope": executable file not found in $PATH'),
    'RUNTIME',
  );
});

const LASTING = { container: { containerId: 'c', pid: 0, hasLastingVolumes: true } } as const;

test('a container with lasting volumes starts once the managers know of them, by a response or an assignment', () => {
  for (const isAnswered of [true, false]) {
    const worker = new Worker();
    worker.want('running');
    worker.done('prepare');
    worker.done('create', LASTING);
    worker.want('running');
    assert.deepEqual([worker.status?.container, worker.pending], [LASTING.container, null]);
    if (isAnswered) worker.feed({ kind: 'volumes-known', taskId: worker.task.id });
    else {
      worker.task = { ...worker.task, status: worker.status as TaskStatus };
      worker.want('running');
    }
    assert.equal(worker.pending, 'start');
  }
});

test('volumes that only the rebuilt container has are reported before it starts', () => {
  const worker = built('running');
  worker.fails('start', 'NOT_FOUND');
  worker.done('inspect');
  worker.done('remove');
  worker.done('prepare');
  worker.done('create', LASTING);
  assert.deepEqual([worker.status?.container, worker.pending], [LASTING.container, null]);
});

test('a pod that has begun gets a pruned container again, and is not removed', () => {
  const worker = built('running');
  worker.done('start', { phase: 'running', members: [] });
  worker.sees({ phase: 'running', members: [], main: 'created', needs: 'create' });
  assert.deepEqual(
    [worker.status?.state, worker.status?.healthy, worker.pending],
    ['running', false, 'create'],
  );
});

test('a pod whose pause container has ended starts again, but after a reboot only if the managers want it', () => {
  const ended = { phase: 'exited', members: [], mayBeginAnew: true, error: 'it has ended' } as const;
  const rebooted = (): Worker => {
    const worker = new Worker();
    const status = { ...worker.task.status, state: 'running' } as const;
    worker.feed({ kind: 'restored', tasks: [{ task: worker.task, status }] });
    worker.done('inspect', ended);
    assert.deepEqual(
      [worker.status?.state, worker.status?.healthy, worker.pending],
      ['running', false, null],
    );
    return worker;
  };
  const [wanted, replaced] = [rebooted(), rebooted()];
  wanted.want('running');
  wanted.fails('start', 'UNAVAILABLE');
  wanted.done('inspect', ended);
  assert.deepEqual([wanted.status?.state, wanted.pending], ['running', 'start']);
  for (let i = 0; i < 20 && wanted.status?.state === 'running'; i++) {
    wanted.fails('start', 'UNAVAILABLE');
    wanted.done('inspect', ended);
  }
  assert.equal(wanted.status?.state, 'failed');
  replaced.want('shutdown');
  assert.deepEqual([replaced.status?.state, replaced.pending], ['shutdown', null]);
});

test('without a leader, a rebooted pod begins anew or waits, and so keeps its volumes', () => {
  const alone = (task: Task): Worker => {
    const worker = Object.assign(new Worker(), { task });
    worker.feed({ kind: 'restored', tasks: [{ task, status: { ...task.status, state: 'running' } }] });
    worker.done('inspect', { phase: 'exited', members: [], mayBeginAnew: true, error: 'it has ended' });
    worker.feed({ kind: 'leaderless', isLeaderless: true });
    return worker;
  };
  assert.equal(alone(makeTask({ spec: { discoveryVariables: true } })).pending, 'start');
  const waiting = alone({ ...makeTask(), firstOrdinal: 0 });
  assert.deepEqual([waiting.status?.state, waiting.pending], ['running', null]);
  assert.match(waiting.obstacles.join(), /stable identity/);
  waiting.want('running');
  assert.equal(waiting.pending, 'start');
});

test("a job's pod waits for an image that cannot be pulled, and any other task is rejected", () => {
  const afterFailedPulls = (desiredState: Task['desiredState']): Worker => {
    const worker = new Worker();
    worker.task = makeTask({ spec: { pod: { restart: 'never' } } });
    worker.want(desiredState);
    for (let i = 0; i < 20 && worker.pending === 'prepare'; i++) worker.fails('prepare', 'NOT_FOUND');
    return worker;
  };
  assert.equal(afterFailedPulls('running').status?.state, 'rejected');
  const job = afterFailedPulls('complete');
  assert.deepEqual([job.status?.state, job.status?.error], ['preparing', 'NOT_FOUND']);
  job.builds();
  assert.equal(job.pending, 'start');
});

test("the host name of a project's task is reported even if an earlier release has reported its end", () => {
  const worker = new Worker();
  const container = { containerId: 'c', pid: 0, exitCode: 0 };
  const status = { ...worker.task.status, state: 'shutdown', container } as const;
  const serviceAnnotations = { name: 'db', labels: { [PROJECT_LABEL]: 'true' } };
  worker.task = { ...worker.task, serviceAnnotations, status };
  worker.want('shutdown');
  const named = { ...container, hostname: 'fedcba987654' };
  worker.done('inspect', { phase: 'exited', container: named });
  assert.deepEqual([worker.status, worker.pending], [{ ...status, container: named }, null]);
});
